import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { WriteWatch, type WriteWatchParts } from '../../../cluster/reports/write-watch.ts'
import { runWorker } from '../../../src/runtime/worker.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { peerIds } from '../../support/peer-ids.ts'

function watching(consensus: WriteWatchParts['consensus'] = {}) {
  const clock = new ManualClock()
  const disk = { writeMs: 30, isFull: false, writes: [] as { rows: number; sync: boolean }[] }
  const announced: unknown[] = []
  const watch: WriteWatch = new WriteWatch({
    store: {
      write(ops, { sync }) {
        disk.writes.push({ rows: ops.length, sync })
        return clock.sleep(disk.writeMs)
      }
    },
    consensus,
    isDiskFull: () => disk.isFull,
    onChange: () => void announced.push(watch.reportSection),
    clock,
    log: { info() {}, warn() {} }
  })
  const stop = new AbortController()
  runWorker(watch.worker, { clock, signal: stop.signal }).catch(error => assert.equal(error, stop.signal.reason))
  after(() => stop.abort())
  return { clock, disk, watch, announced }
}

test('a disk that hangs right after a probe is announced within 14 s, gets no second probe, and recovers', async () => {
  const { clock, disk, announced } = watching()
  await clock.advance(3_100)
  disk.writeMs = 20_000
  await clock.advance(14_000)
  assert.deepEqual(announced, [{ isDiskHung: true }])
  assert.deepEqual(disk.writes.slice(1), [{ rows: 1, sync: true }])
  await clock.advance(11_000)
  assert.deepEqual(announced, [{ isDiskHung: true }, undefined])
})

test('a busy spinning disk, a burst of long writes, and a pause of the process raise nothing', async () => {
  const { clock, disk, announced } = watching()
  await clock.advance(3_010)
  clock.jump(600_000)
  for (const writeMs of [800, 8_000, 800, 3_000, 800]) {
    disk.writeMs = writeMs
    await clock.advance(30_000)
  }
  assert.deepEqual(announced, [])
})

test('a disk is slow while all of its writes are', async () => {
  const { clock, disk, announced } = watching()
  disk.writeMs = 1_500
  await clock.advance(40_000)
  disk.writeMs = 30
  await clock.advance(6_000)
  assert.deepEqual(announced, [{ slowDiskMs: 1_500 }, undefined])
})

test('the probe writes no row to a full disk', async () => {
  const { clock, disk } = watching()
  disk.isFull = true
  await clock.advance(4_000)
  assert.deepEqual(disk.writes, [{ rows: 0, sync: true }])
})

test('uncommitted entries are reported only while the same one stays the first', async () => {
  const entry = { index: 0, lacking: [peerIds[1]] }
  const { clock, watch, announced } = watching({ uncommitted: () => entry })
  for (; entry.index < 5; entry.index++) await clock.advance(8_000)
  assert.equal(announced.length, 0)
  await clock.advance(11_000)
  assert.deepEqual(announced, [{ stuckEntry: entry }])
  entry.index++
  assert.equal(watch.reportSection, undefined)
})

test('writes that etcd keeps refusing are reported with the reason, and the mirror is not synced', async () => {
  const { clock, disk, announced } = watching({ probeEtcd: () => Promise.reject(new Error('permission denied')) })
  await clock.advance(14_000)
  assert.deepEqual(announced, [{ etcdError: 'permission denied' }])
  assert.deepEqual(disk.writes[0], { rows: 1, sync: false })
})
