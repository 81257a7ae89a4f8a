/** The overview for a token with a prefix. Its problems are those of the owner's pins and names, and it has no figure that covers other owners. */
import type { Overview, PeerHealth, PeerId, Problem } from '../../../src/types.ts'
import { type DetectedProblem, detected, problemIdOf } from '../../health/problem.ts'
import type { OwnCount } from './own-shortage.ts'

interface OwnState {
  readonly pins: number
  /** `null` while it is not known. */
  readonly count: OwnCount | null
  readonly nameProblems: readonly DetectedProblem[]
  readonly isKuboUp: (peer: PeerId) => boolean
  readonly nowMs: number
}

export function ownOverview(whole: Overview, own: OwnState): Overview {
  const { clusterId, answeredBy, leader, term, voters, votersReached } = whole
  const found = problemsOf(whole, own)
  return {
    clusterId,
    answeredBy,
    leader,
    term,
    voters,
    votersReached,
    peers: whole.peers.map(visiblePeer),
    pins: own.pins,
    copies: {},
    problems: found.map(({ sentences }) => sentences),
    problemDetails: found.map(({ about, sentences: _, ...problem }) => ({ id: problemIdOf({ code: problem.code, about }), ...problem }))
  }
}

/**
 * A reason without the address of a Kubo, see `kubo/transport.ts`. It goes by the text, because that is all that other peers send.
 */
export function withoutAddress(reason: string): string {
  return reason.replace(/(Kubo does not answer at |Kubo at \S+ did not answer|what answers at \S+ is not Kubo).*/s, 'Kubo does not answer')
}

/** Names what is shown, so that a figure which is added later stays hidden. */
function visiblePeer(peer: PeerHealth): PeerHealth {
  const { id, name, role, isVoter, duty, tags, lagEntries, appliedIndex, stateHash, kuboError, inspectionAgeMs, recordsAgeMs, silentMs } =
    peer
  return {
    id,
    name,
    role,
    isVoter,
    lagEntries,
    appliedIndex,
    stateHash,
    inspectionAgeMs,
    recordsAgeMs,
    silentMs,
    kuboError: withoutAddress(kuboError),
    freeBytes: null,
    queued: 0,
    pinning: 0,
    failed: 0,
    pinned: 0,
    hasHiddenCounts: true,
    ...(duty && { duty }),
    ...(tags && { tags })
  }
}

type Dated = DetectedProblem & Pick<Problem, 'since'>

function problemsOf({ peers, problemDetails = [] }: Overview, { count, nameProblems, isKuboUp, nowMs }: OwnState): readonly Dated[] {
  const sinceOf = ({ code }: DetectedProblem) => problemDetails.find(problem => problem.code === code)?.since ?? nowMs
  const problems: Dated[] = nameProblems.map(problem => ({ ...problem, since: sinceOf(problem) }))
  const add = (since: number, ...problem: Parameters<typeof detected>) => problems.push({ ...detected(...problem), since })
  for (const { code, urgency, since } of problemDetails) {
    if (code === 'no-leader' || code === 'not-ready') add(since, code, { urgency }, 'Pins cannot be changed at the moment')
    if (code === 'changes-stalled') add(since, code, { urgency }, 'Changes of pins may fail at the moment')
    if (code === 'etcd-full') add(since, code, { urgency }, 'Pins cannot be added at the moment')
  }
  const down = peers.filter(({ id }) => !isKuboUp(id))
  const outage = down.some(({ role }) => role === 'unreachable') ? 'peer-unreachable' : 'kubo-unreachable'
  const ids = down.map(({ id }) => id)
  if (count === null) {
    const what = 'A peer is out of service, so some of your pins may have fewer copies, or none'
    if (down.length > 0) add(nowMs, outage, { urgency: 'mending', peers: ids }, what, 'They are being counted')
    return problems
  }
  const { since, shortage } = count
  const { short, unreachable, arriving, failed = 0 } = shortage
  const ofYours = (pins: number) => `${pins} of your pins ${pins === 1 ? 'has' : 'have'}`
  const list = (option: string) => `"flotilla status ${option}" says which`
  if (unreachable > 0) {
    const attributes = { about: 'unreachable', urgency: 'act', peers: ids, figures: { pins: unreachable } } as const
    const what = `${ofYours(unreachable)} no copy that can be reached`
    add(since.unreachable, down.length > 0 ? outage : 'pins-lost-everywhere', attributes, what, list('--filter unreachable'))
  }
  if (failed > 0) {
    const what = `${ofYours(failed)} a copy that failed and will be tried again`
    add(since.failed, 'pins-failed', { urgency: 'mending', figures: { pins: failed } }, what, `${list('--filter error')} and why`)
  }
  // With all peers in service, copies that are still being fetched are no problem, as for operators.
  if (down.length > 0 && short > unreachable) {
    const what = `A peer is out of service, and ${ofYours(short)} fewer copies than asked for${arriving > 0 ? `, ${arriving} of them none yet` : ''}`
    add(since.short, outage, { urgency: 'mending', peers: ids, figures: { pins: short } }, what, list('--filter short'))
  }
  return problems
}
