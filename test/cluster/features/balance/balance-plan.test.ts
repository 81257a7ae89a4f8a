/** The decisions of a balance, on random clusters. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { forecast, withoutStuckDisks } from '../../../../cluster/features/balance/balance-forecast.ts'
import { type BalanceRules, garbageOn, Leveller, surplusOf, withMoves } from '../../../../cluster/features/balance/balance-plan.ts'
import type { Disk, Move } from '../../../../cluster/features/balance/balance-table.ts'
import type { Candidate } from '../../../../cluster/placement/allocator.ts'
import type { PeerId, Pin } from '../../../../src/types.ts'
import { Random } from '../../../sim/random.ts'
import { inline } from '../../../support/cids.ts'
import { examplePin } from '../../../support/pins.ts'

const idOf = (number: number) => `peer-${number}` as PeerId
const diskOf = (number: number, usedBytes: number, capacityBytes = 100_000): Disk => {
  return { peer: idOf(number), capacityBytes, usedBytes, garbageBytes: 0, movedBytes: 0, movedCopies: 0, isCollected: false }
}
const memberOf = ({ peer, capacityBytes, usedBytes }: Disk): Candidate => ({
  id: peer,
  isAlive: true,
  freeBytes: capacityBytes - usedBytes
})
const pinOn = (holders: readonly number[], name = ''): Pin => {
  const factors = { replicationMin: holders.length, replicationMax: holders.length }
  return { ...examplePin, cid: inline(`pin ${name}`), metadata: {}, timestamp: 10, ...factors, allocations: holders.map(idOf) }
}
const rulesOf = (candidates: readonly Candidate[]): BalanceRules => ({ candidates, movesSince: 5, isFilling: true })
const sharesOf = (disks: readonly Disk[]) => disks.map(disk => (disk.usedBytes + disk.movedBytes) / disk.capacityBytes)

/** Full peers of different sizes and new ones. With `isMixed` there are regions, large pins, and pins that must stay. */
function clusterOf(seed: number, isMixed: boolean) {
  const random = new Random(seed)
  const [old, added] = [3 + random.below(4), 1 + random.below(3)]
  const pins = Array.from({ length: 300 }, (_, number) => {
    const first = random.below(old)
    const pin = pinOn(number % 2 ? [first] : [first, (first + 1 + random.below(old - 1)) % old], `${number}`)
    const kind = isMixed ? random.below(10) : -1
    const special = kind === 0 ? { metadata: { 'flotilla/placed': 'true' } } : kind === 1 ? { timestamp: 1 } : undefined
    return { pin: { ...pin, ...special }, mustStay: special !== undefined, bytes: 1 + random.below(kind === 2 ? 20_000 : 1_000) }
  })
  const usedOn = (at: number) => pins.reduce((sum, { pin, bytes }) => sum + (pin.allocations.includes(idOf(at)) ? bytes : 0), 0)
  const disks = Array.from({ length: old + added }, (_, at) =>
    diskOf(at, usedOn(at), at < old ? Math.round((100 * usedOn(at)) / (70 + random.below(25))) : 40_000 + random.below(40_000))
  )
  const candidates = disks.map(disk => ({ ...memberOf(disk), location: [isMixed ? `region-${random.below(3)}` : 'one'] }))
  return { pins, disks, candidates }
}

/** Passes over the pins as the leader makes them, with a new `Leveller` after every few moves. */
function balanced({ pins, disks, candidates }: ReturnType<typeof clusterOf>) {
  const moves: Move[] = []
  let leveller = new Leveller(disks, rulesOf(candidates))
  for (let before = -1; moves.length > before;) {
    before = moves.length
    for (const one of pins) {
      const move = leveller.moveOf(one.pin, one.bytes)
      if (move === null) continue
      leveller.choose(move)
      one.pin = { ...one.pin, allocations: one.pin.allocations.map(id => (id === move.from ? move.to : id)) }
      if (moves.push(move) % 7 === 0) leveller = new Leveller(withMoves(disks, moves, candidates), rulesOf(candidates))
    }
  }
  return { moves, after: withMoves(disks, moves, candidates) }
}

test('disks of different sizes end within 5 points, by little more than the surplus, and as the plan says', () => {
  for (let seed = 1; seed <= 60; seed++) {
    const cluster = clusterOf(seed, false)
    const sample = cluster.pins.map(({ pin, bytes }) => [pin, bytes] as const)
    const planned = forecast(cluster.disks, { pins: sample, weight: 1 }, rulesOf(cluster.candidates))
    const { moves, after } = balanced(cluster)
    assert.ok(Math.max(...sharesOf(after)) - Math.min(...sharesOf(after)) <= 0.05, `seed ${seed}: ${sharesOf(after)}`)
    assert.ok(moves.reduce((sum, { bytes }) => sum + bytes, 0) <= 1.1 * surplusOf(cluster.disks), `seed ${seed}`)
    assert.deepEqual(after, planned, `seed ${seed}`)
  }
})

test('no pin loses a holder or a region, none moves that must stay, and no disk both gives and takes or overfills', () => {
  for (let seed = 1; seed <= 100; seed++) {
    const cluster = clusterOf(seed, true)
    const before = cluster.pins.map(({ pin }) => pin)
    const regionsOf = (pin: Pin) => new Set(cluster.candidates.filter(({ id }) => pin.allocations.includes(id)).map(one => one.location[0]))
    const { moves, after } = balanced(cluster)
    assert.ok(moves.length > 0, `seed ${seed}`)
    for (const [at, { pin, mustStay }] of cluster.pins.entries()) {
      const old = before[at] as Pin
      assert.equal(new Set(pin.allocations).size, old.allocations.length, `seed ${seed}`)
      assert.ok(regionsOf(pin).size >= regionsOf(old).size, `seed ${seed}`)
      if (mustStay) assert.equal(pin, old, `seed ${seed}`)
    }
    const takers = new Set(moves.map(({ to }) => to))
    assert.ok(!moves.some(({ from }) => takers.has(from)) && sharesOf(after).every(share => share < 0.98), `seed ${seed}`)
  }
})

test('a disk that is left far from the level gets or gives a copy, although the others have reached it', () => {
  const moveOf = (movedBytes: readonly number[], usedBytes: readonly number[], pin: Pin) => {
    const disks = usedBytes.map((bytes, at) => ({ ...diskOf(at, bytes), movedBytes: movedBytes[at] ?? 0 }))
    return new Leveller(disks, rulesOf(disks.map(memberOf))).moveOf(pin, 400)
  }
  // The level is 60 %. Large copies have taken two disks past it.
  assert.equal(moveOf([-22_000, -22_000, -16_000, 60_000], [80_000, 80_000, 80_000, 0], pinOn([0, 1, 2]))?.from, idOf(2))
  assert.equal(moveOf([-90_000, 32_000, 32_000, 26_000], [150_000, 30_000, 30_000, 30_000], pinOn([0]))?.to, idOf(3))
  assert.equal(moveOf([-21_000, -21_000, -18_000, 60_000], [80_000, 80_000, 80_000, 0], pinOn([0, 1, 2])), null, 'these are even')
})

test('a pin stays if a holder is down, it lacks copies, or the empty peer cannot take it', () => {
  const disks = [diskOf(0, 90_000), diskOf(1, 90_000), diskOf(2, 0)]
  const moveOf = (pin: Pin, changed: Readonly<Record<number, Partial<Candidate>>> = {}, bytes = 100) =>
    new Leveller(disks, rulesOf(disks.map((disk, at) => ({ ...memberOf(disk), ...changed[at] })))).moveOf(pin, bytes)
  const pin = pinOn([0, 1])
  assert.equal(moveOf(pin)?.to, idOf(2))
  for (const state of [{ isAlive: false }, { freeBytes: null }, { isDraining: true }, { isLost: true }, { isLeaving: true }])
    assert.deepEqual([moveOf(pin, { 1: state }), moveOf(pin, { 2: state })], [null, null])
  assert.equal(moveOf(pin, { 2: { isCordoned: true } }), null)
  assert.equal(moveOf(pin, { 2: { freeBytes: 30_000 } }), null, 'new pins have filled it meanwhile')
  assert.equal(moveOf(pin, { 1: { kuboId: 'same' }, 2: { kuboId: 'same' } }), null)
  assert.equal(moveOf(pin, {}, 50_000), null)
  assert.deepEqual([moveOf({ ...pin, replicationMax: 3 }), moveOf({ ...pin, allocations: [] })], [null, null])
})

test('what has moved away counts as garbage as far as the repository still has it', () => {
  const disk = { ...diskOf(0, 90), movedBytes: -20 }
  const garbage = [95, 90, 80, 70, 60].map(repoBytes => garbageOn(disk, repoBytes))
  assert.deepEqual([...garbage, garbageOn({ ...disk, isCollected: true }, 90)], [20, 20, 10, 0, 0, 0])
})

test('a pin counts as larger on a disk that small files fill', () => {
  const disks = [diskOf(0, 80_000), diskOf(1, 0)]
  const [giver, taker] = disks.map(memberOf) as [Candidate, Candidate]
  assert.equal(new Leveller(disks, rulesOf([{ ...giver, overhead: 30 }, taker])).moveOf(pinOn([0]), 100)?.bytes, 3_000)
})

test('a large disk that has every pin, and a full one that is alone in its region, are left out, so that the others get even', () => {
  const kept = (disks: readonly Disk[], regions: string, holders: readonly (readonly number[])[]) => {
    const candidates = disks.map((disk, at) => ({ ...memberOf(disk), location: [regions[at] ?? ''] }))
    const pins = holders.map((some, number) => [pinOn(some, `${number}`), 1_000] as const)
    return withoutStuckDisks(disks, { pins, weight: 10 }, rulesOf(candidates)).map(({ peer }) => peer)
  }
  const times = (count: number, holders: readonly number[]) => Array.from({ length: count }, () => holders)

  const besideLarge = [diskOf(0, 80_000), diskOf(1, 20_000), diskOf(2, 100_000, 1_000_000)]
  assert.deepEqual(kept(besideLarge, 'aaa', [...times(8, [0, 2]), ...times(2, [1, 2])]), [0, 1].map(idOf))
  const withGarbageOnly = [diskOf(0, 80_000), diskOf(1, 20_000), diskOf(2, 80_000, 1_000_000)]
  assert.deepEqual(kept(withGarbageOnly, 'aaa', times(8, [0, 2])), [0, 1].map(idOf))
  const inRegions = [diskOf(0, 60_000, 62_000), diskOf(1, 50_000), diskOf(2, 10_000)]
  assert.deepEqual(kept(inRegions, 'abb', [...times(5, [0, 1]), [0, 2]]), [1, 2].map(idOf))
  const ordinary = [diskOf(0, 80_000), diskOf(1, 80_000), diskOf(2, 0)]
  assert.deepEqual(kept(ordinary, 'aaa', times(8, [0, 1])), [0, 1, 2].map(idOf))
})
