/** Says which pins need other holders, given the members at one moment. The answers hold for all pins of a group. */

import type { PeerId } from '../../src/types.ts'
import { asPresent, type Candidate, canTake, isUnderReplicated, wouldMove } from '../placement/allocator.ts'
import { asTargets, type CopyToPlace, isAnyCrowded } from '../placement/room.ts'
import { SpreadRules } from '../placement/spread-rules.ts'
import { afterCollection, unavailabilityOf } from '../reports/availability.ts'
import { hasReached } from '../reports/member-space.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'

/**
 * Why a pin needs a copy on another member, the most urgent first. For the first three a holder is lost or drained, and one, several or
 * none of the holders run. Pins without a source would delay the others. `filling`: the pin is below its maximum.
 */
export const needs = ['last copy', 'short', 'without source', 'filling'] as const
export type Need = (typeof needs)[number]

export class HolderRules {
  readonly candidates: readonly Candidate[]
  readonly byId: ReadonlyMap<PeerId, Candidate>
  readonly spread: SpreadRules
  readonly #returning: ReadonlySet<PeerId>
  readonly #kubos: ReadonlyMap<PeerId, string | null>
  /** The members as if none were lost, drained or leaving. The peer that removes a member moves its pins itself. */
  readonly #present: readonly Candidate[]
  /** The members as targets of a move of unknown size. */
  readonly #targets: readonly Candidate[]

  /** @param returning see {@link SpreadRules} */
  constructor(candidates: readonly Candidate[], returning: ReadonlySet<PeerId> = new Set()) {
    this.#targets = asTargets(candidates)
    this.spread = new SpreadRules(this.#targets, returning)
    this.#returning = returning
    this.candidates = candidates
    this.byId = new Map(candidates.map(candidate => [candidate.id, candidate]))
    this.#kubos = new Map(candidates.map(({ id, kuboId = null }) => [id, kuboId]))
    this.#present = candidates.map(candidate => asPresent({ ...candidate, isLeaving: false }))
  }

  get isDegraded(): boolean {
    return this.candidates.some(({ isLost, isDraining }) => isLost || isDraining)
  }

  /** A fingerprint of everything that decides which pins the members get. */
  get statesKey(): string {
    return this.#keyOf(this.candidates)
  }

  /** As {@link statesKey}, but the same during a garbage collection. */
  get lastingStatesKey(): string {
    return this.#keyOf(this.candidates.map(afterCollection))
  }

  /** Whether a pin has holders that are no members, or fewer than its minimum, and can get others. */
  isMisplaced(pin: Allocation): boolean {
    const isPlaced = !isUnderReplicated(pin, this.#kubos) && pin.allocations.every(id => this.byId.has(id))
    return !isPlaced && wouldMove(pin, this.#present)
  }

  /** Whether a pin has fewer holders than its minimum, and no other member can take it. */
  isUnplaced(pin: Allocation): boolean {
    return isUnderReplicated(pin, this.#kubos) && !wouldMove(pin, this.#present.map(afterCollection))
  }

  /** Whether a pin should leave a drained or lost member, and no other member can take it. */
  isStuck(pin: Allocation, copy?: CopyToPlace): boolean {
    if (pin.allocations.length === 0) return false
    const holders = pin.allocations.map(id => this.byId.get(id))
    const eligible = holders.filter(holder => holder && !holder.isLost && !holder.isDraining).length
    const needsHolders = holders.some(holder => holder?.isDraining) || eligible < Math.max(1, pin.replicationMin)
    return needsHolders && !wouldMove(pin, this.#targetsFor(copy).map(afterCollection))
  }

  /** `null` if the pin needs no other holder, or if no member can take it. */
  needOf(pin: Allocation, { mayFill, copy }: { readonly mayFill: boolean; readonly copy?: CopyToPlace | undefined }): Need | null {
    const targets = this.#targetsFor(copy)
    const { allocations, replicationMax, type } = pin
    const holders = allocations.map(id => this.byId.get(id))
    if (holders.some(holder => holder?.isLost || holder?.isDraining) && wouldMove(pin, targets)) {
      const sources = holders.filter(holder => holder?.isAlive && !holder.isLost).length
      if (sources === 0) return 'without source'
      return sources === 1 ? 'last copy' : 'short'
    }
    if (!mayFill || type !== 'pin' || allocations.length >= replicationMax) return null
    const hasRoom = targets.some(candidate => canTake(candidate) && !allocations.includes(candidate.id))
    return hasRoom && wouldMove(pin, targets, { isFilling: true }) ? 'filling' : null
  }

  #keyOf(members: readonly Candidate[]): string {
    const states = members.map(one => {
      const { id, kuboId, isLost, isDraining, isLeaving, isCordoned, location } = one
      const space = [isAnyCrowded([id], this.byId), hasReached('moves stop', one)]
      return [id, kuboId, isLost, isDraining, isLeaving, isCordoned, location, unavailabilityOf(one)?.text, this.#returning.has(id), space]
    })
    return JSON.stringify(states)
  }

  #targetsFor(copy: CopyToPlace | undefined): readonly Candidate[] {
    return copy === undefined ? this.#targets : asTargets(this.candidates, copy)
  }
}
