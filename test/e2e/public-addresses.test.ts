/** Kubo asks nodes with public addresses for blocks only under conditions that those with private ones need not meet. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import type { PeerId } from '../../src/types.ts'
import { TestKubo } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'
import { MachineKubo } from '../support/machine-kubo.ts'
import { Machines, whyNoMachines } from '../support/machines.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/kubo, src/kubo

const net = '203.0.113'

test('copies arrive over the internet without a DHT, also after a lost connection, a restart of a Kubo and a change of its address', {
  skip: whyNoMachines() ?? false,
  timeout: 180_000
}, async () => {
  await using world = await Machines.open()
  const machines = [world.add(`${net}.1/24`), world.add(`${net}.2/24`)] as const
  await using stack = new AsyncDisposableStack()
  const kubos = [
    stack.use(await MachineKubo.start(machines[0], `${net}.1`)),
    stack.use(await MachineKubo.start(machines[1], `${net}.2`))
  ] as const
  const variables = { CLUSTER_SECRET: 'cd'.repeat(32), CLUSTER_MDNSINTERVAL: '0' }
  await machines[0].start(variables)
  await machines[0].daemon.logs('ready')
  await machines[1].start(variables, '--bootstrap', `/ip4/${net}.1/tcp/9096`)
  await machines[1].daemon.logs('ready')
  const client = stack.use(machines[0].client())
  await settled(machines)

  const arrive = async (when: string) => {
    for (const [from, to] of [kubos, kubos.toReversed()] as const) {
      const cid = await from?.add()
      assert.ok(cid !== undefined)
      await client.pin(cid)
      await until(`a copy ${when}`, async () => (await to?.pins())?.has(cid), 30_000)
    }
    // The peers would also supply the blocks of Kubos that are not connected.
    await until(`a connection ${when}`, async () => (await kubos[0].call('swarm/peers')).includes(ID), 30_000)
  }
  const { ID } = JSON.parse(await kubos[1].call('id')) as { ID: string }
  await arrive('at first')
  await kubos[0].call(`swarm/disconnect?arg=/p2p/${ID}`)
  await arrive('after a lost connection')
  await kubos[1].restart(`${net}.2`)
  await arrive('after a restart')
  execFileSync('ip', ['-n', machines[1].namespace, 'addr', 'add', `${net}.3/24`, 'dev', 'eth0'])
  await kubos[1].restart(`${net}.3`)
  await arrive('after a change of address')

  const peerings = () => kubos[0].call('swarm/peering/ls')
  assert.ok((await peerings()).includes(ID))
  const other = (await Array.fromAsync(client.peers())).find(({ name }) => name === 'machine-1')
  await client.removePeer(other?.id as PeerId)
  await until('the Kubo of a former member is no peering', async () => !(await peerings()).includes(ID), 15_000)
})

test('peerings in the configuration of a Kubo stay as they are', async () => {
  const [theirs, ours] = ['12D3KooWAR4NesK7UDYDPSDxcBPcgySDMpJW8ucUigZYDEmqC2BN', '12D3KooWBKgmX5pdLs4SVB5HT4u3Zc51bSe1K19GBYn4W8zf4oNf']
  const configured = { ID: theirs, Addrs: ['/ip4/127.0.0.1/tcp/9'] }
  await using test = await TestKubo.start({ configure: config => Object.assign(config, { Peering: { Peers: [configured] } }) })
  await using kubo = kuboClient(test.address, { timeoutMs: 30_000 })
  const before = await kubo.swarm.peerings()
  assert.deepEqual([...before], [[theirs, configured.Addrs]])
  await kubo.swarm.setPeerings('us', () => new Set([theirs, ours]))
  assert.deepEqual(new Map(await kubo.swarm.peerings()), new Map([...before, [ours, ['/sni/flotilla-us']]]))
  await kubo.swarm.setPeerings('us', () => new Set())
  assert.deepEqual(await kubo.swarm.peerings(), before)
})
