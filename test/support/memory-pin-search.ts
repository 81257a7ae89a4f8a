/** `findPins` over a few pins in memory. The cursor is the number of pins before the page. */

import { compare } from '../../cluster/features/search/pin-finder.ts'
import { cidPatternOf } from '../../cluster/features/search/pin-table.ts'
import { type OwnerView, selected, withMatched } from '../../cluster/state/pin-match.ts'
import { indexKeyOf } from '../../cluster/state/pin-rows.ts'
import { matchesCid } from '../../src/text/cid-pattern.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin, PinQuery, PinStatus, PinsPage, ShortageFilter, Status } from '../../src/types.ts'

interface PageParts {
  readonly view: OwnerView | undefined
  readonly ownersOf: (pin: Pin) => readonly string[]
  readonly copiesOf: (cid: Cid) => PinStatus['peers']
}

export function pageIn(pins: readonly Pin[], query: PinQuery, { view, ownersOf, copiesOf }: PageParts): PinsPage {
  const { search, metadata, peer, status, after, before, order = 'newest', limit = 50, cursor = '0' } = query
  const isByName = order.startsWith('name')
  const isReverse = order === 'newest' || order === 'name-descending'
  const indexKey = (pin: Pin) => indexKeyOf(pin, cidBytes(pin.cid), isByName)
  const hasMetadata = Object.keys(metadata ?? {}).length > 0
  const criteria = { prefix: view?.prefix, part: search, ...(hasMetadata && { metadata }), peer, after, before }
  const found = pins
    .filter(pin => matchesCid(cidPatternOf(query), pin.cid))
    .flatMap(pin => {
      const shown = selected(pin, criteria, view)
      if (shown === undefined || view?.shareOf) return shown ?? []
      const owners = ownersOf(pin)
      return { ...(view ? withMatched(shown) : shown), owners: owners.slice(0, 3), ownerCount: owners.length }
    })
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
