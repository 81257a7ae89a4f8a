/**
 * The one calculation of whether changes would go on without some members, for "may fail" and for `peers plan --stop`. A majority must
 * store changes and stay connected. Any running member can relay, also a stalled one or a learner, and relays can form a chain.
 */
import type { PeerId, StopPlan } from '../../../src/types.ts'
import { majority } from '../../raft/quorum.ts'
import type { Report } from '../../reports/report.ts'
import { blockingVoters, cannotWrite, type WritesView } from './write-problems.ts'

export interface MajorityView extends WritesView {
  readonly reportOf: (peer: PeerId) => Pick<Report, 'writes' | 'away' | 'relayed'> | undefined
}

/** The search for the worst failure is exponential, so it ends after this many sets of members. That is enough for ten members. */
const setsMax = 512

export class Majority {
  readonly #voters: readonly PeerId[]
  readonly #running: readonly PeerId[]
  /** The running members that store changes. */
  readonly #working: ReadonlySet<PeerId>
  /** For each running member, the others to which it has a direct link. */
  readonly #links: ReadonlyMap<PeerId, readonly PeerId[]>

  /** @param isStalled whether a member answers, but applies no changes */
  constructor(view: MajorityView, isStalled: (peer: PeerId) => boolean) {
    const blocking = blockingVoters(view)
    const running = view.answering.map(({ id }) => id)
    // A connection serves both ends, so the report of either proves it.
    const areLinked = (one: PeerId, other: PeerId): boolean => reportsLink(view, one, other) || reportsLink(view, other, one)
    this.#voters = view.consensus.voters
    this.#running = running
    this.#working = new Set(running.filter(id => !isStalled(id) && !cannotWrite(view.reportOf(id)?.writes) && !blocking.includes(id)))
    this.#links = new Map(running.map(one => [one, running.filter(other => other !== one && areLinked(one, other))]))
  }

  without(stopped: readonly PeerId[]): Pick<StopPlan, 'takesChanges' | 'voters' | 'votersLeft'> {
    const voters = this.#voters.length
    // With etcd no peer votes, and one is enough.
    if (voters === 0) return { takesChanges: this.#working.values().some(id => !stopped.includes(id)), voters, votersLeft: 0 }
    const votesIn = (group: readonly PeerId[]): number => group.filter(id => this.#working.has(id) && this.#voters.includes(id)).length
    const votersLeft = Math.max(0, ...this.#connectedGroups(stopped).map(votesIn))
    return { takesChanges: votersLeft >= majority(voters), voters, votersLeft }
  }

  /** How many members may fail at once, whichever they are. If the search ends early, this is the number that it has proven. */
  get spare(): number {
    const surplus = Math.max(0, this.without([]).votersLeft - majority(this.#voters.length))
    // A hub has links to all members, and keeps them connected. So only a failure of all hubs can cost more votes than members.
    const hubs = this.#running.filter(id => this.#links.get(id)?.length === this.#running.length - 1)
    const others = this.#running.filter(id => !hubs.includes(id))
    let sets = 0
    for (let failures = Math.max(1, hubs.length); failures <= surplus; failures++) {
      for (const failed of subsets(others, failures - hubs.length))
        if (++sets > setsMax || !this.without([...hubs, ...failed]).takesChanges) return failures - 1
    }
    return surplus
  }

  #connectedGroups(stopped: readonly PeerId[]): readonly (readonly PeerId[])[] {
    const unvisited = new Set(this.#running.filter(id => !stopped.includes(id)))
    const groups: PeerId[][] = []
    for (const first of unvisited) {
      unvisited.delete(first)
      const group = [first]
      for (const member of group) for (const next of this.#links.get(member) ?? []) if (unvisited.delete(next)) group.push(next)
      groups.push(group)
    }
    return groups
  }
}

function reportsLink({ reportOf }: MajorityView, from: PeerId, to: PeerId): boolean {
  const report = reportOf(from)
  return report !== undefined && !report.away?.some(([id]) => id === to) && !report.relayed?.some(([id]) => id === to)
}

function* subsets(ids: readonly PeerId[], size: number): Iterable<readonly PeerId[]> {
  if (size === 0) return yield []
  for (const [at, id] of ids.entries()) for (const rest of subsets(ids.slice(at + 1), size - 1)) yield [id, ...rest]
}
