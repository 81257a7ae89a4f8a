import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Wantlist } from '../../../../cluster/tracker/overdue/wantlist.ts'
import { testCid } from '../../../support/cids.ts'

const paused = testCid('paused')

/** One block stays wanted. Twice a second Bitswap brings a later one, which has waited for `waitMs`. @returns when the first is overdue */
function overdueAfterMs({ waitMs, untilMs = 60_000 }: { waitMs: number; untilMs?: number }): number {
  const wantlist = new Wantlist()
  const sinceMs = 10_000
  for (let nowMs = 0; ; nowMs += 500) {
    const wantedAt = Array.from({ length: waitMs / 500 }, (_, at) => nowMs - 500 * at).filter(ms => ms >= 0)
    const others = nowMs < untilMs ? wantedAt.map(ms => testCid(ms)) : []
    wantlist.update(nowMs >= sinceMs ? [paused, ...others] : others, nowMs)
    const want = wantlist.overdue(nowMs).find(({ cid }) => cid === paused)
    if (want) return nowMs - want.advancedMs
  }
}

test('a block is overdue after a second beside quick ones, and later on a full link, but only while that brings blocks', () => {
  assert.equal(overdueAfterMs({ waitMs: 500 }), 1_000)
  assert.equal(overdueAfterMs({ waitMs: 2_500 }), 4_000)
  assert.equal(overdueAfterMs({ waitMs: 2_500, untilMs: 11_000 }), 2_000)
})
