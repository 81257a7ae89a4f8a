/**
 * `npm run bench -- large-pin`, as root: the bytes that one large pin costs on limited links. Three members fetch it from a Kubo outside the
 * cluster, while each of them restarts and garbage is collected. Then 1 % of it changes, on disks with less free space than its size.
 * Kubos keep their blocks in memory. It exits with 1 if a call fails or a copy does not read back.
 *
 * Environment: MIB of content (default 2048); MBIT of each link (200); REPLICATION (2); LIMIT of each wait in seconds (1200); KUBO_BIN.
 */
import { readdirSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { until } from '../test/support/until.ts'
import { flotillaOf, ipfs, Member } from './links-member.ts'
import { Host, isolate, shell } from './links-network.ts'
import { readBytes } from './processes.ts'

const mib = Number(process.env.MIB ?? 2_048)
const mbit = Number(process.env.MBIT ?? 200)
const replication = Number(process.env.REPLICATION ?? 2)
const limitMs = 1_000 * Number(process.env.LIMIT ?? 1_200)
const diskMiB = Math.round(1.5 * mib)

await isolate()
await using opened = new AsyncDisposableStack()
const members: Member[] = []
for (const number of [1, 2, 3]) {
  const settings = { system: 'flotilla', replication, isInMemory: true, storageMaxMiB: Math.round(0.9 * diskMiB) }
  const member = opened.use(new Member(await Host.open(number, { mbit, roundTripMs: 0 }), settings))
  await member.init()
  shell(`mount -o remount,size=${diskMiB}m "$1"`, member.kuboFolder)
  await member.start(members)
  members.push(member)
}
const first = members[0] as Member // there are three
const source = opened.use(new Member(await Host.open(4, { mbit, roundTripMs: 0 }), { system: 'kubo', replication, isInMemory: false }))
await source.init()
await source.start(members)
const folder = join(tmpdir(), 'dataset')
shell(`mkdir "$1"; head -c ${mib}M /dev/urandom | split -b ${Math.ceil((mib * 1_024) / 100)}K - "$1/"`, folder)
const oldCid = await source.ipfs('add', '-Q', '-r', folder)
await until('all have reported', async () => (await first.askPeer<unknown[]>('/monitor/metrics/freespace')).length === members.length)

const startedMs = performance.now()
console.log(`${mib} MiB, ${mbit} Mbit/s, replication ${replication}, disks of ${diskMiB} MiB. Lists have a figure for each member.`)
await flotilla('pin', 'add', oldCid)
await untilReceived(0.3)
for (const member of members) {
  await member.stop()
  await member.start([source, ...members.filter(other => other !== member)])
  await until('it is ready', () => flotilla('status').catch(() => false), limitMs)
  report(`member ${member.host.number} has restarted`)
}
await untilReceived(0.7)
// A member that is skipped makes the command fail.
report(`flotilla ipfs gc:\n${await flotilla('ipfs', 'gc').catch(({ stdout, stderr }) => `${stdout}${stderr}`.trim())}\n`)
await checkCopies(oldCid)

const [changed = ''] = readdirSync(folder)
shell(`head -c ${Math.ceil((mib * 1_024) / 100)}K /dev/urandom >"$1"`, join(folder, changed))
const newCid = await source.ipfs('add', '-Q', '-r', folder)
const readOf = ({ kubo }: Member) => readBytes(kubo?.pid ?? 0)
const readBefore = new Map(members.map(member => [member, readOf(member)]))
report(`free MiB ${list(({ kuboFolder }) => (statfsSync(kuboFolder).bavail * statfsSync(kuboFolder).bsize) / 2 ** 20, 0)}`)
await first.host.run([ipfs, '--api', '/ip4/127.0.0.1/tcp/9095', 'pin', 'update', oldCid, newCid], { timeout: limitMs })
report(`the update has read ${list(member => (readOf(member) - Number(readBefore.get(member))) / (mib * 2 ** 20), 3)} times the content`)
await checkCopies(newCid)

function flotilla(...words: readonly string[]): Promise<string> {
  return first.host.run([process.execPath, flotillaOf('flotilla'), ...words], { timeout: limitMs })
}

function receivedShare({ host }: Member): number {
  return host.traffic().received / (mib * 2 ** 20)
}

function untilReceived(share: number): Promise<unknown> {
  return until(`a member has ${share} of the content`, () => members.some(member => receivedShare(member) >= share), limitMs)
}

async function checkCopies(cid: string): Promise<void> {
  const holders = async () => {
    const lists = await Promise.all(members.map(member => member.askKubo('pin/ls?type=recursive')))
    return members.filter((_, at) => lists[at]?.includes(cid))
  }
  const wanted = replication === -1 ? members.length : replication
  await until('the copies', async () => (await holders()).length >= wanted, limitMs)
  report('the copies are complete')
  const reads = await Promise.all((await holders()).map(holder => holder.readsOffline(cid)))
  console.log(`they read back offline: ${reads.join(' ')}`)
  if (reads.includes(false)) process.exitCode = 1
}

function report(event: string): void {
  console.log(`${Math.round((performance.now() - startedMs) / 1_000)} s, received ${list(receivedShare, 2)}: ${event}`)
}

function list(figureOf: (member: Member) => number, digits: number): string {
  return members.map(member => figureOf(member).toFixed(digits)).join(' ')
}
