import assert from 'node:assert/strict'
import { test } from 'node:test'
import { allocate, type Candidate, isUnderReplicated, moveTo, type Placement, relocate } from '../../../cluster/placement/allocator.ts'
import { isFault } from '../../../src/errors.ts'
import type { PeerId } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import fc from '../../support/fast-check.ts'

const peer = (number: number) => `peer-${number}` as PeerId
const candidate = (number: number, freeBytes: number | null = 100 + number, isAlive = true): Candidate => ({
  id: peer(number),
  isAlive,
  freeBytes
})
const placement = (changes: Partial<Placement>): Placement => ({
  cid: testCid('a pin'),
  replicationMin: 2,
  replicationMax: 3,
  current: [],
  isUnchanged: false,
  preferred: [],
  candidates: [1, 2, 3, 4, 5].map(number => candidate(number)),
  ...changes
})

const ids = fc.uniqueArray(fc.integer({ min: 0, max: 8 }), { maxLength: 9 }).map(numbers => numbers.map(peer))
const placements: fc.Arbitrary<Placement> = fc
  .record({
    cid: fc.integer({ min: 0, max: 50 }).map(number => testCid(`pin ${number}`)),
    factors: fc.tuple(fc.integer({ min: 1, max: 5 }), fc.integer({ min: 0, max: 4 })),
    current: ids,
    isUnchanged: fc.boolean(),
    preferred: ids,
    candidates: fc.uniqueArray(
      fc.record({
        number: fc.integer({ min: 0, max: 8 }),
        isAlive: fc.boolean(),
        freeBytes: fc.oneof(fc.constant(null), fc.constant(0), fc.integer({ min: 1, max: 4 }))
      }),
      { selector: ({ number }) => number }
    )
  })
  .map(({ factors: [min, more], candidates, ...rest }) => ({
    ...rest,
    replicationMin: min,
    replicationMax: min + more,
    candidates: candidates.map(({ number, ...state }) => ({ id: peer(number), ...state }))
  }))

/** The holders, or `null` where there are too few. */
function tried(wanted: Placement): PeerId[] | null {
  try {
    return allocate(wanted)
  } catch (error) {
    assert.ok(isFault(error, 'not_enough_peers'), String(error))
    assert.equal(error.fault.wanted, wanted.replicationMin)
    assert.ok(error.fault.available < wanted.replicationMin)
    return null
  }
}

test('for any cluster: enough holders and not too many, sorted, each once, able to hold it', async () => {
  await fc.assert(
    fc.property(placements, wanted => {
      const holders = tried(wanted)
      const { replicationMin, replicationMax, current, candidates, isUnchanged } = wanted
      const living = current.filter(id => candidates.find(one => one.id === id)?.isAlive)
      const able = candidates.filter(({ id, isAlive, freeBytes }) => isAlive && (current.includes(id) || (freeBytes ?? 0) > 0))
      if (holders === null) return able.length < replicationMin
      if (isUnchanged && living.length >= replicationMin) {
        const isMember = (id: PeerId) => candidates.some(one => one.id === id)
        assert.deepEqual(holders, current.filter(isMember))
        return true
      }
      assert.ok(holders.length >= replicationMin && holders.length <= replicationMax)
      assert.equal(holders.length, Math.min(able.length, replicationMax), 'as many as there are, up to the maximum')
      assert.deepEqual(holders, [...new Set(holders)].toSorted())
      assert.ok(holders.every(id => able.some(one => one.id === id)))
      // Running holders stay, up to the maximum.
      assert.equal(holders.filter(id => living.includes(id)).length, Math.min(living.length, replicationMax))
      return true
    }),
    { numRuns: 3_000 }
  )
})

test('for any cluster: the answer does not depend on the order in which peers are listed', async () => {
  await fc.assert(
    fc.property(placements, wanted => {
      const turned = { ...wanted, candidates: wanted.candidates.toReversed() }
      assert.deepEqual(tried(wanted), tried(turned))
    }),
    { numRuns: 2_000 }
  )
})

/** How many of `count` pins each peer gets. */
function shares(wanted: Placement, count: number): ReadonlyMap<PeerId, number> {
  const counts = new Map<PeerId, number>()
  for (let index = 0; index < count; index++) {
    for (const id of allocate({ ...wanted, cid: testCid(`share ${index}`) })) counts.set(id, (counts.get(id) ?? 0) + 1)
  }
  return counts
}

test('pins with one copy go to peers in proportion to their free space, and no peer with space gets none', () => {
  const spaces = [1e9, 1e9, 2e9, 4e9]
  const candidates = [
    ...spaces.map((space, index) => candidate(index + 1, space)),
    candidate(5, 0),
    candidate(6, null),
    candidate(7, 9e9, false)
  ]
  const counts = shares(placement({ replicationMin: 1, replicationMax: 1, candidates }), 8_000)
  assert.deepEqual([...counts.keys()].toSorted(), [1, 2, 3, 4].map(peer))
  // 1,000 pins for each 1e9 bytes; chance makes no more than 4 standard deviations of it.
  for (const [index, space] of spaces.entries()) {
    const share = space / 8e9
    const deviation = Math.abs(counts.get(peer(index + 1))! - 8_000 * share)
    assert.ok(deviation < 4 * Math.sqrt(8_000 * share * (1 - share)), `peer ${index + 1} is ${deviation} pins off`)
  }
})

test('pins with copies on some of the peers are spread over all', () => {
  const counts = shares(placement({ replicationMax: 2, candidates: [1, 2, 3, 4].map(number => candidate(number, 5e9)) }), 4_000)
  for (const number of [1, 2, 3, 4])
    assert.ok(Math.abs(counts.get(peer(number))! - 2_000) < 150, `peer ${number} has ${counts.get(peer(number))}`)
})

test('for any cluster: one more peer takes pins over, and moves none between the others', async () => {
  await fc.assert(
    fc.property(placements, fc.integer({ min: 1, max: 4 }), (wanted, freeBytes) => {
      const fresh = { ...wanted, current: [], preferred: [] }
      const before = tried(fresh)
      const after = tried({ ...fresh, candidates: [...wanted.candidates, candidate(9, freeBytes)] })
      if (before === null || after === null) return
      assert.deepEqual(
        after.filter(id => id !== peer(9) && !before.includes(id)),
        []
      )
    }),
    { numRuns: 2_000 }
  )
})

test('preferred peers go first in their order', () => {
  const holders = allocate(placement({ replicationMax: 2, preferred: [peer(2), peer(1), peer(3)] }))
  assert.deepEqual(holders, [peer(1), peer(2)])
})

test('-1 is every peer, also those that are down', () => {
  assert.deepEqual(allocate(placement({ replicationMin: -1, replicationMax: -1, candidates: [candidate(1, null, false)] })), [])
})

test('too few peers are a fault that says who was left out and why', () => {
  const candidates = [candidate(1), candidate(2, 0), candidate(3, null), candidate(4, 9, false)]
  assert.throws(
    () => allocate(placement({ candidates })),
    error =>
      isFault(error, 'not_enough_peers') &&
      /Needed at least: 2/.test(error.message) &&
      /peer-2 is full, peer-3 does not know the free space of its Kubo, peer-4 does not answer/.test(error.message)
  )
  assert.throws(() => allocate(placement({ candidates: [candidate(1)] })), /The cluster has 1 peers/)
})

test('for any cluster: after members came and went a pin keeps those that are left, and belongs to members only', async () => {
  await fc.assert(
    fc.property(placements, fc.uniqueArray(fc.integer({ min: 0, max: 8 }), { maxLength: 3 }), (given, going) => {
      const wanted = { ...given, candidates: given.candidates.map(one => ({ ...one, isLeaving: going.map(peer).includes(one.id) })) }
      const staying = wanted.candidates.filter(({ isLeaving }) => !isLeaving)
      const { current, replicationMin, replicationMax } = wanted
      const holders = relocate(wanted)
      if (current.length === 0) return assert.deepEqual(holders, [])
      const isStaying = (id: PeerId) => staying.some(one => one.id === id)
      const kept = current.filter(isStaying)
      assert.ok(holders.every(isStaying))
      assert.ok(
        kept.every(id => holders.includes(id)),
        'also those that are down'
      )
      assert.equal(holders.length === 0, staying.length === 0)
      assert.ok(holders.length <= Math.max(kept.length, replicationMax))
      const able = staying.filter(({ id, isAlive, freeBytes }) => !kept.includes(id) && isAlive && (freeBytes ?? 0) > 0)
      const least = Math.max(replicationMin, Math.min(current.length, replicationMax))
      assert.ok(holders.length >= Math.min(least, kept.length + able.length))
      assert.equal(relocate({ ...wanted, current: holders }), holders, 'and then it stays')
    }),
    { numRuns: 3_000 }
  )
})

test('members with one Kubo have one copy together', () => {
  const candidates = [1, 2, 3].map(number => ({ ...candidate(number), kuboId: number === 3 ? 'other' : 'same' }))
  const shared = placement({ candidates, replicationMin: 2, replicationMax: 3 })
  assert.deepEqual(allocate(shared), [peer(1), peer(3)])
  assert.throws(() => allocate({ ...shared, replicationMin: 3 }), /peer-2 has the same Kubo as peer-1/)
  assert.deepEqual(relocate({ ...shared, replicationMax: 2, current: [peer(1), peer(2)] }), [peer(1), peer(3)])
  const twins = { ...shared, current: [peer(1), peer(2)], candidates: candidates.slice(0, 2) }
  assert.equal(relocate(twins), twins.current, 'where there is no other Kubo, nothing is gained')
  const isShortOn = (...numbers: number[]) =>
    isUnderReplicated({ allocations: numbers.map(peer), replicationMin: 2 }, new Map(candidates.map(({ id, kuboId }) => [id, kuboId])))
  assert.deepEqual([isShortOn(1, 2), isShortOn(1, 3), isShortOn(3, 9), isShortOn()], [true, false, true, false])
})

const placed: fc.Arbitrary<Placement> = fc
  .tuple(placements, fc.array(fc.constantFrom(null, 'eu', 'us', 'asia'), { minLength: 9, maxLength: 9 }))
  .map(([wanted, regions]) => ({
    ...wanted,
    candidates: wanted.candidates.map(one => ({
      ...one,
      location: [regions[Number(one.id.slice(5))] ?? null, Number(one.id.slice(5)) % 2 ? 'a' : 'b']
    }))
  }))

test('for any cluster with location tags: as many copies as without, independent of order, and no second one in a region while another has none', async () => {
  await fc.assert(
    fc.property(placed, given => {
      const wanted = { ...given, current: [], preferred: [] }
      const holders = tried(wanted)
      const bare = tried({ ...wanted, candidates: wanted.candidates.map(({ location: _, ...one }) => one) })
      assert.equal(holders?.length, bare?.length)
      assert.deepEqual(tried({ ...wanted, candidates: wanted.candidates.toReversed() }), holders)
      if (holders === null) return
      // A peer that does not say where it is is in a failure domain of its own.
      const regionOf = (id: PeerId) => wanted.candidates.find(one => one.id === id)?.location?.[0] ?? id
      const used = holders.map(regionOf)
      const unused = wanted.candidates.filter(one => one.isAlive && (one.freeBytes ?? 0) > 0 && !used.includes(regionOf(one.id)))
      assert.ok(unused.length === 0 || new Set(used).size === used.length, `${used} though ${unused.map(({ id }) => id)}`)
    }),
    { numRuns: 3_000 }
  )
})

test('copies go to different regions first, and then to different zones', () => {
  const at = (number: number, region: string, zone: string) => ({ ...candidate(number), location: [region, zone] })
  const candidates = [at(1, 'eu', 'a'), at(2, 'eu', 'a'), at(3, 'eu', 'b'), at(4, 'us', 'a')]
  for (let number = 0; number < 50; number++) {
    const two = allocate(placement({ cid: testCid(`spread ${number}`), candidates, replicationMax: 2 }))
    assert.ok(two.includes(peer(4)))
    const three = allocate(placement({ cid: testCid(`spread ${number}`), candidates, replicationMax: 3 }))
    assert.ok(three.includes(peer(4)) && three.includes(peer(3)), three.join())
  }
})

test('for any cluster: lost and drained members are replaced by those that can take their pins, and only if that is needed', async () => {
  const marks = fc.array(fc.constantFrom('none', 'isLost', 'isDraining', 'isCordoned'), { minLength: 9, maxLength: 9 })
  await fc.assert(
    fc.property(placements, marks, fc.boolean(), (given, marked, isFilling) => {
      const candidates = given.candidates.map(one => ({ ...one, [marked[Number(one.id.slice(5))] ?? 'none']: true }) as Candidate)
      const wanted = { ...given, candidates }
      const { current, replicationMin, replicationMax } = wanted
      const holders = relocate(wanted, { isFilling })
      const of = (id: PeerId) => candidates.find(one => one.id === id)
      const isSound = (id: PeerId) => of(id) !== undefined && !of(id)?.isLost && !of(id)?.isDraining
      const sound = current.filter(isSound)
      assert.ok(sound.every(id => holders.includes(id)))
      const fresh = holders.filter(id => !current.includes(id))
      const able = candidates.filter(
        one => isSound(one.id) && !one.isCordoned && one.isAlive && (one.freeBytes ?? 0) > 0 && !current.includes(one.id)
      )
      if (holders.length > 1 && current.some(id => of(id))) assert.ok(fresh.every(id => able.some(one => one.id === id)))
      // Beside a full holder, lost ones stay listed.
      const isCrowded = holders.some(id => of(id)?.freeBytes === 0)
      assert.ok(holders.filter(id => !isCrowded || !of(id)?.isLost).length <= Math.max(current.length, replicationMax))
      if (current.length > 0) {
        const least = Math.min(replicationMin, sound.length + able.length)
        assert.ok(holders.filter(isSound).length >= least, 'as many that count as there can be')
      }
      const isCalm = current.every(id => of(id) && !of(id)?.isDraining) && sound.length >= replicationMin
      if (isCalm && !isFilling) assert.equal(holders, current)
      assert.equal(relocate({ ...wanted, current: holders }, { isFilling }), holders, 'and then it stays')
    }),
    { numRuns: 5_000 }
  )
})

test('a pin that moves to a named peer leaves one that is away before one that has its copy', () => {
  const candidates = [candidate(1, 100, false), candidate(2), candidate(3)]
  assert.deepEqual(moveTo([peer(3)], [peer(1), peer(2)], { replicationMax: 2, candidates }), [peer(2), peer(3)])
})

test('lowered pins stay with the members in proportion to their total space, however few bytes are free', () => {
  const candidates = [1e9, 1e9, 2e9].map((totalBytes, at) => ({ ...candidate(at + 1, at === 0 ? 1_000 : 0), totalBytes }))
  const all = candidates.map(({ id }) => id)
  for (const before of [{ previousMax: -1 }, { previousMax: 3, current: all }]) {
    const counts = shares(placement({ replicationMin: 1, replicationMax: 1, complete: all, candidates, ...before }), 2_000)
    for (const { id, totalBytes } of candidates) assert.ok(Math.abs((counts.get(id) ?? 0) / 2_000 - totalBytes / 4e9) < 0.05, id)
  }
})

test('a pin on every peer gets its new maximum of holders, also if no copy is known and they are full, but no lost or drained one', () => {
  const candidates = [candidate(1), candidate(2, 0), { ...candidate(3), isLost: true }, { ...candidate(4), isDraining: true }]
  assert.deepEqual(allocate(placement({ replicationMin: 1, previousMax: -1, candidates })), [peer(1), peer(2)])
})

test('an error does not name as left out a peer that it counts as available', () => {
  const candidates = [
    { ...candidate(1), name: 'a', isCollecting: true },
    { ...candidate(2), name: 'b', freeBytes: 0 }
  ]
  assert.throws(
    () => allocate(placement({ replicationMin: 2, replicationMax: 2, candidates })),
    /Available candidates: 1\. Left out: b is full\.$/
  )
})

test('a peer that collects garbage is passed over, unless a client has chosen it', () => {
  for (const isKuboBlocked of [false, true]) {
    const candidates = [{ ...candidate(1), isCollecting: true, isKuboBlocked }, candidate(2)]
    const one = { replicationMin: 1, replicationMax: 1, preferred: [peer(1)], candidates }
    assert.deepEqual(allocate(placement(one)), [peer(2)])
    assert.deepEqual(allocate(placement({ ...one, chosen: [peer(1)] })), [peer(1)])
    assert.deepEqual(moveTo([peer(1)], [peer(2)], one), [peer(1)])
  }
})
