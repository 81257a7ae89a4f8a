/**
 * `npm run bench -- one-client [COMMIT]`: what a pin costs when one client pins one CID after another, beside ipfs-cluster and an earlier
 * commit. Each system has three peers and three Kubos with the same settings. They take turns, and a turn lasts until the Kubos have caught up.
 *
 * Environment: KUBO_BIN; TABLE, `rates` (default) or `counts`; PORTS (default rest,proxy); ROUNDS (default 3); PINS a turn (default 200);
 * WARM_PINS (default 1200).
 */
import { execFileSync } from 'node:child_process'
import { connect } from 'node:net'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import { socketAddressOf, urlOf } from '../src/text/address.ts'
import { DaemonProcess } from '../test/support/daemon-process.ts'
import { Machines } from '../test/support/go-cluster.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { withoutIpfsCluster } from '../test/support/optional-programs.ts'
import { checkout } from '../test/support/releases.ts'
import { contextSwitches, cpuMs, median, settled } from './processes.ts'
import { pidIn, pins } from './systems.ts'

const ports = (process.env.PORTS ?? 'rest,proxy').split(',')
const rounds = Number(process.env.ROUNDS ?? 3)
const pinsPerTurn = Number(process.env.PINS ?? 200)
const warmPins = Number(process.env.WARM_PINS ?? 1_200)

interface Member {
  readonly rest: string
  readonly proxy: string
  readonly pid: number
  readonly kuboPid: number
}

interface System {
  readonly name: string
  /** The leader comes first. */
  members(): Promise<readonly Member[]>
}

interface Flotilla extends System {
  readonly folder: string
  readonly cluster: LocalCluster
}

interface Case {
  readonly name: string
  readonly member: number
  readonly port: 'rest' | 'proxy'
  readonly path: string
}

type Figures = Readonly<Record<string, number>>

const rest: Case = { name: 'REST', member: 0, port: 'rest', path: '/pins/{cid}' }
/** ipfs-cluster answers at the commit, with or without `flotilla-wait`. */
const proxy: Case = { name: 'IPFS proxy', member: 0, port: 'proxy', path: '/api/v0/pin/add?arg={cid}' }
const cases: readonly Case[] = [
  rest,
  { ...rest, name: 'REST, not at the leader', member: 1 },
  { ...proxy, name: 'IPFS proxy, `committed`', path: `${proxy.path}&flotilla-wait=committed` },
  proxy
].filter(({ port }) => ports.includes(port))

const [commit] = process.argv.slice(2)
await using opened = new AsyncDisposableStack()
const earlier = commit === undefined ? [] : [await startFlotilla(commit, opened.use(await checkout(commit, { withTools: true })).folder)]
const versions = [...earlier, await startFlotilla('this checkout', join(import.meta.dirname, '..'))]
if (process.env.TABLE === 'counts') await printCounts()
else {
  if (withoutIpfsCluster) console.log(withoutIpfsCluster)
  await printRates(withoutIpfsCluster ? versions : [await startIpfsCluster(), ...versions])
}

async function startFlotilla(name: string, folder: string): Promise<Flotilla> {
  execFileSync(process.execPath, ['cli/bundle.js'], { cwd: folder })
  const cluster = opened.use(await LocalCluster.start({ program: join(folder, 'cli/bin.js') }))
  const member = async (number: number): Promise<Member> => {
    const { rest, door, kuboDir } = cluster.peer(number)
    return { rest, proxy: urlOf(socketAddressOf(door)), pid: await cluster.pidOf(number), kuboPid: pidIn(join(kuboDir, 'pid')) }
  }
  const members = async (): Promise<readonly Member[]> => {
    const leader = await cluster.leader()
    return Promise.all([0, 1, 2].map(offset => member((leader + offset) % 3)))
  }
  return { name, folder, cluster, members }
}

/** The peer that has founded the cluster leads it. */
async function startIpfsCluster(): Promise<System> {
  const machines = opened.use(await Machines.open('raft'))
  await machines.startKubos()
  const { daemons } = opened.use(await machines.startIpfsCluster())
  const members = machines.all.map(({ rest, proxy, kubo }, number) => ({
    rest: urlOf(socketAddressOf(rest)),
    proxy: urlOf(socketAddressOf(proxy)),
    pid: daemons[number]?.pid ?? 0,
    kuboPid: kubo.pid
  }))
  return { name: 'ipfs-cluster', members: async () => members }
}

async function turn(system: System, { member, port, path }: Case, { count = pinsPerTurn, clients = 1 } = {}): Promise<Figures> {
  const members = await system.members()
  const [peers, kubos] = [members.map(({ pid }) => pid), members.map(({ kuboPid }) => kuboPid)]
  const read = (): Figures => ({ peersMs: cpuMs(peers), kubosMs: cpuMs(kubos), switches: contextSwitches(peers) })
  const before = read()
  const { perSecond, done } = await pins('one', members[member]?.[port] ?? '', { clients, path, count })
  if (done < count) throw new Error(`${system.name} has made only ${done} of ${count} pins`)
  await settled([...peers, ...kubos], 60_000, { intervalMs: 150 })
  return { perSecond, ...perPin(before, read(), count) }
}

function perPin(before: Figures, after: Figures, count: number): Figures {
  return Object.fromEntries(Object.entries(after).map(([name, value]) => [name, (value - (before[name] ?? 0)) / count]))
}

/** Prints medians of the rounds. Rates are also given relative to the first system. */
async function printRates(systems: readonly System[]): Promise<void> {
  // V8 optimizes a function only after hundreds of calls.
  for (const version of versions)
    for (const one of cases) await turn(version, one, { count: Math.ceil(warmPins / cases.length), clients: 3 })
  printHead(['call', 'system', 'pins/s', 'ratio (range)', 'CPU of the peers, ms', 'CPU of the Kubos, ms', 'context switches'])
  for (const one of cases) {
    const results = systems.map(system => ({ system, turns: [] as Figures[] }))
    for (let round = 0; round < rounds; round++) for (const { system, turns } of results) turns.push(await turn(system, one))
    for (const { system, turns } of results) {
      const of = (name: string, digits: number): string => median(turns.map(figures => Number(figures[name]))).toFixed(digits)
      const ratios = turns.map(({ perSecond }, round) => Number(perSecond) / Number(results[0]?.turns[round]?.perSecond))
      const ratio = `${median(ratios).toFixed(2)} (${Math.min(...ratios).toFixed(2)}–${Math.max(...ratios).toFixed(2)})`
      printRow([one.name, system.name, of('perSecond', 0), ratio, of('peersMs', 1), of('kubosMs', 1), of('switches', 0)])
    }
  }
}

async function printCounts(): Promise<void> {
  const columns = new Map<string, Figures>()
  for (const version of versions) {
    await using _daemons = await restartCounting(version)
    await turn(version, rest)
    for (const one of [rest, proxy]) {
      const before = await countsOf(version)
      await turn(version, one)
      columns.set(`${one.name}, ${version.name}`, perPin(before, await countsOf(version), pinsPerTurn))
    }
  }
  printHead(['per pin, three peers together', ...columns.keys()])
  const all = [...columns.values()]
  for (const name of new Set(all.flatMap(Object.keys).sort())) {
    const values = all.map(figures => figures[name] ?? 0)
    if (Math.max(...values) >= 0.05) printRow([name, ...values.map(value => value.toFixed(1))])
  }
}

/** Replaces the peers by ones that count. Those are slower, so they give no rates. */
async function restartCounting({ cluster, folder }: Flotilla): Promise<AsyncDisposable> {
  await using started = new AsyncDisposableStack()
  await Promise.all(cluster.peers.map((_, number) => cluster.terminate(number)))
  const command = [process.execPath, join(import.meta.dirname, 'counting-daemon.ts'), folder] as const
  const daemons = cluster.peers.map(({ dir }) => started.use(new DaemonProcess(command, { env: { ...process.env, FLOTILLA_PATH: dir } })))
  for (const daemon of daemons) await daemon.logs('ready')
  const pids = daemons.map(({ pid }) => pid)
  await settled(pids, 60_000)
  return started.move()
}

async function countsOf({ cluster }: Flotilla): Promise<Figures> {
  const sums: Record<string, number> = {}
  for (const { dir } of cluster.peers) {
    const counts = (await json(connect(join(dir, 'counts')))) as Figures
    for (const [name, count] of Object.entries(counts)) sums[name] = (sums[name] ?? 0) + count
  }
  return sums
}

function printHead(titles: readonly string[]): void {
  console.log()
  printRow(titles)
  console.log(`|${'---|'.repeat(titles.length)}`)
}

function printRow(cells: readonly string[]): void {
  console.log(`| ${cells.join(' | ')} |`)
}
