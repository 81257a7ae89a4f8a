/** A follower behind a home router: it can call others, and nobody can call it. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { readStatusFile } from '../../cli/follow/follow-file.ts'
import { bin, start } from '../support/command.ts'
import { DaemonProcess } from '../support/daemon-process.ts'
import { MachineKubo } from '../support/machine-kubo.ts'
import { type Machine, Machines, whyNoMachines } from '../support/machines.ts'
import { until } from '../support/until.ts'

// Covers: cli/follow, cluster/features/followers

const hasFilter = spawnSync('nft', ['--version']).status === 0
const skip = whyNoMachines() ?? (hasFilter ? false : 'nft is missing: it makes the router')

const publisherIp = '203.0.113.10'
const homeIp = '192.168.1.2'

/** Puts `inner` behind `router`, which gives its own address to what goes out, and lets nothing in that was not asked for. */
function connectHome(router: Machine, inner: Machine): void {
  const ip = (...words: string[]) => execFileSync('ip', words)
  const atRouter = (...words: string[]) => execFileSync('ip', ['netns', 'exec', router.namespace, ...words])
  ip('-n', router.namespace, 'link', 'add', 'home', 'type', 'veth', 'peer', 'name', 'eth0', 'netns', inner.namespace)
  ip('-n', router.namespace, 'addr', 'add', '192.168.1.1/24', 'dev', 'home')
  ip('-n', router.namespace, 'link', 'set', 'home', 'up')
  ip('-n', inner.namespace, 'addr', 'add', `${homeIp}/24`, 'dev', 'eth0')
  ip('-n', inner.namespace, 'link', 'set', 'eth0', 'up')
  ip('-n', inner.namespace, 'route', 'add', 'default', 'via', '192.168.1.1')
  atRouter('sh', '-c', 'echo 1 > /proc/sys/net/ipv4/ip_forward')
  atRouter('nft', 'add table ip home')
  atRouter('nft', 'add chain ip home out { type nat hook postrouting priority 100; }')
  atRouter('nft', 'add rule ip home out oifname eth0 masquerade')
  atRouter('nft', 'add chain ip home through { type filter hook forward priority 0; }')
  atRouter('nft', 'add rule ip home through iifname eth0 ct state new drop')
}

test('a follower behind a home router gets its share, and passes block checks', { skip, timeout: 180_000 }, async () => {
  await using world = await Machines.open()
  const outside = world.add(`${publisherIp}/24`)
  const router = world.add('203.0.113.20/24')
  const home = world.add()
  connectHome(router, home)
  await using stack = new AsyncDisposableStack()
  const [source, kubo] = [stack.use(await MachineKubo.start(outside, publisherIp)), stack.use(await MachineKubo.start(home, homeIp))]
  const { ID: kuboId } = JSON.parse(await kubo.call('id')) as { ID: string }
  const { ID: sourceId } = JSON.parse(await source.call('id')) as { ID: string }
  // Also if the publisher knew the way to the router.
  execFileSync('ip', ['-n', outside.namespace, 'route', 'add', '192.168.1.0/24', 'via', '203.0.113.20'])
  const dialled = await source.call(`swarm/connect?arg=/ip4/${homeIp}/tcp/4001/p2p/${kuboId}&timeout=3s`)
  assert.match(dialled, /"Type":"error"/)

  await outside.start({
    CLUSTER_SECRET: 'cd'.repeat(32),
    CLUSTER_MDNSINTERVAL: '0',
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/9098',
    CLUSTER_FLOTILLA_FOLLOWERINTERVAL: '2s'
  })
  await outside.daemon.logs('ready')
  const client = stack.use(outside.client())
  const pinSome = async (count: number) => {
    for (let number = 0; number < count; number++) await client.pin(await source.add())
  }
  await pinSome(20)
  const { link } = await client.publish('books')
  assert.ok(link.endsWith(`@${publisherIp}:9098`), link)

  const variables = { FLOTILLA_FOLLOW_PATH: join(world.folder, 'follow') }
  const words = ['netns', 'exec', home.namespace, process.execPath, bin, 'follow', link, '--space', '10MB', '--name', 'books']
  stack.use(new DaemonProcess(['ip', ...words], { env: { ...process.env, ...variables } }))
  const status = async () => (await readStatusFile(variables.FLOTILLA_FOLLOW_PATH))?.lists[0]
  const holds = (count: number) => until(`the follower holds ${count} pins`, async () => (await status())?.pins === count, 60_000)
  await holds(20)
  await until('the follower has shown blocks, and every pin has a copy', async () => {
    const [publication] = await client.publications()
    return publication?.copies.proven === 1 && publication.copies.alone === 0
  })

  // The router forgets connections without traffic, and the publisher cannot make them again.
  assert.equal((await start(['follow', 'pause', 'books'], variables)).code, 0)
  await until('the follower pauses', async () => (await status())?.isPaused)
  await pinSome(5)
  await until('the follower knows the new list', async () => (await status())?.listPins === 25, 60_000)
  await kubo.call(`swarm/disconnect?arg=/p2p/${sourceId}`)
  assert.equal((await start(['follow', 'resume', 'books'], variables)).code, 0)
  await holds(25)
})
