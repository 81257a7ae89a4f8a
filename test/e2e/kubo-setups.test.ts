/** Kubos as people run them, and not with the profile `test`. Each has a network namespace, so nothing reaches another network. */
import assert from 'node:assert/strict'
import { execFile, execFileSync } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { describe, test } from 'node:test'
import { promisify } from 'node:util'
import { parseAllDocuments } from 'yaml'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import { recommendedSettings, settingOf } from '../../src/kubo/recommended-settings.ts'
import { parseCid } from '../../src/text/codec.ts'
import { DaemonProcess } from '../support/daemon-process.ts'
import { kuboProgram } from '../support/kubo.ts'
import { type Machine, Machines, whyNoMachines } from '../support/machines.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: src/kubo, cli/install, docs/production, docker-compose.yml

const options = { skip: whyNoMachines() ?? false, timeout: 300_000 }
type Shell = (command: string) => Promise<string>
type Three<T> = [T, T, T]

const production = (file: string) => readFileSync(resolve(import.meta.dirname, '../../docs/production', file), 'utf8')
const ip = (machine: Machine, words: string) => execFileSync('ip', ['-n', machine.namespace, ...words.split(' ')])

/** Runs a script that ends with `exec ipfs daemon` on a machine. @returns a function that runs other commands there */
async function startKubo(machine: Machine, script: string, stack: AsyncDisposableStack): Promise<Shell> {
  const bin = `${machine.folder}-bin`
  mkdirSync(bin)
  symlinkSync(await kuboProgram(), join(bin, 'ipfs'))
  const env = { ...process.env, PATH: `${bin}:${process.env.PATH}`, IPFS_PATH: `${machine.folder}-kubo` }
  const shell = ['netns', 'exec', machine.namespace, 'sh', '-ec']
  const daemon = new DaemonProcess(['ip', ...shell, script], { env })
  stack.defer(() => daemon.kill())
  await daemon.says('Daemon is ready', 120_000)
  return async command => (await promisify(execFile)('ip', [...shell, command], { env })).stdout.trim()
}

async function startPeers(machines: readonly Machine[], first: string, stack: AsyncDisposableStack) {
  const variables = { CLUSTER_SECRET: 'ab'.repeat(32), CLUSTER_MDNSINTERVAL: '0' }
  for (const [number, machine] of machines.entries()) {
    await machine.start(variables, ...(number === 0 ? [] : ['--bootstrap', `/ip4/${first}/tcp/9096`]))
    await machine.daemon.logs('ready')
  }
  const client = stack.use((machines[0] as Machine).client())
  await settled(machines)
  return client
}

/** Pins new content of one Kubo, and waits until the others can read it without the network. */
async function copy(client: FlotillaClient, from: Shell, to: readonly Shell[], pinOptions = {}) {
  const text = randomUUID()
  const cid = parseCid(await from(`echo ${text} | ipfs add -Q --pin=false`))
  await client.pin(cid, pinOptions)
  const isPinned = async () => [...(await client.status(cid)).peers.values()].every(({ status }) => ['pinned', 'remote'].includes(status))
  await until('all copies', isPinned, 100_000)
  for (const kubo of to) assert.equal(await kubo(`ipfs cat --offline ${cid}`), text)
  // The peers would also supply the blocks of a pin without Bitswap, so only content without a pin shows that the Kubos are connected.
  const unpinned = await from(`echo ${cid} | ipfs add -Q --pin=false`)
  for (const kubo of to)
    await until('a block by Bitswap', async () => (await kubo(`ipfs cat --timeout=5s ${unpinned} || true`)) === cid, 100_000)
}

async function assertRecommended(kubo: Shell): Promise<void> {
  const config: unknown = JSON.parse(await kubo('ipfs config show'))
  for (const { key, value } of recommendedSettings) assert.equal(settingOf(config, key), value, key)
  assert.match(JSON.stringify(settingOf(config, 'Datastore.Spec')), /"sync":true/)
}

/** What systemd runs for the unit, but in the folder of the test. */
function unitScript() {
  const unit = production('ipfs.service').replaceAll('\\\n', ' ').replaceAll('$$', '$')
  const values = (key: string) => [...unit.matchAll(new RegExp(`^${key}=-?(.*)$`, 'gm'))].map(([, value = '']) => value)
  const variables = values('Environment').filter(variable => !variable.startsWith('IPFS_PATH='))
  return [...variables.map(variable => `export ${variable}`), ...values('ExecStartPre'), `exec ${values('ExecStart')}`].join('\n')
}

/** What the image of Kubo runs for the manifest (kubo, bin/container_daemon). @param profile with which the volume was first used */
function manifestScript(profile?: string) {
  const named = (wanted: string) => (entry: { name: string }) => entry.name === wanted
  const documents = parseAllDocuments(production('kubernetes.yaml')).map(document => document.toJS())
  const { initContainers, volumes } = documents.find(({ kind }) => kind === 'StatefulSet').spec.template.spec
  const mounted = initContainers[0].volumeMounts.find(({ mountPath }: { mountPath: string }) => mountPath === '/container-init.d')
  const { configMap } = volumes.find(named(mounted.name))
  const { data } = documents.find(({ kind, metadata }) => kind === 'ConfigMap' && metadata.name === configMap.name)
  const chosen = profile ?? initContainers[0].env?.find(named('IPFS_PROFILE'))?.value
  const scripts = Object.entries(data).flatMap(([name, script]) => (name.endsWith('.sh') ? script : []))
  return [`ipfs init ${chosen ? `--profile=${chosen}` : ''}`, ...scripts, 'exec ipfs daemon --migrate=true'].join('\n')
}

test('each shipped set-up syncs the repository after its last change, before Kubo starts', () => {
  for (const script of [unitScript(), manifestScript(), production('kubo-settings.sh')]) {
    const commands = script.split('\n').filter(line => /^(?!#|exec )./.test(line))
    assert.match(commands.at(-1) ?? '', /\bsync -f \S*IPFS_PATH/)
  }
})

test('the scripts for containers mark a new repository for automatic garbage collection, and none that is old or has content', async () => {
  const manifest = manifestScript().replace(/^(ipfs init|exec ipfs).*/gm, '')
  const isMarked = async (script: string, history: string) => {
    await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-mark-'))
    const env = { PATH: `${dirname(await kuboProgram())}:${process.env.PATH}`, HOME: folder.path, IPFS_PATH: folder.path }
    // The settings that follow take most of the time.
    const [start] = script.split('# The recommended settings')
    const lines = ['ipfs init --profile=test', history, start, 'cat "$IPFS_PATH/config"']
    return (await promisify(execFile)('sh', ['-ec', lines.join('\n')], { env })).stdout.includes('"flotillaAutoGC": true')
  }
  for (const script of [manifest, production('kubo-settings.sh')]) {
    assert.equal(await isMarked(script, ''), true)
    assert.equal(await isMarked(script, 'touch -t 202001010000 "$IPFS_PATH/datastore_spec"'), false)
    assert.equal(await isMarked(script, 'echo unpinned | ipfs block put'), false)
  }
})

// Health reports Kubos that are not connected only after a minute, so the tests wait side by side.
describe('Kubos on machines of their own', { concurrency: true }, () => {
  test(
    'Kubos that ipfs.service and kubernetes.yaml set up on a private network get copies, and may fill their disks',
    options,
    async () => {
      await using world = await Machines.open()
      await using stack = new AsyncDisposableStack()
      const setups = [
        { script: unitScript(), maxBytes: 450e9 },
        // This repository is older than the unit.
        { script: `ipfs init; ipfs config Datastore.StorageMax 450GB\n${unitScript()}`, maxBytes: 450e9 },
        { script: manifestScript(), maxBytes: 450 * 2 ** 30 },
        // The manifest of 0.2.0 made its volumes with the profile "server".
        { script: manifestScript('server'), maxBytes: 450 * 2 ** 30 }
      ]
      const machines = setups.map((_, at) => world.add(`10.7.0.${at + 1}/24`))
      const kubos = await Promise.all(setups.map(({ script }, at) => startKubo(machines[at] as Machine, script, stack)))
      const client = await startPeers(machines, '10.7.0.1', stack)
      await copy(client, kubos[3] as Shell, kubos.slice(0, 3))
      for (const [at, kubo] of kubos.entries()) {
        assert.equal(JSON.parse(await kubo('ipfs repo stat --size-only --enc=json')).StorageMax, setups[at]?.maxBytes)
        await assertRecommended(kubo)
      }
      const { problemDetails } = await client.overview()
      // "Nearly full" depends on the disk of the machine that runs the test.
      assert.deepEqual(
        problemDetails?.filter(({ code }) => code.startsWith('kubo') && code !== 'kubo-nearly-full'),
        []
      )
    }
  )

  test(
    'health names the settings that keep copies from arriving, and advises on defaults, but not after the script for Docker Compose',
    options,
    async () => {
      await using world = await Machines.open()
      await using stack = new AsyncDisposableStack()
      const machines = [1, 2].map(number => world.add(`10.7.0.${number}/24`))
      // The profile "server" has two of the recommended settings, which the script must not rely on.
      const undone = 'ipfs config --json Discovery.MDNS.Enabled true; ipfs config --json Swarm.DisableNatPortMap false'
      const scripts = [
        `${undone}\n${production('kubo-settings.sh')}`,
        'ipfs config Addresses.API /ip4/0.0.0.0/tcp/5001; ipfs config --json Bitswap.ServerEnabled false'
      ]
      const kubos = await Promise.all(
        scripts.map((script, at) => startKubo(machines[at] as Machine, `ipfs init --profile=server\n${script}\nexec ipfs daemon`, stack))
      )
      await assertRecommended(kubos[0] as Shell)
      const client = await startPeers(machines, '10.7.0.1', stack)
      const notes = async () => (await client.overview()).notes?.join('\n') ?? ''
      await until('advice', async () => (await notes()).includes('StorageMax'), 30_000)
      for (const key of ['Addresses.API', 'MaxOutstandingBytesPerPeer', 'StorageMax'])
        assert.match(await notes(), new RegExp(`^Advice for the Kubo of machine-1: .*${key}`, 'm'))

      const names = async (sentence: RegExp) => (await client.overview()).problems.some(problem => sentence.test(problem))
      await until(
        'Bitswap',
        () => names(/^machine-1: other nodes cannot fetch from its Kubo, because Bitswap.ServerEnabled is false/),
        30_000
      )
      assert.deepEqual([await names(/^machine-0: its Kubo may/), await names(/^machine-1: its Kubo may serve corrupt/)], [false, true])
      // Before Kubo 0.41 the profile allows loopback, so the Kubos are connected through their peers.
      const filters = /Swarm.AddrFilters in the Kubo of machine-., machine-. blocks networks \(.*\), as the profile "server" does/
      await until('the filters', () => names(filters), 100_000)
    }
  )

  test('two Kubos that reach each other only by a circuit relay get their copies through the peers', options, async () => {
    await using world = await Machines.open()
    await using stack = new AsyncDisposableStack()
    // Kubo uses only a relay with a public address. It exists only inside these namespaces.
    const relayAddress = '11.0.0.1'
    const machines: Three<Machine> = [world.add(`${relayAddress}/32`), world.add('10.1.0.2/24'), world.add('10.2.0.2/24')]
    ip(machines[0], 'route add 10.0.0.0/8 dev eth0')
    for (const machine of machines.slice(1)) ip(machine, `route add ${relayAddress}/32 dev eth0`)
    // Kubo would find out by AutoNAT and the DHT whether it needs a relay, and which. Both need more nodes than there are here.
    const reachable = (kind: string) => `ipfs init; ipfs config Internal.Libp2pForceReachability ${kind}`
    const relay = await startKubo(machines[0], `${reachable('public')}; exec ipfs daemon`, stack)
    const relays = JSON.stringify([`/ip4/${relayAddress}/tcp/4001/p2p/${await relay("ipfs id -f '<id>'")}`])
    const script = `${reachable('private')}; ipfs config --json Swarm.RelayClient.StaticRelays '${relays}'; exec ipfs daemon`
    const [one, other] = await Promise.all([startKubo(machines[1], script, stack), startKubo(machines[2], script, stack)])
    const relayed = async (kubo: Shell) =>
      (await kubo("ipfs id -f '<addrs>'")).split('\n').find(address => address.includes('/p2p-circuit'))
    await until('reservations', async () => (await relayed(one)) && (await relayed(other)), 60_000)
    await one(`ipfs swarm connect ${await relayed(other)}`)

    const client = await startPeers(machines, relayAddress, stack)
    const behindNat = (await client.overview()).peers.filter(({ name }) => name !== 'machine-0').map(({ id }) => id)
    const pinOptions = { replicationMin: 2, replicationMax: 2, userAllocations: behindNat }
    await until('both can take pins', async () => (await client.overview()).peers.every(({ freeBytes }) => Boolean(freeBytes)), 30_000)
    await copy(client, one, [other], pinOptions)
    await copy(client, other, [one], pinOptions)
    await until('health', async () => (await client.overview()).problemDetails?.some(({ code }) => code === 'kubos-relayed'), 60_000)
  })
})
