/** Which copies leave a sick holder, by the leader and by a call that waits, and what such a call waits for. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Renewals } from '../../../cluster/copies/renewals.ts'
import { ReportedCopies } from '../../../cluster/copies/reported-copies.ts'
import { waitForCopies } from '../../../cluster/copies/wait.ts'
import { HolderGrace } from '../../../cluster/repair/holder-grace.ts'
import { HolderReplacer } from '../../../cluster/repair/holder-replacer.ts'
import { SickHolders } from '../../../cluster/repair/sick-holders.ts'
import { type MemberState, unavailabilityOf } from '../../../cluster/reports/availability.ts'
import { Monitor } from '../../../cluster/reports/monitor.ts'
import type { Report } from '../../../cluster/reports/report.ts'
import type { PinChange } from '../../../cluster/state/draft.ts'
import { openLog } from '../../../src/runtime/log.ts'
import type { PeerId, Pin } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { CopiesWorld, copy } from '../../support/copies-world.ts'

const [a, b, c] = ['a', 'b', 'c'] as [PeerId, PeerId, PeerId]
const cid = inline('failover')
const down = { kuboOutage: 'refused' }

/** A pin with two copies is on `a` and `b`, unless a test says otherwise. `a` leads. */
function cluster(first: Partial<Pin> = {}, ids: readonly PeerId[] = [a, b, c]) {
  const world = new CopiesWorld(ids)
  const states = new Map<PeerId, Partial<MemberState> & { isExpectedBack?: boolean }>()
  const report = { applied: 1, counts: { queued: 0, pinning: 0, failed: 0 }, recordsAgeMs: 1, kuboError: '' } as Report
  const candidates = () => world.members.map(member => ({ ...member, freeBytes: 1, ...states.get(member.id) }))
  const members = () => candidates().map(member => ({ ...member, unavailable: unavailabilityOf(member) }))
  const inMaintenance = new Set<PeerId>()
  const dutyOf = (peer: PeerId) => (inMaintenance.has(peer) ? 'maintenance' : 'full')
  const grace = new HolderGrace({
    longFetchesOf: () => report.longFetches ?? [],
    dutyOf,
    graceMsMax: () => 600_000,
    clock: world.clock
  })
  const parts = { ...world.peer(a).parts, grace, members, readBarrier: async () => {} }
  const listeners: ((changes: readonly PinChange[]) => void)[] = []
  const pinset = {
    onChange(listener: (typeof listeners)[number]) {
      listeners.push(listener)
      return new DisposableStack()
    }
  }
  const monitor = new Monitor(world)
  const reported = new ReportedCopies({ pinset, monitor, clock: world.clock })
  reported.watchReports()
  const renewals = new Renewals({ pinset, reported, candidates, clock: world.clock })
  renewals.start()
  const change = (fields: Partial<Pin>) => {
    const before = world.pins.get(cid)
    const version = (before?.version ?? 0) + 1
    const after = world.add(cid, { ...before, ...fields, version })
    for (const listener of listeners) listener([{ cid, before, after } as PinChange])
  }
  const replacer = new HolderReplacer({
    dutyOf,
    isRepinningEnabled: () => true,
    clock: world.clock,
    pins: {
      async setHolders(_cid, holdersOf) {
        const allocations = holdersOf(world.pins.get(cid) as Pin)
        if (allocations) change({ allocations })
        return allocations !== undefined
      }
    },
    candidates
  })
  const failover = new SickHolders({
    ...parts,
    pinset,
    replacer,
    reported,
    isLeader: () => true,
    emit() {},
    log: openLog({ level: 'silent', name: a })
  })
  failover.start()
  change({ replicationMin: 2, replicationMax: 2, allocations: [a, b], ...first })
  const holders = () => world.pins.get(cid)?.allocations.join()
  const lead = async () => {
    monitor.receive(b, structuredClone(report))
    for (const _ of ['notices', 'acts']) await failover.worker.work(new AbortController().signal)
    return holders()
  }
  const wait = async (ms = 10_000, until: 'min' | 'all' = 'min') => {
    const stop = new AbortController()
    const outcome = Array.fromAsync(
      waitForCopies({ takedownOf: async () => undefined, ...parts, failover, renewals }, cid, { until, signal: stop.signal })
    ).then(
      steps => `${steps.at(-1)?.pinned} copies`,
      error => error.message
    )
    for (let step = 0; step < ms / 500; step++) await world.clock.advance(500)
    stop.abort(new Error('still waiting'))
    return outcome
  }
  return { monitor, inMaintenance, world, states, report, change, holders, lead, wait }
}

test('the leader moves a copy that a sick holder lacks, but not one that it has, is receiving, or was told not to fetch', async () => {
  const receiving = { ...copy('pinning'), progress: { nodes: 3, bytes: 9 } }
  for (const [state, status, holders] of [
    [down, copy('pin_queued'), 'a,c'],
    [down, undefined, 'a,b'],
    [down, copy('pin_error', 'cancelled'), 'a,b'],
    [{ isKuboBlocked: true }, copy('pinning'), 'a,c'],
    [{ isKuboBlocked: true }, receiving, 'a,b'],
    [{ kuboPinError: 'full' }, copy('pin_error', 'any sentence', 'write_failed'), 'a,c'],
    [{ kuboPinError: 'full' }, copy('pin_error', 'no space left on device', 'cancelled'), 'a,b'],
    [{ isCordoned: true }, copy('pinning'), 'a,b'],
    [{}, copy('pinning'), 'a,b']
  ] as const) {
    const { world, states, lead } = cluster()
    states.set(b, state)
    if (status) world.peer(b).lack(cid)
    if (status) world.peer(b).operations.set(cid, status)
    assert.equal(await lead(), holders, JSON.stringify([state, status]))
  }
})

test('a sick chosen peer gets a stand-in, from the leader or from a call that waits, and stays a holder', async () => {
  for (const isAwaited of [false, true]) {
    const { world, states, lead, wait, holders } = cluster({ metadata: { 'flotilla/placed': 'true' } })
    states.set(b, down)
    world.peer(b).lack(cid)
    world.peer(b).operations.set(cid, copy('pin_queued'))
    if (isAwaited) assert.equal(await wait(), '2 copies')
    else await lead()
    assert.equal(holders(), 'a,b,c')
  }
})

test('a wait for all copies is content with the stand-in of a chosen peer that cannot store the pin', async () => {
  const { world, wait, holders } = cluster({ metadata: { 'flotilla/placed': 'a,b' } })
  world.peer(b).operations.set(cid, { ...copy('pin_error'), error: 'no space left on device', errorCode: 'disk_full' })
  assert.equal(await wait(10_000, 'all'), '2 copies')
  assert.equal(holders(), 'a,b,c')
})

test('each sick chosen peer gets exactly one stand-in, and a sick stand-in is replaced', async () => {
  const { world, states, lead } = cluster({ metadata: { 'flotilla/placed': 'a,b' } }, [...'abcdef'] as PeerId[])
  const standInsAfter = async (sick: PeerId) => {
    states.set(sick, down)
    world.peer(sick).lack(cid)
    await lead()
    assert.match((await lead()) ?? '', /^a,b,/)
    return world.pins.get(cid)?.allocations.slice(2) ?? []
  }
  assert.equal((await standInsAfter(b)).length, 1)
  const [first = assert.fail(), ...others] = await standInsAfter(a)
  assert.equal(others.length, 1)
  const last = await standInsAfter(first)
  assert.deepEqual([last.length, last.includes(first)], [2, false])
})

test('the moves that other peers have made count for the limit, until the pin is requested again', async () => {
  const { world, states, change, lead } = cluster({ allocations: [a, c] })
  for (const holder of [b, c, b]) change({ allocations: [a, holder] })
  states.set(b, down)
  world.peer(b).lack(cid)
  assert.equal(await lead(), 'a,b')
  change({ timestamp: 2 })
  assert.equal(await lead(), 'a,c')
})

test('an unreachable holder keeps a pin that it had at its last report, even if the pin was renamed since', async () => {
  const { states, report, change, lead } = cluster()
  states.set(b, { isAlive: false })
  change({ name: 'renamed', timestamp: 2 })
  assert.equal(await lead(), 'a,b')
  report.missing = [cid]
  assert.equal(await lead(), 'a,c')
})

test('a holder that fails while it is busy keeps a recent pin, if it had been idle since it got that', async () => {
  for (const [wasIdle, holders] of [
    [true, 'a,b'],
    [false, 'a,c']
  ]) {
    const { states, report, lead } = cluster()
    if (wasIdle) await lead()
    report.counts.queued = 1
    states.set(b, { isAlive: false })
    assert.equal(await lead(), holders)
  }
})

test('a pin that makes each of its holders sick stops moving', async () => {
  const { world, states, lead } = cluster()
  const seen = []
  for (const sick of [b, c, b, c]) {
    states.clear()
    states.set(sick, down)
    world.peer(sick).lack(cid)
    seen.push(await lead())
  }
  assert.deepEqual(seen, ['a,c', 'a,b', 'a,c', 'a,c'])
})

test('a call moves the pin that it has just made, but watching an older pin moves nothing', async () => {
  for (const [ageMs, outcome, expected] of [
    [0, /^2 copies/, 'a,c'],
    [60_000, /needs 2 copies, but b gets no answer from its Kubo/, 'a,b']
  ] as const) {
    const { world, states, holders, wait } = cluster()
    world.clock.jump(ageMs)
    states.set(b, down)
    world.peer(b).kuboError = 'refused'
    assert.match(await wait(), outcome)
    assert.equal(holders(), expected)
  }
})

// Evidence for: A member is sick
test('a pin on every peer waits briefly for a slow or starting member, but not for an unavailable one, unless its minimum needs that', async () => {
  for (const [state, replicationMin, outcome] of [
    [{}, -1, /still waiting/],
    [{ freeBytes: null }, -1, /still waiting/],
    [{ freeBytes: 0 }, -1, /^2 copies/],
    [{ isCordoned: true }, -1, /^2 copies/],
    [{ isKuboBlocked: true }, -1, /^2 copies/],
    [{ isStalled: true }, -1, /^2 copies/],
    [down, -1, /^2 copies/],
    [{ isCordoned: true }, 3, /still waiting/],
    [{ isKuboBlocked: true }, 3, /needs 3 copies, but b waits for a garbage collection/],
    [down, 3, /needs 3 copies, but b gets no answer/]
  ] as const) {
    const { world, states, wait } = cluster({ allocations: [], replicationMin, replicationMax: -1 })
    states.set(b, state)
    world.peer(b).lack(cid)
    assert.match(await wait(4_500), outcome, JSON.stringify(state))
  }
})

test('a holder that vanishes before it has reported on a pin is replaced, unless it is the only one', async () => {
  for (const allocations of [[a, b], [b]]) {
    const { states, report, lead } = cluster({ allocations, replicationMin: 1 })
    states.set(b, { isAlive: false })
    report.applied = 0
    assert.equal(await lead(), allocations.length === 1 ? 'b' : 'a,c')
  }
})

test('a sick holder keeps an unfinished copy for twice the time that it has fetched, up to repin_delay', async () => {
  for (const [fetchedMs, graceMs] of [
    [30_000, 60_000],
    [7_200_000, 600_000]
  ] as const) {
    const { world, states, report, lead, wait } = cluster()
    world.peer(b).lack(cid)
    states.set(b, down)
    report.longFetches = [[cid, fetchedMs]]
    assert.equal(await lead(), 'a,b')
    report.longFetches = []
    assert.match(await wait(), /still waiting/)
    await world.clock.advance(graceMs - 11_000)
    assert.equal(await lead(), 'a,b')
    await world.clock.advance(2_000)
    assert.equal(await lead(), 'a,c')
  }
})

test('a holder in maintenance keeps its copies, except a small one for which a call waits', async () => {
  for (const isLong of [true, false]) {
    const { world, states, report, inMaintenance, holders, lead, wait } = cluster()
    world.peer(b).lack(cid)
    states.set(b, down)
    inMaintenance.add(b)
    if (isLong) report.longFetches = [[cid, 30_000]]
    assert.equal(await lead(), 'a,b')
    await world.clock.advance(3_600_000)
    await wait()
    assert.equal(holders(), isLong ? 'a,b' : 'a,c')
  }
})

test('a pin that is pinned again keeps its absent holder, and gets a stand-in unless that holder had confirmed its copy', async () => {
  const counts = { queued: 0, pinning: 0, failed: 0 }
  const idle = { applied: 1, counts, recordsAgeMs: 1, kuboError: '' }
  for (const [reports, mode, isExpectedBack, expected] of [
    [[idle], 'recursive', true, 'a,b'],
    [[idle, { ...idle, counts: { ...counts, queued: 9 } }], 'recursive', true, 'a,b'],
    [[], 'recursive', true, 'a,b,c'],
    [[idle], 'direct', true, 'a,b,c'],
    [[{ ...idle, applied: 0 }], 'recursive', true, 'a,b,c'],
    [[{ ...idle, recordsAgeMs: null }], 'recursive', true, 'a,b,c'],
    [[{ ...idle, counts: { ...counts, queued: 9 } }], 'recursive', true, 'a,b,c'],
    [[{ ...idle, counts: { ...counts, failed: 1 }, missing: [cid] }], 'recursive', true, 'a,b,c'],
    [[idle, { ...idle, counts: { ...counts, queued: 9 }, missing: [cid] }], 'recursive', true, 'a,b,c'],
    [[idle, { ...idle, lost: { count: 1 } }], 'recursive', true, 'a,b,c'],
    [[idle], 'recursive', false, 'a,c']
  ] as const) {
    const { world, monitor, states, change, wait, holders } = cluster({ mode })
    for (const report of reports) monitor.receive(b, report as unknown as Report)
    states.set(b, { ...down, isExpectedBack })
    world.peer(b).kuboError = 'refused'
    for (const timestamp of [2, 3]) change({ timestamp, mode: 'recursive' })
    assert.deepEqual([await wait(), holders()], ['2 copies', expected], JSON.stringify([reports, mode]))
  }
})
