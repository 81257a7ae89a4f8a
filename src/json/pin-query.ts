/** A page of pins as JSON, and what is asked for as a query string. */

import { formatTime } from '../text/time.ts'
import type { PinQuery, PinsPage, ShownPin } from '../types.ts'
import { flagField, type Json, nullableNumberField, objectOf, textField, wholeField } from './fields.ts'
import { copiesFromJson, peerStatusToJson, pinFromJson, pinToJson } from './pins.ts'

export function writePinQuery({
  search,
  metadata,
  peer,
  status,
  after,
  before,
  order,
  limit,
  cursor,
  shortage,
  cid
}: PinQuery): URLSearchParams {
  const query = new URLSearchParams()
  if (search) query.set('search', search)
  for (const [key, value] of Object.entries(metadata ?? {})) query.set(`meta-${key}`, value)
  if (peer) query.set('peer', peer)
  if (status !== undefined) query.set('status', status.join(','))
  if (shortage) query.set('shortage', shortage)
  if (cid) query.set('cid', cid)
  if (after !== undefined) query.set('after', formatTime(after))
  if (before !== undefined) query.set('before', formatTime(before))
  if (order) query.set('order', order)
  if (limit !== undefined) query.set('limit', String(limit))
  if (cursor) query.set('cursor', cursor)
  return query
}

/** Repeats the filters that earlier versions ignore, so that a client can tell their answers from a filtered one. */
export function pinsPageToJson({ pins, total, isTotalExact, next }: PinsPage, { shortage, cid }: PinQuery = {}): Json {
  return { pins: pins.map(shownPinToJson), total, total_is_exact: isTotalExact, next, ...(shortage && { shortage }), ...(cid && { cid }) }
}

function shownPinToJson(pin: ShownPin): Json {
  const copies = Object.fromEntries([...pin.copies].map(([peer, one]) => [peer, peerStatusToJson(one)]))
  return { ...pinToJson(pin), size: pin.size, peer_map: copies }
}

/** Whether the peer has applied all filters of the query. */
export function isFiltered(value: unknown, { shortage, cid }: PinQuery): boolean {
  const from = objectOf(value, 'page of pins')
  return (!shortage || from.shortage === shortage) && (!cid || from.cid === cid)
}

/** @throws ClusterError `invalid` */
export function pinsPageFromJson(value: unknown): PinsPage {
  const from = objectOf(value, 'page of pins')
  return {
    pins: Array.isArray(from.pins) ? from.pins.map(shownPinFromJson) : [],
    total: wholeField(from, 'total'),
    isTotalExact: flagField(from, 'total_is_exact'),
    next: textField(from, 'next') || null
  }
}

function shownPinFromJson(value: unknown): ShownPin {
  const from = objectOf(value, 'pin')
  return { ...pinFromJson(value), size: nullableNumberField(from, 'size'), copies: copiesFromJson(from.peer_map) }
}
