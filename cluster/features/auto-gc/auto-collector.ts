/** Watches the space of this peer's Kubo, and collects its garbage when `gc-decision.ts` says so and nothing pauses it. */
import { ClusterError, messageOf, refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import type { Informer } from '../../reports/informer.ts'
import { roomUntil } from '../../reports/member-space.ts'
import type { GarbageCollector } from '../../space/garbage-collector.ts'
import type { GracePeriods } from '../../space/grace-periods.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'
import {
  attemptAfter,
  bytesToRelease,
  drainMsAfter,
  fullnessOf,
  type GcAttempt,
  type GcClaim,
  type GcSituation,
  hasTurn,
  isCollectionDue,
  overridesAfter
} from './gc-decision.ts'
import type { GraceRetention } from './grace-retention.ts'
import type { Fullness } from './grace-rule.ts'
import { type KeptLists, noSpace } from './kept-lists.ts'
import type { PauseWatch } from './pause-watch.ts'
import type { RemovedContent } from './removed-content.ts'

export interface AutoCollectorParts {
  readonly self: PeerId
  readonly collection: Pick<GarbageCollector, 'collect'>
  readonly newRetention: (options: { readonly fullness: Fullness; readonly removed: RemovedContent }) => GraceRetention
  readonly newRemovedContent: (options: { readonly releaseBytes: number }) => RemovedContent
  /** The copies so far that the trash has stopped keeping before their time, or at the end of a long hold. */
  readonly purgedCopies: () => number
  readonly lists: Pick<KeptLists, 'release'>
  readonly grace: Pick<GracePeriods, 'onWanted' | 'unpins'>
  readonly pauses: Pick<PauseWatch, 'refresh' | 'isPaused' | 'isInformed' | 'onCollected'>
  readonly informer: Pick<Informer, 'refresh' | 'reportSection'>
  readonly kubo: Pick<Kubo, 'unpins'>
  readonly tracker: Pick<KuboTracker, 'counts'>
  /** See `GcSituation.promisedBytes`. */
  readonly promisedBytes: () => number
  readonly isOn: () => boolean
  /** See `GcSituation.isWanted`. */
  readonly isWanted: () => boolean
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

/** Copies that have lost their pin in Kubo since the peer started, by cause. */
interface Counts {
  readonly moves: number
  readonly purges: number
  readonly removals: number
}

/** The space is measured often enough for a disk that fills at this rate. */
const fillBytesPerMs = 500_000
const poll = { minMs: 1_000, maxMs: 10_000 } as const
/** The claim of a member that has decided at the same moment arrives within this time. */
const claimMs = 250
const failureLengthMax = 500
const paused = refused('the collection was paused')
const interrupted = refused('the collection has given way to a client')
/** Kubo removes a pin at once, unless another collection has its lock. */
const releaseMs = 10_000

export class AutoCollector {
  readonly wakeup = new Wakeup()
  readonly worker: Worker = { name: 'automatic gc', intervalMs: poll.maxMs, wakeup: this.wakeup, work: signal => this.#work(signal) }
  readonly #parts: AutoCollectorParts
  #running: Running | undefined
  #last: GcAttempt | undefined
  #failure: string | undefined
  /** When the last attempt began. */
  #countsBefore: Counts = { moves: 0, purges: 0, removals: 0 }
  #suspensions = 0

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

  /** See `Hooks.suspendAutoGc`. */
  async suspend(): Promise<Disposable> {
    const running = this.#running
    this.#suspensions++
    running?.abort.abort(paused)
    await running?.ended
    return { [Symbol.dispose]: () => void this.#suspensions-- }
  }

  async #work(signal: AbortSignal): Promise<number | undefined> {
    const { pauses, informer, isOn } = this.#parts
    if (!isOn()) return undefined
    await Promise.all([informer.refresh({ signal }), pauses.refresh()])
    const space = informer.reportSection
    const isDue = isCollectionDue(this.#situation())
    const mayBegin = !pauses.isPaused({ isDue }) && pauses.isInformed && this.#suspensions === 0
    if (isDue && mayBegin && this.#hasTurn(Number.POSITIVE_INFINITY)) await this.#claim(signal)
    const roomBytes = roomUntil('moves stop', space) ?? 0
    return Math.min(poll.maxMs, Math.max(poll.minMs, roomBytes / fillBytesPerMs))
  }

  #situation(): GcSituation {
    const { informer, tracker, promisedBytes, isWanted, clock } = this.#parts
    const [now, before] = [this.#counts(), this.#countsBefore]
    return {
      nowMs: clock.monotonicMs(),
      space: informer.reportSection,
      promisedBytes: promisedBytes(),
      last: this.#last,
      copies: tracker.counts().pinned,
      unpins: now.purges - before.purges + Math.max(0, now.moves - before.moves),
      hasRemovals: now.removals > before.removals,
      isWanted: isWanted()
    }
  }

  #counts(): Counts {
    const { kubo, grace, purgedCopies } = this.#parts
    return { moves: kubo.unpins - grace.unpins, purges: purgedCopies(), removals: grace.unpins }
  }

  #hasTurn(claimedAt: number): boolean {
    const { self, claims, answeringMembers, informer } = this.#parts
    return hasTurn({ peer: self, claimedAt }, claims(), { members: answeringMembers(), space: informer.reportSection })
  }

  async #claim(stop: AbortSignal): Promise<void> {
    const { lists, sendReport, clock } = this.#parts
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
      using limit = new AbortScope([stop], { ms: releaseMs })
      await lists.release(limit)
      this.#running = undefined
      ended.resolve()
      sendReport()
    }
  }

  async #attempt(abort: AbortScope): Promise<void> {
    const { pauses, informer, newRetention, newRemovedContent, clock, log } = this.#parts
    const [situation, counts] = [this.#situation(), this.#counts()]
    const { nowMs: startMs, space: before } = situation
    const releaseBytes = bytesToRelease(situation)
    const removed = newRemovedContent({ releaseBytes })
    const retention = newRetention({ fullness: fullnessOf(situation), removed })
    const { blocks, failure } = await this.#collect({ retention, removed }, abort)
    const endMs = clock.monotonicMs()
    const tookMs = Math.round(endMs - startMs)
    const isInterrupted = abort.signal.reason === interrupted
    // An attempt that has removed blocks has run, even if it ends with an error.
    const hasFailed = isInterrupted || (blocks === 0 && failure !== undefined)
    const kept = retention.keptBlocks
    this.#failure = hasFailed && !isInterrupted ? failure?.slice(0, failureLengthMax) : undefined
    this.#last = attemptAfter(this.#last, {
      endMs,
      tookMs,
      before,
      space: informer.reportSection,
      hasFailed,
      hasKept: retention.hasKeptForNow,
      hasKeptRemoved: removed.hasKeptOthers || (hasFailed && situation.hasRemovals === true),
      hasReleased: releaseBytes > 0 && (!hasFailed || failure === noSpace.message),
      wasReleaseInVain: releaseBytes > 0 && hasFailed
    })
    this.#countsBefore = counts
    if (!hasFailed && removed.releasedPins > 0)
      log.warn({ pins: removed.releasedPins }, 'the content of the oldest removed pins was deleted early, to make room')
    if (!hasFailed) pauses.onCollected()
    if (failure === undefined) retention.forgetGarbage()
    log.info({ blocks, kept, tookMs, reason: failure }, hasFailed ? 'garbage not collected' : 'garbage collected')
  }

  async #collect(
    { retention, removed }: { retention: GraceRetention; removed: RemovedContent },
    abort: AbortScope
  ): Promise<{ blocks: number; failure?: string }> {
    const { collection, pauses, informer, grace, clock } = this.#parts
    const { signal } = abort
    const drainMs = drainMsAfter(this.#last)
    const overrides = overridesAfter(this.#last, informer.reportSection)
    const timeouts = { uploadsMs: drainMs, fetchesMs: drainMs, overrides, keepsParts: true }
    const stopIfPaused = (): void => {
      if (pauses.isPaused({ isDue: true }) || removed.hasReleasedMassRemoval) abort.abort(paused)
    }
    const giveWay = (): void => {
      if (overrides === undefined) abort.abort(interrupted)
    }
    using watching = new DisposableStack()
    watching.use(clock.every(poll.minMs, stopIfPaused))
    const confirm = (): void => {
      stopIfPaused()
      signal.throwIfAborted()
      if (!pauses.isInformed) throw refused('a member has come or gone, and the copies are being counted')
      watching.use(grace.onWanted(root => retention.keeps(root) || giveWay()))
    }
    const result: { blocks: number; failure?: string } = { blocks: 0 }
    try {
      for await (const { cid, error } of collection.collect({ timeouts, retention, onUploadWaiting: giveWay, confirm, signal })) {
        if (cid !== null) result.blocks++
        if (error !== '') result.failure ??= error
      }
      return result
    } catch (error) {
      if (signal.reason === interrupted) return { ...result, failure: interrupted.message }
      signal.throwIfAborted()
      if (!(error instanceof ClusterError)) throw error
      return { ...result, failure: messageOf(error) }
    }
  }
}
