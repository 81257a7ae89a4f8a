/**
 * `npm run bench -- repair [CASE…]`, as root: one of five members with real Kubos dies, and the others give each pin its two copies again.
 * Links are limited, and round trips take 80 ms. Apart from a `repin_delay` of 5 s, both systems have their defaults, with repinning on.
 * It exits with 1 if a copy is missing in the end.
 *
 * Cases (default: all): `small`, 5,000 pins of 2 KiB at 100 Mbit/s; `large`, 200 pins of 8 MiB at 20 Mbit/s; `busy`, like `small`, while
 * eight clients upload small files to flotilla and wait for their copies.
 *
 * Times count from the first new copy, and for `large` also from when its first bytes arrive.
 *
 * Environment: SYSTEMS, separated by commas: ipfs-cluster, flotilla, or the path of another checkout; PINS, in place of those of the case;
 * LIMIT of the repair in seconds (600); TMPDIR (/var/tmp); KUBO_BIN. Peers get the CLUSTER_ variables.
 */
import { randomBytes } from 'node:crypto'
import { mkdir, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { inParallel } from '../src/runtime/pool.ts'
import { withoutIpfsCluster } from '../test/support/optional-programs.ts'
import { until } from '../test/support/until.ts'
import { Member } from './links-member.ts'
import { Host, isolate } from './links-network.ts'
import { cpuMs, settled } from './processes.ts'

interface Case {
  readonly pins: number
  readonly bytes: number
  readonly mbit: number
  readonly clients: number
}

type Holders = ReadonlyMap<string, readonly Member[]>

const small: Case = { pins: 5_000, bytes: 2 << 10, mbit: 100, clients: 0 }
const cases: Readonly<Record<string, Case>> = {
  small,
  large: { pins: 200, bytes: 8 << 20, mbit: 20, clients: 0 },
  busy: { ...small, clients: 8 }
}
const memberCount = 5
const limitMs = 1_000 * Number(process.env.LIMIT ?? 600)
const systems = process.env.SYSTEMS?.split(',') ?? [...(withoutIpfsCluster ? [] : ['ipfs-cluster']), 'flotilla']
const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(cases)
if (!names.every(name => Object.hasOwn(cases, name))) throw new Error(`the cases are ${Object.keys(cases).join(', ')}`)

await isolate()
process.env.CLUSTER_DISABLEREPINNING = 'false'
process.env.CLUSTER_FLOTILLA_REPINDELAY ??= '5s'
const hosts: Host[] = []
while (hosts.length < memberCount) hosts.push(await Host.open(hosts.length + 1, { mbit: 0, roundTripMs: 80 }))
console.log(
  'system | case | lost | missing | first copy s | then s | copies/s | links s | times links | from first byte | CPU s of peers; Kubos'
)
for (const name of names) {
  const chosen = cases[name] as Case // it was checked above
  for (const host of hosts) host.limit(chosen.mbit)
  for (const system of systems)
    if (chosen.clients === 0 || system !== 'ipfs-cluster')
      await run(system, name, { ...chosen, pins: Number(process.env.PINS ?? chosen.pins) })
}

async function run(system: string, name: string, chosen: Case): Promise<void> {
  await using opened = new AsyncDisposableStack()
  const members = hosts.map(host => opened.use(new Member(host, { system, replication: 2, isInMemory: false, consensus: 'crdt' })))
  const [first, victim] = [members[0], members.at(-1)] as [Member, Member] // there are five
  const others = members.slice(0, -1)
  await Promise.all(members.map(member => member.init()))
  for (const [at, member] of members.entries()) await member.start(members.slice(0, at))
  const knowsAll = async (member: Member) => (await member.askPeer<unknown[]>('/monitor/metrics/freespace')).length === memberCount
  for (const member of members) await until('all members know each other', () => knowsAll(member), 120_000)
  const cids = await pinAll(members, await addEvenly(members, chosen))
  const pids = (kind: 'peer' | 'kubo') => others.map(member => member[kind]?.pid ?? 0)
  await settled([...pids('peer'), ...pids('kubo')], 30_000)

  await using uploads = startUploads(first, chosen.clients)
  const idleRate = chosen.clients > 0 ? await uploads.rateDuring(sleep(15_000)) : 0
  const lost = 2 * cids.size - (await copiesAt(others, cids))
  const received = () => others.reduce((sum, { host }) => sum + host.traffic().received, 0)
  const missing = async () => 2 * cids.size - (await copiesAt(others, cids))
  const [receivedBefore, killedMs] = [received(), performance.now()]
  await victim.kill()
  const arrives = () => received() - receivedBefore > chosen.bytes / 2
  await until('bytes arrive', arrives, 300_000)
  const firstByteMs = performance.now()
  await until('the first copy', async () => (await missing()) < lost, 300_000)
  const firstCopyMs = performance.now()
  const cpuBefore = [cpuMs(pids('peer')), cpuMs(pids('kubo'))] as const
  const repair = async (): Promise<void> => {
    for (let left = lost - 1; left > 0 && performance.now() - firstCopyMs < limitMs; left = await missing()) {
      // Each count costs the Kubos half a second of processor time, so they are frequent only towards the end.
      const leftMs = ((performance.now() - firstCopyMs + 1_000) * left) / (lost - left)
      await sleep(Math.max(500, Math.min(5_000, leftMs / 2)))
    }
  }
  const busyRate = await uploads.rateDuring(repair())
  const [endMs, left] = [performance.now(), await missing()]
  if (left > 0) process.exitCode = 1

  const seconds = (endMs - firstCopyMs) / 1_000
  const linksSeconds = (8 * lost * chosen.bytes) / (1e6 * chosen.mbit * others.length)
  const links = linksSeconds < 5 ? ['', '', ''] : [linksSeconds, seconds / linksSeconds, (endMs - firstByteMs) / 1_000 / linksSeconds]
  const figures = [(firstCopyMs - killedMs) / 1_000, seconds, (lost - left) / seconds, ...links]
  const cpu = [cpuMs(pids('peer')) - cpuBefore[0], cpuMs(pids('kubo')) - cpuBefore[1]].map(ms => Math.round(ms / 1_000)).join('; ')
  console.log([system, name, lost, left, ...figures.map(one => (typeof one === 'number' ? one.toFixed(2) : one)), cpu].join(' | '))
  if (chosen.clients > 0) console.log(`uploads a second: ${idleRate.toFixed(1)} before, ${busyRate.toFixed(1)} during the repair`)
}

/** Each pair of members gets as many pins. */
async function addEvenly(members: readonly Member[], { pins, bytes }: Case): Promise<Holders> {
  const pairs = members.flatMap((one, at) => members.slice(at + 1).map(other => [one, other] as const))
  const folder = join(tmpdir(), 'content')
  const all = new Map<string, readonly Member[]>()
  for (const pair of pairs) {
    await mkdir(folder)
    for (let number = 0; number < pins / pairs.length; number++) await writeFile(join(folder, String(number)), randomBytes(bytes))
    const [added = ''] = await Promise.all(pair.map(member => member.ipfs('add', '-qr', '--pin=false', folder)))
    await rm(folder, { recursive: true })
    for (const cid of added.split('\n').slice(0, -1)) all.set(cid, pair)
  }
  return all
}

/**
 * The holders are named, because ipfs-cluster would give a burst of pins to the same two. One of its peers may also miss a part of the
 * burst for good, so whenever no copy has come for a while, each member is told the pins that its Kubo lacks.
 */
async function pinAll(members: readonly Member[], holders: Holders): Promise<ReadonlySet<string>> {
  const cids = new Set(holders.keys())
  const pinAt = async ({ host }: Member, some: readonly string[]): Promise<void> => {
    const urlOf = (cid: string) =>
      `http://${host.controlAddress}:9094/pins/${cid}?user-allocations=${holders.get(cid)?.map(({ peerId }) => peerId)}`
    await inParallel(some, cid => post(urlOf(cid)), { concurrency: 64 })
  }
  const repeatAt = async (member: Member): Promise<void> => {
    const pinned = await member.askKubo('pin/ls?type=recursive')
    const lacking = [...cids].filter(cid => holders.get(cid)?.includes(member) && !pinned.includes(cid))
    await pinAt(member, lacking)
  }
  await pinAt(members[0] as Member, [...cids]) // there are five
  let last = { copies: 0, atMs: performance.now() }
  const areComplete = async (): Promise<boolean> => {
    await sleep(2_000)
    const copies = await copiesAt(members, cids)
    const isStalled = copies === last.copies && performance.now() - last.atMs > 20_000
    if (isStalled) await Promise.all(members.map(repeatAt))
    if (isStalled || copies !== last.copies) last = { copies, atMs: performance.now() }
    return copies === 2 * cids.size
  }
  await until('all copies are made', areComplete, 600_000)
  return cids
}

/** Further copies of a pin do not make up for those that another one lacks. */
async function copiesAt(members: readonly Member[], cids: ReadonlySet<string>): Promise<number> {
  const lists = await Promise.all(members.map(member => member.askKubo('pin/ls?type=recursive')))
  const pinned = lists.flatMap(list => Object.keys(JSON.parse(list).Keys ?? {})).filter(cid => cids.has(cid))
  return Map.groupBy(pinned, cid => cid)
    .values()
    .reduce((sum, { length }) => sum + Math.min(2, length), 0)
}

function startUploads({ host }: Member, clients: number): AsyncDisposable & { rateDuring(work: Promise<unknown>): Promise<number> } {
  let [done, isStopped] = [0, false]
  const upload = async (): Promise<void> => {
    for (; !isStopped; done++) {
      const form = new FormData()
      form.append('file', new Blob([randomBytes(2 << 10)]))
      await post(`http://${host.controlAddress}:9095/api/v0/add`, form)
    }
  }
  const running = Promise.all(Array.from({ length: clients }, upload))
  return {
    async rateDuring(work) {
      const [before, startMs] = [done, performance.now()]
      await work
      return (1_000 * (done - before)) / (performance.now() - startMs)
    },
    async [Symbol.asyncDispose]() {
      isStopped = true
      await running
    }
  }
}

async function post(url: string, body: FormData | null = null): Promise<void> {
  const answer = await fetch(url, { method: 'POST', body })
  const text = await answer.text()
  if (!answer.ok) throw new Error(`${url}: ${text}`)
}
