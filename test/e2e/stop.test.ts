/** SIGTERM, on real processes under load. */

import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { isFault } from '../../src/errors.ts'
import type { Cid } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { DaemonWorld } from '../support/daemon-world.ts'
import { checkDuration, isLongRun } from '../support/long-run.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cli/daemon, cluster/wiring, cluster/peer.ts, src/runtime
// Own process: the subject is how the process of a daemon ends.

describe('processes that get SIGTERM', () => {
  let world: DaemonWorld
  before(async () => {
    // Only the handover may cause an election, and a stall must not. The long run measures the gap with the default timeout.
    world = await DaemonWorld.open({ variables: isLongRun ? {} : { CLUSTER_RAFT_HEARTBEATTIMEOUT: '15s' } })
  })
  after(() => world[Symbol.asyncDispose]())

  // Evidence for: RS9
  test('the leader gets SIGTERM while a client pins through another peer: it hands over, one election, no error, nothing lost', async () => {
    const leader = await world.leader()
    const [through = 0, other = 0] = [0, 1, 2].filter(number => number !== leader)
    const client = world.peer(through).client
    const witness = world.peer(other).client
    const termOf = async () => (await witness.overview()).term
    const term = await termOf()
    const { process } = world.peer(leader)
    const answered: Cid[] = []
    let longestMs = 0
    let last = performance.now()
    const pin = async () => {
      const cid = inline(`stop ${answered.length}`)
      await client.pin(cid, { replicationMin: -1, replicationMax: -1 })
      answered.push(cid)
      longestMs = Math.max(longestMs, performance.now() - last)
      last = performance.now()
    }
    while (answered.length < 10) await pin()
    process.signal('SIGTERM')
    while (process.isRunning && answered.length < 200) await pin()
    await until('its process ends', () => !process.isRunning)
    await pin()
    // The successor is elected at once. Without the transfer there would be a gap of an election timeout.
    assert.equal(await until('the next term', async () => (await termOf()) > term && termOf()), term + 1)
    assert.match(process.output, /handing leadership over/)
    checkDuration('the longest gap', { tookMs: longestMs, limitMs: 1_000 })
    await world.start(leader)
    await until(`the one that stopped has all ${answered.length} pins`, async () => {
      const lines = await world.placements(leader).catch(() => [])
      return answered.every(cid => lines.some(line => line.startsWith(`${cid} `)))
    })
  })

  test('the leader is removed: its pins go to others, the cluster goes on, and it stands by', async () => {
    await settled(world.peers)
    const leader = await world.leader()
    const [through = 0] = [0, 1, 2].filter(number => number !== leader)
    const client = world.peer(through).client
    const removed = world.peer(leader).client
    const { id } = await removed.id()
    const cid = inline('two copies')
    const { allocations } = await client.pin(cid, { replicationMin: 2, replicationMax: 2, userAllocations: [id] })
    assert.ok(allocations.includes(id))
    for await (const { done } of client.follow(cid, { until: 'all' })) if (done) break
    await client.removePeer(id)
    assert.equal((await client.id()).clusterPeers.length, 2)
    const pin = await client.allocation(cid, { consistency: 'linearizable' })
    assert.ok(pin.allocations.length === 2 && !pin.allocations.includes(id))
    await client.pin(inline('behind'))
    await until('it knows', async () =>
      (await removed.overview()).problems.some(problem => problem.includes('was removed from the cluster'))
    )
    await assert.rejects(removed.allocation(cid), error => isFault(error, 'not_ready'))
  })
})
