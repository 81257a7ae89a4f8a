/** Export and import through real consensus of three peers. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ExportImport } from '../../../cluster/pins/export-import.ts'
import { ClusterError, type Fault, isFault } from '../../../src/errors.ts'
import { isPlacedByHand } from '../../../src/pin-requests.ts'
import { type Clock, systemClock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { ImportOptions, PeerId, Pin } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { type TestPeer, TestPeers } from '../../support/consensus.ts'
import { withoutFeatures } from '../../support/pin-hooks.ts'
import { timeOf } from '../../support/pin-parts.ts'
import { examplePin } from '../../support/pins.ts'
import { collect, streamOf } from '../../support/stream.ts'
import { until } from '../../support/until.ts'

async function three(): Promise<TestPeers> {
  const peers = await TestPeers.open()
  await Promise.all([1, 2, 3].map(number => peers.start(number, peers.found(1, 2, 3))))
  await until('a leader', () => peers.leader())
  return peers
}

function transferOf(
  { consensus, pinset }: TestPeer,
  { full = [], clock = systemClock }: { full?: readonly PeerId[]; clock?: Clock } = {}
): ExportImport {
  const candidates = () => consensus.status().members.map(({ id }) => ({ id, isAlive: true, freeBytes: full.includes(id) ? 0 : 1_000 }))
  return new ExportImport(
    {
      ...withoutFeatures,
      time: timeOf(),
      consensus,
      pinset,
      clock,
      candidates,
      requireState: () => {}
    },
    { min: 2, max: 2 }
  )
}

function pins(from: number, to: number, changes: Partial<Pin> = {}): Pin[] {
  return Array.from({ length: to - from }, (_, at) => ({
    ...examplePin,
    cid: inline(`import-${from + at}`),
    name: `pin ${from + at}`,
    ...changes
  }))
}

const startedMs = Date.now()
function hours(count: number): number {
  return startedMs + count * 3_600_000
}

async function imported(transfer: ExportImport, given: Iterable<Pin>, options: ImportOptions = {}) {
  return (await collect(transfer.import(streamOf(given), options))).at(-1)
}

// Evidence for: RS57
test('thousands of pins take a few entries, are on every peer, and come out as they went in', async () => {
  await using peers = await three()
  const given = pins(0, 5_000, { metadata: { k: 'v' } })
  const follower = peers.get([1, 2, 3].find(number => number !== peers.leader()) ?? 0)
  const before = follower.consensus.status().commit
  assert.deepEqual(await imported(transferOf(follower), given), { pins: 5_000, added: 5_000, replaced: 0, unchanged: 0, done: true })
  assert.ok(follower.consensus.status().commit - before <= 50)
  await until('all have all', () => [...peers.peers.values()].every(({ pinset }) => pinset.count === 5_000))
  for (const peer of peers.peers.values()) {
    const exported = await collect((await transferOf(peer).export()).pins)
    const byCid = new Map(exported.map(pin => [pin.cid, { ...pin, version: 0 }]))
    assert.deepEqual(
      given.map(({ cid }) => byCid.get(cid)),
      given
    )
  }
})

test('a pin stays marked as placed by hand if a file without the mark replaces it', async () => {
  await using peers = await three()
  const transfer = transferOf(peers.get(1))
  await imported(transfer, pins(0, 1, { replicationMin: 2, replicationMax: 2, metadata: { 'flotilla/placed': 'true' } }))
  await imported(transfer, pins(0, 1, { name: 'other', metadata: {} }))
  const [pin] = await collect((await transfer.export()).pins)
  assert.deepEqual([pin?.name, pin && isPlacedByHand(pin)], ['other', true])
})

test('a repeated import resumes where it was cut off, and does not touch existing pins', async () => {
  await using peers = await three()
  const peer = peers.get(1)
  const given = pins(0, 2_000)
  const broken = async function* () {
    yield* given.slice(0, 1_200)
    throw new ClusterError({ code: 'invalid' }, 'line 1201: it is not a JSON document')
  }
  await assert.rejects(collect(transferOf(peer).import(broken())), /line 1201/)
  assert.equal(peer.pinset.count, 1_125, 'what was sent before the mistake is agreed')
  const version = (await peer.pinset.get(inline('import-7')))?.version
  const outcome = await imported(transferOf(peer), given)
  assert.deepEqual([outcome?.added, outcome?.unchanged, outcome?.replaced], [875, 1_125, 0])
  assert.equal((await peer.pinset.get(inline('import-7')))?.version, version)
})

test('a dry run reports what an import would do, and proposes nothing', async () => {
  await using peers = await three()
  const peer = peers.get(1)
  await imported(transferOf(peer), pins(0, 300))
  const before = peer.consensus.status().commit
  const given = [...pins(0, 100), ...pins(100, 300, { name: 'other' }), ...pins(300, 700)]
  const outcome = { pins: 700, added: 400, replaced: 200, unchanged: 100, done: true }
  assert.deepEqual(await imported(transferOf(peer), given, { isTrial: true }), outcome)
  assert.deepEqual([peer.pinset.count, peer.consensus.status().commit], [300, before])
  assert.deepEqual(await imported(transferOf(peer), given), outcome)
})

test('the leader may die in between: nothing is lost, nothing comes twice', async () => {
  await using peers = await three()
  const leader = peers.leader() ?? 0
  const peer = peers.get([1, 2, 3].find(number => number !== leader) ?? 0)
  const given = pins(0, 6_000)
  const deadly = async function* () {
    yield* given.slice(0, 3_000)
    await peers.get(leader).kill()
    yield* given.slice(3_000)
  }
  const last = (await collect(transferOf(peer).import(deadly()))).at(-1)
  assert.equal(last?.pins, 6_000)
  assert.equal(peer.pinset.count, 6_000)
})

test('allocations that fit stay; others are made of members, the same ones the next time', async () => {
  await using peers = await three()
  const peer = peers.get(1)
  const transfer = transferOf(peer)
  const [one, two, three_] = peer.consensus
    .status()
    .members.map(({ id }) => id)
    .sort() as [PeerId, PeerId, PeerId]
  const stranger = '12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN' as PeerId
  const asked = { replicationMin: 2, replicationMax: 2 }
  const [fits] = pins(0, 1, { ...asked, allocations: [one, three_] })
  const foreign = pins(1, 31, { ...asked, allocations: [stranger, stranger] })
  const [everywhere] = pins(31, 32, { allocations: [stranger] })
  const [silent] = pins(32, 33, { replicationMin: 0, replicationMax: 0 })
  assert.ok(fits && everywhere && silent)
  const given = [fits, ...foreign, everywhere, silent]
  await imported(transfer, given)
  assert.deepEqual((await peer.pinset.get(fits.cid))?.allocations, [one, three_])
  assert.deepEqual((await peer.pinset.get(everywhere.cid))?.allocations, [])
  const made = await peer.pinset.get(silent.cid)
  assert.deepEqual([made?.replicationMin, made?.allocations.length], [2, 2], 'the defaults of the configuration')
  const holders = await Promise.all(foreign.map(async ({ cid }) => (await peer.pinset.get(cid))?.allocations ?? []))
  for (const some of holders) assert.equal(some.filter(id => [one, two, three_].includes(id)).length, 2)
  for (const id of [one, two, three_])
    assert.ok(
      holders.some(some => some.includes(id)),
      'no peer is passed over'
    )
  const again = await imported(transferOf(peer, { full: [one] }), given)
  assert.equal(again?.unchanged, given.length, 'a peer that became full keeps what it holds')
})

test('a filling import keeps the holder that a new pin names, and adds others up to the maximum', async () => {
  await using peers = await three()
  const peer = peers.get(1)
  const named = peer.consensus
    .status()
    .members.slice(0, 1)
    .map(({ id }) => id)
  const asked = { replicationMin: 1, replicationMax: 2, allocations: named }
  const holdersOf = (given: readonly Pin[]) => Promise.all(given.map(async ({ cid }) => (await peer.pinset.get(cid))?.allocations ?? []))
  await imported(transferOf(peer), pins(0, 1, asked))
  await imported(transferOf(peer), pins(0, 20, asked), { isFilling: true })
  assert.deepEqual(await holdersOf(pins(0, 1)), [named], 'an existing pin keeps its holders')
  for (const holders of await holdersOf(pins(1, 20))) assert.ok(holders.length === 2 && named.every(id => holders.includes(id)))
})

test('the factors of an import override those of the pins, and a pin that wants more copies than there are peers gets one on each', async () => {
  await using peers = await three()
  const peer = peers.get(1)
  const [pin] = pins(0, 1)
  await imported(transferOf(peer), [pin as Pin], { replicationMin: 5, replicationMax: 7 })
  const found = await peer.pinset.get(pin?.cid ?? inline(''))
  assert.deepEqual([found?.replicationMin, found?.replicationMax, found?.allocations.length], [5, 7, 3])
  const full = peer.consensus.status().members.map(({ id }) => id)
  await assert.rejects(imported(transferOf(peer, { full }), pins(1, 2), { replicationMin: 1, replicationMax: 1 }), error =>
    isFault(error, 'not_enough_peers')
  )
})

test('expired pins are left out and counted, and the first ones are named', async () => {
  await using peers = await three()
  const peer = peers.get(1)
  const over = pins(0, 12, { expireAt: Date.now() - 1 })
  const last = await imported(transferOf(peer), [...over, ...pins(12, 14, { expireAt: hours(1) })])
  const expiredFirst = over.slice(0, 3).map(({ cid }) => cid)
  assert.deepEqual(last, { pins: 2, added: 2, replaced: 0, unchanged: 0, expired: 12, expiredFirst, done: true })
  assert.equal(peer.pinset.count, 2)
})

test('the later of two expiries wins, and no expiry wins over all; with replace-all the file wins', async () => {
  await using peers = await three()
  const peer = peers.get(1)
  const [soon, late] = [hours(1), hours(2)]
  const cases = [
    { present: late, given: soon, becomes: late },
    { present: soon, given: late, becomes: late },
    { present: null, given: soon, becomes: null },
    { present: soon, given: null, becomes: null }
  ]
  const ends = (which: 'present' | 'given') => cases.flatMap((ends, at) => pins(at, at + 1, { expireAt: ends[which] }))
  const found = () => Promise.all(cases.map(async (_, at) => (await peer.pinset.get(inline(`import-${at}`)))?.expireAt))
  await imported(transferOf(peer), ends('present'))
  await imported(transferOf(peer), ends('given'), { existing: 'keep' })
  assert.deepEqual(
    await found(),
    cases.map(({ present }) => present)
  )
  const last = await imported(transferOf(peer), ends('given'))
  assert.deepEqual([last?.replaced, last?.unchanged], [2, 2])
  assert.deepEqual(
    await found(),
    cases.map(({ becomes }) => becomes)
  )
  await imported(transferOf(peer), ends('given'), { existing: 'replace-all' })
  assert.deepEqual(
    await found(),
    cases.map(({ given }) => given)
  )
})

test('a pin that was renewed through another peer, or during an outage of consensus, keeps its new expiry', async () => {
  await using peers = await three()
  const peer = peers.get(1)
  const other = transferOf(peers.get(2))
  const [given] = pins(0, 1, { expireAt: hours(1) }) as [Pin]
  const renew = (expireAt: number) => imported(other, [{ ...given, expireAt }], { existing: 'replace-all' })
  await renew(hours(2))
  let isRefused = false
  const propose = async (data: Uint8Array, options?: Abortable) => {
    if (isRefused) return peer.consensus.propose(data, options)
    isRefused = true
    await renew(hours(3))
    throw new ClusterError({ code: 'outcome_unknown' }, 'not now')
  }
  const consensus = { propose, readBarrier: (options?: Abortable) => peer.consensus.readBarrier(options) }
  const parts = { consensus, pinset: peer.pinset, clock: systemClock, candidates: () => [], requireState: () => {} }
  await imported(new ExportImport({ ...withoutFeatures, time: timeOf(), ...parts }, { min: -1, max: -1 }), [given])
  assert.equal((await peer.pinset.get(given.cid))?.expireAt, hours(3))
})

test('existing holders stay, whatever the file says, as long as they are enough', async () => {
  await using peers = await three()
  const peer = peers.get(1)
  const transfer = transferOf(peer)
  const members = peer.consensus.status().members.map(({ id }) => id)
  const [one, two, three_] = members.toSorted() as [PeerId, PeerId, PeerId]
  const [pin] = pins(0, 1, { replicationMin: 2, replicationMax: 2, allocations: [one, two] }) as [Pin]
  const holdersAfter = async (changes: Partial<Pin>) => {
    await imported(transfer, [{ ...pin, ...changes }])
    return (await peer.pinset.get(pin.cid))?.allocations
  }
  assert.deepEqual(await holdersAfter({}), [one, two])
  assert.deepEqual(await holdersAfter({ allocations: [two, three_] }), [one, two])
  const [single] = (await holdersAfter({ replicationMin: 1, replicationMax: 1, allocations: [three_] })) ?? []
  assert.ok(single === one || single === two, 'one of those that have it')
  const missing = single === one ? [two, three_] : [one, three_]
  assert.deepEqual(await holdersAfter({ replicationMin: 3, replicationMax: 3, allocations: missing }), [one, two, three_])
})

test('importing permanent pins for every peer reads no existing pins', async () => {
  await using peers = await three()
  const { consensus } = peers.get(1)
  const refuse = () => Promise.reject(new Error('nobody may look'))
  const parts = {
    consensus: { propose: (data: Uint8Array, options?: Abortable) => consensus.propose(data, options), readBarrier: refuse },
    pinset: { get: refuse, exportSnapshot: refuse, dryRun: refuse },
    clock: systemClock,
    candidates: () => [],
    requireState: () => {}
  }
  const given = [...pins(0, 200), ...pins(200, 300, { replicationMin: 0, replicationMax: 0 })]
  assert.equal(
    (await imported(new ExportImport({ ...withoutFeatures, time: timeOf(), ...parts }, { min: -1, max: -1 }), given))?.added,
    300
  )
})

test('an entry that is refused, or whose outcome is unknown, is proposed again', async () => {
  await using peers = await three()
  const peer = peers.get(1)
  const refusals: Fault[] = [
    { code: 'overloaded', retryAfterMs: 1 },
    { code: 'no_leader', voters: 3, reached: 1 },
    { code: 'outcome_unknown' }
  ]
  const propose = (data: Uint8Array, options?: Abortable) => {
    const fault = refusals.shift()
    return fault ? Promise.reject(new ClusterError(fault, 'not now')) : peer.consensus.propose(data, options)
  }
  const consensus = { propose, readBarrier: async () => {} }
  const parts = { consensus, pinset: peer.pinset, clock: systemClock, candidates: () => [], requireState: () => {} }
  assert.equal(
    (await imported(new ExportImport({ ...withoutFeatures, time: timeOf(), ...parts }, { min: -1, max: -1 }), pins(0, 10)))?.added,
    10
  )
  assert.equal(refusals.length, 0)
})

test('an import stops when its caller leaves the loop', async () => {
  await using peers = await three()
  // Progress comes sooner than usual, because virtual time passes slowly during an endless import.
  const transfer = transferOf(peers.get(1), { clock: { ...systemClock, sleep: (_ms, options) => systemClock.sleep(5, options) } })
  let given = 0
  const endless = async function* () {
    for (;;) yield* pins(given, ++given)
  }
  for await (const { pins } of transfer.import(endless())) if (pins > 0) break
  const stopped = given
  await new Promise(resolve => setImmediate(resolve))
  assert.equal(given, stopped)
})
