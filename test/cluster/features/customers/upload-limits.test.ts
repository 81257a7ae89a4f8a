import assert from 'node:assert/strict'
import { test } from 'node:test'
import { leakMs, UploadLimits } from '../../../../cluster/features/customers/upload-limits.ts'
import { ManualClock } from '../../../support/manual-clock.ts'

const token = { name: 'a', prefix: 'a/', bytesMax: 1_000 }
const empty = { pins: 0, bytes: 0, unsized: 0, largestBytes: 0, addedBytes: 0 }

test('each entry may have what is left plus the largest pin, and all together the quota', () => {
  const limits = new UploadLimits({ clock: new ManualClock() })
  const use = { ...empty, bytes: 900, largestBytes: 100 }
  const large = limits.begin(token, use)
  assert.equal(large.charge(200), undefined)
  assert.match(String(large.charge(1)), /its pins have 900 B, and this upload has more than is left/)
  const several = limits.begin(token, use)
  for (let entry = 0; entry < 10; entry++) {
    assert.equal(several.charge(100), undefined)
    several.nextEntry()
  }
  assert.match(String(several.charge(1)), /allows 1\.0 kB, and this upload has more:/)
})

test('unpinned uploads of a prefix end at three quotas, until time has passed or they have become pins', async () => {
  const clock = new ManualClock()
  const limits = new UploadLimits({ clock })
  const accepted = (addedBytes: number) =>
    Array.from({ length: 10 }, () => limits.begin(token, { ...empty, addedBytes })).filter(upload => !upload.charge(500)).length
  assert.equal(accepted(0), 6)
  assert.equal(limits.begin({ ...token, prefix: 'b/' }, empty).charge(500), undefined)
  assert.equal(accepted(500), 1)
  await clock.advance(leakMs)
  assert.equal(accepted(500), 2)
  await clock.advance(100 * leakMs)
  assert.equal(accepted(500), 6)
})
