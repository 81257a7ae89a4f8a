/** Garbage collections without a break, on every Kubo, while pins are added, repeated, changed, updated and cancelled. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Random } from '../sim/random.ts'
import { LocalCluster, type LocalPeer } from '../support/local-cluster.ts'
import { testSeed } from '../support/long-run.ts'
import { PinStorm } from '../support/pin-storm.ts'
import { until } from '../support/until.ts'

const seconds = 10
const kinds = ['again', 'change', 'cancel', 'update', 'add']

test('no block of an agreed pin is ever collected', { timeout: 400_000 }, async () => {
  await using cluster = await LocalCluster.start()
  const httpOf = (address: string) => address.replace(/^\/ip4\/([^/]+)\/tcp\/(\d+).*$/, 'http://$1:$2')
  const siteOf = ({ id, door, rest, kubo }: LocalPeer) => ({ id, proxy: httpOf(door), rest, kubo })
  const [first, ...others] = cluster.peers
  assert.ok(first)
  const storm = new PinStorm([siteOf(first), ...others.map(siteOf)], new Random(testSeed()))
  await storm.start()
  await sleep(seconds * 1_000)
  // A busy machine needs longer.
  await until('every kind of call, and ten collections', () => kinds.every(kind => storm.done.get(kind)) && storm.collections > 10, 120_000)
  const missing = await storm.verify()
  const done = Object.fromEntries(storm.done)
  console.log(`${storm.collections} collections; calls done: ${JSON.stringify(done)}`)
  assert.deepEqual(missing, [])
})
