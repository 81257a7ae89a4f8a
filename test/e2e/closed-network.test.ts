/** An IPFS network with a DHT, on machines that have only IPv6 and no route out. Kubo takes their documentation addresses for public ones. */
import assert from 'node:assert/strict'
import { after, before, describe, test } from 'node:test'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import type { Cid, Multiaddr } from '../../src/types.ts'
import { MachineKubo } from '../support/machine-kubo.ts'
import { type Machine, Machines, whyNoMachines } from '../support/machines.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/ipns, cluster/features/followers

interface Node {
  machine: Machine
  kubo: MachineKubo
  id: string
  address: Multiaddr
}

describe('a closed network', { skip: whyNoMachines() ?? false }, () => {
  const owned = new AsyncDisposableStack()
  let first: Node
  let second: Node
  let stranger: Node
  let origin: Node
  let client: FlotillaClient

  before(async () => {
    const world = owned.use(await Machines.open())
    // The DHT takes only a few servers from one network.
    const start = async (number: number, options: Parameters<typeof MachineKubo.start>[2]): Promise<Node> => {
      const machine = world.add(`3fff:${number}::1/20`)
      const kubo = owned.use(await MachineKubo.start(machine, `3fff:${number}::1`, options))
      const id = JSON.parse(await kubo.call('id')).ID
      return { machine, kubo, id, address: `/ip6/3fff:${number}::1/tcp/4001/p2p/${id}` as Multiaddr }
    }
    const server = await start(1, { routing: 'dhtserver' })
    const inDht = (Strategy: string) => ({ routing: 'dhtclient', changes: { Bootstrap: [server.address], Provide: { Strategy } } }) as const
    // The second member announces only its MFS.
    ;[first, second, stranger, origin] = await Promise.all([
      start(2, inDht('all')),
      start(3, inDht('mfs')),
      start(4, inDht('all')),
      start(5, {})
    ])
    const bothFamilies = (port: number) => `/ip4/0.0.0.0/tcp/${port},/ip6/::/tcp/${port}`
    const variables = {
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: bothFamilies(9095),
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: bothFamilies(9097)
    }
    for (const { machine } of [first, second]) {
      if (machine === first.machine) machine.flotilla(['init'])
      else machine.flotilla(['init', '--join', '-'], first.machine.flotilla(['peers', 'add']))
      machine.startPrepared(variables)
      await machine.daemon.logs('ready')
    }
    client = owned.use(first.machine.client())
    for (const { kubo } of [first, second, stranger])
      await until('Kubo is in the DHT', async () => (await kubo.call('provide/stat')).includes('"status":"online"'), 120_000)
  })
  after(() => owned.disposeAsync())

  const untilCopied = (cid: Cid) => Array.fromAsync(client.follow(cid, { until: 'all', signal: AbortSignal.timeout(90_000) }))

  test("a stranger's content is found in the DHT, and explain says which holder has announced it", async () => {
    const cid = await stranger.kubo.add()
    await client.pin(cid)
    await untilCopied(cid)
    const announced = async () => (await client.explain(cid, { network: true })).peers.some(({ reach }) => reach?.isAnnounced)
    await until('a holder is found', announced, 60_000)
    const output = first.machine.flotilla(['pin', 'explain', cid])
    assert.match(output, /^machine-1 +yes /m)
    assert.match(output, /^machine-2 +no .*^machine-2: Run "ipfs provide once"/ms)
  })

  test('an origin that announces nothing is asked although it was connected before, and is a peering only for a while', async () => {
    for (const { kubo } of [first, second]) await kubo.call(`swarm/connect?arg=${origin.address}`)
    const cid = await origin.kubo.add()
    await client.pin(cid, { origins: [origin.address] })
    await untilCopied(cid)
    await until('the peering is gone', async () => !(await first.kubo.call('swarm/peering/ls')).includes(origin.id), 60_000)
    assert.ok((await first.kubo.call('swarm/peering/ls')).includes(second.id))
  })
})
