/** Kubo before 0.38 gives the name of a pin only in the list of all pins. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PinNames } from '../../../cluster/kubo/pin-names.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'
import { TrackerWorld, until } from '../../support/tracker-world.ts'

const [one, two, three] = ['one', 'two', 'three'].map(inline) as [Cid, Cid, Cid]

// Evidence for: An unpin removes only your own request
for (const areAllNamed of [false, true])
  for (const kind of ['0.37.0', 'unknown'])
    test(`a ${areAllNamed ? 'follower' : 'peer'} on a Kubo of version ${kind} removes its own pins, and leaves one that was renamed by hand`, async () => {
      await using world = await TrackerWorld.open({ tracker: { areAllNamed } })
      world.fake.version = '0.37.0'
      if (kind === 'unknown') world.fake.faults.set('version', { type: 'error', status: 403, message: 'Access Denied', isText: true })
      world.tracker.start()
      for (const cid of [one, two]) world.want(cid, { name: 'campaign' })
      for (const cid of [one, two]) await world.untilStatus(cid, 'pinned')
      world.fake.pins.set(two, { mode: 'recursive', name: 'mine' })
      for (const cid of [one, two]) world.release(cid)
      await world.idle()
      assert.deepEqual([...world.fake.pins], [[two, { mode: 'recursive', name: 'mine' }]])
    })

test('an upload leaves an old Kubo with its pin, whether or not it has a name', async () => {
  await using world = await TrackerWorld.open()
  world.fake.version = '0.37.0'
  world.tracker.start()
  await until('the first sweep', () => world.tracker.recordsAgeMs !== null)
  for (const [cid, name] of [
    [one, 'campaign'],
    [two, '']
  ] as const) {
    using _retained = world.tracker.retain(cid)
    await world.tracker.keep({ cid, mode: 'recursive', name }, { upload: { isSmall: true } })
    world.want(cid, { name: 'campaign' })
    await world.untilStatus(cid, 'pinned')
    world.release(cid)
  }
  await world.idle()
  assert.deepEqual([...world.fake.pins], [])
})

/** Each line of a list takes a second. */
async function namesIn(fake: FakeKubo, stack: AsyncDisposableStack) {
  const time = { nowMs: 0 }
  for (const cid of [one, two, three]) fake.pins.set(cid, { mode: 'recursive', name: `name of ${cid}` })
  fake.onListed = () => void (time.nowMs += 1_000)
  const names = new PinNames({ kubo: stack.use(fake.client()), isUnpinning: () => true, clock: { monotonicMs: () => time.nowMs } })
  const nameOf = (cid: Cid, expected = `name of ${cid}`) =>
    names.nameOf({ cid, mode: 'recursive' }, { isExpected: name => name === expected })
  return { time, nameOf }
}

test('one list answers queued unpins for as long as it took, unless the name is not the expected one', async () => {
  await using stack = new AsyncDisposableStack()
  const fake = stack.use(await FakeKubo.start())
  fake.version = '0.26.0'
  const { time, nameOf } = await namesIn(fake, stack)
  assert.deepEqual([await nameOf(one), await nameOf(two), fake.lists], [`name of ${one}`, `name of ${two}`, 1])
  fake.pins.set(three, { mode: 'recursive', name: 'uploaded again' })
  assert.deepEqual([await nameOf(three, 'uploaded again'), fake.lists], ['uploaded again', 2])
  fake.pins.set(one, { mode: 'recursive', name: 'mine' })
  time.nowMs += 3_000
  assert.deepEqual([await nameOf(one), fake.lists], ['mine', 3])
})

test('a list that breaks off gives no name, and a Kubo of today is never asked for one', async t => {
  await using stack = new AsyncDisposableStack()
  const fake = stack.use(await FakeKubo.start())
  const { nameOf } = await namesIn(fake, stack)
  fake.pins.set(one, { mode: 'recursive', name: '' })
  assert.deepEqual([await nameOf(one), fake.lists], ['', 0])
  fake.version = '0.37.0'
  const laterMs = performance.now() + 10_000
  t.mock.method(performance, 'now', () => laterMs)
  fake.onListed = () => fake.stop()
  await assert.rejects(nameOf(two), /Kubo does not answer/)
})
