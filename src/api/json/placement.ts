/** The placement of pins as JSON of the REST API. */
import type { HolderReach, PeerPlacement, PinPlacement, PlannedBytes, PlannedPeer, StayingPins } from '../../types.ts'
import { component, describeFields } from '../descriptions.ts'
import { field, object, onlyField, optional } from './fields.ts'
import { cid, count, flag, integer, list, nullable, number, peerId, text, textList, textMap } from './values.ts'

const reachJson = object<HolderReach>({
  isAnnounced: field('announced', nullable(flag)),
  isDialable: field('dialable', nullable(flag)),
  advice: field('advice', text)
})
describeFields(reachJson, {
  announced: 'whether another member finds this holder as a provider; `null` if that is unknown',
  dialable: 'whether nodes on the internet can dial its Kubo; `null` if that is unknown'
})

const peerPlacementJson = object<PeerPlacement>({
  peer: field('peer', peerId),
  peerName: field('peername', text),
  isChosen: field('chosen', flag),
  reason: field('reason', text),
  freeBytes: field('free_bytes', nullable(number)),
  places: field('tags', textMap),
  reach: optional('reach', reachJson)
})

export const placementJson = object<PinPlacement>({
  cid: field('cid', cid),
  isPinned: field('pinned', flag),
  replicationMin: field('replication_factor_min', integer),
  replicationMax: field('replication_factor_max', integer),
  problem: field('problem', text),
  peers: field('peers', list(peerPlacementJson))
})
component(placementJson, 'Placement', 'Why a pin is on its peers, or where it would go.', {
  problem: 'why the CID could not be pinned now'
})

const stayingJson = object<StayingPins>({
  stuck: field('stuck', count),
  named: field('named', textList(cid)),
  everywhere: field('everywhere', count)
})
describeFields(stayingJson, {
  stuck: 'pins that no other peer can take',
  named: 'the first few of them',
  everywhere: 'pins that are on every peer, and so stay on this one'
})

const plannedBytesJson = object<PlannedBytes>({
  gains: field('gains', number),
  losses: field('losses', number),
  room: field('room', number),
  excess: field('excess', number)
})
describeFields(plannedBytesJson, {
  gains: 'the size of the pins that it will get',
  losses: 'the size of those that it will give',
  room: 'what moves may still bring to it',
  excess: 'the part of its gains that fits neither there nor on another peer'
})

const plannedPeerJson = object<PlannedPeer>({
  peer: field('peer', peerId),
  peerName: field('peername', text),
  gains: field('gains', count),
  losses: field('losses', count),
  staying: optional('staying', stayingJson),
  bytes: optional('bytes', plannedBytesJson)
})
describeFields(plannedPeerJson, {
  gains: 'pins that the peer will get from others',
  losses: 'pins that it will give to others',
  staying: 'only for a peer that is drained: the pins that stay on it',
  bytes: 'estimates; absent if the size of some pins that move is unknown'
})

export const planJson = onlyField('peers', list(plannedPeerJson))
component(planJson, 'Plan', 'How many pins are about to move.')
