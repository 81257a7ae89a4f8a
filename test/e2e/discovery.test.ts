/** Peers that have no addresses of each other: daemons on machines of their own, without Kubo. */
import assert from 'node:assert/strict'
import { rename } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { initFolder } from '../../cli/folder/peer-folder.ts'
import type { Overview } from '../../src/types.ts'
import { inline } from '../support/cids.ts'
import { type Machine, Machines, whyNoMachines } from '../support/machines.ts'
import { advised, advisedVariables, untilEnded, untilProblem } from '../support/remedies.ts'
import { until } from '../support/until.ts'

// Covers: cluster/discovery, cluster/net

const secret = { CLUSTER_SECRET: 'ab'.repeat(32) }
const skip = whyNoMachines() ?? false
const timeout = 300_000

/** Waits until each of the machines reaches all, and they have one cluster. */
async function formOneCluster(machines: readonly Machine[]): Promise<void> {
  const clusters = new Set<string>()
  for (const machine of machines) {
    await using client = machine.client()
    const whole = async (): Promise<Overview | undefined> => {
      const overview = await client.overview().catch(() => undefined)
      return overview?.votersReached === machines.length && overview.peers.length === machines.length ? overview : undefined
    }
    const { clusterId } = await until(`it reaches ${machines.length}`, whole, 100_000).catch(error => {
      throw new Error(`${error.message}; its log ends with ${machine.daemon.output.slice(-6_000)}`)
    })
    clusters.add(clusterId)
  }
  assert.equal(clusters.size, 1)
}

// Each test has a network of its own, and mostly waits.
describe('discovery', { concurrency: 2 }, () => {
  test('peers with one secret on one network form one cluster, and find each other again at other addresses', {
    skip,
    timeout
  }, async () => {
    await using machines = await Machines.open()
    const all = [1, 2, 3].map(number => machines.add(`10.5.0.${number}/24`))
    const [a, b, c] = all as [Machine, Machine, Machine]
    // A cluster with another secret is on the same network.
    const outsider = machines.add('10.5.0.4/24')
    await outsider.start({ CLUSTER_SECRET: 'cd'.repeat(32) })
    await Promise.all([a.start(secret), b.start(secret)])
    await a.daemon.logs('ready')
    await c.start(secret)
    await formOneCluster(all)
    await formOneCluster([outsider])
    for (const machine of all) await machine.daemon.kill()
    // As containers get them when they are made anew: none has the address that the others know.
    for (const [at, machine] of all.entries()) machine.plug(`10.5.0.${11 + at}/24`)
    for (const machine of all) await machine.start(secret)
    await formOneCluster(all)
    assert.doesNotMatch(outsider.daemon.output, /"level":(40|50).*(10\.5\.0|peer)/, 'peers of another cluster cause no warning')
  })

  test('peers behind one name form one cluster, though it leads to each of them only later, and find each other by it', {
    skip,
    timeout
  }, async () => {
    await using machines = await Machines.open()
    const all = [1, 2, 3].map(number => machines.add(`10.5.0.${number}/24`))
    const [a, b, c] = all as [Machine, Machine, Machine]
    const name = '/dns4/peers/tcp/9096'
    const variables = { ...secret, CLUSTER_MDNSINTERVAL: '0s' }
    const leadTo = (...hosts: readonly number[]) => {
      for (const machine of all) machine.resolve({ peers: hosts.map(host => `10.5.0.${host}`) })
    }
    leadTo()
    await a.start({ ...variables, CLUSTER_PEERADDRESSES: name })
    await b.start({ ...variables, CLUSTER_PEERADDRESSES: name })
    await c.start(variables, '--bootstrap', name)
    for (const machine of all) {
      await using client = machine.client()
      await until(
        'it says why it waits',
        () =>
          client.overview().then(
            () => false,
            ({ message }) => /waits to join.*name cannot be resolved/.test(message)
          ),
        30_000
      )
    }
    // One after the other, and a pod that is gone is still there.
    leadTo(2, 9)
    leadTo(2, 3, 9)
    leadTo(1, 2, 3)
    await formOneCluster(all)
    for (const machine of all) await machine.daemon.kill()
    for (const [at, machine] of all.entries()) machine.plug(`10.5.0.${11 + at}/24`)
    leadTo(11, 12, 13)
    for (const machine of all) await machine.start({ ...variables, CLUSTER_PEERADDRESSES: name })
    await formOneCluster(all)
  })

  test('two clusters with one secret that come to see each other stay two, until the advice of health merges them', {
    skip,
    timeout
  }, async () => {
    await using machines = await Machines.open()
    const [a, b] = [machines.add(), machines.add()] as const
    for (const machine of [a, b]) await machine.start(secret)
    for (const machine of [a, b]) await machine.daemon.logs('ready')
    a.plug('10.5.0.1/24')
    b.plug('10.5.0.2/24')
    for (const [machine, other] of [
      [a, '10.5.0.2'],
      [b, '10.5.0.1']
    ] as const) {
      await using client = machine.client()
      // The side that is dialled first knows only the host, until it has dialled too.
      const said = await until(
        'it names the other one with its port',
        async () => (await client.overview()).problems.find(problem => /^Another cluster.*\/tcp\//.test(problem)),
        60_000
      )
      assert.match(said, new RegExp(`same secret is at /ip4/${other}/tcp/9096/.*flotilla state export.*secret replace`))
      assert.equal((await client.overview()).peers.length, 1)
      assert.match(machine.daemon.output, /another cluster with the same secret/)
    }

    await using client = a.client()
    const problem = await untilProblem(client, 'other-cluster')
    const file = { 'pins.ndjson': join(machines.folder, 'pins.ndjson') }
    const cid = inline('only in the second cluster')
    b.flotilla(['state', 'import'], `${cid}\n`)
    b.flotilla(advised(problem, 'flotilla state export', file))
    await b.daemon.stop()
    await rename(join(b.folder, 'data'), join(b.folder, 'data.old'))
    b.startPrepared(advisedVariables(problem), '--bootstrap', '/ip4/10.5.0.1/tcp/9096')
    await formOneCluster([a, b])
    a.flotilla(advised(problem, 'flotilla state import', file))
    assert.ok(await client.allocation(cid))
    await untilEnded(client, 'other-cluster')
  })

  test('a peer that nobody can dial and a server that knows no address of it form one cluster, also if the first one founds it', {
    skip,
    timeout
  }, async () => {
    await using machines = await Machines.open()
    const pair = [machines.add('10.5.0.1/24'), machines.add('10.5.0.2/24')] as const
    const ids = await Promise.all(
      pair.map(async ({ folder }) => (await initFolder(folder, {}, { force: true, variables: {} })).identity.id)
    )
    // The founder is the one with the smaller id.
    const [home, server] = (ids[0] ?? '') < (ids[1] ?? '') ? pair : (pair.toReversed() as [Machine, Machine])
    const address = `/ip4/10.5.0.${pair.indexOf(server) + 1}/tcp/9096`
    await home.start({ ...secret, CLUSTER_LISTENMULTIADDRESS: '/ip4/127.0.0.1/tcp/9096', CLUSTER_PEERADDRESSES: address })
    await until('it waits for the server', () => home.daemon.output.includes('waiting to join'), 30_000)
    await server.start(secret)
    await formOneCluster(pair)
  })
})
