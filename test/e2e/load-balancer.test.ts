/** The unchanged `ipfs` program behind a real HAProxy with the shipped configuration, on machines of their own. */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { isReady } from '../../cli/probe.ts'
import { parseCid } from '../../src/text/codec.ts'
import { bin } from '../support/command.ts'
import { DaemonProcess } from '../support/daemon-process.ts'
import { kuboProgram } from '../support/kubo.ts'
import { timed } from '../support/long-run.ts'
import { MachineKubo } from '../support/machine-kubo.ts'
import { type Machine, Machines, whyNoMachines } from '../support/machines.ts'
import { until } from '../support/until.ts'

// Covers: docs/production, proxy/kubo/failover, cluster/health

const missing = ['haproxy', 'nft'].find(program => spawnSync(program, ['-v']).status !== 0)
const skip = whyNoMachines() ?? (missing && `${missing} is not installed`)

async function runOn({ namespace }: Machine, words: string[], variables = {}): Promise<Buffer> {
  const options = { env: { ...process.env, ...variables }, encoding: 'buffer', maxBuffer: 64 << 20 } as const
  return (await promisify(execFile)('ip', ['netns', 'exec', namespace, ...words], options)).stdout
}

// Evidence for: The network splits; The majority is lost
test('uploads go on while a peer is killed or cut off, and reads without a majority', { skip, timeout: 600_000 }, async () => {
  await using world = await Machines.open()
  await using opened = new AsyncDisposableStack()
  const machines = [1, 2, 3].map(number => world.add(`192.0.2.${number}/24`))
  const [a, b, c] = machines as [Machine, Machine, Machine]
  const application = world.add('192.0.2.20/24')
  const kubos = await Promise.all(machines.map(async (one, at) => opened.use(await MachineKubo.start(one, `192.0.2.${at + 1}`))))
  const start = async (machine: Machine) => {
    const variables = {
      CLUSTER_SECRET: 'ab'.repeat(32),
      CLUSTER_MDNSINTERVAL: '0',
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: `/ip4/0.0.0.0/tcp/9094,/unix${machine.folder}.sock`,
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/9095'
    }
    await machine.start(variables, ...(machine === a ? [] : ['--bootstrap', '/ip4/192.0.2.1/tcp/9096']))
    await machine.daemon.logs('ready')
  }
  for (const machine of machines) await start(machine)
  const client = opened.use(a.client())
  await until(
    'all vote and have reported',
    async () => (await client.overview()).peers.filter(one => one.isVoter && one.freeBytes).length === 3
  )
  // No login has been set up yet, so only the members' own machines may call.
  const curl = (machine: Machine, ...words: string[]) => runOn(machine, ['curl', '--silent', '--noproxy', '*', ...words])
  for (const call of [['192.0.2.1:9094/id'], ['-XPOST', '192.0.2.1:9095/api/v0/id'], ['-u', 'any:thing', '192.0.2.1:9095/debug/vars']]) {
    assert.match(String(await curl(application, ...call)), /other machines need a token/)
    assert.match(String(await curl(a, ...call)), /"(id|ID|cmdline)"/)
  }
  const token = (await client.addToken('admin', { may: 'administer' })).token.reveal()
  const ofApplication = (await client.addToken('application', { may: 'pin' })).token.reveal()
  await client.changeConfig({ set: { require_token: 'true', replication_factor_min: '2', replication_factor_max: '-1' } })

  const config = join(import.meta.dirname, '../../docs/production/haproxy.cfg')
  const balancer = new DaemonProcess(['ip', 'netns', 'exec', application.namespace, 'haproxy', '-db', '-f', config], { env: process.env })
  opened.defer(() => balancer.kill())
  const stateOf = (server: string) => [...balancer.output.matchAll(new RegExp(`Server ${server} is (UP|DOWN)`, 'g'))].at(-1)?.[1] ?? 'UP'
  const untilState = (server: string, state: string) => until(`${server} is ${state}`, () => stateOf(server) === state, 90_000)
  const program = [await kuboProgram(), '--api', '/ip4/127.0.0.1/tcp/9095']
  const ipfs = (...words: string[]) => runOn(application, [...program, '--api-auth', `bearer:${ofApplication}`, ...words])
  await until('the balancer listens', () => ipfs('pin', 'ls').then(Boolean, () => false))
  await assert.rejects(runOn(application, [...program, 'pin', 'ls']), /token|Access Denied/i)

  const acknowledged = new Map<string, Buffer>()
  const file = join(world.folder, 'upload')
  const upload = async (bytes = 600_000) => {
    await writeFile(file, randomBytes(bytes))
    // With progress, the response begins while the upload is still being sent.
    const cid = parseCid(String(await ipfs('add', '-Q', '--progress', file)).trim())
    acknowledged.set(cid, await readFile(file))
  }
  const servers = { a, b, c }
  const untilReplaced = async (server: string) => {
    await untilState(`proxy-ready/${server}`, 'DOWN')
    // The others may fail their probes too, until they have a new leader.
    for (const [other, { folder }] of Object.entries(servers).filter(([name]) => name !== server)) {
      await until(`${other} is ready`, () => isReady({ address: `/unix${folder}.sock` }))
      await untilState(`proxy-ready/${other}`, 'UP')
    }
  }
  const surviveFault = async (server: string, fault: () => Promise<unknown>) => {
    await fault()
    const duringFault = upload().catch(() => {})
    await timed(`taking ${server} out of the balancer`, 5_000, () => untilReplaced(server))
    await duringFault
    for (let count = 0; count < 6; count++) await upload()
    for (let count = 0; count < 3; count++)
      await runOn(application, [process.execPath, bin, 'add', '--wait', file], { FLOTILLA_TOKEN: token })
  }
  await upload(24 << 20)

  // The first peer leads. The balancer still reaches it.
  const rules = 'table ip cut { chain in { type filter hook input priority 0; ip saddr { 192.0.2.2, 192.0.2.3 } drop; }; }'
  await surviveFault('a', () => runOn(a, ['nft', rules]))
  await runOn(a, ['nft', 'delete table ip cut'])
  await untilState('proxy-ready/a', 'UP')
  await surviveFault('b', () => b.daemon.kill())
  await until('the peer that was cut off has caught up', async () => (await kubos[0]?.pins())?.isSupersetOf(acknowledged), 120_000)

  await c.daemon.kill()
  for (const server of ['proxy-ready/a', 'proxy-ready/c', 'proxy-running/c']) await untilState(server, 'DOWN')
  for (const [cid, content] of acknowledged) assert.ok(content.equals(await ipfs('cat', cid)), cid)
  await assert.rejects(upload(), /leader|peers/)
})
