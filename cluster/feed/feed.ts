/** The feed of changes for readers: it begins to watch the cluster with the first one, ends with the last one, and gives each what he asked for. */
import type { Change, FeedFilter, FeedOptions, FeedPage, ResetItem } from '../../src/feed.ts'
import { unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import type { Pinset } from '../state/pinset.ts'
import { placeOf, textOf } from './cursor.ts'
import type { MadePage } from './page-maker.ts'
import { pinTrail } from './pin-trail.ts'
import { UnreadCopies } from './unread-copies.ts'
import { Watch, type WatchParts } from './watch.ts'

export interface FeedParts extends Omit<WatchParts, 'pins' | 'pinset'> {
  readonly pinset: Pick<Pinset, 'get' | 'index' | 'onChange' | 'onReplaced'>
  readonly clusterId: () => string
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
}

/** A reader whose filter leaves nothing over gets an empty page after this time, as a sign of life. */
const lifeMs = 4_000

export class Feed implements AsyncDisposable {
  readonly #parts: WatchParts & FeedParts
  readonly #opened = new DisposableStack()
  /** Pages as readers get them. */
  readonly #shown = new WeakMap<MadePage, FeedPage>()
  /** What is left of pages, by filter. */
  readonly #filtered = new WeakMap<FeedPage, Map<string, FeedPage>>()
  #watch: Watch | undefined
  #ending: Promise<void> = Promise.resolve()

  constructor(parts: FeedParts) {
    const pins = pinTrail(parts.pinset, { opened: this.#opened, onNews: () => this.#watch?.wake() })
    this.#parts = { ...parts, pins }
  }

  async *pages({ since, signal, ...filter }: FeedOptions = {}): AsyncGenerator<FeedPage, void, undefined> {
    const { requireState, members, clock } = this.#parts
    requireState()
    if (this.#watch === undefined || this.#watch.hasEnded) this.#watch = new Watch(this.#parts)
    const watch = this.#watch
    watch.readers++
    try {
      await unlessLeft(watch.ready, signal)
      const known = since === undefined ? undefined : placeOf(since, { ...this.#cluster, members: members().map(({ id }) => id) })
      let page = watch.enter(known)
      if (known === undefined) page = { ...page, items: [beginning(since), ...page.items] }
      const unread = new UnreadCopies(clock)
      page = unread.in(page)
      let toldMs = Number.NEGATIVE_INFINITY
      for (;;) {
        const shown = this.#filter(this.#show(page), filter)
        if (shown.items.length > 0 || clock.monotonicMs() - toldMs >= lifeMs) {
          yield shown
          toldMs = clock.monotonicMs()
        }
        page = unread.in(await unlessLeft(watch.after(page.place), signal))
        requireState()
      }
    } finally {
      if (--watch.readers === 0) {
        if (this.#watch === watch) this.#watch = undefined
        this.#ending = Promise.all([this.#ending, watch[Symbol.asyncDispose]()]).then(() => {})
      }
    }
  }

  get #cluster(): { readonly clusterId: string } {
    return { clusterId: this.#parts.clusterId() }
  }

  #show(page: MadePage): FeedPage {
    const known = this.#shown.get(page)
    if (known) return known
    const shown = { items: page.items, place: textOf(page.place, this.#cluster), missing: page.missing }
    this.#shown.set(page, shown)
    return shown
  }

  #filter(page: FeedPage, filter: FeedFilter): FeedPage {
    const key = JSON.stringify(filter)
    if (key === '{}') return page
    const ofPage = this.#filtered.get(page) ?? new Map<string, FeedPage>()
    this.#filtered.set(page, ofPage)
    let left = ofPage.get(key)
    if (left === undefined) ofPage.set(key, (left = { ...page, items: page.items.filter(matching(filter)) }))
    return left
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#opened[Symbol.dispose]()
    await Promise.all([this.#ending, this.#watch?.[Symbol.asyncDispose]()])
  }
}

function unlessLeft<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return signal ? unlessAborted(work, signal) : work
}

function beginning(since: string | undefined): ResetItem {
  const reason = since === undefined ? 'the feed begins here' : 'the place where this reader was means nothing here'
  return { kind: 'reset', lists: ['pins', 'copies'], peer: null, reason }
}

function matching({ kinds, cids, search }: FeedFilter): (change: Change) => boolean {
  const wanted = kinds && new Set<Change['kind']>(kinds)
  const listed = cids && new Set<Cid>(cids)
  const text = search?.toLowerCase()
  const isNamed = (name: string) => text === undefined || name.toLowerCase().includes(text)
  return change => {
    if (change.kind === 'reset') {
      return (
        wanted === undefined ||
        (change.lists.includes('pins') && wanted.has('pin')) ||
        (change.lists.includes('copies') && wanted.has('copy'))
      )
    }
    if (wanted && !wanted.has(change.kind)) return false
    if (change.kind !== 'pin' && change.kind !== 'copy') return true
    if (listed && !listed.has(change.cid)) return false
    return isNamed(change.name) || (change.kind === 'pin' && (change.formerNames?.some(isNamed) ?? false))
  }
}
