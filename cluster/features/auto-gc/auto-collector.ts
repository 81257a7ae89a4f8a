/** Watches the space of this peer's Kubo, and collects its garbage when `gc-decision.ts` says so and nothing pauses it. */
import { ClusterError, messageOf, refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import type { Informer } from '../../reports/informer.ts'
import { roomUntil } from '../../reports/member-space.ts'
import type { GarbageCollector } from '../../space/garbage-collector.ts'
import type { Tracker } from '../../tracker/tracker-api.ts'
import { attemptAfter, drainMsAfter, type GcAttempt, type GcClaim, hasTurn, isCollectionDue } from './gc-decision.ts'
import type { PauseWatch } from './pause-watch.ts'

export interface AutoCollectorParts {
  readonly self: PeerId
  readonly collection: Pick<GarbageCollector, 'collect'>
  readonly pauses: Pick<PauseWatch, 'refresh' | 'isPaused' | 'isInformed' | 'onCollected'>
  readonly informer: Pick<Informer, 'refresh' | 'reportSection'>
  readonly kubo: Pick<Kubo, 'unpins'>
  readonly tracker: Pick<Tracker, 'counts'>
  readonly isOn: () => boolean
  /** Those of the other members, and of a collection here that was asked for. */
  readonly claims: () => readonly GcClaim[]
  readonly answeringMembers: () => number
  /** Sends this peer's report at once. */
  readonly sendReport: () => void
  readonly clock: Clock
  readonly log: Log
}

interface Running {
  readonly claimedAt: number
  readonly abort: AbortScope
  readonly ended: Promise<void>
}

/** The space is measured often enough for a disk that fills at this rate. */
const fillBytesPerMs = 500_000
const poll = { minMs: 1_000, maxMs: 10_000 } as const
/** The claim of a member that has decided at the same moment arrives within this time. */
const claimMs = 250
const failureLengthMax = 500
const paused = refused('the collection was paused')

export class AutoCollector {
  readonly wakeup = new Wakeup()
  readonly worker: Worker = { name: 'automatic gc', intervalMs: poll.maxMs, wakeup: this.wakeup, work: signal => this.#work(signal) }
  readonly #parts: AutoCollectorParts
  #running: Running | undefined
  #last: GcAttempt | undefined
  #failure: string | undefined
  /** The value of `Kubo.unpins` when the last attempt began. */
  #unpinsBefore = 0

  constructor(parts: AutoCollectorParts) {
    this.#parts = parts
  }

  /** Only while a collection runs, or is about to. */
  get claimedAt(): number | undefined {
    return this.#running?.claimedAt
  }

  /** Why the last attempt has failed, if it has. */
  get failure(): string | undefined {
    return this.#failure
  }

  /** Call it when a pause begins. Resolves once Kubo deletes no more blocks, and never rejects. */
  async stop(): Promise<void> {
    const running = this.#running
    running?.abort.abort(paused)
    await running?.ended
  }

  async #work(signal: AbortSignal): Promise<number | undefined> {
    const { pauses, informer, kubo, tracker, isOn, clock } = this.#parts
    if (!isOn()) return undefined
    await Promise.all([informer.refresh({ signal }), pauses.refresh()])
    const space = informer.reportSection
    const [copies, unpins] = [tracker.counts().pinned, kubo.unpins - this.#unpinsBefore]
    const isDue = isCollectionDue({ nowMs: clock.monotonicMs(), space, last: this.#last, copies, unpins })
    if (!pauses.isPaused({ isDue }) && isDue && pauses.isInformed && this.#hasTurn(Number.POSITIVE_INFINITY)) await this.#claim(signal)
    const roomBytes = roomUntil('moves stop', space) ?? 0
    return Math.min(poll.maxMs, Math.max(poll.minMs, roomBytes / fillBytesPerMs))
  }

  #hasTurn(claimedAt: number): boolean {
    const { self, claims, answeringMembers, informer } = this.#parts
    return hasTurn({ peer: self, claimedAt }, claims(), { members: answeringMembers(), space: informer.reportSection })
  }

  async #claim(stop: AbortSignal): Promise<void> {
    const { sendReport, clock } = this.#parts
    using abort = new AbortScope([stop])
    const ended = Promise.withResolvers<void>()
    const claimedAt = clock.wallMs()
    this.#running = { claimedAt, abort, ended: ended.promise }
    try {
      sendReport()
      await clock.sleep(claimMs, abort)
      if (this.#hasTurn(claimedAt)) await this.#attempt(abort)
    } catch (error) {
      // A pause is no failure, and the collection is due again once it ends.
      if (abort.signal.reason !== paused) throw error
    } finally {
      this.#running = undefined
      ended.resolve()
      sendReport()
    }
  }

  async #attempt(abort: AbortScope): Promise<void> {
    const { pauses, informer, kubo, clock, log } = this.#parts
    const [startMs, before, unpins] = [clock.monotonicMs(), informer.reportSection, kubo.unpins]
    const stopIfPaused = (): void => {
      if (pauses.isPaused({ isDue: true })) abort.abort(paused)
    }
    const confirm = (): void => {
      stopIfPaused()
      abort.signal.throwIfAborted()
      if (!pauses.isInformed) throw refused('a member has come or gone, and the copies are being counted')
    }
    using _watching = clock.every(poll.minMs, stopIfPaused)
    const { blocks, failure } = await this.#collect({ confirm, signal: abort.signal })
    const endMs = clock.monotonicMs()
    const tookMs = Math.round(endMs - startMs)
    // An attempt that has removed blocks has run, even if it ends with an error.
    this.#failure = blocks === 0 ? failure?.slice(0, failureLengthMax) : undefined
    this.#last = attemptAfter(this.#last, { endMs, tookMs, before, space: informer.reportSection, hasFailed: this.#failure !== undefined })
    this.#unpinsBefore = unpins
    if (this.#failure === undefined) pauses.onCollected()
    log.info({ blocks, tookMs, reason: failure }, this.#failure === undefined ? 'garbage collected' : 'garbage not collected')
  }

  async #collect({ confirm, signal }: { readonly confirm: () => void } & Abortable): Promise<{ blocks: number; failure?: string }> {
    const drainMs = drainMsAfter(this.#last)
    const result: { blocks: number; failure?: string } = { blocks: 0 }
    try {
      const timeouts = { uploadsMs: drainMs, fetchesMs: drainMs }
      for await (const { cid, error } of this.#parts.collection.collect({ timeouts, confirm, signal })) {
        if (cid !== null) result.blocks++
        if (error !== '') result.failure ??= error
      }
      return result
    } catch (error) {
      signal?.throwIfAborted()
      if (!(error instanceof ClusterError)) throw error
      return { ...result, failure: messageOf(error) }
    }
  }
}
