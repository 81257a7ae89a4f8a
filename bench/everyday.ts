/**
 * `npm run bench -- everyday`, as root: what applications do all day at port 9095. They add a small file, read it, and remove it. Four
 * members keep two copies, and are called in turn, as by a balancer. Kubos are real, and have their default settings but for
 * `Datastore.HashOnRead` and no key cache. Pins by CID go to port 9094 of one member, are for every member, and return once they are agreed.
 *
 * Each cluster runs the cases twice. While it is `new`, it has taken only 300 uploads: V8 is still compiling the peers' code, and the
 * Kubos are creating the folders of their blocks. It is `warm` after 3,000 further uploads, and more would change nothing.
 *
 * The speed of a shared machine can halve within minutes. So all clusters run at once, each case is given to one right after the other, and
 * a ratio is the median of those of the rounds. The order changes with the round, because a cluster can slow down the one that follows it.
 *
 * Environment: SYSTEMS, separated by commas: ipfs-cluster, flotilla, release (the last one), kubo (one, alone), or the path of another
 * checkout; ROUNDS, each with new clusters (3); CASES, a regular expression for those after the first two; SCALE, which multiplies the
 * calls (1); TMPDIR (/var/tmp); KUBO_BIN.
 */
import { randomBytes } from 'node:crypto'
import { Agent, request } from 'node:http'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { inline } from '../test/support/cids.ts'
import { withoutIpfsCluster } from '../test/support/optional-programs.ts'
import { released, releasedProgram } from '../test/support/releases.ts'
import { until } from '../test/support/until.ts'
import { Member } from './links-member.ts'
import { Host, isolate } from './links-network.ts'
import { cpuMs, median, settled } from './processes.ts'

interface StoredFile {
  readonly cid: string
  readonly bytes: Buffer
}

interface Cluster {
  readonly system: string
  readonly members: readonly Member[]
  readonly agent: Agent
  /** What the cases of this pass have added. */
  readonly files: StoredFile[]
}

interface Load {
  readonly clients: number
  readonly calls: number
  readonly call: (cluster: Cluster, turn: number) => Promise<unknown>
}

interface Case extends Load {
  readonly name: string
  readonly rootsEach?: number
  /** The system that has no such call. */
  readonly notFor?: string
}

interface Pass {
  readonly state: 'new' | 'warm'
  readonly warmUpCalls: number
}

interface Result {
  readonly round: number
  readonly system: string
  readonly name: string
  readonly perSecond: number
  /** Processor time for one root, until all processes are idle again. */
  readonly peersMs: number
  readonly kubosMs: number
}

const memberCount = 4
const fileBytes = 8 << 10
const filesInOneCall = 2_000
const boundary = 'everyday'
const silenceMaxMs = 30_000
const unit = 100 * Number(process.env.SCALE ?? 1)
const chosenCases = new RegExp(process.env.CASES ?? '')
const rounds = Number(process.env.ROUNDS ?? 3)
const systems = process.env.SYSTEMS?.split(',') ?? [...(withoutIpfsCluster ? [] : ['ipfs-cluster']), 'flotilla', 'release', 'kubo']
// Before the network is gone, because the release may have to be installed.
const releaseFolder = systems.includes('release') ? resolve(await releasedProgram(released), '../..') : ''

await isolate()
const hosts: Host[] = []
while (hosts.length < memberCount * systems.length) hosts.push(await Host.open(hosts.length + 1, { mbit: 0, roundTripMs: 0 }))
const results: Result[] = []
for (let round = 1; round <= rounds; round++) {
  await using opened = new AsyncDisposableStack()
  const clusters = new Set<Cluster>()
  const order = orderOf(round)
  console.log(`round ${round} of ${rounds}: starting ${order.join(', ')}`)
  for (const [at, system] of order.entries()) {
    const members = await start(system === 'release' ? releaseFolder : system, hosts.slice(at * memberCount), opened)
    const agent = opened.adopt(new Agent({ keepAlive: true }), agent => agent.destroy())
    clusters.add({ system, members, agent, files: [] })
  }
  await runPass(round, clusters, { state: 'new', warmUpCalls: 3 * unit })
  await runPass(round, clusters, { state: 'warm', warmUpCalls: 30 * unit })
}
report()

/** The first system moves back by one place in each round, so that each of the others follows it in turn. */
function orderOf(round: number): readonly string[] {
  return systems.slice(1).toSpliced((round - 1) % systems.length, 0, ...systems.slice(0, 1))
}

async function start(system: string, free: readonly Host[], opened: AsyncDisposableStack): Promise<readonly Member[]> {
  const settings = { system, replication: 2, isInMemory: false, hasDefaultKubo: true, hashesOnRead: true }
  const members = free.slice(0, system === 'kubo' ? 1 : memberCount).map(host => opened.use(new Member(host, settings)))
  await Promise.all(members.map(member => member.init()))
  for (const [at, member] of members.entries()) await member.start(members.slice(0, at))
  if (system === 'kubo') return members
  const knowsAll = async (member: Member) => (await member.askPeer<unknown[]>('/monitor/metrics/freespace')).length === memberCount
  for (const member of members) await until('all members know each other', () => knowsAll(member), 120_000)
  await sleep(3_000)
  return members
}

async function runPass(round: number, clusters: Set<Cluster>, { state, warmUpCalls }: Pass): Promise<void> {
  console.log(`round ${round} of ${rounds}: ${state} clusters`)
  const measure = async (chosen: Case): Promise<void> => {
    if (!chosen.name.startsWith('add,') && !chosenCases.test(chosen.name)) return
    await forEach(clusters, async cluster => {
      if (cluster.system === chosen.notFor) return
      results.push({ round, system: cluster.system, name: `${chosen.name} | ${state}`, ...(await measured(cluster, chosen)) })
    })
  }

  await forEach(clusters, async cluster => {
    await inTurns(cluster, { clients: 8, calls: warmUpCalls, call: add })
    await settled(Object.values(pidsOf(cluster)).flat(), 60_000)
    cluster.files.length = 0
  })
  await measure({ name: 'add, 1 client', clients: 1, calls: unit, call: add })
  await measure({ name: 'add, 32 clients', clients: 32, calls: 6 * unit, call: add })
  // Without this, a member could read blocks that an upload has left there.
  await sleep(3_000)
  await forEach(clusters, ({ members }) => Promise.all(members.map(member => member.askKubo('repo/gc'))))
  await measure({ name: 'cat, 1 client', clients: 1, calls: memberCount * unit, call: catFrom(0) })
  await measure({ name: 'cat, 32 clients', clients: 32, calls: memberCount * 6 * unit, call: catFrom(unit) })
  await measure({ name: 'pin/rm, 1 client', clients: 1, calls: unit, call: removeFrom(0) })
  await measure({ name: 'pin/rm, 32 clients', clients: 32, calls: 6 * unit, call: removeFrom(unit) })
  // ipfs-cluster makes one folder of several files.
  await measure({ name: 'many files in one add', clients: 1, calls: 1, rootsEach: filesInOneCall, call: addMany, notFor: 'ipfs-cluster' })
  await measure({ name: 'pins by CID, 64 clients', clients: 64, calls: 30 * unit, call: pinInline(state), notFor: 'kubo' })
}

/** ipfs-cluster can stop answering under this load. It is then ended, and left out of the rest of the round. */
async function forEach(clusters: Set<Cluster>, act: (cluster: Cluster) => Promise<unknown>): Promise<void> {
  for (const cluster of clusters)
    try {
      await act(cluster)
    } catch (error) {
      if (cluster.system !== 'ipfs-cluster') throw error
      console.log(`the rest of this round of ipfs-cluster is left out: ${error}`)
      clusters.delete(cluster)
      await Promise.all(cluster.members.map(member => member.kill()))
    }
}

async function measured(cluster: Cluster, chosen: Case): Promise<Pick<Result, 'perSecond' | 'peersMs' | 'kubosMs'>> {
  const { peers, kubos } = pidsOf(cluster)
  const roots = chosen.calls * (chosen.rootsEach ?? 1)
  const [peersBefore, kubosBefore] = [cpuMs(peers), cpuMs(kubos)]
  const seconds = await inTurns(cluster, chosen)
  await settled([...peers, ...kubos], 60_000, { share: 0.3 })
  return { perSecond: roots / seconds, peersMs: (cpuMs(peers) - peersBefore) / roots, kubosMs: (cpuMs(kubos) - kubosBefore) / roots }
}

function pidsOf({ members }: Cluster): { readonly peers: readonly number[]; readonly kubos: readonly number[] } {
  return { peers: members.flatMap(({ peer }) => peer?.pid ?? []), kubos: members.flatMap(({ kubo }) => kubo?.pid ?? []) }
}

/** @returns the seconds that all calls took */
async function inTurns(cluster: Cluster, { clients, calls, call }: Load): Promise<number> {
  const startMs = performance.now()
  let next = 0
  const client = async (): Promise<void> => {
    while (next < calls) await call(cluster, next++)
  }
  await Promise.all(Array.from({ length: clients }, client))
  return (performance.now() - startMs) / 1_000
}

async function add(cluster: Cluster, turn: number): Promise<void> {
  const bytes = randomBytes(fileBytes)
  const answer = await callProxy(cluster, turn, 'add', formOf([bytes]))
  cluster.files.push({ cid: JSON.parse(String(answer).trim().split('\n').at(-1) ?? '').Hash, bytes })
}

async function addMany(cluster: Cluster): Promise<void> {
  const answer = await callProxy(cluster, 0, 'add', formOf(Array.from({ length: filesInOneCall }, () => randomBytes(fileBytes))))
  if (String(answer).trim().split('\n').length !== filesInOneCall) throw new Error(`not all files were added: ${answer.subarray(-200)}`)
}

/** Each file is read once at each member. */
function catFrom(first: number): Load['call'] {
  return async (cluster, turn) => {
    const { cid, bytes } = cluster.files[first + Math.floor(turn / memberCount)] as StoredFile // enough were added
    if (!bytes.equals(await callProxy(cluster, turn, `cat?arg=${cid}`))) throw new Error(`${cid} has other bytes`)
  }
}

function removeFrom(first: number): Load['call'] {
  return (cluster, turn) => callProxy(cluster, turn, `pin/rm?arg=${cluster.files[first + turn]?.cid}`)
}

function pinInline(label: string): Load['call'] {
  return ({ members, agent }, turn) => {
    const path = `/pins/${inline(`${label} ${turn}`)}?replication-min=-1&replication-max=-1`
    return post(agent, { host: (members[0] as Member).host.controlAddress, port: 9094, path })
  }
}

function callProxy({ members, agent }: Cluster, turn: number, path: string, form?: Buffer): Promise<Buffer> {
  const { host, peer } = members[turn % members.length] as Member
  return post(agent, { host: host.controlAddress, port: peer ? 9095 : 5001, path: `/api/v0/${path}` }, form)
}

function formOf(files: readonly Buffer[]): Buffer {
  const headOf = (at: number) => Buffer.from(`--${boundary}\r\nContent-Disposition: form-data; name="file"; filename="file-${at}"\r\n\r\n`)
  return Buffer.concat([...files.flatMap((bytes, at) => [headOf(at), bytes, Buffer.from('\r\n')]), Buffer.from(`--${boundary}--\r\n`)])
}

function post(
  agent: Agent,
  target: { readonly host: string; readonly port: number; readonly path: string },
  form?: Buffer
): Promise<Buffer> {
  const headers = form && { 'content-type': `multipart/form-data; boundary=${boundary}` }
  return new Promise((resolve, reject) => {
    const options = { ...target, agent, method: 'POST', headers, timeout: silenceMaxMs }
    const sent = request(options, async response => {
      const body = Buffer.concat(await response.toArray())
      if (response.statusCode === 200) resolve(body)
      else reject(new Error(`${target.path}: ${body}`))
    })
    sent.on('timeout', () => sent.destroy(new Error(`${target.path} got no answer`)))
    sent.on('error', reject).end(form)
  })
}

/** Medians of the rounds. */
function report(): void {
  console.log(
    'case | cluster | system | roots a second | of ipfs-cluster | of the release | each round | CPU ms of the peers | of the Kubos'
  )
  for (const [name, ofCase] of Map.groupBy(results, result => result.name))
    for (const [system, ofSystem] of Map.groupBy(ofCase, result => result.system)) {
      const medianOf = (key: 'perSecond' | 'peersMs' | 'kubosMs'): number => median(ofSystem.map(result => result[key]))
      const ratios = ['ipfs-cluster', 'release'].map(other =>
        ratioText(
          ofSystem,
          ofCase.filter(result => result.system === other)
        )
      )
      const each = ofSystem.map(({ perSecond }) => perSecond.toFixed(0)).join(' ')
      const costs = [medianOf('peersMs').toFixed(1), medianOf('kubosMs').toFixed(1)]
      console.log([name, system, medianOf('perSecond').toFixed(0), ...ratios, each, ...costs].join(' | '))
    }
}

function ratioText(own: readonly Result[], others: readonly Result[]): string {
  const ratios = own.flatMap(({ round, perSecond }) =>
    others.filter(other => other.round === round).map(other => perSecond / other.perSecond)
  )
  return ratios.length > 0 ? median(ratios).toFixed(2) : ''
}
