/** Copies that are lost with a peer come back on others, and peers are emptied: real daemons in front of Kubos that fetch nothing. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { inline } from '../support/cids.ts'
import { DaemonWorld, pins } from '../support/daemon-world.ts'
import { settled } from '../support/settled.ts'
import { testCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

// Covers: cluster/repair, cluster/copies, cluster/reports

const kubos = ['kubo-0', 'kubo-1', 'kubo-2', 'kubo-3']
/** Long enough for a restart on a busy machine. */
const delayMs = 20_000
const variables = {
  CLUSTER_FLOTILLA_REPINDELAY: `${delayMs}ms`,
  CLUSTER_FLOTILLA_REPINPINSATONCE: '4',
  CLUSTER_DISK_METRICTTL: '1s',
  CLUSTER_IPFSHTTP_IPFSREQUESTTIMEOUT: '2s'
}

/** How many Kubos of peers that run have each pin: the least of all. `gone` runs no more. */
function leastCopies(world: DaemonWorld, cids: Iterable<string>, gone?: number): number {
  const present = world.kubos.filter((_, number) => number !== gone)
  return Math.min(...[...cids].map(cid => present.filter(kubo => kubo.pins.has(cid as never)).length))
}

describe('copies', () => {
  let world: DaemonWorld
  before(async () => {
    world = await DaemonWorld.open({ kubos, variables })
  })
  after(() => world?.[Symbol.asyncDispose]())

  // Evidence for: A peer stays down; Damage is repaired
  test('a peer that is killed loses its pins to others after the delay; when it is back, surplus copies go, and no pin is under-replicated', async () => {
    const before = await world.placements(0)
    const lost = await world.idOf(3)
    const cids = before.map(line => line.split(' ')[0] ?? '')
    const { client } = world.peer(0)
    const health = async () => (await client.overview()).problems.join('\n')

    // A restart within the delay moves nothing.
    await world.kill(3)
    await until('health says what will be', async () =>
      /peer-3 does not answer.*Pins that have too few copies without it, but at least one, are copied to other peers in \d+s/.test(
        await health()
      )
    )
    await world.start(3)
    await settled(world.peers)
    assert.deepEqual(await world.placements(0), before)

    await world.kill(3)
    await until('others have its pins', async () => leastCopies(world, cids, 3) === 2, 60_000)
    // Unless the first peer leads, it may learn of the moves after the Kubos have made them.
    await until('it holds no pin', async () => (await world.placements(0)).every(line => !line.includes(lost)))
    await until('health says so', async () => /peer-3 does not answer.*to other peers now: \d+ so far/.test(await health()))

    await world.start(3)
    let least = Number.POSITIVE_INFINITY
    await until(
      'nothing is too much',
      () => {
        least = Math.min(least, leastCopies(world, cids))
        return world.kubos.reduce((sum, kubo) => sum + kubo.pins.size, 0) === 2 * pins
      },
      60_000
    )
    assert.equal(least, 2)
  })

  test('a drained peer gives its pins away, but neither one in maintenance is missed, nor a Kubo that is slow to say its size', async () => {
    const { client } = world.peer(0)
    const [slow, away, drained] = [await world.idOf(0), await world.idOf(1), await world.idOf(2)]
    await client.setDuty(drained, 'drained')
    await until('it is empty', () => world.kubos[2]?.pins.size === 0, 60_000)
    // The fourth peer could take this pin from either of the two.
    const { cid } = await client.pin(inline('on both'), { userAllocations: [slow, away] })
    await Array.fromAsync(client.follow(cid, { until: 'all' }))
    await settled(world.peers)
    const before = await world.placements(0)

    world.kubos[0]?.faults.set('repo/stat', { type: 'hang' })
    await client.setDuty(away, 'maintenance', { forMs: 3_600_000 })
    await world.kill(1)
    await sleep(delayMs + 8_000)
    assert.deepEqual(await world.placements(0), before)

    world.kubos[0]?.faults.delete('repo/stat')
    await client.setDuty(away, 'full')
    // It was chosen for one pin, and stays on that beside its replacement.
    await until('it is missed', async () => (await world.placements(0)).every(line => line.includes(away) === line.includes(cid)), 60_000)
    await until('the fourth peer stands in', () => world.kubos[3]?.pins.has(cid))
    assert.equal(world.kubos[2]?.pins.size, 0)
    const { peers } = await client.overview()
    assert.deepEqual(
      peers.map(({ name, duty }) => [name, duty]).toSorted(),
      [0, 1, 2, 3].map(number => [`peer-${number}`, number === 2 ? 'drained' : 'full'])
    )
  })
})

test('if the operator has switched repinning off, health says so', async () => {
  const cluster = await testCluster({
    peers: 3,
    files: Array(3).fill({ cluster: { disable_repinning: true }, flotilla: { config_format: 3 } })
  })
  await cluster.pin(inline('stays'), { replicationMin: 3, replicationMax: 3 })
  await cluster.settled()
  await cluster.member(2).stop()
  await until('health says so', async () =>
    /are not copied to other peers, because cluster.disable_repinning is set/.test((await cluster.overview()).problems.join())
  )
})
