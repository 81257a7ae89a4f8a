import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from '@ipld/dag-pb'
import { CID } from 'multiformats/cid'
import { Meter } from '../../../cli/backup/meter.ts'
import { Content } from '../../support/backup-world.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const content = new Content()
const leaf = content.leaf('leaf')
const blockOf = (bytes: number, root = leaf) => ({ cid: leaf, root, links: [], bytes: new Uint8Array(bytes) })

test('the limit holds on average, and a pause saves up no burst', async () => {
  const clock = new ManualClock()
  const meter = new Meter(clock, { bytesPerSecond: 100_000 })
  await clock.advance(60_000)
  for (let count = 0; count < 1_000; count++) await clock.settle(Promise.resolve(meter.add(blockOf(1_000))))
  assert.ok(Math.abs(clock.monotonicMs() - 70_000) <= 250, `${clock.monotonicMs()}`)
})

test('the time left follows the size that a root states, and the share of pins that are done', async () => {
  const clock = new ManualClock()
  const meter = new Meter(clock)
  const bytes = encode({ Links: [{ Hash: CID.parse(leaf), Tsize: 4 << 20 }] })
  const root = content.add(0x70, bytes)
  meter.start(2)
  await meter.add({ cid: root, root, links: [leaf], bytes })
  await meter.add(blockOf(1 << 20, root))
  await clock.advance(4_000)
  assert.equal(meter.describe(), '0 of 2 pins, 1.0 MB, 262.2 kB/s, about 27s left')
  await meter.add(blockOf(3 << 20, root))
  meter.end(root)
  await clock.advance(12_000)
  assert.equal(meter.describe(), '1 of 2 pins, 4.2 MB, 262.1 kB/s, about 16s left')
})
