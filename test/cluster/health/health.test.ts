import assert from 'node:assert/strict'
import { test } from 'node:test'
import { z } from 'zod'
import { DiskSpace } from '../../../cluster/reports/data-disk.ts'
import { Informer } from '../../../cluster/reports/informer.ts'
import { Monitor } from '../../../cluster/reports/monitor.ts'
import { assertDistinct, decodeReport, encodeReport, type Report, withSections } from '../../../cluster/reports/report.ts'
import { reportSection } from '../../../cluster/reports/report-section.ts'
import { UpstreamCheck } from '../../../cluster/reports/upstream-check.ts'
import { Tasks } from '../../../src/runtime/lifetime.ts'
import { openLog } from '../../../src/runtime/log.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import type { PeerId } from '../../../src/types.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const log = openLog({ level: 'silent', name: 'test' })
const report: Report = {
  name: 'a',
  version: '1',
  ipfsId: 'kubo',
  ipfsAddresses: [],
  freeBytes: 7,
  kuboError: '',
  counts: { queued: 1, pinning: 2, failed: 3, unpinning: 4, pinned: 5 },
  applied: 9,
  stateHash: '1:00'
}

/** A Kubo that answers from its fields. `failing` names the calls that throw. */
function stubKubo() {
  const state = { repoBytes: 1_000, polls: 0, failing: new Set<string>() }
  const answer = async <T>(call: string, value: T): Promise<T> => {
    if (state.failing.has(call)) throw new Error('Kubo does not answer')
    return value
  }
  const kubo = {
    id: () => answer('id', { id: 'kubo-id', addresses: [], error: '' }),
    space() {
      state.polls++
      return answer('space', { repoBytes: state.repoBytes, maxBytes: 10_000 })
    },
    disk: async () => null
  }
  return { state, kubo }
}

function spawned(clock: ManualClock, worker: Worker): Tasks {
  const tasks = new Tasks((_name, error) => assert.fail(error as Error))
  tasks.spawn(clock, worker)
  return tasks
}

// Evidence for: RS59
test('the informer tracks free space, an outage and the recovery, and calls back on changes only', async () => {
  const [clock, { state, kubo }] = [new ManualClock(), stubKubo()]
  let changes = 0
  const informer = new Informer({ kubo, reservedBytes: () => 0, clock, log, onChange: () => changes++ }, { intervalMs: 1_000 })
  assert.match(informer.identity.error, /not asked/)
  await using _running = spawned(clock, informer.worker)
  await clock.advance(4_000)
  assert.deepEqual([informer.freeBytes, informer.identity.id, state.polls, changes], [9_000, 'kubo-id', 5, 1])
  state.repoBytes = 20_000
  await clock.advance(1_000)
  assert.equal(informer.freeBytes, 0)
  state.failing.add('space')
  await clock.advance(4_000)
  assert.deepEqual([informer.freeBytes, informer.identity.error], [0, ''], 'the last known size is used')
  state.failing.add('id')
  await clock.advance(1_000)
  assert.deepEqual([informer.freeBytes, informer.identity.id, informer.identity.error], [null, 'kubo-id', 'Kubo does not answer'])
  state.failing.clear()
  await clock.advance(2_000)
  assert.deepEqual([informer.freeBytes, informer.identity.error], [0, ''])
})

test('while the free space is watched, the informer polls every five seconds', async () => {
  const [clock, { state, kubo }] = [new ManualClock(), stubKubo()]
  const informer = new Informer({ kubo, reservedBytes: () => 0, clock, log }, { intervalMs: 60_000 })
  await using _running = spawned(clock, informer.worker)
  await clock.advance(0)
  {
    using _watching = clock.every(1_000, () => informer.watchSpace())
    await clock.advance(20_000)
  }
  assert.equal(state.polls, 5)
  await clock.advance(59_000)
  assert.equal(state.polls, 5)
})

test('an upstream check calls back once when the server goes down, and once when it is back', async () => {
  const [clock, { state, kubo }] = [new ManualClock(), stubKubo()]
  let changes = 0
  const check = new UpstreamCheck({ name: 'kubo of the ipfs proxy', setting: 'x', ask: kubo.id, log, onChange: () => changes++ })
  await using _running = spawned(clock, check.worker)
  await clock.advance(20_000)
  assert.deepEqual([check.error, changes], ['', 0])
  state.failing.add('id')
  await clock.advance(20_000)
  assert.deepEqual([check.error, changes], ['Kubo does not answer', 1])
  state.failing.clear()
  await clock.advance(20_000)
  assert.deepEqual([check.error, changes], ['', 2])
})

test('a disk is nearly full below a GiB, or below a tenth of a small disk', async () => {
  const [mib, tib] = [2 ** 20, 2 ** 40]
  const clock = new ManualClock()
  let measured = { freeBytes: 1_024 * mib, bytes: tib }
  const disk = new DiskSpace(async () => measured)
  await using _running = spawned(clock, disk.worker)
  for (const [freeBytes, bytes, isScarce] of [
    [1_023 * mib, tib, true],
    [1_024 * mib, tib, false],
    [99 * mib, 1_000 * mib, true],
    [100 * mib, 1_000 * mib, false]
  ] as const) {
    measured = { freeBytes, bytes }
    await clock.advance(10_000)
    assert.equal(disk.scarceBytes, isScarce ? freeBytes : null)
  }
})

// Evidence for: RS58
test('the last report of a silent peer is kept with its age, and that of a former member is dropped', async () => {
  const clock = new ManualClock()
  const monitor = new Monitor({ clock })
  const [a, b] = ['a', 'b'] as [PeerId, PeerId]
  assert.equal(monitor.of(a), undefined)
  monitor.receive(a, report)
  monitor.receive(b, report)
  await clock.advance(60_000)
  assert.deepEqual(monitor.of(a), { report, ageMs: 60_000 })
  monitor.retain(new Set([b]))
  assert.equal(monitor.of(a), undefined)
  assert.ok(monitor.of(b))
})

test('a report survives encoding, and other bytes are refused', () => {
  assert.deepEqual(decodeReport(encodeReport(report), []), report)
  assert.throws(() => decodeReport(encodeReport({ ...report, freeBytes: 'much' as never }), []))
  assert.throws(() => decodeReport(new Uint8Array([1, 2, 3]), []))
})

test('the section of a feature travels in the report, is checked, and is ignored by a peer that does not know it', () => {
  const section = reportSection('weather', z.object({ degrees: z.number() }))
  const sources = [section.from(() => ({ degrees: 3 }))]
  const sent = (value: unknown) => encodeReport(withSections({ ...report }, sources, () => value))

  assert.deepEqual(section.of(decodeReport(sent({ degrees: 3 }), sources)), { degrees: 3 })
  assert.deepEqual(decodeReport(sent(undefined), sources), report)
  assert.deepEqual(decodeReport(sent({ degrees: 3 }), []), report)
  assert.throws(() => decodeReport(sent({ degrees: 'cold' }), sources))
  assert.throws(() => assertDistinct([...sources, ...sources]), /two fields called weather/)
  assert.throws(() => assertDistinct([reportSection('applied', z.number()).from(() => 1)]), /two fields called applied/)
})
