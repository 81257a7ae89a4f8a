/**
 * The case `site` of `npm run bench -- gateway`: requests a second for 200 files of 10 kB, by domain and with `pinned_only`, beside the holder's Kubo.
 * The load comes from wrk, because a client in Node would take more processor time than the gateway.
 */
import { execFile, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { promisify } from 'node:util'
import Table from 'cli-table3'
import { parseCid } from '../src/text/codec.ts'
import type { Cid } from '../src/types.ts'
import { until } from '../test/support/until.ts'
import { type GatewayPeer, pinFile, startGatewayCluster, termOf, verdict } from './gateway-cluster.ts'
import { cpuMs, growthMiB, median, memoryMiB, settled } from './processes.ts'

interface Route {
  readonly name: string
  readonly port: number
  /** The process that serves the port. */
  readonly pid: number
  /** The lowest acceptable rate, as a multiple of Kubo's. */
  readonly least?: number
}

interface Load {
  readonly host?: string
  /** Each request appends a random number below `paths`. */
  readonly prefix: string
  readonly paths: number
  readonly seconds: number
  readonly connections?: number
}

const domain = 'site.example'
const files = 200
const growthMiBMax = 64 + 32

export async function siteReport({ rounds, scale }: { readonly rounds: number; readonly scale: number }): Promise<string> {
  if (spawnSync('wrk', ['--version']).error) return 'the case "site" is skipped: it needs wrk'
  const pinnedOnly = { CLUSTER_GATEWAY_PINNEDONLY: 'true' }
  await using cluster = await startGatewayCluster([pinnedOnly, pinnedOnly, { ...pinnedOnly, CLUSTER_GATEWAY_CACHEBYTES: '0' }])
  const [leader, holder, uncached] = cluster.peers
  const root = await publishSite([holder, uncached])
  const medium = await pinFile(100_000, [holder, uncached])
  const large = await pinFile(32 << 20, [holder, uncached])
  const kubo: Route = { name: "the holder's Kubo, by CID", port: uncached.kubo.gateway, pid: uncached.kubo.pid }
  const routes: readonly Route[] = [
    kubo,
    { name: 'holder', port: holder.port, pid: holder.process.pid, least: 3 },
    { name: 'non-holder (the leader)', port: leader.port, pid: leader.process.pid, least: 3 },
    { name: 'holder, cache off', port: uncached.port, pid: uncached.process.pid, least: 0.5 }
  ]
  const seconds = Math.ceil(2 * scale)
  const visit = (route: Route, seconds: number) =>
    load(route, { paths: files, seconds, ...(route === kubo ? { prefix: `/ipfs/${root}/` } : { host: domain, prefix: '/' }) })
  await settled(
    routes.map(({ pid }) => pid),
    5_000
  )
  const [firstTerm, idleMiB] = [await termOf(cluster), memoryMiB(leader.process.pid)]

  const visits = new Map(routes.map(route => [route, [] as Result[]]))
  const siteMiB = await growthMiB(leader.process.pid, async () => {
    // Node compiles a function fully only after some thousand calls.
    for (const route of routes) await visit(route, route === kubo ? 1 : 3 * seconds)
    for (let round = 0; round < rounds; round++) for (const [route, results] of visits) results.push(await visit(route, seconds))
  })
  // Each query is an entry of its own, so this is twice the size of the cache.
  await load({ port: leader.port, pid: leader.process.pid }, { prefix: `/ipfs/${medium.cid}?`, paths: 1_200, seconds: 5 * seconds })
  const overfullMiB = memoryMiB(leader.process.pid, 'VmHWM') - idleMiB

  const table = new Table({
    head: ['', 'requests/s', 'of Kubo', 'CPU µs a request', 'one download, MiB/s'],
    style: { head: [], border: [] }
  })
  for (const [route, results] of visits) {
    const ratio = median(results.map(({ perSecond }, round) => perSecond / (visits.get(kubo)?.[round]?.perSecond ?? Number.NaN)))
    const bar = route.least === undefined ? '' : ` ≥ ${route.least} ${verdict(ratio >= route.least)}`
    const medianOf = (field: keyof Result) => median(results.map(result => result[field])).toFixed(0)
    const download = await load(route, { prefix: `/ipfs/${large.cid}?`, paths: 1, seconds, connections: 1 })
    table.push([route.name, medianOf('perSecond'), ratio.toFixed(2) + bar, medianOf('cpuMicros'), download.mebibytesPerSecond.toFixed(0)])
  }
  const elections = (await termOf(cluster)) - firstTerm
  return [
    table.toString(),
    `elections: ${elections} ${verdict(elections === 0)}`,
    `the leader's memory grew by ${siteMiB} MiB for the site ${verdict(siteMiB <= growthMiBMax)}, ` +
      `and by ${overfullMiB} MiB for twice the size of the cache ${verdict(overfullMiB <= growthMiBMax)}`
  ].join('\n')
}

/** Adds the site to the Kubos of `holders`, and gives it a name that exactly those hold. */
async function publishSite(holders: readonly [GatewayPeer, GatewayPeer]): Promise<Cid> {
  const body = new FormData()
  for (let number = 0; number < files; number++) body.append('file', new Blob([randomBytes(5_000).toString('hex')]), `${number}.js`)
  const add = async ({ kubo }: GatewayPeer) => {
    const response = await fetch(`${kubo.url}/api/v0/add?pin=false&cid-version=1&wrap-with-directory=true`, { method: 'POST', body })
    return parseCid(JSON.parse((await response.text()).trim().split('\n').at(-1) ?? '').Hash)
  }
  const [root] = await Promise.all([add(holders[0]), add(holders[1])])
  const [{ client }] = holders
  const userAllocations = await Promise.all(holders.map(async ({ client }) => (await client.id()).id))
  const copies = { replicationMin: holders.length, replicationMax: holders.length }
  await until('the holders can take pins', () => client.pin(root, { ...copies, userAllocations }).catch(() => undefined))
  await Array.fromAsync(client.setName('site', root, { ...copies, domains: [domain] }))
  return root
}

interface Result {
  readonly perSecond: number
  readonly mebibytesPerSecond: number
  /** Processor time of the serving process for one request. */
  readonly cpuMicros: number
}

async function load(
  { port, pid }: Pick<Route, 'port' | 'pid'>,
  { host = '127.0.0.1', prefix, paths, seconds, connections = 32 }: Load
): Promise<Result> {
  const options = ['-t1', `-c${connections}`, `-d${seconds}s`, '-s', join(import.meta.dirname, 'gateway-site.lua')]
  const beforeMs = cpuMs([pid])
  const { stdout } = await promisify(execFile)('wrk', [...options, `http://127.0.0.1:${port}`, host, prefix, String(paths)])
  const [requests = 0, bytes = 0, micros = 0, errors] = (stdout.trim().split('\n').at(-1) ?? '').split(' ').map(Number)
  if (errors !== 0) throw new Error(`requests have failed:\n${stdout}`)
  return {
    perSecond: (requests / micros) * 1e6,
    mebibytesPerSecond: (bytes / 2 ** 20 / micros) * 1e6,
    cpuMicros: (1_000 * (cpuMs([pid]) - beforeMs)) / requests
  }
}
