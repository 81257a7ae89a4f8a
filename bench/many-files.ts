/**
 * `npm run bench -- many-files`, as root: one `ipfs add` of many files of 8 KiB at the leader, until three distant members have their
 * copies. Kubos are real, and have their default settings.
 *
 * Environment: SYSTEMS, separated by commas: flotilla, or the path of another checkout; FILES (1000); ROUND_TRIP_MS (80); TMPDIR (/var/tmp);
 * KUBO_BIN.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { until } from '../test/support/until.ts'
import { ipfs, Member } from './links-member.ts'
import { Host, isolate } from './links-network.ts'
import { cpuMs, memoryMiB } from './processes.ts'

const fileBytes = 8 << 10
const fileCount = Number(process.env.FILES ?? 1_000)
const roundTripMs = Number(process.env.ROUND_TRIP_MS ?? 80)

/** `ipfs` opens all its files at once, so more than this are sent as one form by curl. */
const openFilesMax = 10_000

await isolate()
const folder = join(tmpdir(), 'files')
mkdirSync(folder)
const upload = fileCount <= openFilesMax ? writeFiles() : writeForm()
const hosts: Host[] = []
while (hosts.length < 3) hosts.push(await Host.open(hosts.length + 1, { mbit: 0, roundTripMs }))
console.log('system | files | seconds | CPU seconds of the peers | of the Kubos | most MiB of the called peer')
for (const system of process.env.SYSTEMS?.split(',') ?? ['flotilla']) {
  await using opened = new AsyncDisposableStack()
  const settings = { system, replication: 3, isInMemory: false, hasDefaultKubo: true, profile: 'wan' } as const
  const members = hosts.map(host => opened.use(new Member(host, settings)))
  await start(members)
  console.log([system, fileCount, ...(await measure(members))].join(' | '))
}

/** @returns the shell command that sends them, and prints a line for each */
function writeFiles(): string {
  for (let number = 0; number < fileCount; number++) writeFileSync(join(folder, String(number)), randomBytes(fileBytes))
  return '"$2" --api /ip4/127.0.0.1/tcp/9095 add -q *'
}

function writeForm(): string {
  const parts = Array.from({ length: fileCount }, (_, number) => [
    Buffer.from(`--the-boundary\r\nContent-Disposition: form-data; name="file"; filename="${number}"\r\n\r\n`),
    randomBytes(fileBytes),
    Buffer.from('\r\n')
  ])
  writeFileSync(join(folder, 'form'), Buffer.concat([...parts.flat(), Buffer.from('--the-boundary--\r\n')]))
  return 'curl -fsS -X POST -T form -H "Content-Type: multipart/form-data; boundary=the-boundary" 127.0.0.1:9095/api/v0/add'
}

/** The first member leads. */
async function start(members: readonly Member[]): Promise<void> {
  await Promise.all(members.map(member => member.init()))
  for (const [at, member] of members.entries()) await member.start(members.slice(0, at))
  const knowsAll = async (member: Member) => (await member.askPeer<unknown[]>('/monitor/metrics/freespace')).length === members.length
  for (const member of members) await until('all members know each other', () => knowsAll(member), 120_000)
  await sleep(3_000)
}

async function measure(members: readonly Member[]): Promise<readonly (string | number)[]> {
  const { host, peer } = members[0] as Member // there are three
  const groups = [members.flatMap(({ peer }) => peer?.pid ?? []), members.flatMap(({ kubo }) => kubo?.pid ?? [])]
  const beforeMs = groups.map(cpuMs)
  const startMs = performance.now()
  // The CIDs would not fit into the buffer of `run`.
  const script = `cd "$1" && ${upload} >../cids && wc -l <../cids`
  assert.equal(Number(await host.run(['sh', '-c', script, 'sh', folder, ipfs])), fileCount)
  const timesMs = [performance.now() - startMs, ...groups.map((pids, at) => cpuMs(pids) - (beforeMs[at] ?? 0))]
  for (const member of members) {
    const pins = Object.keys(JSON.parse(await member.askKubo('pin/ls?type=recursive')).Keys)
    assert.ok(pins.length >= fileCount, `a Kubo has only ${pins.length} pins`)
  }
  return [...timesMs.map(ms => (ms / 1_000).toFixed(1)), memoryMiB(peer?.pid ?? 0, 'VmHWM')]
}
