/**
 * Says how a pin that has enough holders gets better ones: the peers that a client has chosen, or else peers in more regions and zones.
 *
 * A move has two steps, and each follows from the pin alone, so any leader can continue it. First the pin gets a better holder, which
 * puts it above its maximum. Then the least useful holder is taken off. Each move adds a chosen peer, or lowers the number of pairs of
 * copies that share a failure domain, so the moves end.
 */
import { chosenPeersOf, isPlacedByHand, requestsOf } from '../../src/pin-requests.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import { afterCollection, reasons, unavailabilityOf } from '../reports/availability.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'
import { type Candidate, canTake, ranking } from './allocator.ts'
import { isBetterHolder, isLower, knownDepth, leastUseful, neighboursOf } from './locations.ts'
import { isAnyCrowded } from './room.ts'

/**
 * - `surplus`: it has a holder too many, which may go once the others have their copies.
 * - `improvable`: a better holder can take it now.
 * - `blocked`: the better holders are lost, full or failing.
 * - `by hand`: it could be spread better, but a client has chosen its holders.
 */
export type SpreadVerdict = 'surplus' | 'improvable' | 'blocked' | 'by hand'

export class SpreadRules {
  readonly #byId: ReadonlyMap<PeerId, Candidate>
  /** The members that the operator allows to get pins, by location. One of each is compared, because there are thousands of groups. */
  readonly #targets: readonly (readonly Candidate[])[]
  readonly #returning: ReadonlySet<PeerId>
  /** Whether any two members differ in their tags. Most clusters have none, and their groups then need no comparison. */
  readonly #hasDomains: boolean

  /** @param returning members that were lost a short time ago. The copies that have replaced theirs stay, in case they go again */
  constructor(candidates: readonly Candidate[], returning: ReadonlySet<PeerId> = new Set()) {
    this.#byId = new Map(candidates.map(candidate => [candidate.id, candidate]))
    const allowed = candidates.filter(({ isCordoned, isDraining, isLeaving }) => !isCordoned && !isDraining && !isLeaving)
    this.#targets = [...Map.groupBy(allowed, ({ location }) => JSON.stringify(location)).values()]
    this.#returning = returning
    this.#hasDomains = new Set(candidates.map(({ location }) => JSON.stringify(location))).size > 1
  }

  /** The answer holds for all pins of a group. `null` if there is nothing to do or to report. */
  verdictOf(pin: Allocation): SpreadVerdict | null {
    if (this.#surplusHolders(pin).length > 0) return 'surplus'
    const better = this.#betterHolders(pin)
    if (better.some(canTake)) return 'improvable'
    if (better.length > 0) return better.every(isOutOfService) ? 'blocked' : null
    return isPlacedByHand(pin) && this.#betterHolders({ ...pin, metadata: {} }).length > 0 ? 'by hand' : null
  }

  /** The first step of a move. @param mayTake excludes members, such as those that the pin does not fit on */
  holderToAdd(pin: Pin, mayTake: (candidate: Candidate) => boolean = () => true): PeerId | undefined {
    const takers = this.#betterHolders(pin).filter(candidate => canTake(candidate) && mayTake(candidate))
    const neighbours = (id: PeerId): readonly number[] => neighboursOf(id, this.presentHolders(pin), this.#byId)
    const ids = takers.map(({ id }) => id)
    const best = ids.filter(id => !ids.some(other => isLower(neighbours(other), neighbours(id))))
    return best.sort(ranking({ cid: pin.cid, preferred: chosenPeersOf(pin) }, this.#byId))[0]
  }

  /**
   * The second step. Holders beyond the maximum are appended to the allocations, so among equally useful ones those go first, and the pin
   * returns to where it was.
   */
  holderToRemove(pin: Pin): PeerId | undefined {
    const surplus = this.#surplusHolders(pin)
    const appended = pin.allocations.slice(pin.replicationMax).findLast(id => surplus.includes(id))
    return appended ?? surplus.toSorted(ranking({ cid: pin.cid, preferred: [] }, this.#byId)).at(-1)
  }

  /** The holders after all moves, if the members stay as they are. */
  finalHolders(pin: Pin, { mayAdd }: { readonly mayAdd: boolean }): readonly PeerId[] {
    const removed = this.holderToRemove(pin)
    const added = removed === undefined && mayAdd ? this.holderToAdd(pin) : undefined
    if (removed === undefined && added === undefined) return pin.allocations
    const allocations = added === undefined ? pin.allocations.filter(id => id !== removed) : [...pin.allocations, added]
    return this.finalHolders({ ...pin, allocations }, { mayAdd })
  }

  /** The holders that are not lost. */
  presentHolders({ allocations }: Allocation): readonly PeerId[] {
    return allocations.filter(id => !this.#byId.get(id)?.isLost)
  }

  #betterHolders(pin: Allocation): readonly Candidate[] {
    const chosen = chosenPeersOf(pin)
    if (!this.#hasDomains && chosen.length === 0) return []
    const present = this.presentHolders(pin)
    if (present.length > pin.replicationMax || !this.#areHealthy(present)) return []
    const replacesOne = (peer: PeerId, depth: number): boolean => {
      const replaced = leastUseful([...present, peer], { byId: this.#byId, chosen, depth })
      return !replaced.includes(peer) && replaced.some(holder => !this.#byId.get(holder)?.isCordoned)
    }
    const kubos = present.map(id => this.#byId.get(id)?.kuboId ?? id)
    const isUnused = ({ id, kuboId }: Candidate): boolean => !kubos.includes(kuboId ?? id)
    // A choice of which no peer is a member, as after a restore into a new cluster, says nothing about the present holders.
    if (chosen.some(id => this.#byId.has(id)))
      return this.#targets.flat().filter(one => chosen.includes(one.id) && isUnused(one) && replacesOne(one.id, 0))
    // Each holder is its own only neighbour, so no two share a region.
    if (present.every(id => (neighboursOf(id, present, this.#byId)[0] ?? 0) <= 1)) return []
    return this.#targets.flatMap(together => {
      const first = together.find(isUnused)
      // A member without a tag may be anywhere, so that tag is no reason to move a pin there.
      return first && replacesOne(first.id, knownDepth(first.location)) ? together.filter(isUnused) : []
    })
  }

  /** The holders of which any one may go. A cordoned member keeps its pins. */
  #surplusHolders(pin: Allocation): readonly PeerId[] {
    const { allocations, replicationMax } = pin
    if (replicationMax < 1 || allocations.length <= replicationMax) return []
    const present = this.presentHolders(pin)
    if (!this.#areHealthy(present) || present.some(id => this.#returning.has(id))) return []
    const criteria = { byId: this.#byId, chosen: chosenPeersOf(pin) }
    if (present.length > replicationMax) return leastUseful(present, criteria).filter(id => !this.#byId.get(id)?.isCordoned)
    // A lost holder stays for as long as the pin would move back to it.
    if (isAnyCrowded(present, this.#byId)) return []
    return allocations.filter(id => !present.includes(id) && !isBetterHolder(id, present, criteria))
  }

  /** Any other pin waits for its holder to return, or is left to a repair, a drain or the removal of a peer. */
  #areHealthy(holders: readonly PeerId[]): boolean {
    const isHealthy = (holder: Candidate | undefined): boolean =>
      holder !== undefined && !holder.isDraining && !holder.isLeaving && !unavailabilityOf(holder)?.isSick
    return holders.length > 0 && holders.every(id => isHealthy(this.#byId.get(id)))
  }
}

/** Whether a client may have chosen the holders of a pin although it has no mark. @param marksSince see `features/balance/marks.ts` */
export function predatesMarks(pin: Pin, marksSince: number): boolean {
  return !isPlacedByHand(pin) && requestsOf(pin).some(({ created }) => created < marksSince)
}

/** Whether a member needs a person before it takes pins again. A restart or a garbage collection ends by itself. */
function isOutOfService(candidate: Candidate): boolean {
  const unavailable = unavailabilityOf(afterCollection(candidate))
  return candidate.isLost === true || (unavailable?.isSick === false && unavailable !== reasons.spaceUnknown)
}
