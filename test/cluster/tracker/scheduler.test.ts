/** An attempt that was superseded must not affect the operation that follows it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { inline } from '../../support/cids.ts'
import { TrackerWorld, until } from '../../support/tracker-world.ts'

const cid = inline('superseded')

test('a pin that is cancelled as its attempt begins can be recovered', async () => {
  await using world = await TrackerWorld.open()
  world.want(cid)
  world.tracker.cancel(cid)
  await world.clock.sleep(100)

  await world.tracker.recover({ cid })

  await world.untilStatus(cid, 'pinned')
})

test('an unpin that is superseded while it is being deferred is not repeated in place of the new pin', async () => {
  await using world = await TrackerWorld.open()
  world.tracker.start()
  world.want(cid)
  await world.idle()
  await until('the first scrub', () => world.tracker.inspectionAgeMs !== null)
  world.missingElsewhere.add(cid)
  const { write } = world.store
  world.store.write = (...args) => {
    world.store.write = write
    world.fake.faults.set(`pin/ls ${cid}`, { type: 'hang' })
    world.want(cid)
    return write.apply(world.store, args)
  }

  world.release(cid)
  await world.clock.sleep(20_000)

  assert.equal((await world.status(cid)).status, 'pinning')
})
