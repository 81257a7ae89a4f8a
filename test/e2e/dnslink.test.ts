/** A domain in place of the link: the DNS has the name of the list, Kubo finds the list by it, and the list has the addresses of its publisher. */
import assert from 'node:assert/strict'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { readStatusFile } from '../../cli/follow/follow-file.ts'
import { linkIn } from '../../src/api/followers.ts'
import { bin } from '../support/command.ts'
import { DaemonProcess } from '../support/daemon-process.ts'
import { MachineKubo } from '../support/machine-kubo.ts'
import { type Machine, Machines, whyNoMachines } from '../support/machines.ts'
import { until } from '../support/until.ts'

// Covers: cli/follow, cluster/features/followers

const nameServer = resolve(import.meta.dirname, '../support/name-server.ts')

test('a person follows a domain', { skip: whyNoMachines() ?? false, timeout: 180_000 }, async () => {
  await using world = await Machines.open()
  const [archive, home] = [world.add('10.7.0.1/24'), world.add('10.7.0.2/24')]
  await using stack = new AsyncDisposableStack()
  const source = stack.use(await MachineKubo.start(archive, '10.7.0.1', { routing: 'dhtserver' }))
  const kubo = stack.use(await MachineKubo.start(home, '10.7.0.2', { routing: 'dhtserver' }))
  // It stands for the nodes by which every Kubo finds the network.
  const { ID: sourceId } = JSON.parse(await source.call('id')) as { ID: string }
  await kubo.call(`swarm/connect?arg=/ip4/10.7.0.1/tcp/4001/p2p/${sourceId}`)

  await archive.start({
    CLUSTER_SECRET: 'cd'.repeat(32),
    CLUSTER_MDNSINTERVAL: '0',
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/9098',
    CLUSTER_FLOTILLA_FOLLOWERINTERVAL: '2s'
  })
  await archive.daemon.logs('ready')
  const client = stack.use(archive.client())
  for (let number = 0; number < 5; number++) await client.pin(await source.add())
  const { ipns = '' } = linkIn((await client.publish('books')).link) ?? {}

  const run = (machine: Machine, ...words: readonly string[]) => {
    const env = { ...process.env, FLOTILLA_FOLLOW_PATH: join(world.folder, 'follow') }
    return stack.use(new DaemonProcess(['ip', 'netns', 'exec', machine.namespace, process.execPath, ...words], { env }))
  }
  home.askNames('127.0.0.1')
  await run(home, nameServer, '_dnslink.archive.example', `dnslink=/ipns/${ipns}`).says('ready')
  const mistyped = run(home, bin, 'follow', 'archive.exmaple', '--space', '10MB')
  assert.equal(await mistyped.ended(), 2)
  assert.match(mistyped.output, /archive\.exmaple has no DNSLink to a published pinset/)

  run(home, bin, 'follow', 'archive.example', '--space', '10MB')
  const status = async () => (await readStatusFile(join(world.folder, 'follow')))?.lists[0]
  await until('the follower holds all pins', async () => (await status())?.pins === 5, 90_000)
  const { heardAt } = (await status()) ?? {}
  assert.ok(heardAt, 'it asks the publisher, whose address is in the list')

  // With an address in the DNS, a Kubo that has no DHT and knows no other node is enough.
  const remote = world.add('10.7.0.3/24')
  stack.use(await MachineKubo.start(remote, '10.7.0.3'))
  remote.askNames('127.0.0.1')
  await run(remote, nameServer, '_dnslink.archive.example', 'flotilla=10.7.0.1:9098', `dnslink=/ipns/${ipns}`).says('ready')
  const folder = join(world.folder, 'without-dht')
  run(remote, bin, 'follow', 'archive.example', '--space', '10MB', '--dir', folder)
  await until('it holds all pins', async () => (await readStatusFile(folder))?.lists[0]?.pins === 5, 90_000)
})
