/** Says who has no vote and why, and how many more voters may fail. */
import { counted } from '../../../src/text/counted.ts'
import { namesOf } from '../../../src/text/name-lists.ts'
import type { PeerHealth, PeerId } from '../../../src/types.ts'
import { lowersMajority, votersMin } from '../../consensus/members/vote-changes.ts'
import { majority } from '../../raft/quorum.ts'
import type { HealthView } from '../feature-health.ts'
import { type DetectedProblem, detected, ofPeer } from '../problem.ts'
import { Majority } from './majority.ts'

interface VoteFacts {
  readonly voteObstacle: string | undefined
  readonly isStalled: (peer: PeerId) => boolean
}

/** See `Overview.spareVoters`. */
export function spareVoters(view: HealthView, { isStalled }: VoteFacts): number | undefined {
  const { voters, leader } = view.consensus
  const reached = view.answering.filter(({ isVoter }) => isVoter)
  if (voters.length === 0 || leader === null || reached.length < majority(voters.length)) return undefined
  return new Majority(view, isStalled).spare
}

/** What the silence of `peer` means for the majority, as sentences of its problem. */
export function voteAdvice(peer: PeerHealth, view: HealthView, facts: VoteFacts): readonly string[] {
  const spare = spareVoters(view, facts)
  if (spare === undefined) return []
  if (!peer.isVoter) return ['Until then it has no vote, and does not count against the majority']
  const risk = spare === 0 ? ['If one more peer fails, pins cannot be changed'] : []
  if (view.consensus.voters.length <= votersMin) return risk
  return [outlookOfVote(peer, view, facts), ...risk]
}

function outlookOfVote({ duty }: PeerHealth, { consensus, peers }: HealthView, { voteObstacle }: VoteFacts): string {
  if (voteObstacle) return `It counts against the majority ${voteObstacle}`
  if (duty === 'maintenance') return 'It keeps its vote during the maintenance'
  const demotable = peers.filter(one => one.isVoter && one.role === 'unreachable' && one.duty !== 'maintenance').length
  return lowersMajority({ voters: consensus.voters.length, demotable })
    ? 'Within a minute the majority is counted among fewer voters'
    : 'It keeps its vote, because the majority would be the same without it'
}

/** The problem of a silent member whose machine has returned with another folder. */
export function replacedPeer({ id, name }: PeerHealth, { answering, reportOf }: HealthView): DetectedProblem | undefined {
  const replacement = answering.flatMap(({ id: other }) => reportOf(other)?.replacing ?? []).find(({ peer }) => peer === id)
  if (replacement === undefined) return undefined
  const { count, named } = replacement.lastCopies
  const what = `${name} has returned with another folder`
  if (count === 0) return detected('peer-unreachable', ofPeer(id, 'mending'), `${what}, and is taking over the pins of its former self`)
  return detected(
    'peer-unreachable',
    ofPeer(id, 'act', { pins: count }),
    `${what}, but its former self stays a member, because it may have the only copy of ${counted(count, 'pin')} (${namesOf(named, count)})`,
    `Give the Kubo of ${name} its old repository, or add that content again`,
    `To give the content up: "flotilla peers rm --force ${id}"`
  )
}

export function learnerNotes({ answering }: HealthView): readonly string[] {
  return answering.filter(({ role }) => role === 'learner').map(({ name }) => `${name} has no vote yet. It gets one when it has caught up.`)
}
