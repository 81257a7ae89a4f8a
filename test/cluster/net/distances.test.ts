import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Distances } from '../../../cluster/net/distances.ts'
import type { Rpc } from '../../../cluster/net/rpc.ts'
import { Tasks } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import { ManualClock } from '../../support/manual-clock.ts'

const other = 'other' as PeerId

function world(roundTripMs: number) {
  const clock = new ManualClock()
  const link = { roundTripMs, isUp: true, servesPings: true, pings: 0, reconnect() {} }
  const rpc = {
    self: 'self',
    handle() {},
    isConnected: () => link.isUp,
    onConnection: (listener: (peer: PeerId, isUp: boolean) => void) => void (link.reconnect = () => listener(other, link.isUp)),
    async call() {
      link.pings++
      await clock.sleep(link.roundTripMs)
      return link.servesPings ? new Uint8Array() : Promise.reject(new Error('unknown method'))
    }
  }
  const tasks = new Tasks((_, error) => assert.ifError(error))
  const distances = new Distances({ rpc: rpc as unknown as Rpc, clock, tasks }) // all that it uses
  distances.start()
  /** Asks every 10 ms for a second. */
  const isNearInTheEnd = async () => {
    for (let count = 0; count < 100; count++) {
      distances.areNear([other])
      await clock.advance(10)
    }
    return distances.areNear([other])
  }
  return { link, clock, distances, isNearInTheEnd }
}

test('a member is near after one quick answer, until its connection changes', async () => {
  const { link, isNearInTheEnd } = world(1)
  assert.deepEqual([await isNearInTheEnd(), link.pings], [true, 1])
  link.roundTripMs = 80
  assert.ok(await isNearInTheEnd())
  link.reconnect()
  assert.deepEqual([await isNearInTheEnd(), link.pings], [false, 2])
})

test('a member that was only busy is pinged again', async () => {
  const { link, isNearInTheEnd } = world(30)
  assert.equal(await isNearInTheEnd(), false)
  link.roundTripMs = 1
  assert.ok(await isNearInTheEnd())
})

test('a new connection is measured before the load begins, also if the member was still starting', async () => {
  const { link, clock, isNearInTheEnd } = world(1)
  link.servesPings = false
  link.reconnect()
  await clock.advance(2_000)
  link.servesPings = true
  await clock.advance(20_000)
  link.roundTripMs = 30
  assert.deepEqual([await isNearInTheEnd(), link.pings], [true, 2])
})

test('a member is distant only after several slow answers, and one quick answer ends that', async () => {
  const { link, clock, distances } = world(80)
  const isDistantAfter = async (pings: number) => {
    while (link.pings < pings) {
      distances.isDistant(other)
      await clock.advance(100)
    }
    return distances.isDistant(other)
  }
  assert.equal(distances.roundTripMs(other), undefined)
  assert.deepEqual([await isDistantAfter(7), await isDistantAfter(8), distances.roundTripMs(other)], [false, true, 80])
  link.roundTripMs = 30
  assert.equal(await isDistantAfter(9), false)
  link.roundTripMs = 80
  assert.deepEqual([await isDistantAfter(20), distances.roundTripMs(other)], [false, 30])
})

test('an idle peer stops pinging a distant member', async () => {
  const { link, clock } = world(80)
  link.reconnect()
  await clock.advance(20_000)
  const { pings } = link
  await clock.advance(600_000)
  assert.ok(pings > 0)
  assert.equal(link.pings, pings)
})

test('a member that answers no ping is not near, and one that is away does not count', async () => {
  const { link, isNearInTheEnd } = world(1)
  link.servesPings = false
  assert.deepEqual([await isNearInTheEnd(), link.pings], [false, 1])
  link.isUp = false
  assert.ok(await isNearInTheEnd())
})
