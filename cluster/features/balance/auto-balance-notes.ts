/** Says in `health` why a crowded member is not relieved by an automatic balance. */
import { adviceNote } from '../../../src/status/advice.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Candidate } from '../../placement/allocator.ts'
import type { PinGroups } from '../../state/indexes/pin-groups.ts'
import { crowdedShare, muchEmptierThan, reportedShareOf } from './auto-balance-rules.ts'

export interface AutoBalanceFacts {
  readonly members: readonly Candidate[]
  readonly groups: Pick<PinGroups, 'count'>
  readonly isOn: boolean
  readonly isStopped: boolean
  /** See `MovedCopies.wasInVain`. */
  readonly wasInVain: (peer: PeerId) => boolean
  readonly nameOf: (peer: PeerId) => string
}

export function autoBalanceNotes(facts: AutoBalanceFacts): readonly string[] {
  const { members, nameOf } = facts
  const shareOf = (member: Candidate): number => reportedShareOf(member) ?? 0
  const [fullest] = members.toSorted((one, other) => shareOf(other) - shareOf(one))
  if (fullest === undefined || shareOf(fullest) < crowdedShare) return []
  const [emptiest, advice] = [muchEmptierThan(fullest, facts), adviceFor(fullest.id, facts)]
  if (emptiest === undefined || advice === undefined) return []
  const percentOf = (member: Candidate): string => `${Math.round(100 * shareOf(member))} %`
  const text = `it uses ${percentOf(fullest)} of its space, with garbage, and ${nameOf(emptiest.id)} only ${percentOf(emptiest)}. ${advice}`
  return [adviceNote({ subject: nameOf(fullest.id), text })]
}

function adviceFor(peer: PeerId, { isOn, isStopped, wasInVain }: AutoBalanceFacts): string | undefined {
  if (!isOn)
    return 'With "flotilla config set auto_balance=true", the cluster moves copies by itself. "flotilla peers balance" does so once.'
  if (isStopped) return 'An operator has stopped the last balance, so none starts by itself until "flotilla peers balance" has started one.'
  if (wasInVain(peer)) return 'The last balance has freed little there, because its pins share blocks. Give it more space, or remove pins.'
  return undefined
}
