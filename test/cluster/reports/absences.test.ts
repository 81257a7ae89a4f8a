import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Absences } from '../../../cluster/reports/absences.ts'
import type { Report } from '../../../cluster/reports/report.ts'
import type { PeerId } from '../../../src/types.ts'

const [a, b, c] = ['a', 'b', 'c'] as unknown as readonly [PeerId, PeerId, PeerId]

/** What `a` concludes from the reports of others, 100 s after its start. */
function awayMs(
  words: Partial<Record<string, { ageMs: number; away?: Report['away']; kuboGoneMs?: number }>>,
  connected: readonly PeerId[],
  { asked = c, kuboGoneMs = null }: { readonly asked?: PeerId; readonly kuboGoneMs?: number | null } = {}
) {
  let nowMs = 0
  const absences = new Absences({
    self: a,
    members: () => [a, b, c],
    isConnected: peer => connected.includes(peer),
    monitor: {
      of: peer => {
        const word = words[peer]
        return word && { ageMs: word.ageMs, report: word as unknown as Report }
      }
    },
    kuboGoneMs: () => kuboGoneMs,
    clock: { monotonicMs: () => nowMs } as never
  })
  nowMs = 100_000
  return absences.of(asked)
}

test('a member is absent for as long as no peer has had a report from it', () => {
  assert.equal(awayMs({ c: { ageMs: 1 } }, [b, c]), 0)
  assert.equal(awayMs({ b: { ageMs: 0, away: [[c, 50_000, true]] }, c: { ageMs: 60_000 } }, [b]), 50_000)
  assert.equal(awayMs({ b: { ageMs: 0, away: [] }, c: { ageMs: 60_000 } }, [b]), 0, 'others reach it')
  assert.equal(awayMs({ b: { ageMs: 0 }, c: { ageMs: 60_000 } }, [b]), 60_000, 'an older version does not say')
})

test('a restarted peer prefers peers that have had a report, and otherwise counts from the earliest start', () => {
  assert.equal(awayMs({ b: { ageMs: 0, away: [[c, 900_000, true]] } }, [b]), 900_000)
  assert.equal(awayMs({ b: { ageMs: 0, away: [[c, 300_000, false]] } }, [b]), 300_000)
  assert.equal(awayMs({}, []), 100_000)
})

test('a member whose Kubo is gone is away, too', () => {
  assert.equal(awayMs({ c: { ageMs: 1_000, kuboGoneMs: 7_000 } }, [b, c]), 8_000)
})

test('a peer whose own Kubo is gone counts itself as away, also while it leads', () => {
  assert.equal(awayMs({}, [b, c], { asked: a, kuboGoneMs: 70_000 }), 70_000)
  assert.equal(awayMs({}, [b, c], { asked: a }), 0)
})
