import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DiskRoom } from '../../../cluster/health/disk-space.ts'
import { Informer } from '../../../cluster/health/informer.ts'
import { Monitor } from '../../../cluster/health/monitor.ts'
import { decodeReport, encodeReport, type Report } from '../../../cluster/health/report.ts'
import { UpstreamCheck } from '../../../cluster/health/upstream-check.ts'
import { openLog } from '../../../src/runtime/log.ts'
import type { PeerId } from '../../../src/types.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'
import { fastClock } from '../../support/tracker-world.ts'
import { until } from '../../support/until.ts'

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

test('the informer follows Kubo: space, silence, and its return, telling of changes only', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client({ requestTimeoutMs: 800 })
  let changes = 0
  await using informer = new Informer(
    { kubo, reservedBytes: () => 0, clock: fastClock(), log, onChange: () => changes++ },
    { intervalMs: 1_000 }
  )
  assert.match(informer.identity.error, /not asked/)
  informer.start()
  await until('a first look', () => informer.freeBytes === 9_000)
  assert.equal(informer.identity.id, 'kubo-id')
  const looks = fake.count('repo/stat')
  await until('more looks', () => fake.count('repo/stat') > looks + 3)
  assert.equal(changes, 1)
  fake.repoBytes = 20_000
  await until('a full Kubo', () => informer.freeBytes === 0)
  fake.faults.set('repo/stat', { type: 'hang' })
  const slow = fake.count('repo/stat')
  await until('a Kubo that is slow to say its size', () => fake.count('repo/stat') > slow + 3)
  assert.deepEqual([informer.freeBytes, informer.identity.error], [0, ''], 'its last word counts')
  await fake.stop()
  await until('a dead Kubo', () => /does not answer/.test(informer.identity.error))
  assert.equal(informer.freeBytes, null)
  // Who it is stays known.
  assert.equal(informer.identity.id, 'kubo-id')
  fake.faults.clear()
  await fake.start()
  await until('its return', () => informer.freeBytes === 0 && informer.identity.error === '')
})

test('of the Kubo behind the door, silence and return are told once each', async () => {
  await using fake = await FakeKubo.start()
  await using kubo = fake.client({ requestTimeoutMs: 800 })
  let changes = 0
  await using door = new UpstreamCheck({
    name: 'kubo of the ipfs proxy',
    setting: 'x',
    ask: options => kubo.id(options),
    clock: fastClock(),
    log,
    onChange: () => changes++
  })
  door.start()
  await until('some looks', () => fake.count('id') > 3)
  assert.deepEqual([door.error, changes], ['', 0])
  await fake.stop()
  await until('it is missed', () => /does not answer/.test(door.error))
  await fake.start()
  await until('its return', () => door.error === '')
  assert.equal(changes, 2)
})

test('room on a disk is scarce below a GiB, or a tenth of a small disk', async () => {
  const [mib, tib] = [2 ** 20, 2 ** 40]
  let found = { freeBytes: 1_024 * mib, bytes: tib }
  const room = new DiskRoom({ clock: fastClock(), measure: async () => found })
  const stop = new AbortController()
  const run = room.run(stop.signal)
  try {
    for (const [freeBytes, bytes, isScarce] of [
      [1_023 * mib, tib, true],
      [1_024 * mib, tib, false],
      [99 * mib, 1_000 * mib, true],
      [100 * mib, 1_000 * mib, false]
    ] as const) {
      found = { freeBytes, bytes }
      await until(`${freeBytes} of ${bytes}`, () => room.scarceBytes === (isScarce ? freeBytes : null))
    }
  } finally {
    stop.abort()
    await run.catch(() => {})
  }
})

test('a peer that fell silent keeps its last word, marked by its age; who is no member is forgotten', () => {
  let nowMs = 1_000
  const monitor = new Monitor({ clock: { ...fastClock(), monotonicMs: () => nowMs } })
  const [a, b] = ['a', 'b'] as [PeerId, PeerId]
  assert.equal(monitor.of(a), undefined)
  monitor.hear(a, report)
  monitor.hear(b, report)
  nowMs += 60_000
  assert.deepEqual(monitor.of(a), { report, ageMs: 60_000 })
  monitor.keep(new Set([b]))
  assert.equal(monitor.of(a), undefined)
  assert.ok(monitor.of(b))
})

test('a report goes over the wire as it is, and what is none is refused', () => {
  assert.deepEqual(decodeReport(encodeReport(report)), report)
  assert.throws(() => decodeReport(encodeReport({ ...report, freeBytes: 'much' as never })))
  assert.throws(() => decodeReport(new Uint8Array([1, 2, 3])))
})
