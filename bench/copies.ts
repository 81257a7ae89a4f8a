/**
 * `npm run bench -- copies [CASE…]`: how long content takes from one Kubo into the others, through flotilla, through ipfs-cluster, and by plain
 * `pin add` (ten at a time, as both do). All three use the same Kubos, which are emptied in between. Far means 80 ms between the Kubos,
 * and between the peers. Kubos have their default Bitswap settings, except in the `tuned-` cases.
 *
 * Environment: KUBO_BIN; ANCHORS, the folder with ipfs-cluster; SCALE of the content (default 1); SYSTEMS, separated by commas, in which
 * the path of another checkout is one too; RECEIVERS of an upload, 1 or 2 (default); ROUND_TRIP_MS between far machines;
 * LIMIT, the seconds after which the others are ended in a slow case, and their time is projected (default 12).
 */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import Table from 'cli-table3'
import { type Command, DaemonProcess } from '../test/support/daemon-process.ts'
import { Dags } from '../test/support/dags.ts'
import { TestKubo } from '../test/support/kubo.ts'
import { kuboClient } from '../test/support/kubo-client.ts'
import { ipfsClusterFolder, withoutIpfsCluster } from '../test/support/optional-programs.ts'
import { freeBase } from '../test/support/ports.ts'
import { until } from '../test/support/until.ts'
import { flotillaOf } from './links-member.ts'
import { cpuMs, settled } from './processes.ts'

const scale = Number(process.env.SCALE ?? 1)
const limitMs = 1_000 * Number(process.env.LIMIT ?? 12)
const systems = process.env.SYSTEMS?.split(',') ?? ['pin add', ...(withoutIpfsCluster ? [] : ['ipfs-cluster']), 'flotilla']
const scaled = (count: number) => Math.ceil(count * scale)
const uploadReceivers = Number(process.env.RECEIVERS ?? 2)
const distanceMs = Number(process.env.ROUND_TRIP_MS ?? 80)

interface Case {
  readonly content: keyof typeof contents
  readonly isFar: boolean
  /** How many times as fast as `pin add` flotilla should be. */
  readonly goal?: number
  /** The Kubos have 8 MiB under way to each node, as those that flotilla sets up. */
  readonly isTuned?: boolean
  /** The systems that would take minutes, at an even pace. */
  readonly projected?: readonly string[]
}

interface Content {
  readonly title: string
  readonly roots: readonly string[]
  /** The receivers have it already. */
  readonly known?: string
  /** Of a single root whose time may be projected. */
  readonly blocks?: number
}

const cases: Readonly<Record<string, Case>> = {
  'far-tree': { content: 'tree', isFar: true, goal: 2.5 },
  'far-file': { content: 'file', isFar: true, goal: 2 },
  'tuned-file': { content: 'file', isFar: true, isTuned: true },
  'tuned-folder': { content: 'folder', isFar: true, isTuned: true },
  chain: { content: 'chain', isFar: false, goal: 10, projected: ['pin add', 'ipfs-cluster'] },
  'near-file': { content: 'file', isFar: false, goal: 0.9 },
  'near-tree': { content: 'tree', isFar: false, goal: 0.9 },
  version: { content: 'version', isFar: true, goal: 0.9 },
  'far-refill': { content: 'pins', isFar: true, goal: 4, projected: ['pin add', 'ipfs-cluster'] },
  'near-refill': { content: 'pins', isFar: false, goal: 1.5, projected: ['ipfs-cluster'] }
}
const chosen = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(cases)
if (!chosen.every(name => name in cases)) throw new Error(`the cases are: ${Object.keys(cases).join(', ')}`)
if (withoutIpfsCluster) console.log(withoutIpfsCluster)

await using source = await TestKubo.start()
await using first = await TestKubo.prepare()
await using second = await TestKubo.prepare()
const base = await freeBase(3)
/** Of each machine: 0 REST API, 1 IPFS proxy, 2 peers, 3 pinning service, 4 the relay to 2, 5 the relay to its Kubo. */
const portOf = (machine: number, offset: number) => base + 10 * machine + offset
const addressOf = (port: number) => `/ip4/127.0.0.1/tcp/${port}`
const relayed = [source, first, second].flatMap(({ swarm }, at) => [`${portOf(at, 4)}:${portOf(at, 2)}`, `${portOf(at, 5)}:${swarm}`])
await using relay = new DaemonProcess([process.execPath, join(import.meta.dirname, 'distance.ts'), String(distanceMs), ...relayed], {
  env: {}
})
await relay.says('forwarding')
let reports = 0

const files = Array.from({ length: scaled(10_000) }, () => randomBytes(4_096))
const treeOf = async (all: readonly Buffer[]) =>
  (await add(all.map((bytes, at) => [`tree/${Math.floor(at / 100)}/${at}`, bytes]))).slice(-1)
const contents = {
  tree: async (): Promise<Content> => ({ title: `tree of ${files.length} files`, roots: await treeOf(files) }),
  file: async (): Promise<Content> => ({
    title: `file of ${scaled(256)} MiB`,
    roots: await add([['file', randomBytes(scaled(256) << 20)]])
  }),
  folder: async (): Promise<Content> => ({
    title: `folder of ${scaled(2_000)} files of 100 KiB`,
    roots: await treeOf(Array.from({ length: scaled(2_000) }, () => randomBytes(100 << 10)))
  }),
  pins: async (): Promise<Content> => ({
    title: `refill of ${files.length} small pins`,
    roots: await add(files.map((_, at) => [String(at), randomBytes(1_024)]))
  }),
  async version(): Promise<Content> {
    const [known = ''] = (await contentOf('tree')).roots
    const changed = files.map((bytes, at) => (at % 100 === 0 ? randomBytes(4_096) : bytes))
    return { title: `version with ${Math.ceil(files.length / 100)} new files`, roots: await treeOf(changed), known }
  },
  async chain(): Promise<Content> {
    const dags = new Dags()
    const head = dags.chain(scaled(2_000))
    await using kubo = kuboClient(source.address, { timeoutMs: 60_000 })
    await kubo.batches.write([...dags.below(head)], { purpose: 'restore' })
    await call(source, `pin/add?arg=${head}`)
    return { title: `chain of ${scaled(2_000)} nodes`, roots: [head], blocks: dags.blocks.size }
  }
}
const made = new Map<string, Content>()

const head = ['case', '', 'seconds', 'times as fast', 'goal', 'CPU s, peers', 'CPU s, Kubos', 'blocks by Bitswap', 'MB sent']
const table = new Table({ head, style: { head: [], border: [], compact: true } })
console.log(head.with(1, 'system').join(' | '))
for (const name of chosen) {
  const one = cases[name] as Case // checked above
  const content = await contentOf(one.content)
  let plainMs: number | undefined
  for (const system of systems) {
    const { ms, isProjected, peersMs, kubosMs, blocks, bytes } = await measure(system, one, content)
    if (system === 'pin add') plainMs = ms
    const seconds = (ms: number) => `${isProjected ? '~' : ''}${(ms / 1_000).toFixed(1)}`
    const title = `${content.title}, ${one.isFar ? `${distanceMs} ms` : 'loopback'}${one.isTuned ? ', tuned Kubos' : ''}`
    const ratio = [plainMs === undefined ? '' : (plainMs / ms).toFixed(2), system === 'flotilla' ? (one.goal ?? '') : '']
    const row = [system, seconds(ms), ...ratio, seconds(peersMs), seconds(kubosMs), blocks, one.isFar ? (bytes / 1e6).toFixed(1) : '']
    console.log([name, ...row].join(' | '))
    table.push([system === systems[0] ? title : '', ...row])
  }
}
console.log(table.toString())
console.log(
  '~ projected from the pins or blocks that were done at the limit. Blocks and MB are those of all receivers, until the end or the limit.'
)

async function contentOf(name: keyof typeof contents): Promise<Content> {
  const content = made.get(name) ?? (await contents[name]())
  made.set(name, content)
  return content
}

/** In a refill one new peer joins a cluster that has the pins, and the time runs from its first pin. */
async function measure(system: string, one: Case, { roots, known, blocks }: Content) {
  const isRefill = roots.length > 1
  const receivers = [first, second].slice(0, isRefill ? 1 : uploadReceivers)
  const kubos = [source, ...receivers]
  await restart(kubos, one)
  for (const receiver of known ? receivers : []) {
    const form = new FormData()
    form.append('file', await (await fetch(`${source.url}/api/v0/dag/export?arg=${known}`, { method: 'POST' })).blob())
    await call(receiver, 'dag/import', form)
  }
  await using opened = new AsyncDisposableStack()
  const folder = await mkdtemp(join(tmpdir(), 'bench-copies-'))
  opened.defer(() => rm(folder, { recursive: true, force: true, maxRetries: 5 }))
  const peers: number[] = []
  const startPeers = async (count: number) => {
    while (peers.length < count) peers.push(opened.use(await startPeer(system, { at: peers.length, kubos, folder, ...one })).pid)
  }
  const stop = new AbortController()
  const post = async (url: string) => {
    const answer = await fetch(url, { method: 'POST', signal: stop.signal })
    const text = await answer.text()
    if (!answer.ok) throw new Error(`${url}: ${text}`)
  }
  const pinAll = async (urlOf: (cid: string) => string) => {
    const left = roots.values()
    const work = async () => {
      for (const cid of left) await post(urlOf(cid))
    }
    await Promise.all(Array.from({ length: 10 }, work))
  }
  const pinInCluster = () => pinAll(cid => `http://127.0.0.1:${portOf(0, 0)}/pins/${cid}?replication-min=-1&replication-max=-1`)
  // A list of all pins costs Kubo as much as hundreds of pins, so it is read only once a sample of them is there.
  const samples = receivers.map(kubo => ({ kubo, left: roots.filter((_, at) => at % 50 === 0) }))
  const hasSample = async ({ kubo, left }: (typeof samples)[number]) => {
    while (left.length > 0 && (await kubo.call(`pin/ls?type=recursive&arg=${left.at(-1)}`)).status === 200) left.pop()
    return left.length === 0
  }
  const all = new Set(roots)
  const pinned = async () => (await call(first, 'pin/ls?type=recursive&stream=true')).split('"').filter(text => all.has(text)).length
  const isWhole = async () => (await Promise.all(samples.map(hasSample))).every(Boolean) && (!isRefill || (await pinned()) === roots.length)

  if (system !== 'pin add') await startPeers(isRefill ? 1 : kubos.length)
  if (system !== 'pin add' && isRefill) await pinInCluster()
  const kuboPids = kubos.map(({ pid }) => pid)
  await settled([...peers, ...kuboPids], 30_000)
  let started: Promise<unknown> = Promise.resolve()
  if (system !== 'pin add' && isRefill) await startPeers(2)
  const bytesBefore = await forwardedBytes()
  const before = { peersMs: cpuMs(peers), kubosMs: cpuMs(kuboPids) }
  if (system === 'pin add') started = Promise.all(receivers.map(({ url }) => pinAll(cid => `${url}/api/v0/pin/add?arg=${cid}`)))
  else if (!isRefill) started = pinInCluster()
  let failure: unknown
  started.catch(error => (failure = error))
  const early = isRefill ? await until('the refill begins', pinned, 300_000) : 0
  const startedMs = performance.now()
  const mayProject = one.projected?.includes(system)
  let [ms, isDone] = [0, false]
  while (!isDone && !(mayProject && ms >= limitMs)) {
    if (failure) throw failure
    if (ms > 600_000) throw new Error(`${system} has not finished in ten minutes`)
    await sleep(10 + ms / 80)
    ms = performance.now() - startedMs
    isDone = await isWhole()
  }
  const [peersMs, kubosMs] = [cpuMs(peers) - before.peersMs, cpuMs(kuboPids) - before.kubosMs]
  const pins = isRefill && !isDone ? await pinned() : roots.length
  stop.abort()
  const received = await Promise.all(receivers.map(async kubo => JSON.parse(await call(kubo, 'bitswap/stat')).BlocksReceived as number))
  const sent = { blocks: received.reduce((sum, blocks) => sum + blocks), bytes: (await forwardedBytes()) - bytesBefore }
  const share = blocks === undefined || isDone ? (pins - early) / roots.length : Math.min(...received) / blocks
  return { ms: ms / share, peersMs: peersMs / share, kubosMs: kubosMs / share, isProjected: !isDone, ...sent }
}

/** Starts the Kubos again, the receivers empty, and connects them. Far Kubos announce only the addresses of their relays. */
async function restart(kubos: readonly TestKubo[], { isFar, isTuned }: Case): Promise<void> {
  await Promise.all([source.stop(), first.kill(), second.kill()])
  const swarmOf = (kubo: TestKubo) => addressOf(isFar ? portOf(kubos.indexOf(kubo), 5) : kubo.swarm)
  const start = async (kubo: TestKubo) => {
    const file = join(kubo.folder, 'config')
    const config = JSON.parse(await readFile(file, 'utf8'))
    config.Addresses.Announce = [swarmOf(kubo)]
    config.Internal = isTuned ? { Bitswap: { MaxOutstandingBytesPerPeer: 8 << 20 } } : {}
    await writeFile(file, JSON.stringify(config))
    if (kubo !== source) await kubo.empty()
    await kubo.run()
  }
  await Promise.all(kubos.map(start))
  for (const [at, kubo] of kubos.entries())
    for (const other of kubos.slice(0, at)) await call(kubo, `swarm/connect?arg=${swarmOf(other)}/p2p/${other.id}`)
}

/** Both programs read the same variables. */
async function startPeer(system: string, machine: { at: number; kubos: readonly TestKubo[]; folder: string; isFar: boolean }) {
  const { at, kubos, folder, isFar } = machine
  const own = join(folder, String(at))
  const announced = (at: number) => addressOf(portOf(at, isFar ? 4 : 2))
  const env = {
    ...process.env,
    ...{ FLOTILLA_PATH: own, IPFS_CLUSTER_PATH: own, CLUSTER_SECRET: '07'.repeat(32), CLUSTER_PEERNAME: `peer-${at}` },
    CLUSTER_MDNSINTERVAL: '0s',
    CLUSTER_LISTENMULTIADDRESS: addressOf(portOf(at, 2)),
    CLUSTER_ANNOUNCEMULTIADDRESS: announced(at),
    CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: addressOf(portOf(at, 0)),
    CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: addressOf(portOf(at, 1)),
    CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: addressOf(portOf(at, 3)),
    CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubos[at]?.address,
    CLUSTER_IPFSPROXY_NODEMULTIADDRESS: kubos[at]?.address
  }
  const service = join(ipfsClusterFolder, 'ipfs-cluster-service')
  const isGo = system === 'ipfs-cluster'
  const [file, ...program]: Command = isGo ? [service] : [process.execPath, flotillaOf(system)]
  await promisify(execFile)(file, [...program, 'init', ...(isGo ? ['--consensus', 'raft'] : [])], { env })
  const { id } = JSON.parse(await readFile(join(folder, '0', 'identity.json'), 'utf8'))
  const words = at === 0 ? [] : ['--bootstrap', `${announced(0)}/p2p/${id}`]
  const daemon = new DaemonProcess([file, ...program, 'daemon', ...words], { env })
  await (isGo ? daemon.says('** IPFS Cluster is READY **') : daemon.logs('ready'))
  return { pid: daemon.pid, [Symbol.asyncDispose]: () => daemon.kill() }
}

/** Adds and pins files in the source, with Kubo's defaults. @returns the CIDs, that of a folder after those of its entries */
async function add(entries: readonly (readonly [path: string, bytes: Buffer])[]): Promise<string[]> {
  const form = new FormData()
  for (const [path, bytes] of entries) form.append('file', new Blob([bytes as Buffer<ArrayBuffer>]), encodeURIComponent(path))
  const lines = (await call(source, 'add?progress=false', form)).trim().split('\n')
  return lines.map(line => JSON.parse(line).Hash)
}

async function call(kubo: TestKubo, path: string, form?: FormData): Promise<string> {
  const { status, text } = await kubo.call(path, form)
  if (status !== 200) throw new Error(`${path}: ${text}`)
  return text
}

async function forwardedBytes(): Promise<number> {
  relay.signal('SIGUSR2')
  return Number((await relay.says(`report ${++reports}:`)).split(': ')[1])
}
