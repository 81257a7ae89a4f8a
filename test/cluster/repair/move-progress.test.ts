import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MoveProgress } from '../../../cluster/repair/move-progress.ts'
import type { FetchProgress, PeerId } from '../../../src/types.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const holder = 'a' as PeerId

/** The last pin of a drain, which has arrived at 100 bytes a second for 10 s. */
async function lastMove(progress: Partial<FetchProgress>): Promise<MoveProgress> {
  const clock = new ManualClock()
  const moves = new MoveProgress({ clock }, { pinsAtOnce: 20, bytesPerSecond: 0 })
  const { meter, copies } = moves.begin([holder])
  await clock.advance(10_000)
  meter.add({ bytes: 1_000 })
  copies.set(holder, { status: 'pinning', progress: { nodes: 1, bytes: 1_000, ...progress } })
  return moves
}

test('a large pin that moves last has a time left only if its holder has one', async () => {
  const done = { pins: 0, pinsLeft: 1, bytes: 1_000, bytesPerSecond: 100 }
  assert.deepEqual((await lastMove({ size: 7_000, leftMs: 59_000 })).read(0), { ...done, leftMs: 60_000 })
  assert.deepEqual((await lastMove({ size: 7_000 })).read(0), done, 'it has stalled, or its holder runs 0.2.0')
  const moves = await lastMove({ size: 7_000, leftMs: 59_000 })
  moves.begin([holder])
  assert.equal(moves.read(0)?.leftMs, undefined, 'nothing is known of the other pin')
})

test('a balance goes by its bytes', async () => {
  const moves = await lastMove({ size: 7_000, leftMs: 59_000 })
  assert.deepEqual(moves.read(0, 50_000), { pins: 0, bytes: 1_000, bytesPerSecond: 100, leftMs: 490_000 })
  assert.equal(moves.read(0, 0)?.leftMs, undefined)
})
