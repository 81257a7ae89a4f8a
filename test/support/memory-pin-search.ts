/** `findPins` over a few pins in memory. The cursor is the number of pins before the page. */
import { cidPatternOf } from '../../cluster/copies/pin-table.ts'
import { compare, meets } from '../../cluster/state/pin-finder.ts'
import { indexKeyOf } from '../../cluster/state/pin-rows.ts'
import { matchesCid } from '../../src/text/cid-pattern.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin, PinQuery, PinStatus, PinsPage, ShortageFilter, Status } from '../../src/types.ts'

export function pageIn(pins: readonly Pin[], query: PinQuery, copiesOf: (cid: Cid) => PinStatus['peers']): PinsPage {
  const { search, metadata, peer, status, after, before, order = 'newest', limit = 50, cursor = '0' } = query
  const isByName = order.startsWith('name')
  const isReverse = order === 'newest' || order === 'name-descending'
  const indexKey = (pin: Pin) => indexKeyOf(pin, cidBytes(pin.cid), isByName)
  const found = pins
    .filter(pin => matchesCid(cidPatternOf(query), pin.cid) && meets(pin, { part: search, metadata, peer, after, before }))
    .map(pin => ({ ...pin, size: 12, copies: new Map([...copiesOf(pin.cid)].filter(([, copy]) => copy.status !== 'remote')) }))
    .filter(({ copies }) => status === undefined || [...copies.values()].some(copy => status.includes(copy.status)))
    .filter(
      ({ copies }) =>
        query.shortage === undefined ||
        isCounted(
          query.shortage,
          [...copies.values()].map(copy => copy.status)
        )
    )
    .sort((one, other) => compare(indexKey(one), indexKey(other), isReverse))
  const end = Number(cursor) + limit
  return { pins: found.slice(Number(cursor), end), total: found.length, isTotalExact: true, next: end < found.length ? String(end) : null }
}

function isCounted(kind: ShortageFilter, copies: readonly Status[]): boolean {
  if (kind === 'stuck' || kind === 'unplaced') return false
  if (kind === 'short') return copies.some(status => status !== 'pinned')
  return !copies.includes('pinned') && copies.includes('cluster_error') === (kind === 'unreachable')
}
