import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LagDetector, lagMs } from '../../../../cluster/health/problems/lag.ts'
import type { PeerId } from '../../../../src/types.ts'
import { ManualClock } from '../../../support/manual-clock.ts'

const ids = ['a', 'b'] as PeerId[]

interface Moment {
  /** Of a and of b. */
  readonly applied: readonly [number, number | undefined]
  readonly hashes?: readonly [string, string]
  readonly ageMs?: number
}

/** Looks once a second for a minute, as b would, which knows only its own index to be agreed. @returns the problems of each second */
function watch(at: (second: number) => Moment, { voters = ids } = {}): string[] {
  const clock = new ManualClock()
  const detector = new LagDetector({ clock })
  const members = ids.map(id => ({ id, name: id, addresses: [] }))
  return Array.from({ length: 60 }, (_, second) => {
    const { applied, hashes = ['1:a', '1:b'], ageMs = 0 } = at(second)
    const known = (id: PeerId) => {
      const index = applied[ids.indexOf(id)]
      return index === undefined ? undefined : { report: { applied: index, stateHash: hashes[ids.indexOf(id)]! }, ageMs }
    }
    clock.jump(1_000)
    const problems = detector.problems({ members, voters, agreed: applied[1] ?? 0, known })
    return problems.map(({ about, urgency }) => `${about} ${urgency}`).join()
  })
}

const seconds = (count: number, problem = '') => Array<string>(count).fill(problem)
const grace = lagMs / 1_000

test('a member that lacks a single change is a problem once that lasts, and until it has caught up', () => {
  const seen = watch(second => ({ applied: [5, second < 50 ? 4 : 5] }))
  assert.deepEqual(seen, [...seconds(grace), ...seconds(50 - grace, 'b act'), ...seconds(10)])
})

test('a member that advances but stays far behind is a problem without a break', () => {
  const seen = watch(second => ({ applied: [second + 20, second] }))
  assert.deepEqual(seen, [...seconds(grace), ...seconds(60 - grace, 'b mending')])
})

for (const [what, at] of Object.entries<(second: number) => Moment>({
  'a busy member that is always two seconds behind': second => ({ applied: [5_000 * (second + 2), 5_000 * second] }),
  'an old report': second => ({ applied: [5, 4], ageMs: second * 1_000 }),
  'a member that has just come back': second => ({ applied: [5, second < 5 || second > 55 ? 4 : undefined] })
}))
  test(`${what} is no lag`, () => assert.deepEqual(watch(at), seconds(60)))

test('with etcd, a lower revision is lag only if the state differs', () => {
  const last = (...hashes: [string, string]) => watch(() => ({ applied: [9, 4], hashes }), { voters: [] }).at(-1)
  assert.deepEqual([last('1:a', '1:a'), last('1:a', '2:b'), last('1:a', '1:b')], ['', '', 'b act'])
})

test('a member counts as stalled until its next report shows any progress', () => {
  const clock = new ManualClock()
  const detector = new LagDetector({ clock })
  const [a, b] = ids as [PeerId, PeerId]
  const known = (id: PeerId) => ({ report: { applied: id === a ? 9 : 4, stateHash: '' }, ageMs: 0 })
  const view = { members: ids.map(id => ({ id, name: id, addresses: [] })), voters: ids, agreed: 9, known }
  detector.problems(view)
  assert.equal(detector.isStalled(b, 4), false)
  clock.jump(lagMs)
  detector.problems(view)
  assert.deepEqual([detector.isStalled(a, 9), detector.isStalled(b, 4), detector.isStalled(b, 5)], [false, true, false])
})
