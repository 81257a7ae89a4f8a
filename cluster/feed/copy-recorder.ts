/**
 * Remembers which copies have changed on this peer, for all peers with readers. It begins when the first one asks, and ends some time after
 * the last question, so it costs nothing while nobody reads.
 */
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import type { Wanted } from '../tracker/tracker-api.ts'
import { type CopiesPage, type CopiesQuestion, copiesMethod, decodeCopiesQuestion, encodeCopies } from './messages.ts'
import { Trail } from './trail.ts'

export interface CopyRecorderParts {
  readonly rpc: Pick<Rpc, 'handle'>
  readonly tracker: Pick<KuboTracker, 'onEveryChange' | 'status'>
  /** The present pin of a CID, if this peer should hold it. */
  readonly wish: (cid: Cid) => Promise<Wanted | undefined>
  readonly clock: Clock
}

const copiesMax = 8_192
const pageMax = 500
/** A call that waits for changes is answered after this time. */
const waitMs = 10_000
/** Readers that lose their peer have another one by then. */
const keepMs = 120_000

export class CopyRecorder implements Disposable {
  readonly #parts: CopyRecorderParts
  #trail: Trail<Cid, null> | undefined
  #listening: Disposable | undefined
  #askedMs = 0
  #news = Promise.withResolvers<void>()

  constructor(parts: CopyRecorderParts) {
    this.#parts = parts
  }

  /** Answers calls from other members. */
  start(): void {
    this.#parts.rpc.handle(copiesMethod, async (_from, payload, options) =>
      encodeCopies(await this.page(decodeCopiesQuestion(payload), options))
    )
  }

  async page({ after, isWaiting }: CopiesQuestion, { signal }: Abortable = {}): Promise<CopiesPage> {
    const { clock, tracker, wish } = this.#parts
    const trail = this.#record()
    if (isWaiting && trail.last === after) await sleepUnlessWoken(clock, waitMs, { woken: this.#news.promise, signal })
    this.#askedMs = clock.monotonicMs()
    const until = trail.last
    const { steps, at } = trail.between(after, until, { max: pageMax })
    const copies = await Promise.all(
      steps.map(async ({ key: cid, at }) => ({ cid, at, status: await tracker.status(cid, (await wish(cid)) ?? null) }))
    )
    return { from: trail.from, at: Math.min(at, until), hasMore: at < until, copies }
  }

  #record(): Trail<Cid, null> {
    const { clock, tracker } = this.#parts
    this.#askedMs = clock.monotonicMs()
    if (this.#trail) return this.#trail
    const trail = new Trail<Cid, null>({ from: clock.wallMs() * 1_000, max: copiesMax })
    this.#trail = trail
    this.#listening = tracker.onEveryChange(cid => {
      if (clock.monotonicMs() - this.#askedMs > keepMs) {
        this[Symbol.dispose]()
        return
      }
      trail.add(Math.max(trail.last + 1, clock.wallMs() * 1_000), cid, null)
      this.#news.resolve()
      this.#news = Promise.withResolvers()
    })
    return trail
  }

  [Symbol.dispose](): void {
    this.#listening?.[Symbol.dispose]()
    this.#listening = undefined
    this.#trail = undefined
  }
}
