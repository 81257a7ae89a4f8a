/**
 * Decides which copies a balance moves. All disks aim at the same share in use, the *level*. Disks that began above it only give, and those
 * below it only take, so no copy moves twice and a balance ends.
 *
 * Kubo frees nothing before a garbage collection, so a disk that gives is judged by its use at the start and by what has moved since. A
 * pin counts with its whole size. If pins share blocks, less moves than was counted, never more. On a disk that small files fill sooner than
 * their bytes say, a pin counts as that much larger.
 */

import { evenShare, type UnmovedPins } from '../../../src/api/balance.ts'
import { isPlacedByHand } from '../../../src/pin-requests.ts'
import type { PeerId, Pin } from '../../../src/types.ts'
import { type Candidate, isInService } from '../../placement/allocator.ts'
import { keepsSpread } from '../../placement/locations.ts'
import { predatesMarks } from '../../placement/spread-rules.ts'
import { freeBytesAt } from '../../reports/member-space.ts'
import type { Disk, Move } from './balance-table.ts'

export interface BalanceRules {
  readonly candidates: readonly Candidate[]
  /** Older pins may have been placed by hand without a mark. Unix milliseconds. */
  readonly movesSince: number
  /** Whether the leader gives more copies to pins below their maximum. It would give a moved copy back. */
  readonly isFilling: boolean
}

/** A copy may take a disk this far past the level, so that two disks which both pass it are still even. */
export const overshootShare = evenShare / 2
/** Nothing moves between two disks that are closer than this. */
const closeShare = 0.01

interface Load {
  readonly disk: Disk
  /** The bytes in use, without garbage, and with the moves that were chosen. */
  usedBytes: number
  /** The bytes that the disk may still take. */
  roomBytes: number
}

export class Leveller {
  readonly #rules: BalanceRules
  readonly #level: number
  readonly #byId: ReadonlyMap<PeerId, Candidate>
  readonly #givers: readonly Load[]
  readonly #takers: readonly Load[]

  constructor(disks: readonly Disk[], rules: BalanceRules) {
    this.#rules = rules
    this.#level = levelOf(disks)
    this.#byId = new Map(rules.candidates.map(candidate => [candidate.id, candidate]))
    const gives = ({ usedBytes, capacityBytes }: Disk) => usedBytes / capacityBytes > this.#level
    this.#givers = disks.filter(gives).map(disk => ({ disk, usedBytes: disk.usedBytes + disk.movedBytes, roomBytes: 0 }))
    this.#takers = disks
      .filter(disk => !gives(disk))
      .map(disk => {
        const { peer, capacityBytes, garbageBytes } = disk
        const counted = disk.usedBytes + disk.movedBytes
        // New pins, repairs and drains fill the disk too.
        const member = this.#byId.get(peer)
        const freeBytes = Math.min(member?.freeBytes ?? 0, capacityBytes - counted - garbageBytes)
        const keptBytes = freeBytesAt('moves stop', { maxBytes: member?.maxBytes, totalBytes: capacityBytes })
        return { disk, usedBytes: capacityBytes - freeBytes - garbageBytes, roomBytes: freeBytes - keptBytes }
      })
  }

  /** Whether any disk still has something to give to another. */
  get hasWork(): boolean {
    return this.#givers.some(giver => this.#takers.some(taker => this.#fits(giver, taker, 0)))
  }

  get isEven(): boolean {
    const shares = [...this.#givers, ...this.#takers].map(shareOf)
    return Math.max(...shares) - Math.min(...shares) <= evenShare
  }

  /** Why no copy of a pin moves, whatever its size. `null` if one may. */
  whyStays(pin: Pin): keyof UnmovedPins | null {
    const { allocations, replicationMin, replicationMax } = pin
    if (pin.type !== 'pin') return 'other'
    if (allocations.length === 0) return 'everywhere'
    if (isPlacedByHand(pin)) return 'byHand'
    if (predatesMarks(pin, this.#rules.movesSince)) return 'older'
    if (allocations.length > replicationMax) return 'other'
    const holders = allocations.flatMap(id => this.#byId.get(id) ?? [])
    const kubos = new Set(holders.filter(isSettled).map(kuboOf))
    return kubos.size < Math.max(allocations.length, this.#rules.isFilling ? replicationMax : replicationMin) ? 'other' : null
  }

  /** Whether the pin may have `to` as a holder in the place of `from`. */
  allows(pin: Pin, { from, to }: Pick<Move, 'from' | 'to'>): boolean {
    return pin.allocations.includes(from) && this.whyStays(pin) === null && this.#mayReplace(pin, { from, to })
  }

  /** The best move of one copy of a pin: from the fullest disk to the emptiest. With 0 bytes, whether it is worth measuring. */
  moveOf(pin: Pin, contentBytes: number): Move | null {
    if (this.whyStays(pin) !== null) return null
    const takers = this.#takers.toSorted((one, other) => shareOf(one) - shareOf(other))
    for (const giver of this.#givers.toSorted((one, other) => shareOf(other) - shareOf(one))) {
      const from = pin.allocations.find(id => this.#isOn(giver, id))
      const bytes = Math.round(contentBytes * (this.#byId.get(giver.disk.peer)?.overhead ?? 1))
      const taker = from && takers.find(one => this.#fits(giver, one, bytes) && this.#mayReplace(pin, { from, to: one.disk.peer }))
      if (from && taker) return { cid: pin.cid, from, to: taker.disk.peer, bytes, holders: pin.allocations.length }
    }
    return null
  }

  /** Counts a move for the next decisions. */
  choose({ from, to, bytes }: Move): void {
    for (const giver of this.#givers) if (this.#isOn(giver, from)) giver.usedBytes -= bytes
    for (const taker of this.#takers) {
      if (taker.disk.peer !== to) continue
      taker.usedBytes += bytes
      taker.roomBytes -= bytes
    }
  }

  #isOn({ disk }: Load, peer: PeerId): boolean {
    return sharesKubo(this.#byId.get(disk.peer), this.#byId.get(peer))
  }

  /**
   * Whether both disks end closer to the level, and not far past it. What disks pass it by adds up, and is left on the last one. So once
   * all of one side are near the level, they may also move away from it for a disk that is not.
   */
  #fits(giver: Load, taker: Load, bytes: number): boolean {
    const above = (load: Load) => shareOf(load) - this.#level
    const below = (load: Load) => -above(load)
    const hasRoom = ({ disk }: Load, distance: number, givesWay: boolean) =>
      bytes / disk.capacityBytes < distance + (givesWay ? overshootShare : Math.min(distance, overshootShare))
    return (
      above(giver) + below(taker) > closeShare &&
      bytes < taker.roomBytes &&
      hasRoom(giver, above(giver), below(taker) > overshootShare && this.#givers.every(one => above(one) <= overshootShare)) &&
      hasRoom(taker, below(taker), above(giver) > overshootShare && this.#takers.every(one => below(one) <= overshootShare))
    )
  }

  #mayReplace({ allocations }: Pin, { from, to }: Pick<Move, 'from' | 'to'>): boolean {
    const taker = this.#byId.get(to)
    if (taker === undefined || !isInService(taker) || allocations.some(id => sharesKubo(this.#byId.get(id), taker))) return false
    return keepsSpread(allocations, { from, to }, this.#byId)
  }
}

/** The disks after some moves. */
export function withMoves(disks: readonly Disk[], moves: readonly Move[], candidates: readonly Candidate[]): readonly Disk[] {
  const byId = new Map(candidates.map(candidate => [candidate.id, candidate]))
  return disks.map(disk => {
    let { movedBytes, movedCopies } = disk
    for (const { from, to, bytes } of moves) {
      const sign = to === disk.peer ? 1 : from === disk.peer || sharesKubo(byId.get(from), byId.get(disk.peer)) ? -1 : 0
      movedBytes += sign * bytes
      movedCopies += sign
    }
    return { ...disk, movedBytes, movedCopies }
  })
}

/** What a balance would move if every pin could move and were small. */
export function surplusOf(disks: readonly Disk[]): number {
  const level = levelOf(disks)
  return Math.round(disks.reduce((sum, { usedBytes, capacityBytes }) => sum + Math.max(0, usedBytes - level * capacityBytes), 0))
}

/**
 * How much of what balances have moved away from a disk its Kubo still has.
 *
 * @param repoBytes the size of the repository now. Without it: the most that there can be
 */
export function garbageOn({ usedBytes, garbageBytes, movedBytes, isCollected }: Disk, repoBytes = Number.POSITIVE_INFINITY): number {
  if (isCollected) return 0
  return Math.max(0, Math.min(repoBytes, repoBytes - usedBytes - movedBytes, garbageBytes + Math.max(0, -movedBytes)))
}

/** Whether a member and its Kubo answer, and neither a repair nor a drain is about its pins. */
export function isSettled({ isAlive, freeBytes, isLost, isDraining, isLeaving }: Candidate): boolean {
  return isAlive && freeBytes !== null && !isLost && !isDraining && !isLeaving
}

export function sharesKubo(one: Candidate | undefined, other: Candidate | undefined): boolean {
  return one !== undefined && other !== undefined && kuboOf(one) === kuboOf(other)
}

/** The share in use that all disks aim at. */
export function levelOf(disks: readonly Disk[]): number {
  return disks.reduce((sum, { usedBytes }) => sum + usedBytes, 0) / disks.reduce((sum, { capacityBytes }) => sum + capacityBytes, 0)
}

function shareOf({ usedBytes, disk }: Load): number {
  return usedBytes / disk.capacityBytes
}

function kuboOf({ id, kuboId }: Candidate): string {
  return kuboId ?? id
}
