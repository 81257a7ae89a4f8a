/**
 * `npm run bench -- links [CASE[:FAULT]…]`, as root: the time from the start of an upload until all copies exist, on limited links. A client
 * calls member 1. Kubos have the recommended settings, and sync each block. It exits with 1 if a call fails or a copy is missing.
 *
 * Cases (default: all): `file`; `folder` of files of 200 KiB; `cidv1`; `car`; `local`, with the client on member 1; `changed`, likewise,
 * the folder again with 1 % of its files changed; `pin` of what member 1 has; `rest`, by `flotilla add`.
 *
 * Faults: `killed` or `frozen`, peer and Kubo; `full`, the disk of Kubo; `slow` and `half`, a tenth and half of the rate; `gc`. One begins
 * when any member has received half of the content, and ends when the call has returned and the others have their copies. Rows with `full`
 * come last, on a second cluster, in which each possible victim has its Kubo in memory.
 *
 * Environment: MEMBERS (default 3); MBIT of each link (100; 0 is unlimited); MIB of content (240); ROUND_TRIP_MS (0); REPLICATION (-1);
 * SYSTEMS, separated by commas: kubo, ipfs-cluster, flotilla, or the path of another checkout; VICTIM, a member from 2 on (default: the one
 * that has sent the most); SMALL=1 makes small uploads meanwhile; LIMIT of each wait in seconds (600); LOGS, a folder for the peers' logs;
 * CHART, an SVG file for the case `file`; TMPDIR (/var/tmp); KUBO_BIN; ANCHORS, the folder with ipfs-cluster. Peers get the CLUSTER_ variables.
 */
import { randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { withoutIpfsCluster } from '../test/support/optional-programs.ts'
import { until } from '../test/support/until.ts'
import { baselines, type Case, commandOf, faults, prepare } from './links-cases.ts'
import { flotillaOf, Member } from './links-member.ts'
import { Host, isolate } from './links-network.ts'
import { type Bar, barChart } from './plot.ts'
import { cpuMs, memoryMiB, settled } from './processes.ts'

interface Row {
  readonly name: Case
  readonly fault?: string | undefined
}

interface Cluster {
  readonly system: string
  readonly first: Member
  readonly members: readonly Member[]
}

const memberCount = setting('MEMBERS', 3)
const mbit = setting('MBIT', 100)
const mib = setting('MIB', 240)
const roundTripMs = setting('ROUND_TRIP_MS', 0)
const replication = setting('REPLICATION', -1)
const victimNumber = setting('VICTIM', 0)
const limitMs = 1_000 * setting('LIMIT', 600)
const systems = process.env.SYSTEMS?.split(',') ?? ['kubo', ...(withoutIpfsCluster ? [] : ['ipfs-cluster']), 'flotilla']
const rows = (process.argv.length > 2 ? process.argv.slice(2) : Object.keys(baselines)).map(parseRow)
if (memberCount < 2 || victimNumber === 1 || victimNumber > memberCount)
  throw new Error('MEMBERS must be 2 or more, and VICTIM from 2 to MEMBERS')
if (withoutIpfsCluster && systems.includes('ipfs-cluster')) throw new Error(withoutIpfsCluster)
if (!systems.filter(isFlotilla).map(flotillaOf).every(existsSync))
  throw new Error('a system is kubo, ipfs-cluster, flotilla, or a checkout')

await isolate()
if (withoutIpfsCluster && !process.env.SYSTEMS) console.log(withoutIpfsCluster)
const hosts: Host[] = []
while (hosts.length < memberCount) hosts.push(await Host.open(hosts.length + 1, { mbit, roundTripMs }))
const client = await Host.open(memberCount + 1, { mbit, roundTripMs })
const bars: Bar[] = []
const oneKuboMs = new Map<Case, number>()

console.log(
  `${memberCount} members, replication ${replication}, ${mib} MiB, ${mbit || 'unlimited'} Mbit/s, round trips of ${roundTripMs} ms`
)
console.log('Lists have a figure for each member. Sent and received are multiples of the content.')
console.log(
  'system | case | returned s | copies s | times one Kubo | sent | received | read offline | elections | small upload s | RSS +MiB | CPU s of peers; Kubos | notes'
)
if (systems.includes('kubo')) {
  const names = new Set(rows.map(({ name }) => baselines[name]))
  await runCluster(
    'kubo',
    Array.from(names, name => ({ name }))
  )
}
for (const system of systems.filter(system => system !== 'kubo')) {
  const { disk, memory } = Object.groupBy(rows, ({ fault }) => (fault === 'full' ? 'memory' : 'disk'))
  if (disk) await runCluster(system, disk)
  if (memory) await runCluster(system, memory)
}
if (process.env.CHART) writeFileSync(process.env.CHART, barChart(`Time until all copies of ${mib} MiB exist, at ${mbit} Mbit/s`, bars))

async function runCluster(system: string, rows: readonly Row[]): Promise<void> {
  await using opened = new AsyncDisposableStack()
  const isFilled = rows.some(({ fault }) => fault === 'full')
  const members = hosts
    .slice(0, system === 'kubo' ? 1 : memberCount)
    .map(host => opened.use(new Member(host, { system, replication, isInMemory: isFilled && mayBeVictim(host) })))
  const cluster = { system, members, first: members[0] as Member } // there is at least one
  opened.defer(() => saveLogs(cluster))
  await Promise.all(members.map(member => member.init()))
  for (const [at, member] of members.entries()) await member.start(members.slice(0, at))
  for (const row of rows) await measure(cluster, row)
}

async function measure(cluster: Cluster, { name, fault }: Row): Promise<void> {
  const { system, first, members } = cluster
  const command = commandOf(name, { system, address: first.host.address, content: await prepare(name, mib, first) })
  await until('all members are ready', () => isReady(cluster), limitMs)
  await settled(
    members.flatMap(({ daemons }) => daemons.map(({ pid }) => pid)),
    10_000
  )
  const termBefore = await termOf(cluster)
  const meters = members.map(startMeter)
  const [measuring, watching] = [new AbortController(), new AbortController()]
  const notes: string[] = []
  const fail = (error: Error & { stderr?: string; killed?: boolean }): undefined => {
    notes.push(`FAILED: ${error.killed ? 'no answer within the limit' : (error.stderr || error.message).trim().split('\n').at(-1)}`)
    process.exitCode = 1
  }

  const startedMs = performance.now()
  const pins = new Map(members.map(member => [member, watchPins(member, watching.signal)]))
  const small = process.env.SMALL === '1' ? slowestSmallUpload(cluster, measuring.signal).catch(fail) : undefined
  const action = fault === undefined ? undefined : faults[fault]
  let victim: Member | undefined
  const begun =
    action &&
    victimAtHalf(meters, measuring.signal)
      .then(async chosen => {
        victim = chosen
        await action.begin({ victim, members, mbit })
      })
      .catch(fail)
  const caller = name === 'local' || name === 'changed' ? first.host : client
  const cid = await caller.run(command, { timeout: limitMs }).then(rootIn).catch(fail)
  const returnedMs = performance.now() - startedMs
  const lastCopyMs = async (isAwaited: (holder: Member) => boolean) => {
    if (cid === undefined) return undefined
    const times = (await holdersOf(cluster, cid)).filter(isAwaited).map(holder => pins.get(holder)?.get(cid))
    return times.length > 0 && times.every(ms => ms !== undefined) ? Math.max(...times) - startedMs : undefined
  }
  const copiesMs = cid ? await until('the copies', () => lastCopyMs(holder => holder !== victim), limitMs).catch(fail) : undefined
  measuring.abort()
  const used = meters.map(read => read())

  const [smallMs] = await Promise.all([small, begun])
  const elections = (await termOf(cluster)) - termBefore
  if (victim) {
    notes.push(`member ${victim.host.number} was hit`)
    await action?.end({ victim, members, mbit })
    const allMs = copiesMs && (await until('its copy', () => lastCopyMs(() => true), limitMs).catch(fail))
    if (allMs) notes.push(`all copies at ${seconds(allMs)} s`)
  }
  watching.abort()
  const holders = cid ? await holdersOf(cluster, cid) : []
  const reads = await Promise.all(members.map(member => (cid && holders.includes(member) ? member.readsOffline(cid) : '-')))
  if (reads.includes(false)) fail(new Error('a copy does not read back'))

  if (system === 'kubo' && copiesMs) oneKuboMs.set(name, copiesMs)
  if (name === 'file' && !fault && copiesMs)
    bars.push({
      label: system === 'kubo' ? 'one Kubo, 1 copy' : `${basename(system)}, ${holders.length} copies`,
      seconds: copiesMs / 1_000
    })
  const ratio = system === 'kubo' ? 1 : Number(copiesMs) / Number(oneKuboMs.get(baselines[name]))
  const list = (key: keyof Usage, digits: number) => used.map(usage => figure(usage[key], digits)).join(' ')
  const times = [seconds(returnedMs), seconds(copiesMs), figure(ratio, 2)]
  const cpu = `${list('peerSeconds', 1)}; ${list('kuboSeconds', 1)}`
  const checks = [reads.join(' '), figure(elections, 0), seconds(smallMs), list('grownMiB', 0), cpu, notes.join('; ')]
  console.log([system, fault ? `${name}:${fault}` : name, ...times, list('sent', 2), list('received', 2), ...checks].join(' | '))
}

/** What a member has used since the start of a row. Traffic is in multiples of the content. */
type Usage = Readonly<Record<'sent' | 'received' | 'grownMiB' | 'peerSeconds' | 'kuboSeconds', number>>
type Meter = () => Usage & { readonly member: Member }

function startMeter(member: Member): Meter {
  const { host, peer, kubo } = member
  // Resets the peak of the resident memory.
  if (peer) writeFileSync(`/proc/${peer.pid}/clear_refs`, '5')
  const peakMiB = () => (peer?.isRunning ? memoryMiB(peer.pid, 'VmHWM') : Number.NaN)
  const cpuSeconds = (daemon: Member['peer']) => (daemon?.isRunning ? cpuMs([daemon.pid]) / 1_000 : Number.NaN)
  const before = { ...host.traffic(), peakMiB: peakMiB(), peer: cpuSeconds(peer), kubo: cpuSeconds(kubo) }
  const multiple = (way: 'sent' | 'received') => (host.traffic()[way] - before[way]) / (mib * 2 ** 20)
  return () => ({
    member,
    sent: multiple('sent'),
    received: multiple('received'),
    grownMiB: peakMiB() - before.peakMiB,
    peerSeconds: cpuSeconds(peer) - before.peer,
    kuboSeconds: cpuSeconds(kubo) - before.kubo
  })
}

/** Records when each pin first shows in a Kubo, because a copy can be complete before the call returns its CID. */
function watchPins(member: Member, signal: AbortSignal): ReadonlyMap<string, number> {
  const seenMs = new Map<string, number>()
  const watch = async () => {
    for (; !signal.aborted; await sleep(250)) {
      const { Keys } = await member
        .askKubo('pin/ls?type=recursive')
        .then(JSON.parse)
        .catch(() => ({}))
      for (const cid of Object.keys(Keys ?? {})) if (!seenMs.has(cid)) seenMs.set(cid, performance.now())
    }
  }
  void watch()
  return seenMs
}

/** In a pipeline, the receiving holder that has sent the most is in the middle. */
async function victimAtHalf(meters: readonly Meter[], signal: AbortSignal): Promise<Member> {
  for (; !signal.aborted; await sleep(50)) {
    const used = meters.map(read => read())
    const [busiest] = used.filter(({ member }) => mayBeVictim(member.host)).sort((a, b) => b.sent - a.sent)
    if (busiest && used.some(({ received }) => received >= 0.5)) return busiest.member
  }
  throw new Error('the copies were complete before the fault began')
}

/** @returns milliseconds */
async function slowestSmallUpload({ system, first }: Cluster, signal: AbortSignal): Promise<number> {
  const url = `http://${first.host.address}:${system === 'kubo' ? 5001 : 9095}/api/v0/add`
  let slowestMs = 0
  for (; !signal.aborted; await sleep(500)) {
    const startedMs = performance.now()
    // A late error comes as a trailer, which is printed with the headers.
    const answer = await client.run(['curl', '-fsS', '--noproxy', '*', '-D-', '-F', `file=${randomUUID()};filename=small`, url], {
      timeout: limitMs
    })
    const [, error] = /^x-stream-error: *(\S.*)/im.exec(answer) ?? []
    if (error) throw new Error(`a small upload: ${error}`)
    slowestMs = Math.max(slowestMs, performance.now() - startedMs)
  }
  return slowestMs
}

/** Both programs choose holders by the reports of free space. A flotilla must also be over the last fault. */
async function isReady({ system, first, members }: Cluster): Promise<boolean> {
  if (system === 'kubo') return true
  if ((await first.askPeer<unknown[]>('/monitor/metrics/freespace')).length < members.length) return false
  return !isFlotilla(system) || (await first.askPeer<{ problems: unknown[] }>('/health/overview')).problems.length === 0
}

/** A pin without allocations is on every member. Nobody holds one that the first member does not know yet. */
async function holdersOf({ system, first, members }: Cluster, cid: string): Promise<readonly Member[]> {
  if (system === 'kubo' || replication === -1) return members
  const pin = await first.askPeer<{ allocations: string[] }>(`/allocations/${cid}`).catch(() => undefined)
  return members.filter(({ peerId }) => pin?.allocations.length === 0 || pin?.allocations.includes(peerId))
}

/** The term of Raft, which ipfs-cluster does not report. */
async function termOf({ system, first }: Cluster): Promise<number> {
  return isFlotilla(system) ? (await first.askPeer<{ term: number }>('/health/overview')).term : Number.NaN
}

function saveLogs({ system, members }: Cluster): void {
  const folder = process.env.LOGS
  if (!folder) return
  mkdirSync(folder, { recursive: true })
  for (const { host, peer } of members)
    if (peer) writeFileSync(join(folder, `${basename(system)}-${host.number}.log`), peer.output, { flag: 'a' })
}

function rootIn(output: string): string {
  const [cid] = /\b(Qm|baf)\w{44,}/.exec(output) ?? []
  if (cid === undefined) throw new Error(`no CID in "${output}"`)
  return cid
}

function parseRow(word: string, at: number, words: readonly string[]): Row {
  const [name = '', fault] = word.split(':')
  if (!(name in baselines)) throw new Error(`the cases are: ${Object.keys(baselines).join(', ')}`)
  if (fault !== undefined && !(fault in faults)) throw new Error(`the faults are: ${Object.keys(faults).join(', ')}`)
  if (name === 'changed' && (fault || words[at - 1] !== 'folder')) throw new Error('"changed" must follow "folder", and takes no fault')
  if ((fault === 'slow' || fault === 'half') && mbit === 0) throw new Error(`"${fault}" needs limited links: set MBIT`)
  return { name: name as Case, fault } // checked above
}

function setting(name: string, fallback: number): number {
  const value = Number(process.env[name] ?? fallback)
  if (!Number.isInteger(value)) throw new Error(`${name} must be a whole number`)
  return value
}

function isFlotilla(system: string): boolean {
  return system !== 'kubo' && system !== 'ipfs-cluster'
}

function mayBeVictim({ number }: Host): boolean {
  return victimNumber === 0 ? number > 1 : number === victimNumber
}

function seconds(ms: number | undefined): string {
  return figure(Number(ms) / 1_000, 1)
}

function figure(value: number, digits: number): string {
  return Number.isNaN(value) ? '-' : value.toFixed(digits)
}
