import assert from 'node:assert/strict'
import { test } from 'node:test'
import { transferText } from '../../cli/commands/health/transfers.ts'
import { copyLines } from '../../cli/commands/pin/progress.ts'
import type { PeerId } from '../../src/types.ts'

test('a transfer says what is known of it', () => {
  const estimate = { bytesPerSecond: 48e6, leftMs: 119 * 60_000 }
  assert.equal(transferText({ pins: 120, pinsLeft: 380, bytes: 1e9, ...estimate }), '120 of 500 pins, 1.0 GB, 48.0 MB/s, about 1h 59m left')
  assert.equal(transferText({ pins: 1, bytes: 0 }), '1 pin so far')
})

test('on a narrow terminal the bar of a copy gives way to its time left', () => {
  const progress = { nodes: 4_096, bytes: 1e9, size: 4e9, bytesPerSecond: 48e6, leftMs: 64_000 }
  const copy = { peer: 'a' as PeerId, peerName: 'peer-a', status: 'pinning', error: '', progress } as const
  const text = 'pinning 1.0 GB of 4.0 GB (25 %), 48.0 MB/s, about 1m left, 4096 blocks'
  assert.deepEqual(copyLines([copy], 120), [`peer-a  [#####---------------]  ${text}`])
  assert.deepEqual(copyLines([copy], 80), [`peer-a  ${text}`])
  assert.match(copyLines([{ ...copy, status: 'pin_error', error: 'timeout' }])[0] ?? '', /pin error 1.0 GB .* 1m left, .*: timeout$/)
})
