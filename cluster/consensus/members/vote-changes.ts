/**
 * Decides which silent members have votes. A member without a vote cannot help to form a majority when it returns, so it lacks one only
 * while that lowers the majority. Four voters need three, just as five do: the number of voters is therefore brought to an odd one.
 */
import type { PeerId } from '../../../src/types.ts'
import { majority } from '../../raft/quorum.ts'
import type { SilentMembers, VoteChange } from '../consensus.ts'
import type { RaftMember } from './member-codec.ts'

/** Fewer voters could not bear a failure either, and would keep fewer copies of each change. */
export const votersMin = 3

/** Raft changes one voter at a time. If the second of two demotions is no longer due, the first is undone. */
export function nextVoteChange(members: readonly Pick<RaftMember, 'id' | 'isVoter'>[], silent: SilentMembers): VoteChange | undefined {
  const voters: readonly PeerId[] = members.flatMap(({ id, isVoter }) => (isVoter ? [id] : []))
  const demotable = voters.filter(id => silent.demotable.includes(id))
  const [first] = demotable
  if (first !== undefined && lowersMajority({ voters: voters.length, demotable: demotable.length })) return { id: first, role: 'learner' }
  const isVoteFree = voters.length > votersMin && majority(voters.length + 1) === majority(voters.length)
  const learner = members.find(({ id, isVoter }) => !isVoter && silent.promotable.includes(id))
  return isVoteFree && learner ? { id: learner.id, role: 'voter' } : undefined
}

export function lowersMajority({ voters, demotable }: Readonly<Record<'voters' | 'demotable', number>>): boolean {
  return majority(Math.max(votersMin, voters - demotable)) < majority(voters)
}
