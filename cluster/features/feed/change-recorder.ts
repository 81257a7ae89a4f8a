/**
 * Records which copies change on this peer, for the feeds of all peers. It starts with the first request and stops some time after the last
 * one, so it costs nothing while no feed has a reader.
 */
import { type Clock, sleepUnlessWoken } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../src/types.ts'
import { type Changes, changesWaitMs, copyChanges } from '../../copies/endpoints.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'
import type { Wanted } from '../../tracker/tracker-api.ts'
import { ChangeLog } from './change-log.ts'

export interface ChangeRecorderParts {
  readonly rpc: Pick<Rpc, 'handle'>
  readonly tracker: Pick<KuboTracker, 'onEveryChange' | 'status'>
  /** The current pin of a CID, if this peer should hold it. */
  readonly wantedPin: (cid: Cid) => Promise<Wanted | undefined>
  readonly clock: Clock
}

const copiesMax = 8_192
const pageMax = 500
/** Recording continues this long after the last request. By then a reader that lost its peer has resumed on another one. */
const keepMs = 120_000

export class ChangeRecorder implements Disposable {
  readonly #parts: ChangeRecorderParts
  #log: ChangeLog<Cid, null> | undefined
  #subscription: Disposable | undefined
  #requestedMs = 0
  #changed = Promise.withResolvers<void>()

  constructor(parts: ChangeRecorderParts) {
    this.#parts = parts
  }

  start(): void {
    copyChanges.serve(this.#parts.rpc, ({ after, isWaiting }, options) => this.#page(after, isWaiting, options))
  }

  async #page(after: number, isWaiting: boolean, { signal }: Abortable): Promise<Changes> {
    const { clock, tracker, wantedPin } = this.#parts
    const log = this.#record()
    if (isWaiting && log.last === after) await sleepUnlessWoken(clock, changesWaitMs, { woken: this.#changed.promise, signal })
    this.#requestedMs = clock.monotonicMs()
    const until = log.last
    const { entries, at } = log.between(after, until, { max: pageMax })
    const copies = await Promise.all(
      entries.map(async ({ key: cid, at }) => ({ cid, at, status: await tracker.status(cid, (await wantedPin(cid)) ?? null) }))
    )
    return { from: log.from, at: Math.min(at, until), hasMore: at < until, copies }
  }

  #record(): ChangeLog<Cid, null> {
    const { clock, tracker } = this.#parts
    this.#requestedMs = clock.monotonicMs()
    if (this.#log) return this.#log
    const log = new ChangeLog<Cid, null>({ from: clock.wallMs() * 1_000, max: copiesMax })
    this.#log = log
    this.#subscription = tracker.onEveryChange(cid => {
      if (clock.monotonicMs() - this.#requestedMs > keepMs) {
        this[Symbol.dispose]()
        return
      }
      log.add(Math.max(log.last + 1, clock.wallMs() * 1_000), cid, null)
      this.#changed.resolve()
      this.#changed = Promise.withResolvers()
    })
    return log
  }

  [Symbol.dispose](): void {
    this.#subscription?.[Symbol.dispose]()
    this.#subscription = undefined
    this.#log = undefined
  }
}
