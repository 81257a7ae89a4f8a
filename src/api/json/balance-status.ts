/** The status of a balance as JSON. It is a part of the overview, so it is not with the calls in `../balance.ts`. */
import { type BalancedPeer, type BalanceStatus, balanceStates } from '../../types.ts'
import { component } from '../descriptions.ts'
import { field, object, optional } from './fields.ts'
import { choice, count, flag, list, nullable, peerId, text, time } from './values.ts'

export const peerFields = { peer: field('peer', peerId), peerName: field('peername', text) }

export const amountFields = { copies: field('copies', count), bytes: field('bytes', count), bytesMax: field('bytes_max', count) }

export const balancedPeerJson = object<BalancedPeer>({
  ...peerFields,
  capacityBytes: field('capacity_bytes', count),
  beforeBytes: field('before_bytes', count),
  afterBytes: field('after_bytes', count),
  garbageBytes: field('garbage_bytes', count),
  gains: field('gains', count),
  losses: field('losses', count)
})
component(balancedPeerJson, 'BalancedPeer', 'A disk in a balance.', {
  before_bytes: 'in use at the start, without `garbage_bytes`',
  after_bytes: 'the same after the moves',
  garbage_bytes: 'moved copies that its Kubo keeps until a garbage collection',
  gains: 'copies that it gets',
  losses: 'copies that it gives'
})

export const balanceStatusJson = object<BalanceStatus>({
  state: field('state', choice(balanceStates, 'running')),
  text: field('text', text),
  startedAt: field('started', time),
  endedAt: field('ended', nullable(time)),
  ...amountFields,
  failed: field('failed', count),
  peers: field('peers', list(balancedPeerJson)),
  isAutomatic: optional('automatic', flag)
})
component(balanceStatusJson, 'Balance', 'A balance, and what it has moved.', {
  text: 'a readable summary',
  ended: '`null` while it runs',
  bytes_max: 'the surplus of the full peers at the start',
  failed: 'moves that were taken back, because the new copy could not be fetched',
  automatic: 'set if `flotilla.auto_balance` has started it'
})
