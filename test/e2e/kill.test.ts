/** kill -9, on real processes under load. */

import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { Cid } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { isRunning, LocalCluster } from '../support/local-cluster.ts'
import { checkDuration } from '../support/long-run.ts'
import { until } from '../support/until.ts'

// Covers: cluster/consensus, cluster/state

describe('processes that are killed', () => {
  let cluster: LocalCluster
  before(async () => {
    cluster = await LocalCluster.start()
  })
  after(() => cluster?.[Symbol.asyncDispose]())

  // This test comes first, because Ctrl-C reaches only the daemons that `up` has started.
  test('Ctrl-C stops all peers, and the next start comes back with all pins', async () => {
    const cid = inline('still there')
    {
      await using client = cluster.client(0)
      await client.pin(cid)
    }
    const pids = await Promise.all([0, 1, 2].map(number => cluster.pidOf(number)))
    checkDuration('stopping', { tookMs: await cluster.stop(), limitMs: 5_000 })
    assert.deepEqual(pids.filter(isRunning), [])
    cluster = await LocalCluster.start({ dir: cluster.dir, basePort: cluster.basePort })
    for (const number of [0, 1, 2]) assert.ok((await cluster.agreed(number)).has(cid))
  })

  for (const victim of ['leader', 'follower'] as const) {
    // Evidence for: A peer crashes; RS3; One machine may fail
    test(`the ${victim} is killed while a client pins through another peer: no error, nothing lost`, async () => {
      const leader = await cluster.leader()
      const killed = victim === 'leader' ? leader : [0, 1, 2].find(number => number !== leader)!
      const through = [0, 1, 2].find(number => number !== killed && (victim === 'leader' || number !== leader))!
      await using client = cluster.client(through)
      const answered: Cid[] = []
      let longestMs = 0
      let last = performance.now()
      while (answered.length < 40) {
        if (answered.length === 15) await cluster.kill(killed)
        const cid = inline(`kill ${victim} ${answered.length}`)
        await client.pin(cid)
        answered.push(cid)
        longestMs = Math.max(longestMs, performance.now() - last)
        last = performance.now()
      }
      checkDuration('the longest gap', { tookMs: longestMs, limitMs: 3_000 })
      cluster.restart(killed)
      for (const number of [0, 1, 2]) {
        await until(
          `peer ${number} has all ${answered.length} pins`,
          async () => {
            const found = await cluster.agreed(number).catch(() => new Set<string>())
            return answered.every(cid => found.has(cid))
          },
          30_000
        )
      }
    })
  }
})
