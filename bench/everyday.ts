/**
 * `npm run bench -- everyday`, as root: what applications do all day at port 9095. They add a small file, read it, and remove it. Four
 * members keep two copies, and are called in turn, as by a balancer. Kubos are real, and have their default settings but for
 * `Datastore.HashOnRead`. Pins by CID go to port 9094 of one member, are for every member, and return once they are agreed.
 *
 * Each cluster runs the cases twice. While it is `new`, it has taken only 300 uploads: V8 is still compiling the peers' code, and the
 * Kubos are creating the folders of their blocks. It is `warm` after 3,000 further uploads, and more would change nothing.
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

interface Load {
  readonly clients: number
  readonly calls: number
  readonly rootsEach?: number
}

interface Pass {
  readonly state: 'new' | 'warm'
  readonly warmUpCalls: number
}

interface Result {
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
while (hosts.length < memberCount) hosts.push(await Host.open(hosts.length + 1, { mbit: 0, roundTripMs: 0 }))
const results: Result[] = []
for (let round = 1; round <= rounds; round++)
  for (const system of systems) {
    console.log(`round ${round} of ${rounds}: ${system}`)
    await using opened = new AsyncDisposableStack()
    const members = await start(system === 'release' ? releaseFolder : system, opened)
    try {
      await runCases(system, members, { state: 'new', warmUpCalls: 3 * unit })
      await runCases(system, members, { state: 'warm', warmUpCalls: 30 * unit })
    } catch (error) {
      // ipfs-cluster can stop answering under this load.
      if (system !== 'ipfs-cluster') throw error
      console.log(`the rest of this round of ipfs-cluster is left out: ${error}`)
    }
  }
report()

async function start(system: string, opened: AsyncDisposableStack): Promise<readonly Member[]> {
  const settings = { system, replication: 2, isInMemory: false, hasDefaultKubo: true, hashesOnRead: true }
  const members = hosts.slice(0, system === 'kubo' ? 1 : memberCount).map(host => opened.use(new Member(host, settings)))
  await Promise.all(members.map(member => member.init()))
  for (const [at, member] of members.entries()) await member.start(members.slice(0, at))
  if (system === 'kubo') return members
  const knowsAll = async (member: Member) => (await member.askPeer<unknown[]>('/monitor/metrics/freespace')).length === memberCount
  for (const member of members) await until('all members know each other', () => knowsAll(member), 120_000)
  await sleep(3_000)
  return members
}

async function runCases(system: string, members: readonly Member[], { state, warmUpCalls }: Pass): Promise<void> {
  const peers = members.flatMap(({ peer }) => peer?.pid ?? [])
  const kubos = members.flatMap(({ kubo }) => kubo?.pid ?? [])
  const agent = new Agent({ keepAlive: true })
  const files: StoredFile[] = []
  const call = (turn: number, path: string, form?: Buffer): Promise<Buffer> => {
    const { host, peer } = members[turn % members.length] as Member
    return post(agent, { host: host.controlAddress, port: peer ? 9095 : 5001, path: `/api/v0/${path}` }, form)
  }

  const add = async (turn: number): Promise<void> => {
    const bytes = randomBytes(fileBytes)
    const answer = await call(turn, 'add', formOf([bytes]))
    files.push({ cid: JSON.parse(String(answer).trim().split('\n').at(-1) ?? '').Hash, bytes })
  }
  const removeFrom = (first: number) => (turn: number) => call(turn, `pin/rm?arg=${files[first + turn]?.cid}`)
  const pinInline = (turn: number): Promise<Buffer> => {
    const path = `/pins/${inline(`${state} ${turn}`)}?replication-min=-1&replication-max=-1`
    return post(agent, { host: (members[0] as Member).host.controlAddress, port: 9094, path })
  }
  const addMany = async (): Promise<void> => {
    const answer = await call(0, 'add', formOf(Array.from({ length: filesInOneCall }, () => randomBytes(fileBytes))))
    if (String(answer).trim().split('\n').length !== filesInOneCall) throw new Error(`not all files were added: ${answer.subarray(-200)}`)
  }
  /** Each file is read once at each member. */
  const catFrom = (first: number) => async (turn: number) => {
    const { cid, bytes } = files[first + Math.floor(turn / memberCount)] as StoredFile // enough were added
    if (!bytes.equals(await call(turn, `cat?arg=${cid}`))) throw new Error(`${cid} has other bytes`)
  }
  const measure = async (name: string, { clients, calls, rootsEach = 1 }: Load, one: (turn: number) => Promise<unknown>): Promise<void> => {
    if (!name.startsWith('add,') && !chosenCases.test(name)) return
    const roots = calls * rootsEach
    const [peersBefore, kubosBefore] = [cpuMs(peers), cpuMs(kubos)]
    const seconds = await inTurns(clients, calls, one)
    await settled([...peers, ...kubos], 60_000, { share: 0.3 })
    const costs = { peersMs: (cpuMs(peers) - peersBefore) / roots, kubosMs: (cpuMs(kubos) - kubosBefore) / roots }
    results.push({ system, name: `${name} | ${state}`, perSecond: roots / seconds, ...costs })
  }

  await inTurns(8, warmUpCalls, add)
  await settled([...peers, ...kubos], 60_000)
  files.length = 0
  await measure('add, 1 client', { clients: 1, calls: unit }, add)
  await measure('add, 32 clients', { clients: 32, calls: 6 * unit }, add)
  // Without this, a member could read blocks that an upload has left there.
  await sleep(3_000)
  for (const member of members) await member.askKubo('repo/gc')
  await measure('cat, 1 client', { clients: 1, calls: memberCount * unit }, catFrom(0))
  await measure('cat, 32 clients', { clients: 32, calls: memberCount * 6 * unit }, catFrom(unit))
  await measure('pin/rm, 1 client', { clients: 1, calls: unit }, removeFrom(0))
  await measure('pin/rm, 32 clients', { clients: 32, calls: 6 * unit }, removeFrom(unit))
  // ipfs-cluster makes one folder of several files.
  if (system !== 'ipfs-cluster') await measure('many files in one add', { clients: 1, calls: 1, rootsEach: filesInOneCall }, addMany)
  if (system !== 'kubo') await measure('pins by CID, 64 clients', { clients: 64, calls: 30 * unit }, pinInline)
  agent.destroy()
}

/** @returns the seconds that all calls took */
async function inTurns(clients: number, calls: number, one: (turn: number) => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  let next = 0
  const client = async (): Promise<void> => {
    while (next < calls) await one(next++)
  }
  await Promise.all(Array.from({ length: clients }, client))
  return (performance.now() - startMs) / 1_000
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
  for (const [name, ofCase] of Map.groupBy(results, result => result.name)) {
    const bySystem = Map.groupBy(ofCase, result => result.system)
    const medianOf = (system: string, key: 'perSecond' | 'peersMs' | 'kubosMs'): number =>
      median(bySystem.get(system)?.map(result => result[key]) ?? [])
    for (const [system, ofSystem] of bySystem) {
      const rate = medianOf(system, 'perSecond')
      const ratios = ['ipfs-cluster', 'release'].map(other => (bySystem.has(other) ? (rate / medianOf(other, 'perSecond')).toFixed(2) : ''))
      const each = ofSystem.map(({ perSecond }) => perSecond.toFixed(0)).join(' ')
      const costs = [medianOf(system, 'peersMs').toFixed(1), medianOf(system, 'kubosMs').toFixed(1)]
      console.log([name, system, rate.toFixed(0), ...ratios, each, ...costs].join(' | '))
    }
  }
}
