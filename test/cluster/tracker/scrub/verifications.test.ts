/** Only a copy that Kubo has read to its end counts for another peer. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inline } from '../../../support/cids.ts'
import type { Fault } from '../../../support/fake-kubo.ts'
import { TrackerWorld, until } from '../../../support/tracker-world.ts'

const cid = inline('one')
const pin = { cid, mode: 'recursive' } as const

async function pinned(): Promise<TrackerWorld> {
  const world = await TrackerWorld.open()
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

// Evidence for: A moved copy is verified first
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
