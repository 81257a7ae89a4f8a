/** Compares sets of holders by their failure domains, such as regions and zones, and by the peers that a client has chosen. */
import type { PeerId } from '../../src/types.ts'

/** The values of the tags that copies are spread over, the widest first. `null` stands for a tag that the member does not have. */
export type Location = readonly (string | null)[]

export type LocationsById = ReadonlyMap<PeerId, { readonly location?: Location; readonly kuboId?: string | null }>

export interface SpreadCriteria {
  readonly byId: LocationsById
  readonly chosen?: readonly PeerId[] | undefined
  /**
   * To justify a new move, only this many tags count, and a holder that lacks one is taken to be alone in its domain. By default all
   * count, and such a holder is less useful than one that is known to be alone.
   */
  readonly depth?: number
}

/** A tag that is missing, or does not count, ranks between no neighbour and one. */
const unknownNeighbours = 0.5

/**
 * The holders whose copies matter least. All of them matter equally little.
 *
 * First come holders that share a Kubo with another, then those that no client has chosen, and among these the ones with the most other
 * holders in their region, and then in their zone. Without such a holder, the fewest pairs of copies share a failure domain.
 */
export function leastUseful(holders: readonly PeerId[], { byId, chosen = [], depth }: SpreadCriteria): readonly PeerId[] {
  const kuboOf = (id: PeerId): string => byId.get(id)?.kuboId ?? id
  const redundancies = holders.map(id => {
    const others = holders.filter(other => other !== id)
    const sharesKubo = others.some(other => kuboOf(other) === kuboOf(id))
    const known = depth ?? knownDepth(byId.get(id)?.location)
    const neighbours = neighboursOf(id, others, byId).map((count, at) => (at < known ? count : unknownNeighbours))
    return [Number(sharesKubo), Number(!chosen.includes(id)), ...neighbours]
  })
  return holders.filter((_, at) => !redundancies.some(other => isLower(redundancies[at] ?? [], other)))
}

/** Whether `peer` would be a better holder than one of `holders`. */
export function isBetterHolder(peer: PeerId, holders: readonly PeerId[], criteria: SpreadCriteria): boolean {
  return !leastUseful([...holders, peer], criteria).includes(peer)
}

/** Whether the copies are spread over regions and zones at least as well with `to` as a holder in the place of `from`. */
export function keepsSpread(
  holders: readonly PeerId[],
  { from, to }: { readonly from: PeerId; readonly to: PeerId },
  byId: LocationsById
): boolean {
  const others = holders.filter(id => id !== from)
  return !isLower(neighboursOf(from, others, byId), neighboursOf(to, others, byId))
}

/** For each tag, the widest first: how many of `others` are in the same failure domain as `peer`. */
export function neighboursOf(peer: PeerId, others: readonly PeerId[], byId: LocationsById): readonly number[] {
  const location = byId.get(peer)?.location ?? []
  return location.map((_, at) => others.filter(other => sharesDomain(byId.get(other)?.location ?? [], location, at + 1)).length)
}

/** Whether two peers have the same values in their first `depth` tags. An unknown value equals nothing. */
export function sharesDomain(location: Location, other: Location, depth: number): boolean {
  const end = Math.min(depth, Math.max(location.length, other.length))
  for (let at = 0; at < end; at++) if (location[at] == null || location[at] !== other[at]) return false
  return true
}

/** The number of tags before the first one that is missing. */
export function knownDepth(location: Location = []): number {
  return location.includes(null) ? location.indexOf(null) : location.length
}

/** Compares two lists of numbers lexicographically. */
export function isLower(numbers: readonly number[], others: readonly number[]): boolean {
  const at = numbers.findIndex((number, position) => number !== others[position])
  return at !== -1 && (numbers[at] ?? 0) < (others[at] ?? 0)
}
