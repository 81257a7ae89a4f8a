/**
 * `npm run bench -- small-uploads [CASE…]`, as root: how long an upload of 20 KiB takes until three members have their copies. Kubos are
 * real, and sync their blocks. The client is on the member that it calls, and uploads one file after another.
 *
 * Cases (default: all): `0`, `80` and `300` are the round trips between the members, in milliseconds. In `beside`, links are limited,
 * and two customers have machines of their own. One has just begun 40 uploads of 4 MiB. One Kubo shows what the full link alone costs.
 *
 * Environment: SYSTEMS, separated by commas: kubo, ipfs-cluster, flotilla, or the path of another checkout; UPLOADS at each member (21);
 * MBIT, the links of `beside` (25); TMPDIR (/var/tmp); KUBO_BIN.
 */
import { randomBytes } from 'node:crypto'
import { writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ipfsClusterFolder, withoutIpfsCluster } from '../test/support/optional-programs.ts'
import { until } from '../test/support/until.ts'
import { Member } from './links-member.ts'
import { Host, isolate } from './links-network.ts'
import { median } from './processes.ts'

const cases = ['0', '80', '300', 'beside']
const smallBytes = 20 << 10
const large = { count: 40, bytes: 4 << 20 } as const
/** Three members on faster links would use up two cores. */
const besideLink = { mbit: Number(process.env.MBIT ?? 25), roundTripMs: 0 } as const
const uploads = Number(process.env.UPLOADS ?? 21)
const systems = process.env.SYSTEMS?.split(',') ?? ['kubo', ...(withoutIpfsCluster ? [] : ['ipfs-cluster']), 'flotilla']
const names = process.argv.length > 2 ? process.argv.slice(2) : cases
if (!names.every(name => cases.includes(name))) throw new Error(`the cases are ${cases.join(', ')}`)

await isolate()
/** The medians without a delay, by system and member. */
const nearMs = new Map<string, number>()
console.log('system | case | called member | median ms | slowest ms | round trips added')
let hostCount = 0
for (const name of names) {
  const link = name === 'beside' ? besideLink : { mbit: 0, roundTripMs: Number(name) }
  const hosts: Host[] = []
  while (hosts.length < 3) hosts.push(await Host.open(++hostCount, link))
  for (const system of systems) {
    // One Kubo has no links to other members, and ipfs-cluster has no customers.
    if (system === 'kubo' ? name !== '0' && name !== 'beside' : system === 'ipfs-cluster' && name === 'beside') continue
    await using opened = new AsyncDisposableStack()
    const members = await start(system, system === 'kubo' ? hosts.slice(0, 1) : hosts, opened)
    await (name === 'beside' ? measureBeside(system, members) : measureAlone(system, members, link.roundTripMs))
  }
}

/** The first member leads. */
async function start(system: string, hosts: readonly Host[], opened: AsyncDisposableStack): Promise<readonly Member[]> {
  const timing = system === 'ipfs-cluster' ? ({ consensus: 'crdt' } as const) : ({ profile: 'wan' } as const)
  const members = hosts.map(host => opened.use(new Member(host, { system, replication: 3, isInMemory: false, ...timing })))
  await Promise.all(members.map(member => member.init()))
  for (const [at, member] of members.entries()) await member.start(members.slice(0, at))
  const knowsAll = async (member: Member) => (await member.askPeer<unknown[]>('/monitor/metrics/freespace')).length === members.length
  if (system !== 'kubo') for (const member of members) await until('all members know each other', () => knowsAll(member), 120_000)
  await sleep(3_000)
  return members
}

async function measureAlone(system: string, members: readonly Member[], roundTripMs: number): Promise<void> {
  const hasLeader = system !== 'kubo' && system !== 'ipfs-cluster'
  for (const [at, member] of members.slice(0, hasLeader ? 2 : 1).entries()) {
    const times: number[] = []
    // The first uploads open connections, and run code for the first time.
    for (let number = -3; number < uploads; number++) {
      const ms = await timed(() => addSmall(system, member))
      if (number >= 0) times.push(ms)
      await sleep(200)
    }
    const role = hasLeader ? (at === 0 ? 'leader' : 'another') : 'any'
    if (roundTripMs === 0) nearMs.set(`${system} ${role}`, median(times))
    const addedMs = median(times) - (nearMs.get(`${system} ${role}`) ?? Number.NaN)
    report([system, `${roundTripMs} ms`, role], times, roundTripMs === 0 ? '' : (addedMs / roundTripMs).toFixed(2))
  }
}

async function measureBeside(system: string, [member]: readonly Member[]): Promise<void> {
  const { address, controlAddress } = (member as Member).host // there are three
  const customer = async (name: string, hostNumber: number) => {
    const host = await Host.open(hostNumber, besideLink)
    const send = (file: string, port: number, ...words: readonly string[]) =>
      host.run(['curl', '-fsS', ...words, '-F', `file=@${file}`, `http://${address}:${port}/api/v0/add`])
    if (system === 'kubo') return (file: string) => send(file, 5001)
    const headers = join(tmpdir(), `${name}.headers`)
    const { token } = JSON.parse(await post(`http://${controlAddress}:9094/tokens?name=${name}&prefix=${name}/`))
    await writeFile(headers, `authorization: Bearer ${token}`)
    return (file: string) => send(file, 9095, '-H', `@${headers}`)
  }
  const [addAsFirst, addAsSecond] = [await customer('a', ++hostCount), await customer('b', ++hostCount)]
  const files: string[] = []
  while (files.length < large.count) files.push(await randomFile(`large-${files.length}`, large.bytes))
  let isOver = false
  const flood = timed(() => Promise.all(files.map(addAsFirst))).finally(() => (isOver = true))
  const times: number[] = []
  for (await sleep(1_000); !isOver; await sleep(1_000)) {
    const file = await randomFile('small', smallBytes)
    times.push(await timed(() => addAsSecond(file)))
  }
  report([system, 'beside', system === 'kubo' ? 'any' : 'leader'], times, '')
  console.log(`the large uploads took ${((await flood) / 1_000).toFixed(0)} s; the small ones, in ms: ${times.map(Math.round).join(' ')}`)
}

async function randomFile(name: string, bytes: number): Promise<string> {
  const file = join(tmpdir(), name)
  await writeFile(file, randomBytes(bytes), { flush: true })
  return file
}

/** ipfs-cluster waits for copies only in its command, whose start is part of the time. */
async function addSmall(system: string, { host }: Member): Promise<unknown> {
  const bytes = randomBytes(smallBytes)
  if (system !== 'ipfs-cluster') return post(`http://${host.controlAddress}:${system === 'kubo' ? 5001 : 9095}/api/v0/add`, { bytes })
  const file = join(tmpdir(), 'small')
  await writeFile(file, bytes)
  return host.run([join(ipfsClusterFolder, 'ipfs-cluster-ctl'), 'add', '--wait', file], { timeout: 60_000 })
}

async function post(url: string, { bytes }: { readonly bytes?: Buffer<ArrayBuffer> } = {}): Promise<string> {
  const form = new FormData()
  if (bytes) form.append('file', new Blob([bytes]))
  const answer = await fetch(url, { method: 'POST', body: bytes ? form : null })
  const text = await answer.text()
  if (!answer.ok || (bytes && !text.includes('"Hash"'))) throw new Error(`${url}: ${text}`)
  return text
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now()
  await work()
  return performance.now() - startMs
}

function report(labels: readonly string[], times: readonly number[], roundTrips: string): void {
  console.log([...labels, median(times).toFixed(0), Math.max(...times).toFixed(0), roundTrips].join(' | '))
}
