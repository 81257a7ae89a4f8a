/**
 * `npm run bench -- transfers`, as root: what the HTTP layer of a peer costs, at port 9095 and at the gateway. Three members keep two copies.
 * The first one takes all uploads and holds them, so the third one relays each read. Kubos are real, and have their blocks in memory, so
 * that no disk hides the cost. It needs curl.
 *
 * All clusters run at once, and get each case one right after the other, in an order that changes with the round. A ratio is the median of
 * those of the rounds. The first round only warms the peers up.
 *
 * Environment: SYSTEMS, separated by commas: flotilla, or the path of another checkout. The last one is the base of the ratios; ROUNDS (3);
 * CASES, a regular expression; KUBO_BIN.
 */
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { Agent, FormData, request } from 'undici'
import { until } from '../test/support/until.ts'
import { Member } from './links-member.ts'
import { Host, isolate } from './links-network.ts'
import { cpuMs, median, settled } from './processes.ts'

interface Cluster {
  readonly system: string
  readonly members: readonly [holder: Member, otherHolder: Member, relay: Member]
  /** The uploads of this round. */
  site: string
  large: string
}

interface Case {
  readonly name: string
  readonly run: (cluster: Cluster) => Promise<unknown>
}

const siteFiles = 1_000
const smallBytes = 8 << 10
const largeBytes = 200 << 20
const rounds = Number(process.env.ROUNDS ?? 3)
const systems = process.env.SYSTEMS?.split(',') ?? ['flotilla']
const chosenCases = new RegExp(process.env.CASES ?? '')
const dispatcher = new Agent()

const rpc = (member: Member, path: string): string => `http://${member.host.controlAddress}:9095/api/v0/${path}`
const gateway = (member: Member, path: string): string => `http://${member.host.controlAddress}:9098/ipfs/${path}`
const cases: readonly Case[] = [
  { name: 'upload of 200 MiB', run: uploadLarge },
  ...[1, 32].flatMap((clients): Case[] => [
    { name: `version, ${clients} at once`, run: ({ members }) => inTurns(clients, 2 * siteFiles, () => read(rpc(members[0], 'version'))) },
    {
      name: `cat of 8 KiB, ${clients} at once`,
      run: ({ members, site }) => inTurns(clients, siteFiles, turn => read(rpc(members[0], `cat?arg=${site}/${turn}`)))
    }
  ]),
  { name: 'download of 200 MiB', run: ({ members, large }) => download('POST', rpc(members[0], `cat?arg=${large}`)) },
  { name: 'the same, relayed', run: ({ members, large }) => download('POST', rpc(members[2], `cat?arg=${large}`)) },
  ...([0, 2] as const).flatMap((at): Case[] => [
    {
      name: `files of a site, 6 at once${at === 0 ? '' : ', relayed'}`,
      run: ({ members, site }) => inTurns(6, siteFiles, turn => read(gateway(members[at], `${site}/${turn}`), 'GET'))
    },
    {
      name: `200 MiB at the gateway${at === 0 ? '' : ', relayed'}`,
      run: ({ members, large }) => download('GET', gateway(members[at], large))
    }
  ])
]

process.env.CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS = '/ip4/0.0.0.0/tcp/9098'
await isolate()
const largeFile = join(tmpdir(), 'large')
await using opened = new AsyncDisposableStack()
opened.defer(() => dispatcher.destroy())
const clusters: Cluster[] = []
for (const [at, system] of systems.entries()) clusters.push(await start(system, 3 * at + 1))
const results: { round: number; system: string; name: string; ms: number; peersMs: number }[] = []
for (let round = 0; round <= rounds; round++) {
  console.log(`round ${round} of ${rounds}`)
  await writeFile(largeFile, randomBytes(largeBytes))
  for (const cluster of clusters) await uploadSite(cluster)
  // The downloads need the upload.
  for (const { name, run } of cases.filter(({ name, run }) => run === uploadLarge || chosenCases.test(name)))
    for (const cluster of round % 2 === 0 ? clusters : clusters.toReversed()) {
      const daemons = clusters.flatMap(({ members }) => members.flatMap(({ daemons }) => daemons.flatMap(({ pid }) => pid ?? [])))
      await settled(daemons, 30_000, { intervalMs: 200 })
      const peers = cluster.members.flatMap(({ peer }) => peer?.pid ?? [])
      const [startMs, peersBefore] = [performance.now(), cpuMs(peers)]
      await run(cluster)
      if (round > 0)
        results.push({ round, system: cluster.system, name, ms: performance.now() - startMs, peersMs: cpuMs(peers) - peersBefore })
    }
}
report()

async function start(system: string, firstHost: number): Promise<Cluster> {
  const open = async (at: number): Promise<Member> =>
    opened.use(new Member(await Host.open(firstHost + at, { mbit: 0, roundTripMs: 0 }), { system, replication: 2, isInMemory: true }))
  const members = [await open(0), await open(1), await open(2)] as const
  await Promise.all(members.map(member => member.init()))
  for (const [at, member] of members.entries()) await member.start(members.slice(0, at))
  const knowsAll = async (member: Member) => (await member.askPeer<unknown[]>('/monitor/metrics/freespace')).length === members.length
  for (const member of members) await until('all members know each other', () => knowsAll(member), 120_000)
  return { system, members, site: '', large: '' }
}

function addUrlOf({ members: [holder, otherHolder] }: Cluster): string {
  return rpc(holder, `add?progress=false&user-allocations=${holder.peerId},${otherHolder.peerId}`)
}

async function uploadSite(cluster: Cluster): Promise<void> {
  const body = new FormData()
  for (let number = 0; number < siteFiles; number++) body.append('file', new Blob([randomBytes(smallBytes)]), `${number}`)
  const answer = await request(`${addUrlOf(cluster)}&wrap-with-directory=true`, { method: 'POST', body, dispatcher })
  cluster.site = rootIn(await answer.body.text())
}

async function uploadLarge(cluster: Cluster): Promise<void> {
  cluster.large = rootIn(await output('curl', '-sS', '-F', `file=@${largeFile}`, addUrlOf(cluster)))
}

function rootIn(answer: string): string {
  const { Hash } = JSON.parse(answer.trim().split('\n').at(-1) ?? '')
  if (Hash === undefined) throw new Error(`the upload has failed: ${answer.slice(-300)}`)
  return Hash
}

async function download(method: string, url: string): Promise<void> {
  const bytes = await output('sh', '-c', 'curl -sS --fail -X "$0" "$1" | wc -c', method, url)
  if (Number(bytes) !== largeBytes) throw new Error(`${url} has ${bytes} bytes`)
}

async function output(program: string, ...words: readonly string[]): Promise<string> {
  return (await promisify(execFile)(program, words)).stdout
}

async function read(url: string, method: 'GET' | 'POST' = 'POST'): Promise<void> {
  const { statusCode, body } = await request(url, { method, dispatcher })
  const text = await body.text()
  if (statusCode !== 200) throw new Error(`${url}: ${text}`)
}

async function inTurns(clients: number, calls: number, call: (turn: number) => Promise<void>): Promise<void> {
  let next = 0
  const client = async (): Promise<void> => {
    while (next < calls) await call(next++)
  }
  await Promise.all(Array.from({ length: clients }, client))
}

function report(): void {
  console.log(`case | system | ms | of the time of ${systems.at(-1)} | each round | CPU ms of the peers`)
  for (const [name, ofCase] of Map.groupBy(results, result => result.name))
    for (const system of systems) {
      const own = ofCase.filter(result => result.system === system)
      const base = ofCase.filter(result => result.system === systems.at(-1))
      const ratios = own.map(({ ms }, at) => ms / (base[at]?.ms ?? Number.NaN))
      const [ms, peersMs] = [median(own.map(({ ms }) => ms)), median(own.map(({ peersMs }) => peersMs))]
      console.log(
        [name, system, ms.toFixed(0), median(ratios).toFixed(2), ratios.map(ratio => ratio.toFixed(2)).join(' '), peersMs].join(' | ')
      )
    }
}
