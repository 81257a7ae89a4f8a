/** The plan and the status of a balance as JSON of the REST API. */
import { type BalancedPeer, type BalancePlan, type BalanceStatus, balanceStates, type UnmovedPins } from '../../types.ts'
import { converted, field, object } from './fields.ts'
import { choice, count, flag, list, nullable, peerId, text, time } from './values.ts'

const named = { peer: field('peer', peerId), peerName: field('peername', text) }
const amounts = { copies: field('copies', count), bytes: field('bytes', count), bytesMax: field('bytes_max', count) }

export const balancedPeerJson = object<BalancedPeer>({
  ...named,
  capacityBytes: field('capacity_bytes', count),
  beforeBytes: field('before_bytes', count),
  afterBytes: field('after_bytes', count),
  garbageBytes: field('garbage_bytes', count),
  gains: field('gains', count),
  losses: field('losses', count)
})

export const unmovedJson = object<UnmovedPins>({
  everywhere: field('everywhere', count),
  byHand: field('by_hand', count),
  older: field('older', count),
  other: field('other', count)
})

export const balancePlanJson = object<BalancePlan>({
  isEven: field('is_even', flag),
  ...amounts,
  isEstimate: field('is_estimate', flag),
  peers: field('peers', list(balancedPeerJson)),
  leftOut: field('left_out', list(object<BalancePlan['leftOut'][number]>({ ...named, reason: field('reason', text) }))),
  unmoved: field('unmoved', unmovedJson),
  movesSince: field('moves_since', nullable(time))
})

export const balanceStatusJson = object<BalanceStatus>({
  state: field('state', choice(balanceStates, 'running')),
  text: field('text', text),
  startedAt: field('started', time),
  endedAt: field('ended', nullable(time)),
  ...amounts,
  failed: field('failed', count),
  peers: field('peers', list(balancedPeerJson))
})

export const lastBalanceJson = converted(object<{ last: BalanceStatus | null }>({ last: field('balance', nullable(balanceStatusJson)) }), {
  read: ({ last }) => last,
  write: last => ({ last })
})
