/**
 * Detects members that answer, but stay behind what is agreed, whatever the cause. Lag is measured in time, not in entries: a busy peer is
 * always some entries behind, and a stuck one in a quiet cluster only a few.
 */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { PeerId } from '../../../src/types.ts'
import type { ClusterMember, ConsensusStatus } from '../../consensus/consensus.ts'
import type { Report } from '../../reports/report.ts'
import { type DetectedProblem, detected, ofPeer } from '../problem.ts'

type State = Pick<Report, 'applied' | 'stateHash'>

export interface LagView extends Pick<ConsensusStatus, 'members' | 'voters' | 'agreed'> {
  /** The last report of a member, or of this peer. `undefined` if it is not connected. */
  readonly known: (peer: PeerId) => { readonly report: State; readonly ageMs: number } | undefined
}

/** A member that is behind. Times are on the monotonic clock. */
interface Backlog {
  /** Indexes that it has not applied, each with a time at which it was agreed already, oldest first. */
  readonly unapplied: readonly { readonly index: number; readonly atMs: number }[]
  readonly applied: number
  /** When `applied` last changed. */
  readonly progressMs: number
}

/** Several report intervals, and longer than an election. */
export const lagMs = 10_000
const sampleMs = 1_000
/** Enough to cover `lagMs`. */
const samplesMax = 16

export class LagDetector {
  readonly #clock: Clock
  #backlogs = new Map<PeerId, Backlog>()
  /** The index at which each lagging member has stood still, as of the last check. */
  readonly #stalledAt = new Map<PeerId, number>()

  constructor({ clock }: { readonly clock: Clock }) {
    this.#clock = clock
  }

  /** Whether a member has long applied nothing although there are changes. @param applied from its latest report */
  isStalled(peer: PeerId, applied: number | undefined): boolean {
    return applied !== undefined && this.#stalledAt.get(peer) === applied
  }

  /** Call it every few seconds, because it also notes how far each member is. */
  problems({ members, voters, agreed, known }: LagView): readonly DetectedProblem[] {
    const states = members.flatMap(({ id }) => known(id)?.report ?? [])
    // A peer that is stuck may not know what is agreed, so the reports of the others count too.
    const latest = states.toSorted((a, b) => b.applied - a.applied)[0]
    const index = Math.max(agreed, latest?.applied ?? 0)
    const isEtcd = voters.length === 0
    const backlogs = new Map<PeerId, Backlog>()
    const problems: DetectedProblem[] = []
    this.#stalledAt.clear()
    for (const member of members) {
      const last = known(member.id)
      if (last === undefined || latest === undefined || last.report.applied >= index) continue
      // Revisions of etcd also grow by unrelated keys, so two current mirrors can have different ones.
      if (isEtcd && !differ(last.report, latest)) continue
      const backlog = this.#updated(this.#backlogs.get(member.id), { applied: last.report.applied, index })
      backlogs.set(member.id, backlog)
      // A report proves nothing about the time after it.
      const reportedMs = this.#clock.monotonicMs() - last.ageMs
      if (!backlog.unapplied.some(({ atMs }) => reportedMs - atMs >= lagMs)) continue
      const isNewcomer = isEtcd ? backlog.applied === 0 : !voters.includes(member.id)
      if (reportedMs - backlog.progressMs >= lagMs) this.#stalledAt.set(member.id, backlog.applied)
      const isStuck = !isNewcomer && this.#stalledAt.has(member.id)
      problems.push(lagProblem(member, { entries: index - backlog.applied, isStuck, isEtcd }))
    }
    this.#backlogs = backlogs
    return problems
  }

  #updated(before: Backlog | undefined, { applied, index }: { readonly applied: number; readonly index: number }): Backlog {
    const nowMs = this.#clock.monotonicMs()
    const unapplied = before?.unapplied.filter(sample => sample.index > applied).slice(-samplesMax) ?? []
    if (unapplied.every(({ atMs }) => nowMs - atMs >= sampleMs)) unapplied.push({ index, atMs: nowMs })
    return { unapplied, applied, progressMs: before?.applied === applied ? before.progressMs : nowMs }
  }
}

/** Hashes can be compared only if their layout, the part before the colon, is the same. */
function differ({ stateHash: one }: State, { stateHash: other }: State): boolean {
  return one !== other && one.split(':')[0] === other.split(':')[0]
}

function lagProblem(
  { id, name }: ClusterMember,
  { entries, isStuck, isEtcd }: { readonly entries: number; readonly isStuck: boolean; readonly isEtcd: boolean }
): DetectedProblem {
  const changes = `${entries} ${entries === 1 ? 'change' : 'changes'}`
  const what = `${name || id} is ${changes} and over ${lagMs / 1_000} s behind, so it serves an old list of pins, and makes new copies late`
  const check = `check its log, its disk and its connection to ${isEtcd ? 'etcd' : 'the leader'}`
  const advice = isStuck
    ? [`Unless it is fetching the whole state, ${check}`, `If those are sound, restart it${isEtcd ? '' : ', and then the leader'}`]
    : [`If it does not catch up, ${check}`]
  return detected('peer-lagging', ofPeer(id, isStuck ? 'act' : 'mending', { lag_entries: entries }), what, ...advice)
}
