/** The real tracker on virtual time. Its Kubo stands in for `pin/add` with a queue of eight lookups, as boxo has. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { Kubo } from '../../../cluster/kubo/kubo.ts'
import type { Cid } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { TrackerWorld, until } from '../../support/tracker-world.ts'

async function network(t: TestContext) {
  const world = await TrackerWorld.open({ tracker: { concurrentPins: 10 } })
  const kinds = new Map<Cid, 'available' | 'dead' | 'near'>()
  const lookups: object[] = []
  const lookUp = async (ms: number, signal?: AbortSignal) => {
    await world.clock.sleep(1_000, { signal })
    const own = {}
    lookups.push(own)
    try {
      while (lookups.indexOf(own) >= 8) await world.clock.sleep(100, { signal })
      await world.clock.sleep(ms, { signal })
    } finally {
      lookups.splice(lookups.indexOf(own), 1)
    }
  }
  const { pin } = Kubo.prototype
  t.mock.method(Kubo.prototype, 'config', async () => ({ Routing: {} }))
  t.mock.method(Kubo.prototype, 'pin', async function (this: Kubo, ...[wanted, options]: Parameters<Kubo['pin']>) {
    while (kinds.get(wanted.cid) === 'dead') await lookUp(10_000, options?.signal)
    if (kinds.get(wanted.cid) === 'available') await lookUp(3_000, options?.signal)
    await pin.call(this, wanted, options)
    options?.onProgress?.({ nodes: 1, bytes: 1 })
  })
  const want = (kind: 'available' | 'dead' | 'near') => {
    const cid = inline(`${kind} ${kinds.size}`)
    kinds.set(cid, kind)
    // A pin with a name joins no batch.
    return world.want(cid, { name: kind }).cid
  }
  world.tracker.start()
  return Object.assign(world, { lookUp, pinOne: want })
}

test('a list of available pins keeps all lookups busy, and none fails for waiting', async t => {
  await using world = await network(t)
  for (let count = 0; count < 300; count++) world.pinOne('available')
  const isDone = () => {
    assert.equal(world.tracker.counts().failed, 0)
    return world.fake.pins.size === 300
  }
  await until('all are pinned', isDone, 125_000)
})

test('beside dead pins and their retries, reads and new pins get lookups, and near content waits for none', async t => {
  await using world = await network(t)
  for (let count = 0; count < 100; count++) world.pinOne('dead')
  for (const afterMs of [30_000, 100_000, 600_000]) {
    await world.clock.sleep(afterMs)
    await world.untilStatus(world.pinOne('near'), 'pinned', 1_000)
    await world.untilStatus(world.pinOne('available'), 'pinned', 15_000)
    const startMs = world.clock.monotonicMs()
    await world.lookUp(3_000)
    assert.ok(world.clock.monotonicMs() - startMs < 15_000)
  }
  assert.equal(world.tracker.counts().failed, 100)
})

test('dead pins that are still starting take neither the extra slots nor the next turn from newer pins', async t => {
  await using world = await network(t)
  for (let count = 0; count < 500; count++) world.pinOne('dead')
  await world.clock.sleep(20_000)
  // Two get the extra slots, and the third waits for a turn.
  for (let count = 0; count < 3; count++) world.pinOne('available')
  await until('all three are pinned', () => world.fake.pins.size === 3, 15_000)
})
