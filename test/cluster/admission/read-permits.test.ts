import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ReadPermits, type ReadPermitsParts } from '../../../cluster/admission/read-permits.ts'
import { FreeSpace } from '../../../cluster/space/free-space.ts'
import type { CopyRecord } from '../../../cluster/tracker/records.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const [copy, cached, absent] = [
  'QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN',
  'QmecJwFibVave94QgR1xsvHAdoz6RwTbY1aN7XJpfAUXR2',
  'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'
] as const
const maxBytes = 10e9
const reserveBytes = 100e6

function open(kubo: { diskBytes: number; limitBytes?: number }) {
  const clock = new ManualClock()
  const counts = { measurements: 0 }
  const diskSpace = async () => {
    counts.measurements++
    return kubo.diskBytes
  }
  const space = new FreeSpace({
    kubo: { diskSpace },
    polled: () => ({ limitBytes: maxBytes, ...kubo, reserveBytes }),
    fetches: { promisedBytes: 0, estimateAll: async () => {} },
    fragments: { bytes: 0, onSpaceNeeded() {} },
    clock
  })
  const parts: ReadPermitsParts = {
    space,
    reported: () => ({ freeBytes: maxBytes, maxBytes }),
    records: { get: async cid => (cid === copy ? ({ isPinned: true, mode: 'recursive', isDamaged: false } as CopyRecord) : undefined) },
    blocks: { presenceOf: async path => (path === absent ? 'absent' : 'present') },
    supplier: { serveRead: () => new DisposableStack() },
    tasks: { run: (_, task) => void task(new AbortController().signal) },
    clock,
    log: openLog({ level: 'silent', name: 'test' })
  }
  return { reads: new ReadPermits(parts), clock, counts }
}

test('a read of a copy needs no permit, and asks Kubo nothing', async () => {
  const { reads, counts } = open({ diskBytes: 0 })
  assert.equal(await reads.admit([`/ipfs/${copy}/a`, copy]), undefined)
  assert.equal(counts.measurements, 0)
})

test('a read goes on beyond StorageMax, is stopped at the reserve of the disk, and is not begun again', async () => {
  const kubo = { diskBytes: 1e9, limitBytes: 0 }
  const { reads, clock } = open(kubo)
  using permit = await reads.admit([cached])
  using _other = await reads.admit([absent])
  await clock.advance(5_000)
  assert.equal(permit?.signal.aborted, false)
  kubo.diskBytes = reserveBytes
  await clock.advance(1_000)
  assert.equal(permit?.signal.reason.code, 'refused')
  await assert.rejects(reads.admit([cached]), /is full/)
  assert.equal((await reads.admit([cached], { canBeOffline: true }))?.mustBeOffline, true)
})

test('a full Kubo serves what it has, until that read is seen to use up the reserve', async () => {
  const kubo = { diskBytes: reserveBytes }
  const { reads, clock } = open(kubo)
  await assert.rejects(reads.admit([cached, absent], { canBeOffline: true }), /is full/)
  using watched = await reads.admit([cached])
  using offline = await reads.admit([cached], { canBeOffline: true })
  kubo.diskBytes = reserveBytes - 1_000
  await clock.advance(1_000)
  assert.equal(watched?.signal.aborted, false)
  kubo.diskBytes = reserveBytes / 2
  await clock.advance(1_000)
  assert.deepEqual([watched?.signal.aborted, offline?.signal.aborted], [true, false])
})

test('the thresholds go by the disk as it is now, and nothing is measured once the reads have ended', async () => {
  const kubo = { diskBytes: 3e9 }
  const { reads, clock } = open(kubo)
  assert.deepEqual([await reads.hasReached('crowded'), await reads.hasReached('short')], [true, false])
  kubo.diskBytes = 2e9
  ;(await reads.admit([absent]))?.[Symbol.dispose]()
  await clock.advance(1_000)
  assert.equal(await reads.hasReached('short'), true)
  assert.deepEqual(clock.pendingMs, [])
})
