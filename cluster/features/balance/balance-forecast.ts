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
  for (let before = -1; moves.length > before;) {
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
 * Leaves out the disks that can give or take next to nothing. A disk has at most one copy of a pin, and no move may concentrate the copies
 * of a pin in one place. Each disk that is left out changes the level, and with it who gives, so the one with the most weight goes first.
 */
export function withoutStuckDisks(disks: readonly Disk[], { pins, weight }: SizedSample, rules: BalanceRules): readonly Disk[] {
  const leveller = new Leveller(disks, rules)
  const possible = pins.map(([pin, bytes]) => {
    const moves = pin.allocations.flatMap(from => disks.map(({ peer: to }) => ({ from, to })))
    return { bytes: bytes * weight, moves: moves.filter(move => leveller.allows(pin, move)) }
  })
  let kept = disks
  for (let stuck = mostStuck(kept, possible); stuck !== undefined; stuck = mostStuck(kept, possible))
    kept = kept.toSpliced(kept.indexOf(stuck), 1)
  return kept
}

interface PossibleMoves {
  readonly bytes: number
  /** Those of one pin. */
  readonly moves: readonly Pick<Move, 'from' | 'to'>[]
}

function mostStuck(disks: readonly Disk[], possible: readonly PossibleMoves[]): Disk | undefined {
  const level = levelOf(disks)
  const excessOf = ({ usedBytes, capacityBytes }: Disk): number => usedBytes - level * capacityBytes
  const givers = disks.filter(disk => excessOf(disk) > 0)
  if (givers.length === 0) return undefined
  const [present, giving] = [new Set(disks.map(({ peer }) => peer)), new Set(givers.map(({ peer }) => peer))]
  const movableBytes = new Map<PeerId, number>()
  for (const { bytes, moves } of possible) {
    const open = moves.filter(({ from, to }) => giving.has(from) && present.has(to))
    // A move between two givers counts for the first, because the second may be a taker once a stuck disk is left out.
    const involved = new Set(open.flatMap(({ from, to }) => (giving.has(to) ? [from] : [from, to])))
    for (const peer of involved) movableBytes.set(peer, (movableBytes.get(peer) ?? 0) + bytes)
  }
  const littleBytes = overshootShare * Math.min(...givers.map(({ capacityBytes }) => capacityBytes))
  const stuck = disks.filter(({ peer }) => (movableBytes.get(peer) ?? 0) < littleBytes)
  return stuck.sort((one, other) => Math.abs(excessOf(other)) - Math.abs(excessOf(one)))[0]
}
