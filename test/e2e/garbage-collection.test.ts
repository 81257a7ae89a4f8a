/** Garbage collections without a break, on every Kubo, while pins are added, repeated, changed, updated and cancelled. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Random } from '../sim/random.ts'
import { LocalCluster, type LocalPeer } from '../support/local-cluster.ts'
import { PinStorm } from '../support/pin-storm.ts'

const seconds = 20

test('no block of an agreed pin is ever collected', { timeout: 400_000 }, async () => {
  await using cluster = await LocalCluster.start()
  const httpOf = (address: string) => address.replace(/^\/ip4\/([^/]+)\/tcp\/(\d+).*$/, 'http://$1:$2')
  const siteOf = ({ id, door, rest, kubo }: LocalPeer) => ({ id, proxy: httpOf(door), rest, kubo })
  const [first, ...others] = cluster.peers
  assert.ok(first)
  const storm = new PinStorm([siteOf(first), ...others.map(siteOf)], new Random(1))
  await storm.start()
  await sleep(seconds * 1_000)
  const missing = await storm.verify()
  const done = Object.fromEntries(storm.done)
  console.log(`${storm.collections} collections; calls done: ${JSON.stringify(done)}`)
  assert.deepEqual(missing, [])
  for (const kind of ['again', 'change', 'cancel', 'update', 'add']) assert.ok(done[kind], `nothing was done of "${kind}"`)
  assert.ok(storm.collections > 10)
})
