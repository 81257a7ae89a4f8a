/**
 * Says what a silent member last had. The view cannot ask such a member, so its last reports are the only evidence.
 *
 * A report counts all unfinished copies, but names only some, and only after a few seconds (`missing-pins.ts`). So the evidence has
 * grades, and each caller chooses the grade that its decision needs.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { holds } from '../placement/allocator.ts'
import type { Monitor } from '../reports/monitor.ts'
import { isKuboUpIn, type Report } from '../reports/report.ts'
import type { Pinset } from '../state/pinset.ts'
import { reportedWithinMs } from './missing-pins.ts'

export interface ReportedCopiesParts {
  readonly monitor: Pick<Monitor, 'of' | 'onReport'>
  readonly pinset: Pick<Pinset, 'onChange'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/**
 * - `missing`: the last report names the copy as missing.
 * - `complete`: a report that names all missing copies has left this one out, and the member has reported no loss since.
 * - `too recent`: the last report could not have named the copy yet.
 * - `unknown`: there is no report, or it names only some of the missing copies.
 */
export type ReportedCopy = 'missing' | 'complete' | 'too recent' | 'unknown'

/** With which version of a pin a peer became its holder. Later changes of the pin need no new copy. */
export interface Assignment {
  readonly peer: PeerId
  readonly version: number
  /** When this peer applied that version, on the monotonic clock. Absent if that is unknown. */
  readonly atMs?: number
}

export type CopyEvidence = Pick<Report, 'applied' | 'counts' | 'missing' | 'lost' | 'recordsAgeMs'>

const recentPinsMax = 10_000
/** A running peer reports every few seconds. If a pin was added later than this after the last report, the peer has not applied it. */
const reportGapMs = 15_000

export class ReportedCopies {
  readonly #parts: ReportedCopiesParts
  /** The last report of each member that has named all the copies that the member lacked. */
  readonly #exhaustiveReports = new Map<PeerId, CopyEvidence>()
  /** When each recent pin was added, on the monotonic clock. */
  readonly #added = new Recent<Cid, number>(recentPinsMax)
  /** The peers that have recently stopped being holders of each pin. */
  readonly #replaced = new Recent<Cid, readonly PeerId[]>(recentPinsMax)

  constructor(parts: ReportedCopiesParts) {
    this.#parts = parts
  }

  watchReports(): Disposable {
    return this.#parts.monitor.onReport((peer, report) => {
      if (report.lost !== undefined) this.#exhaustiveReports.delete(peer)
      else if (isKuboUpIn(report) && isExhaustive(report)) this.#exhaustiveReports.set(peer, report)
    })
  }

  /** Call it once this peer has caught up, because old pins in the log would seem to have been added just now. */
  watchPins(): Disposable {
    const { pinset, clock } = this.#parts
    return pinset.onChange(changes => {
      const nowMs = clock.monotonicMs()
      for (const { cid, before, after } of changes) {
        if (before === undefined && after) this.#added.set(cid, nowMs)
        if (before && after) this.#rememberReplaced(before, after)
      }
    })
  }

  copyOf(cid: Cid, { peer, version, atMs = Number.NEGATIVE_INFINITY }: Assignment): ReportedCopy {
    const last = this.#lastReportOf(peer)
    if (last === undefined) return 'unknown'
    const { applied, counts } = last.report
    if (namesAsMissing(last.report, cid)) return 'missing'
    if (confirmsCopy(this.#exhaustiveReports.get(peer), { cid, version })) return 'complete'
    const mayHaveJustBegun = counts.queued + counts.pinning > 0 && last.atMs - atMs < reportedWithinMs
    return version > applied || mayHaveJustBegun ? 'too recent' : 'unknown'
  }

  /** Whether `peer`, as a holder or not, had no copy at its last report, and cannot have got one since. */
  wasWithout(peer: PeerId, cid: Cid): boolean {
    const last = this.#lastReportOf(peer)
    if (last === undefined) return false
    return namesAsMissing(last.report, cid) || (this.#added.get(cid) ?? 0) > last.atMs + reportGapMs
  }

  /** Whether the pin was added long enough after the beginning of an absence that has lasted for `awayMs`. It needs no report. */
  wasAddedWithin(cid: Cid, awayMs: number): boolean {
    const addedMs = this.#added.get(cid)
    return addedMs !== undefined && addedMs > this.#parts.clock.monotonicMs() - awayMs + reportGapMs
  }

  /** Whether `peer` may have a copy. It may have been replaced as a holder right after it had received an upload. */
  mayHave(peer: PeerId, pin: Pin): boolean {
    const wasHolder = holds(peer, pin) || this.#replaced.get(pin.cid)?.includes(peer) === true
    return wasHolder && !this.wasWithout(peer, pin.cid)
  }

  #lastReportOf(peer: PeerId): { readonly report: Report; readonly atMs: number } | undefined {
    const last = this.#parts.monitor.of(peer)
    return last && { report: last.report, atMs: this.#parts.clock.monotonicMs() - last.ageMs }
  }

  #rememberReplaced({ cid, allocations }: Pin, after: Pin): void {
    const replaced = allocations.filter(peer => !holds(peer, after))
    if (replaced.length > 0) this.#replaced.set(cid, [...new Set([...(this.#replaced.get(cid) ?? []), ...replaced])])
  }
}

/** Whether the report of a holder proves that it had its copy of this version of a pin. */
export function confirmsCopy(report: CopyEvidence | undefined, { cid, version }: Pick<Pin, 'cid' | 'version'>): boolean {
  return report !== undefined && report.applied >= version && isExhaustive(report) && !namesAsMissing(report, cid)
}

/** Whether a report names every copy that its member lacks. */
function isExhaustive({ counts, missing = [], lost, recordsAgeMs }: CopyEvidence): boolean {
  return recordsAgeMs != null && lost === undefined && counts.queued + counts.pinning + counts.failed <= missing.length
}

function namesAsMissing({ missing = [] }: CopyEvidence, cid: Cid): boolean {
  return missing.includes(cid)
}
