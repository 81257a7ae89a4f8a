/** Gathers the facts from which the pauses of this member follow (`pauses.ts`). */
import { hasReached } from '../../reports/member-space.ts'
import { noteRows, recoveryPrefix } from '../../state/tables/notes.ts'
import type { TrashRow } from '../../state/tables/trash.ts'
import type { Core } from '../../wiring/core.ts'
import { covers, isContentAtRisk, massRemovalsSection, type Row } from '../trash/mass-removals.ts'
import type { TrashFeature } from '../trash/trash-feature.ts'
import { isOutOfRoom } from './gc-decision.ts'
import { mayStopCollections } from './grace-rule.ts'
import { pauseRow, pauseTable } from './pause-table.ts'
import { automaticPausesOf, isInForce, operatorPause, type Pause, type PauseFacts } from './pauses.ts'

export interface PauseWatchParts
  extends Pick<Core, 'self' | 'clock' | 'state' | 'pinset' | 'monitor' | 'agreed' | 'ipfs' | 'peers' | 'health' | 'admission'> {
  readonly trash: Pick<TrashFeature, 'massRemovals'>
}

/** A member with room waits for an upload that has run for this long, instead of holding up other calls for it. */
const longUploadMs = 5_000

export class PauseWatch {
  readonly #parts: PauseWatchParts
  /** Since when mass removals have kept this member from collecting, on the monotonic clock. */
  #waitingSinceMs: number | undefined
  #recoveredAt: number | undefined
  #automatic: readonly Pause[] = []
  /** Those whose content is at risk. */
  #massRemovals: readonly Row[] = []

  constructor(parts: PauseWatchParts) {
    this.#parts = parts
  }

  /** The pauses that the cluster keeps by itself, as of the last {@link isPaused}. */
  get automatic(): readonly Pause[] {
    return this.#automatic
  }

  /** Whether the row belongs to a mass removal that may have to be undone, as of the last {@link isPaused}. */
  isInMassRemoval(row: TrashRow): boolean {
    return this.#massRemovals.some(one => covers(one, row))
  }

  /** Whether this peer would know of a cause for a pause. After a start, and after a member has gone, that takes some seconds. */
  get isInformed(): boolean {
    const { self, monitor, agreed, ipfs, peers, health } = this.#parts
    const { isReady, isAvailable, leader } = agreed.consensus.status()
    if (!isReady || !isAvailable || leader === null || ipfs.tracker.recordsAgeMs === null) return false
    const countOfCopies = leader === self ? health.shortPins.own : monitor.of(leader)?.report.shortage
    return Boolean(countOfCopies) && peers.roster.peers.every(({ id, isAlive }) => id === self || !isAlive || monitor.of(id) !== undefined)
  }

  /** Reads what {@link isPaused} cannot wait for. */
  async refresh(): Promise<void> {
    const { state, pinset, admission, ipfs, health } = this.#parts
    for await (const { note } of noteRows(state)) if (note.text.startsWith(recoveryPrefix)) this.#recoveredAt = note.at
    for (const cid of admission.grace.pinned) {
      const pin = await pinset.get(cid)
      if (pin && (health.arrivals.of(pin) === 'arrived' || (await ipfs.isRecorded(cid)))) admission.grace.forgetPinned(cid)
    }
  }

  /** Whether an operator has lifted the pauses whose cause occurred at this time. */
  isLifted(since: number): boolean {
    const { pinset, peers } = this.#parts
    return !isInForce({ reason: '', since, until: null }, pinset.table(pauseTable).get(pauseRow), peers.nowMs())
  }

  /** @param options.isDue a collection would begin, or go on, if there were no pause */
  isPaused({ isDue }: { readonly isDue: boolean }): boolean {
    const { self, pinset, peers, health, ipfs, admission } = this.#parts
    const space = ipfs.informer.reportSection
    const isNearlyFull = hasReached('nearly full', space)
    this.#massRemovals = this.#knownMassRemovals().filter(isContentAtRisk)
    const [nowMs, decision] = [peers.nowMs(), pinset.table(pauseTable).get(pauseRow)]
    const pauses = automaticPausesOf({
      self,
      problems: health.problems(),
      fullness: { isNearlyFull, isOutOfRoom: isOutOfRoom({ space, promisedBytes: ipfs.tracker.spaceGuard.promisedBytes }) },
      unlistedRemoval: this.#unlistedRemoval({ isDue }),
      unknownUploadAt: this.#unknownUploadAt(isNearlyFull),
      provisionalAt: isNearlyFull ? admission.grace.provisionalAtStart : undefined,
      recoveredAt: this.#recoveredAt
    })
    this.#automatic = pauses.filter(pause => isInForce(pause, decision, nowMs))
    return this.#automatic.length > 0 || operatorPause(decision, nowMs).length > 0
  }

  onCollected(): void {
    this.#waitingSinceMs = undefined
  }

  #unknownUploadAt(isNearlyFull: boolean): number | undefined {
    const { admission, peers } = this.#parts
    const nowMs = peers.time.latestMs()
    const oldest = admission.leases.running.find(({ kind }) => kind === 'unpinned')
    if (!isNearlyFull && oldest !== undefined && nowMs - oldest.since >= longUploadMs) return nowMs
    const causes = (['stored', 'provisional'] as const).filter(cause => mayStopCollections(cause, isNearlyFull))
    const times = causes.flatMap(cause => admission.grace.unknownAt(cause) ?? [])
    return times.length === 0 ? undefined : Math.max(...times)
  }

  #knownMassRemovals(): readonly Row[] {
    const { monitor, peers, trash } = this.#parts
    const own = trash.massRemovals()
    // A peer that catches up adopts the mass removals of the others only after it has unpinned their content.
    const reported = peers.roster.peers.flatMap(({ id, isAlive }) => (isAlive && massRemovalsSection.of(monitor.of(id)?.report)) || [])
    return [...own, ...reported.filter(({ by, last }) => !own.some(one => one.by === by && one.last >= last))]
  }

  /** The other mass removals pause nothing, because `removed-content.ts` finds their pins in the trash. */
  #unlistedRemoval({ isDue }: { readonly isDue: boolean }): PauseFacts['unlistedRemoval'] {
    const times = this.#massRemovals.flatMap(({ by, last }) => (by === null ? last : []))
    const nowMs = this.#parts.clock.monotonicMs()
    if (times.length === 0) this.#waitingSinceMs = undefined
    else if (isDue) this.#waitingSinceMs ??= nowMs
    return times.length === 0 ? undefined : { last: Math.max(...times), waitedMs: nowMs - (this.#waitingSinceMs ?? nowMs) }
  }
}
