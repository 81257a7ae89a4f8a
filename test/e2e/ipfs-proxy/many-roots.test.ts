/** Random calls with many roots, to one Kubo and to a cluster. The folder `many-roots` draws, sends and compares them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KuboWorld } from '../../support/kubo-world.ts'
import { runsFactor } from '../../support/long-run.ts'
import { readOptions } from './many-roots/options.ts'
import { RandomCalls } from './many-roots/random-calls.ts'
import { Scenarios } from './many-roots/scenarios.ts'
import { Sides } from './many-roots/sides.ts'

// Covers: proxy/kubo, proxy/http, proxy/rest, cluster/pins

const rounds = 8 * runsFactor

test('calls with many roots that fail, are interrupted, repeated or overlap leave the pins of one Kubo, and pin/rm frees all blocks', {
  timeout: rounds * 150_000
}, async () => {
  await using world = await KuboWorld.open({ peers: 2 })
  const sides = await Sides.of(world)
  const random = new RandomCalls(await readOptions(sides.plain))
  const scenarios = new Scenarios(sides, random)
  for (let round = 0; round < rounds; round++) {
    await scenarios.interruptedUpload('add')
    await scenarios.interruptedUpload(random.one(['add', 'block/put', 'dag/put', 'dag/import']))
    await scenarios.interruptedRestUpload()
    await scenarios.overlappingFailures()
    await scenarios.overlappingUploads()
    await scenarios.wholeCalls()
  }
  await sides.empty()
  assert.ok(sides.failures >= rounds, `only ${sides.failures} calls have failed`)
})
