/** What a balance would do, by a sample of the pins that may move. This is pure. */
import type { PeerId, Pin } from '../../../src/types.ts'
import { type BalanceRules, Leveller, levelOf, overshootShare, withMoves } from './balance-plan.ts'
import type { Disk, Move } from './balance-table.ts'

export interface SizedSample {
  readonly pins: readonly (readonly [Pin, bytes: number])[]
  /** The number of pins that each one stands for. */
  readonly weight: number
}

/** A forecast does not yield, and so must stay short. */
const repeatsMax = 8

/** The disks after a balance. */
export function forecast(disks: readonly Disk[], { pins: sample, weight }: SizedSample, rules: BalanceRules): readonly Disk[] {
  const leveller = new Leveller(disks, rules)
  if (leveller.isEven) return disks
  // Each pin is repeated, because as one pin of `weight` times its size it might fit nowhere.
  const repeats = Math.min(weight, repeatsMax)
  const scale = weight / repeats
  const pins = Array.from({ length: repeats }, () => sample.map(([pin, bytes]) => ({ pin, bytes: bytes * scale }))).flat()
  const moves: Move[] = []
  for (let before = -1; moves.length > before; ) {
    before = moves.length
    for (const one of pins) {
      const move = one.bytes > 0 ? leveller.moveOf(one.pin, one.bytes) : null
      if (move === null) continue
      leveller.choose(move)
      moves.push(move)
      one.pin = { ...one.pin, allocations: one.pin.allocations.map(id => (id === move.from ? move.to : id)) }
    }
  }
  return withMoves(disks, moves, rules.candidates).map(disk => ({ ...disk, movedCopies: disk.movedCopies * scale }))
}

/** Whether the moves make a disk noticeably emptier. */
export function hasGain(after: readonly Disk[]): boolean {
  return after.some(({ movedBytes, capacityBytes }) => -movedBytes / capacityBytes >= overshootShare)
}

/**
 * Leaves out the disks above the level that can give next to nothing, or else those below it that can take next to nothing, until none is
 * left. A disk has at most one copy of a pin, and no move may concentrate the copies of a pin in one place.
 */
export function withoutStuckDisks(disks: readonly Disk[], sample: SizedSample, rules: BalanceRules): readonly Disk[] {
  const level = levelOf(disks)
  const { givers = [], takers = [] } = Object.groupBy(disks, disk => (disk.usedBytes / disk.capacityBytes > level ? 'givers' : 'takers'))
  const leveller = new Leveller(disks, rules)
  const giving = new Set(givers.map(({ peer }) => peer))
  const movableBytes = new Map<PeerId, number>()
  const add = (peer: PeerId, bytes: number) => movableBytes.set(peer, (movableBytes.get(peer) ?? 0) + bytes * sample.weight)
  // A move between two givers counts for the first, because the second may be a taker once a stuck disk is left out.
  for (const [pin, bytes] of sample.pins) {
    const moves = pin.allocations
      .filter(from => giving.has(from))
      .flatMap(from => disks.map(({ peer: to }) => ({ from, to })).filter(move => leveller.allows(pin, move)))
    for (const from of new Set(moves.map(move => move.from))) add(from, bytes)
    for (const to of new Set(moves.map(move => move.to))) if (!giving.has(to)) add(to, bytes)
  }
  const littleBytes = overshootShare * Math.min(...givers.map(({ capacityBytes }) => capacityBytes))
  const isStuck = ({ peer }: Disk): boolean => (movableBytes.get(peer) ?? 0) < littleBytes
  const stuck = (givers.some(isStuck) ? givers : takers).filter(isStuck)
  if (stuck.length === 0 || givers.length === 0) return disks
  const rest = disks.filter(disk => !stuck.includes(disk))
  return withoutStuckDisks(rest, sample, rules)
}
