/** The feed of changes. It runs a broadcaster from the first reader until the last one leaves, and applies each reader's filter. */
import type { Scoped } from '../../../src/api/call-options.ts'
import type { FeedOptions, FeedPage, ResetItem } from '../../../src/api/feed.ts'
import { unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Pinset } from '../../state/pinset.ts'
import { Broadcaster, type BroadcasterParts } from './broadcaster.ts'
import { formatCursor, parseCursor } from './cursor.ts'
import { filteredItems, type ItemFilter } from './item-filter.ts'
import type { Page } from './page-builder.ts'
import { recordPinChanges } from './pin-log.ts'
import { UnreadCopies } from './unread-copies.ts'

export interface FeedParts extends Omit<BroadcasterParts, 'pins' | 'requests' | 'pinset'> {
  readonly pinset: Pick<Pinset, 'get' | 'index' | 'onChange' | 'onReplaced'>
  readonly clusterId: () => string
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
}

/** A reader whose filter matches nothing gets an empty page after this time, as a heartbeat. */
const heartbeatMs = 4_000

export class Feed implements AsyncDisposable {
  readonly #parts: BroadcasterParts & FeedParts
  readonly #opened = new DisposableStack()
  /** Each page in its public form, shared by all readers. */
  readonly #published = new WeakMap<Page, FeedPage>()
  /** The filtered forms of each page, by filter. */
  readonly #filtered = new WeakMap<FeedPage, Map<string, FeedPage>>()
  #broadcaster: Broadcaster | undefined
  #ending: Promise<void> = Promise.resolve()

  constructor(parts: FeedParts) {
    const logs = recordPinChanges(parts.pinset, { opened: this.#opened, onChange: () => this.#broadcaster?.wake() })
    this.#parts = { ...parts, ...logs }
  }

  /** A `scope` only selects the items. Their pins are whole, so the caller must still leave out the requests of others. */
  async *pages({ since, signal, scope, ...wanted }: FeedOptions & Scoped = {}): AsyncGenerator<FeedPage, void, undefined> {
    const { requireState, members, clusterId, clock } = this.#parts
    const filter: ItemFilter = { ...wanted, prefix: scope?.prefix }
    requireState()
    if (this.#broadcaster === undefined || this.#broadcaster.hasEnded) this.#broadcaster = new Broadcaster(this.#parts)
    const broadcaster = this.#broadcaster
    broadcaster.readers++
    try {
      await unlessAborted(broadcaster.ready, signal)
      const known = since === undefined ? undefined : parseCursor(since, { clusterId: clusterId(), members: members().map(({ id }) => id) })
      let page = broadcaster.enter(known)
      if (known === undefined) page = { ...page, items: [initialReset(since), ...page.items] }
      const unread = new UnreadCopies(clock)
      page = unread.addResets(page)
      let sentMs = Number.NEGATIVE_INFINITY
      for (;;) {
        const published = this.#filter(page, filter)
        if (published.items.length > 0 || clock.monotonicMs() - sentMs >= heartbeatMs) {
          yield published
          sentMs = clock.monotonicMs()
        }
        page = unread.addResets(await unlessAborted(broadcaster.after(page.cursor), signal))
        requireState()
      }
    } finally {
      if (--broadcaster.readers === 0) {
        if (this.#broadcaster === broadcaster) this.#broadcaster = undefined
        this.#ending = Promise.all([this.#ending, broadcaster[Symbol.asyncDispose]()]).then(() => {})
      }
    }
  }

  #publish(page: Page): FeedPage {
    const { items, cursor, missing } = page
    const place = () => formatCursor(cursor, { clusterId: this.#parts.clusterId() })
    return this.#published.getOrInsertComputed(page, () => ({ items, place: place(), missing }))
  }

  #filter(built: Page, filter: ItemFilter): FeedPage {
    const page = this.#publish(built)
    const key = JSON.stringify(filter)
    if (key === '{}') return page
    const ofPage = this.#filtered.getOrInsertComputed(page, () => new Map<string, FeedPage>())
    return ofPage.getOrInsertComputed(key, () => ({ ...page, items: filteredItems(built, filter) }))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#opened[Symbol.dispose]()
    await Promise.all([this.#ending, this.#broadcaster?.[Symbol.asyncDispose]()])
  }
}

function initialReset(since: string | undefined): ResetItem {
  const reason = since === undefined ? 'the feed begins here' : 'the cursor of this reader is not valid here'
  return { kind: 'reset', lists: ['pins', 'copies'], peer: null, reason }
}
