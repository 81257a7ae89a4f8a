/** What is agreed and held after random calls through all APIs, with kills and garbage collections in between, is what docs/reference/pins.md says. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../sim/random.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { givenSeed, runsFactor, testSeed } from '../support/long-run.ts'
import { PinLifecycle } from '../support/pin-lifecycle.ts'

// Covers: cluster/pins, proxy/pinning, cluster/features/trash, src/pin-requests.ts

const firstSeed = testSeed()
/** A run goes on until it has made each kind of call. */
const steps = givenSeed === undefined ? 40 : 100

for (let seed = firstSeed; seed < firstSeed + runsFactor; seed++) {
  test(`${steps} random calls, seed ${seed}: pins, blocks and the pins that people made are what the tables say`, {
    timeout: 300_000
  }, async () => {
    await using cluster = await LocalCluster.start()
    const life = new PinLifecycle(cluster, new Random(seed))
    try {
      await life.begin()
      for (let step = 0; step < steps || !life.hasMadeEveryCall; step++) await life.step()
      await life.end()
    } catch (error) {
      console.log(life.history.slice(-60).join('\n'))
      throw error
    }
    assert.ok(life.history.length > steps)
  })
}
