/** The placement of pins as JSON of the REST API. */
import type { PeerPlacement, PinPlacement, PlannedPeer, StayingPins } from '../../types.ts'
import { converted, field, object, optional } from './fields.ts'
import { cid, count, flag, integer, list, nullable, number, peerId, text, textList, textMap } from './values.ts'

const peerPlacementJson = object<PeerPlacement>({
  peer: field('peer', peerId),
  peerName: field('peername', text),
  isChosen: field('chosen', flag),
  reason: field('reason', text),
  freeBytes: field('free_bytes', nullable(number)),
  places: field('tags', textMap)
})

export const placementJson = object<PinPlacement>({
  cid: field('cid', cid),
  isPinned: field('pinned', flag),
  replicationMin: field('replication_factor_min', integer),
  replicationMax: field('replication_factor_max', integer),
  problem: field('problem', text),
  peers: field('peers', list(peerPlacementJson))
})

export const stayingJson = object<StayingPins>({
  stuck: field('stuck', count),
  named: field('named', textList(cid)),
  everywhere: field('everywhere', count)
})

export const plannedPeerJson = object<PlannedPeer>({
  peer: field('peer', peerId),
  peerName: field('peername', text),
  gains: field('gains', count),
  losses: field('losses', count),
  staying: optional('staying', stayingJson)
})

export const planJson = converted(object<{ peers: readonly PlannedPeer[] }>({ peers: field('peers', list(plannedPeerJson)) }), {
  read: ({ peers }) => peers,
  write: peers => ({ peers })
})
