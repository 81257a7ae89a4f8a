/** Gathers the facts from which the pauses of this member follow (`pauses.ts`). */
import { noteRows, recoveryPrefix } from '../../state/tables/notes.ts'
import type { Core } from '../../wiring/core.ts'
import { isContentAtRisk, massRemovalsSection } from '../trash/mass-removals.ts'
import type { TrashFeature } from '../trash/trash-feature.ts'
import { pauseRow, pauseTable } from './pause-table.ts'
import { automaticPausesOf, isInForce, operatorPause, type Pause, type PauseFacts } from './pauses.ts'
import type { UnpinnedUploads } from './unpinned-uploads.ts'

export interface PauseWatchParts
  extends Pick<Core, 'self' | 'clock' | 'state' | 'pinset' | 'monitor' | 'agreed' | 'ipfs' | 'peers' | 'health'> {
  readonly trash: Pick<TrashFeature, 'massRemovals'>
  readonly uploads: Pick<UnpinnedUploads, 'lastMs'>
}

export class PauseWatch {
  readonly #parts: PauseWatchParts
  /** For the authors of mass removals: since when each has kept this member from collecting, on the monotonic clock. */
  readonly #waitingSinceMs = new Map<string | null, number>()
  #recoveredAt: number | undefined
  #automatic: readonly Pause[] = []

  constructor(parts: PauseWatchParts) {
    this.#parts = parts
  }

  /** The pauses that the cluster keeps by itself, as of the last {@link isPaused}. */
  get automatic(): readonly Pause[] {
    return this.#automatic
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
    for await (const { note } of noteRows(this.#parts.state)) if (note.text.startsWith(recoveryPrefix)) this.#recoveredAt = note.at
  }

  /** @param options.isDue a collection would begin, or go on, if there were no pause */
  isPaused({ isDue }: { readonly isDue: boolean }): boolean {
    const { self, pinset, peers, health, uploads } = this.#parts
    const [nowMs, decision] = [peers.nowMs(), pinset.table(pauseTable).get(pauseRow)]
    const pauses = automaticPausesOf({
      self,
      problems: health.problems(),
      massRemovals: this.#massRemovals(isDue),
      unpinnedUploadAt: uploads.lastMs,
      recoveredAt: this.#recoveredAt
    })
    this.#automatic = pauses.filter(pause => isInForce(pause, decision, nowMs))
    return this.#automatic.length > 0 || operatorPause(decision, nowMs).length > 0
  }

  onCollected(): void {
    this.#waitingSinceMs.clear()
  }

  #massRemovals(isDue: boolean): PauseFacts['massRemovals'] {
    const { clock, monitor, peers, trash } = this.#parts
    const own = trash.massRemovals()
    // A peer that catches up adopts the mass removals of the others only after it has unpinned their content.
    const reported = peers.roster.peers.flatMap(({ id, isAlive }) => (isAlive && massRemovalsSection.of(monitor.of(id)?.report)) || [])
    const unknown = reported.filter(({ by, last }) => !own.some(one => one.by === by && one.last >= last))
    const atRisk = [...own, ...unknown].filter(isContentAtRisk)
    const nowMs = clock.monotonicMs()
    for (const author of this.#waitingSinceMs.keys()) if (!atRisk.some(({ by }) => by === author)) this.#waitingSinceMs.delete(author)
    for (const { by } of atRisk) if (isDue && !this.#waitingSinceMs.has(by)) this.#waitingSinceMs.set(by, nowMs)
    return atRisk.map(({ by, last }) => ({ last, waitedMs: nowMs - (this.#waitingSinceMs.get(by) ?? nowMs) }))
  }
}
