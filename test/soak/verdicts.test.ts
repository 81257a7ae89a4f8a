/** The verdicts of the soak that a passing run never shows: a ledger that differs, resources that grow, and a wait in vain. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../support/cids.ts'
import { Ledger } from './ledger.ts'
import { judge, type Sample } from './resources.ts'
import { Run, routed, waitFor } from './run.ts'

test('an unknown outcome may go either way, and nothing else may', () => {
  const ledger = new Ledger()
  for (const [number, state] of (['pinned', 'pinned', 'unknown', 'unknown', 'absent'] as const).entries())
    ledger.close(ledger.open('ann', { number, size: 1, cid: testCid(number) }) ?? assert.fail(), state)
  assert.deepEqual(ledger.reconcile('ann', new Set([0, 2, 4].map(testCid))), [
    `the acknowledged pin ${testCid(1)} of ann is gone`,
    `ann has the pin ${testCid(4)}, which was removed or refused`
  ])
  // Once seen, the outcome is known.
  assert.equal(ledger.reconcile('ann', new Set([0, 1, 3].map(testCid))).length, 2)
})

test('growth is judged in the process that lived longest, after it has warmed up', () => {
  const life = (pid: number, minutes: number, at: (minute: number) => Partial<Sample>): Sample[] =>
    Array.from({ length: minutes }, (_, minute) => ({
      minute,
      peer: 'a',
      pid,
      memoryMiB: 100,
      heapMiB: 40,
      openFiles: 50,
      diskMiB: 5,
      ...at(minute)
    }))
  const growing = (at: (minute: number) => Partial<Sample>) =>
    judge([...life(1, 10, () => ({})), ...life(2, 90, at)]).map(({ isGrowing }) => isGrowing)
  assert.deepEqual(
    growing(minute => ({ memoryMiB: 60 + 2 * Math.min(minute, 30), diskMiB: minute % 8 })),
    [false, false, false, false]
  )
  assert.deepEqual(
    growing(minute => ({ memoryMiB: 100 + minute / 2, heapMiB: 40 + minute / 6 })),
    [true, true, false, false]
  )
  assert.deepEqual(
    growing(minute => ({ openFiles: minute, diskMiB: minute })),
    [false, false, true, true]
  )
  assert.match(judge(life(1, 40, minute => ({ openFiles: minute })))[0]?.text ?? '', /NOT JUDGED/)
})

test('a wait fails at its limit, not counting the time that is excused', async () => {
  let polls = 0
  const obstacle = async () => `poll ${++polls}`
  await assert.rejects(
    waitFor('the end', obstacle, 400, () => polls <= 3),
    /in vain until the end: poll 4$/
  )
})

test('the fault of one machine excuses only the calls through that machine', async () => {
  const run = Object.assign(new Run('', 1), { say() {}, note() {} })
  run.count('upgrades')
  await run.fault(async begin => {
    begin('a kill', [1])
    for (let calls = 0; calls < 20; calls++) await run.attempt('a pin', (_, place) => Promise.reject(new Error(`${place}`)), routed)
  })
  assert.deepEqual(new Set(run.findings.map(finding => finding.at(-1))), new Set(['0', '2']))
})
