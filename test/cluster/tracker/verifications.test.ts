/** Only a copy that Kubo has read to its end counts for another peer. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Verifications } from '../../../cluster/tracker/verifications.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import type { Fault } from '../../support/fake-kubo.ts'
import { TrackerWorld } from '../../support/tracker-world.ts'
import { until } from '../../support/until.ts'

const cid = inline('one')
const pin = { cid, mode: 'recursive' } as const

async function pinned(): Promise<TrackerWorld> {
  const world = await TrackerWorld.open({ pace: 1 })
  world.tracker.start()
  await until('the first round of checks', () => world.tracker.inspectionAgeMs !== null)
  world.want(cid)
  await world.untilStatus(cid, 'pinned')
  await world.idle()
  return world
}

test('every failure of the read makes the copy damaged, whatever Kubo calls it, and also after a restart', async () => {
  const faults: Fault[] = [
    { type: 'error', message: 'error traversing DAG: open /data/film: no such file or directory' },
    { type: 'error', message: 'an error of a later version' },
    { type: 'late', message: 'data in file did not match. data/film offset 0' }
  ]
  for (const fault of faults) {
    await using world = await pinned()
    assert.equal(await world.tracker.verify(pin), true)
    world.fake.faults.set('dag/stat', fault)
    assert.equal(await world.tracker.verify(pin), false)
    assert.match((await world.untilStatus(cid, 'pin_error')).error, /^Kubo cannot read its blocks: /)
    await world.restart()
    await until('it is counted', () => world.tracker.counts().unreadable === 1)
    await world.untilStatus(cid, 'pin_error')
    world.fake.faults.clear()
    await world.tracker.recover({ cid })
    await world.untilStatus(cid, 'pinned')
    assert.equal(world.tracker.counts().unreadable, undefined)
  }
})

test('an answer that is not of the command is neither a copy nor damage, and is reported', async () => {
  const faults: Fault[] = [
    { type: 'error', status: 403, message: 'Access Denied', isText: true },
    { type: 'error', status: 504, message: 'Gateway Time-out', isText: true },
    { type: 'error', status: 500, message: '<html>Internal Server Error</html>', isText: true },
    { type: 'error', message: 'error traversing DAG: context canceled' },
    { type: 'body', text: '' },
    { type: 'body', text: '{}' }
  ]
  await using world = await pinned()
  for (const fault of faults) {
    world.fake.faults.set('dag/stat', fault)
    const found = [await world.tracker.verify(pin), (await world.status(cid)).status, world.tracker.inspectionError !== '']
    assert.deepEqual(found, [false, 'pinned', true], JSON.stringify(fault))
    world.fake.faults.clear()
    assert.deepEqual([await world.tracker.verify(pin), world.tracker.inspectionError], [true, ''])
  }
})

test('a copy that goes while it is read does not count', async () => {
  await using world = await pinned()
  world.fake.onWalked = () => void world.fake.pins.delete(cid)
  assert.equal(await world.tracker.verify(pin), false)
})

/** Reads end when the test says so, and callers never wait for them. */
function slowReads() {
  const state = { nowMs: 0, reads: [] as ((isWhole: boolean) => void)[], ended: [] as Promise<void>[] }
  const verifications = new Verifications(
    {
      read: () => new Promise(resolve => state.reads.push(resolve)),
      tasks: { runToEnd: (_name, task) => (state.ended[state.ended.length] = task(new AbortController().signal)) },
      clock: { monotonicMs: () => state.nowMs, sleep: async () => {} }
    },
    { recoverIntervalMs: 60_000 }
  )
  const end = async (number: number, isWhole: boolean) => {
    state.reads[number]?.(isWhole)
    await state.ended[number]
  }
  return { state, end, isWhole: (asked: Cid = cid) => verifications.isWhole({ cid: asked, mode: 'recursive' }) }
}

test('a long read goes on, is shared, and its success counts until the peer has had time to ask again', async () => {
  const { state, end, isWhole } = slowReads()
  assert.deepEqual([await isWhole(), await isWhole(), state.reads.length], [false, false, 1])
  await end(0, true)
  state.nowMs = 119_000
  assert.deepEqual([await isWhole(), state.reads.length], [true, 1])
  state.nowMs = 120_000
  assert.deepEqual([await isWhole(), state.reads.length], [false, 2])
  await end(1, false)
  assert.deepEqual([await isWhole(), state.reads.length], [false, 3])
})

test('holders whose reads take hours, each another time, soon all confirm the copy at once', async () => {
  const holders = [300, 410, 530].map(minutes => ({ minutes, ...slowReads() }))
  for (let minute = 0; minute <= 530; minute++) {
    const answers: boolean[] = []
    for (const holder of holders) {
      holder.state.nowMs = minute * 60_000
      if (minute === holder.minutes) await holder.end(0, true)
      answers.push(await holder.isWhole())
    }
    assert.equal(answers.every(Boolean), minute === 530, `minute ${minute}`)
  }
})

test('at most 16 reads run at a time', async () => {
  const { state, isWhole } = slowReads()
  for (let number = 0; number < 20; number++) assert.equal(await isWhole(inline(`pin ${number}`)), false)
  assert.equal(state.reads.length, 16)
})
