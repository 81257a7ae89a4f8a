/** Garbage collections again and again, on every Kubo, while pins are added, repeated, changed, updated and cancelled. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../sim/random.ts'
import { LocalCluster, type LocalPeer } from '../support/local-cluster.ts'
import { isLongRun, testSeed } from '../support/long-run.ts'
import { PinStorm } from '../support/pin-storm.ts'
import { until } from '../support/until.ts'

/** Of each kind. */
const callsMin = 4
const collectionsMin = 30
const kinds = ['again', 'change', 'cancel', 'update', 'add']

// Evidence for: Pin; Collect garbage
test('no block of an agreed pin is ever collected', { timeout: 400_000 }, async () => {
  await using cluster = await LocalCluster.start()
  const httpOf = (address: string) => address.replace(/^\/ip4\/([^/]+)\/tcp\/(\d+).*$/, 'http://$1:$2')
  const siteOf = ({ id, door, rest, kubo }: LocalPeer) => ({ id, proxy: httpOf(door), rest, kubo })
  const [first, ...others] = cluster.peers
  assert.ok(first)
  const storm = new PinStorm([siteOf(first), ...others.map(siteOf)], new Random(testSeed()), { isLight: !isLongRun })
  await storm.start()
  const isEnough = () => kinds.every(kind => (storm.done.get(kind) ?? 0) >= callsMin) && storm.collections >= collectionsMin
  await until('enough calls of every kind, and enough collections', isEnough, 240_000)
  const missing = await storm.verify()
  const done = Object.fromEntries(storm.done)
  console.log(`${storm.collections} collections; calls done: ${JSON.stringify(done)}`)
  assert.deepEqual(missing, [])
})
