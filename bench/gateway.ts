/**
 * `npm run bench -- gateway`: the gateway through a holder and through a peer that holds nothing, beside nginx in front of the holder's Kubo, in
 * one run. All take turns, round after round; a ratio is the median of the rounds' ratios. The peer that holds nothing is the leader.
 *
 * Environment: KUBO_BIN; CASES, some of `site,throughput,first-byte,commits,carrier,failover` (default all); ROUNDS (default 5); SCALE, by which
 * the sizes and times are multiplied (default 1: about seven minutes, and 2.5 GB of disk); NODE_FLAGS for the peers, to profile them.
 */
import { spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { Agent, get } from 'node:http'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import Table from 'cli-table3'
import { inline } from '../test/support/cids.ts'
import { killOnExit } from '../test/support/kill-on-exit.ts'
import { findNginx, Nginx } from '../test/support/nginx.ts'
import { freePorts } from '../test/support/ports.ts'
import { carrierCosts } from './gateway-carrier.ts'
import { type GatewayPeer, type PinnedFile, pinFile, startGatewayCluster, termOf, verdict } from './gateway-cluster.ts'
import { siteReport } from './gateway-site.ts'
import { cpuMs, growthMiB, median, settled } from './processes.ts'

const wanted = process.env.CASES?.split(',') ?? ['site', 'throughput', 'first-byte', 'commits', 'carrier', 'failover']
const rounds = Number(process.env.ROUNDS ?? 5)
const scale = Number(process.env.SCALE ?? 1)
const downloads = 50
/** Pause between two pins whose commits are timed. */
const pinPauseMs = 10

const routes = ['Kubo', 'nginx', 'holder', 'non-holder'] as const
type Route = (typeof routes)[number]
/** For each route, a value of each round. */
type Values = Record<Route, number[]>
type Bars = Partial<Record<Route, { readonly least: number } | { readonly most: number }>>

// This case has a cluster of its own, with other settings.
if (wanted.includes('site')) console.log(await siteReport({ rounds, scale }))
if (wanted.every(name => name === 'site')) process.exit()

const program = findNginx()
if (program === undefined) throw new Error('nginx is not installed')
// The cache is off, because nginx has none here.
await using cluster = await startGatewayCluster([{ CLUSTER_GATEWAY_CACHEBYTES: '0' }, { CLUSTER_GATEWAY_CACHEBYTES: '0' }])
const [leader, holder, secondHolder] = cluster.peers
const [nginxPort] = await freePorts()
// Without temporary files, so that nginx too reads no faster than its client.
await using nginx = await Nginx.serve(program, () => [
  `upstream kubo { server 127.0.0.1:${holder.kubo.gateway}; keepalive 64; }`,
  `server { listen 127.0.0.1:${nginxPort}; keepalive_requests 1000000; location / { proxy_pass http://kubo; proxy_http_version 1.1;
    proxy_set_header Connection ""; proxy_set_header Host $http_host; proxy_max_temp_file_size 0; } }`
])
const ports = { Kubo: holder.kubo.gateway, nginx: nginxPort, holder: holder.port, 'non-holder': leader.port }
const processes = { Kubo: holder.kubo.pid, nginx: nginx.pid, "the holder's peer": holder.process.pid, 'the non-holder': leader.process.pid }
const table = new Table({ head: ['', ...routes, 'of nginx'], style: { head: [], border: [] } })
const lines: string[] = []

const file = await pinFile(Math.ceil(128 * scale) << 20, [holder])
await settled(Object.values(processes), 10_000)
if (wanted.includes('throughput')) await throughput()
if (wanted.includes('first-byte')) await firstByte()
if (wanted.includes('commits')) await commits()
if (table.length > 0) console.log(table.toString())
if (wanted.includes('carrier')) {
  const { carrier, libp2p } = await carrierCosts(Math.ceil(128 * scale))
  lines.push(`CPU ms a MiB of sender and receiver: the carrier ${carrier.toFixed(1)}, a stream of libp2p ${libp2p.toFixed(1)}`)
}
if (wanted.includes('failover')) await failover()
console.log(lines.join('\n'))

async function throughput(): Promise<void> {
  for (const route of routes) await load(route, { clients: 1, seconds: 2 * scale })
  const loads = await inTurns(route => load(route, { clients: 1, seconds: 2.5 * scale }))
  addRow('one download, MiB/s', pick(loads, 'perSecond'), 0, { holder: { least: 0.9 }, 'non-holder': { least: 0.6 } })
  addCpuRows(loads)
}

async function firstByte(): Promise<void> {
  const { cid } = await pinFile(10_000, [holder])
  const agent = new Agent({ keepAlive: true })
  const medianMs = async (route: Route, count = 400) => {
    const times: number[] = []
    while (times.length < count * scale) {
      const startMs = performance.now()
      const [response] = await once(get({ host: '127.0.0.1', port: ports[route], path: `/ipfs/${cid}`, agent }), 'response')
      times.push(performance.now() - startMs)
      if (response.statusCode !== 200) throw new Error(`${route} answers with status ${response.statusCode}`)
      await once(response.resume(), 'end')
    }
    return median(times)
  }
  // Node compiles a function fully only after some thousand calls.
  for (const route of ['holder', 'non-holder'] as const) await medianMs(route, 6_000)
  addRow('first byte of 10 kB, ms', await inTurns(route => medianMs(route)), 2, { holder: { most: 2 }, 'non-holder': { most: 2 } })
  agent.destroy()
}

async function commits(): Promise<void> {
  let pins = 0
  const timePins = async (seconds: number) => {
    const times: number[] = []
    for (const endMs = performance.now() + 1_000 * seconds; performance.now() < endMs; await sleep(pinPauseMs)) {
      const startMs = performance.now()
      await leader.client.pin(inline(`commit ${pins++}`), { replicationMin: 1, replicationMax: 1 })
      times.push(performance.now() - startMs)
    }
    return times
  }
  const firstTerm = await termOf(cluster)
  await timePins(3 * scale)
  const idle = await timePins(3 * scale)
  const loads = await inTurns(async route => {
    let times: number[] = []
    const seconds = (route === 'Kubo' ? 1 : 6) * scale
    const done = await load(route, { clients: downloads, seconds, beside: async () => void (times = await timePins(seconds)) })
    return { ...done, times }
  })
  // The rounds together, because one has too few commits for a 99th percentile.
  const quantiles = (part: number) =>
    mapValues(loads, all => [
      quantile(
        all.flatMap(({ times }) => times),
        part
      )
    ])
  addRow(`${downloads} downloads, MiB/s`, pick(loads, 'perSecond'), 0)
  addRow('  the slowest, as a part of the mean', pick(loads, 'fairness'), 2)
  addCpuRows(loads)
  addRow('  commit p50, ms', quantiles(0.5), 1)
  addRow('  commit p99, ms', quantiles(0.99), 1, { holder: { most: 2 }, 'non-holder': { most: 2 } })
  addRow(
    '  commits timed',
    mapValues(loads, all => [all.flatMap(({ times }) => times).length]),
    0
  )
  const elections = (await termOf(cluster)) - firstTerm
  lines.push(`commits without downloads: p50 ${quantile(idle, 0.5).toFixed(1)} ms, p99 ${quantile(idle, 0.99).toFixed(1)} ms`)
  lines.push(`elections beside ${downloads} downloads: ${elections} ${verdict(elections === 0)}`)
}

/** Last, because it kills a peer. */
async function failover(): Promise<void> {
  const holders = [holder, secondHolder] as const
  const large = await pinFile((Math.ceil(1_024 * scale) << 20) + 1, holders)
  await settled(
    holders.flatMap(({ kubo, process }) => [kubo.pid, process.pid]),
    20_000
  )
  const repoBytes = async (): Promise<number> => JSON.parse((await leader.kubo.call('repo/stat')).text).RepoSize
  const kills = { Kubo: ({ kubo }: GatewayPeer) => kubo.kill(), peer: ({ process }: GatewayPeer) => process.kill() }
  for (const [what, kill] of Object.entries(kills)) {
    const [bytesBefore, cpuBefore] = [await repoBytes(), holders.map(({ kubo }) => cpuMs([kubo.pid]))]
    let serving = holder
    let sha256 = ''
    const killServing = () => {
      const [first = 0, second = 0] = holders.map(({ kubo }, at) => cpuMs([kubo.pid]) - (cpuBefore[at] ?? 0))
      serving = first > second ? holder : secondHolder
      return kill(serving)
    }
    const grownMiB = await growthMiB(leader.process.pid, async () => (sha256 = await download(large, killServing)))
    const storedKiB = Math.round(((await repoBytes()) - bytesBefore) / 1_024)
    lines.push(
      `${large.bytes >> 20} MiB through the non-holder, the holder's ${what} killed midway: hash ${verdict(sha256 === large.sha256)}; ` +
        // Less than a block: the datastore writes its logs at any time.
        `its Kubo grew by ${storedKiB} KiB ${verdict(storedKiB < 256)}; its peer by ${grownMiB} MiB ${verdict(grownMiB <= 64)}`
    )
    if (what === 'Kubo') await serving.kubo.run()
    await sleep(3_000)
  }
}

/** @returns the SHA-256 of what the non-holder sends */
async function download({ cid, bytes }: PinnedFile, midway: () => Promise<void>): Promise<string> {
  const [response] = await once(get({ host: '127.0.0.1', port: leader.port, path: `/ipfs/${cid}` }), 'response')
  const hash = createHash('sha256')
  let receivedBytes = 0
  for await (const piece of response) {
    hash.update(piece)
    if (receivedBytes < bytes / 2 && receivedBytes + piece.length >= bytes / 2) await midway()
    receivedBytes += piece.length
  }
  return hash.digest('hex')
}

interface Load {
  readonly perSecond: number
  readonly fairness: number
  /** Of each of `processes`, in milliseconds a MiB. */
  readonly cpu: readonly number[]
}

/** Downloads the file again and again. @param options.beside runs while all clients download */
async function load(route: Route, options: { clients: number; seconds: number; beside?: () => Promise<void> }): Promise<Load> {
  const words = [join(import.meta.dirname, 'gateway-load.ts'), ports[route], `/ipfs/${file.cid}`, options.clients, options.seconds]
  const child = killOnExit(spawn(process.execPath, words.map(String), { stdio: ['ignore', 'pipe', 'inherit'] }))
  const output = createInterface(child.stdout)[Symbol.asyncIterator]()
  const readCpu = () => Object.values(processes).map(pid => cpuMs([pid]))
  await output.next()
  const before = readCpu()
  const beside = options.beside?.()
  const { value: line } = await output.next()
  const after = readCpu()
  await beside
  if (line === undefined) throw new Error(`the downloads through ${route} failed`)
  const { mebibytes, seconds } = JSON.parse(line) as { mebibytes: number[]; seconds: number }
  const total = mebibytes.reduce((sum, one) => sum + one, 0)
  return {
    perSecond: total / seconds,
    fairness: Math.min(...mebibytes) / (total / mebibytes.length),
    cpu: after.map((ms, at) => (ms - (before[at] ?? 0)) / total)
  }
}

async function inTurns<T>(measure: (route: Route) => Promise<T>): Promise<Record<Route, T[]>> {
  const results: Record<Route, T[]> = { Kubo: [], nginx: [], holder: [], 'non-holder': [] }
  for (let round = 0; round < rounds; round++) for (const route of routes) results[route].push(await measure(route))
  return results
}

function addCpuRows(loads: Record<Route, Load[]>): void {
  for (const [at, name] of Object.keys(processes).entries())
    addRow(
      `  CPU ms a MiB: ${name}`,
      mapValues(loads, all => all.map(({ cpu }) => cpu[at] ?? 0)),
      2
    )
}

function addRow(what: string, values: Values, digits: number, bars: Bars = {}): void {
  const ratios = routes.flatMap(route => {
    const bar = bars[route]
    if (bar === undefined) return []
    const ratio = median(values[route].map((value, round) => value / (values.nginx[round] ?? Number.NaN)))
    const [limit, holds] = 'least' in bar ? [`≥ ${bar.least}`, ratio >= bar.least] : [`≤ ${bar.most}`, ratio <= bar.most]
    return `${route} ${ratio.toFixed(2)} ${limit} ${verdict(holds)}`
  })
  table.push([what, ...routes.map(route => median(values[route]).toFixed(digits)), ratios.join('\n')])
}

function pick(loads: Record<Route, Load[]>, field: 'perSecond' | 'fairness'): Values {
  return mapValues(loads, all => all.map(one => one[field]))
}

function mapValues<T>(results: Record<Route, T[]>, convert: (all: T[]) => number[]): Values {
  return Object.fromEntries(routes.map(route => [route, convert(results[route])])) as Values
}

function quantile(values: readonly number[], part: number): number {
  return values.toSorted((a, b) => a - b)[Math.floor(values.length * part)] ?? Number.NaN
}
