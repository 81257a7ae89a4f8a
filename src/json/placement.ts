/** The placement of pins as JSON of the REST API. */

import { invalid } from '../errors.ts'
import { parseCid, parsePeerId } from '../text/codec.ts'
import type { PinPlacement, PlannedPeer, StayingPins } from '../types.ts'
import { flagField, type Json, nullableNumberField, numberField, objectOf, requiredField, textField, textsField } from './fields.ts'
import type { Described } from './schemas/made.ts'
import type { placementJson, planJson } from './schemas/placement.ts'

export function placementToJson({
  cid,
  isPinned,
  replicationMin,
  replicationMax,
  problem,
  peers
}: PinPlacement): Described<typeof placementJson> {
  return {
    cid,
    pinned: isPinned,
    replication_factor_min: replicationMin,
    replication_factor_max: replicationMax,
    problem,
    peers: peers.map(({ peer, peerName, isChosen, reason, freeBytes, places }) => ({
      peer,
      peername: peerName,
      chosen: isChosen,
      reason,
      free_bytes: freeBytes,
      tags: places
    }))
  }
}

/** @throws ClusterError `invalid` */
export function placementFromJson(json: unknown): PinPlacement {
  const from = objectOf(json, 'placement')
  return {
    cid: requiredField(from, 'cid', parseCid),
    isPinned: flagField(from, 'pinned'),
    replicationMin: numberField(from, 'replication_factor_min'),
    replicationMax: numberField(from, 'replication_factor_max'),
    problem: textField(from, 'problem'),
    peers: listOf(from.peers).map(one => ({
      peer: requiredField(one, 'peer', parsePeerId),
      peerName: textField(one, 'peername'),
      isChosen: flagField(one, 'chosen'),
      reason: textField(one, 'reason'),
      freeBytes: nullableNumberField(one, 'free_bytes'),
      places: textsField(one, 'tags')
    }))
  }
}

export function planToJson(peers: readonly PlannedPeer[]): Described<typeof planJson> {
  return {
    peers: peers.map(({ peer, peerName, gains, losses, staying }) => ({
      peer,
      peername: peerName,
      gains,
      losses,
      ...(staying && { staying: { ...staying, named: [...staying.named] } })
    }))
  }
}

/** @throws ClusterError `invalid` */
export function planFromJson(json: unknown): readonly PlannedPeer[] {
  return listOf(objectOf(json, 'plan').peers).map(one => ({
    peer: requiredField(one, 'peer', parsePeerId),
    peerName: textField(one, 'peername'),
    gains: numberField(one, 'gains'),
    losses: numberField(one, 'losses'),
    ...(one.staying != null && { staying: stayingFromJson(objectOf(one.staying, 'staying')) })
  }))
}

function stayingFromJson(from: Json): StayingPins {
  const named = Array.isArray(from.named) ? from.named.map(cid => parseCid(String(cid))) : []
  return { stuck: numberField(from, 'stuck'), named, everywhere: numberField(from, 'everywhere') }
}

function listOf(value: unknown): readonly Json[] {
  if (!Array.isArray(value ?? [])) throw invalid('the field "peers" is not a list')
  return ((value ?? []) as unknown[]).map(item => objectOf(item, 'peer'))
}
