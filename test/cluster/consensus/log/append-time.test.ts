import assert from 'node:assert/strict'
import { test } from 'node:test'
import { AppendTime, readAppendTime } from '../../../../cluster/consensus/log/append-time.ts'
import { MemoryDisk } from '../../../support/memory-store.ts'

test('the time of the last entry is known to ten seconds, and unknown if the log has gone on without it', async () => {
  const store = new MemoryDisk().open({ isOver: false })
  const time = new AppendTime()
  const append = async (index: number, wallMs: number) => {
    await store.write(time.writesFor({ index, wallMs }), { sync: true })
    return readAppendTime(store, index)
  }
  assert.equal(await append(1, 1_000), 1_000)
  assert.equal(await append(2, 9_000), 1_000)
  assert.equal(await append(3, 11_000), 11_000)
  assert.equal(await append(500, 11_001), 11_001)
  assert.equal(await readAppendTime(store, 900), undefined)
})
