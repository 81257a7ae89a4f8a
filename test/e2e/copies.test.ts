/** Copies that are lost with a peer come back on others, and peers are emptied: real daemons in front of Kubos that fetch nothing. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { DaemonWorld, pins } from '../support/daemon-world.ts'
import { until } from '../support/until.ts'

const kubos = ['kubo-0', 'kubo-1', 'kubo-2', 'kubo-3']
const variables = { CLUSTER_FLOTILLA_REPINDELAY: '6s', CLUSTER_FLOTILLA_REPINPINSATONCE: '4' }
/** To see that nothing moves. A busy machine cannot make such a wait fail. */
const twiceTheDelayMs = 12_000

/** How many Kubos of peers that run have each pin: the least of all. `gone` runs no more. */
function leastCopies(world: DaemonWorld, cids: Iterable<string>, gone?: number): number {
  const present = world.kubos.filter((_, number) => number !== gone)
  return Math.min(...[...cids].map(cid => present.filter(kubo => kubo.pins.has(cid as never)).length))
}

describe('copies', () => {
  test('a peer that is killed loses its pins to others after the delay; when it is back, surplus copies go, and no pin is under-replicated', async () => {
    // Long enough for a restart on a busy machine.
    await using world = await DaemonWorld.open({ kubos, variables: { ...variables, CLUSTER_FLOTILLA_REPINDELAY: '20s' } })
    const before = await world.placements(0)
    const lost = await world.idOf(3)
    const cids = before.map(line => line.split(' ')[0] ?? '')
    const { client } = world.peer(0)
    const health = async () => (await client.overview()).problems.join('\n')

    // A restart within the delay moves nothing.
    await world.kill(3)
    await until('health says what will be', async () =>
      /peer-3 does not answer.*Pins that have too few copies without it are copied to other peers in \d+s/.test(await health())
    )
    await world.start(3)
    await world.reaches(0, 4)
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

  test('a Kubo that is gone counts like its peer, and one that is slow to say its size does not', async () => {
    await using world = await DaemonWorld.open({
      kubos,
      variables: { ...variables, CLUSTER_DISK_METRICTTL: '1s', CLUSTER_IPFSHTTP_IPFSREQUESTTIMEOUT: '1s' }
    })
    const cids = (await world.placements(0)).map(line => line.split(' ')[0] ?? '')
    const before = await world.placements(0)
    world.kubos[2]?.faults.set('repo/stat', { type: 'hang' })
    await sleep(twiceTheDelayMs)
    assert.deepEqual(await world.placements(0), before)
    await world.kubos[3]?.stop()
    await until('others have its pins', () => leastCopies(world, cids, 3) === 2, 60_000)
  })

  test('if ipfs-cluster has switched it off, health says so', async () => {
    await using world = await DaemonWorld.open({ kubos, variables: { ...variables, CLUSTER_DISABLEREPINNING: 'true' } })
    await world.kill(3)
    const { client } = world.peer(0)
    await until('health says so', async () =>
      /are not copied to other peers, because cluster.disable_repinning is set/.test((await client.overview()).problems.join())
    )
  })

  test('a drained peer gives its pins away, one in maintenance is not missed, and neither gets new ones', async () => {
    await using world = await DaemonWorld.open({ kubos, variables })
    const { client } = world.peer(0)
    const [drained, away] = [await world.idOf(2), await world.idOf(3)]
    await client.setDuty(drained, 'drained')
    await until('it is empty', () => world.kubos[2]?.pins.size === 0, 40_000)
    const before = await world.placements(0)
    await client.setDuty(away, 'maintenance', { forMs: 3_600_000 })
    await world.kill(3)
    await sleep(twiceTheDelayMs)
    assert.deepEqual(await world.placements(0), before)
    await client.setDuty(away, 'full')
    await until('it is missed', async () => (await world.placements(0)).every(line => !line.includes(away)), 40_000)
    const { peers } = await client.overview()
    assert.deepEqual(
      peers.map(({ name, duty }) => [name, duty]).toSorted(),
      [0, 1, 2, 3].map(number => [`peer-${number}`, number === 2 ? 'drained' : 'full'])
    )
  })

  test('pins grow to their maximum when a peer joins', async () => {
    const growing = { ...variables, CLUSTER_REPLICATIONFACTORMAX: '3' }
    await using world = await DaemonWorld.open({ kubos: ['kubo-0', 'kubo-1'], variables: growing, spare: ['kubo-2'] })
    await world.start(2)
    await until('it has all pins', () => world.kubos[2]?.pins.size === pins, 40_000)
  })
})
