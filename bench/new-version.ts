/**
 * `npm run bench -- new-version`, as root: `flotilla add -r` of 400 MB from a client with 100 Mbit/s, again after 1 % of the files have
 * changed, and `flotilla get`. There are three members with real Kubos and three copies.
 *
 * Environment: OTHER, the path of another checkout, whose command then takes turns with this one in first uploads of 3,000 small files; TMPDIR (/var/tmp); KUBO_BIN.
 */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdirSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { until } from '../test/support/until.ts'
import { flotillaOf, Member } from './links-member.ts'
import { Host, isolate } from './links-network.ts'
import { cpuMs } from './processes.ts'

await isolate()
await using opened = new AsyncDisposableStack()
const members: Member[] = []
for (const number of [1, 2, 3]) {
  const host = await Host.open(number, { mbit: 0, roundTripMs: 0 })
  members.push(opened.use(new Member(host, { system: 'flotilla', replication: 3, isInMemory: false })))
}
await Promise.all(members.map(member => member.init()))
for (const [at, member] of members.entries()) await member.start(members.slice(0, at))
const first = members[0] ?? assert.fail()
await until('all members report', async () => (await first.askPeer<unknown[]>('/monitor/metrics/freespace')).length === 3, 120_000)
const client = await Host.open(4, { mbit: 100, roundTripMs: 0 })

console.log('step | seconds | MB sent | CPU seconds of each Kubo and its peer')
const archive = writeFiles('archive', { count: 400, bytes: 1_000_000 })
await measure('first upload', client, ['add', '-rQ', archive])
writeFiles('archive', { count: 4, bytes: 1_000_000 })
const cid = await measure('1 % changed', client, ['add', '-rQ', archive])
assert.equal(cid, await first.ipfs('add', '-rQ', '--only-hash', archive))
await measure('get, on a member', first.host, ['get', 'archive', '-o', join(tmpdir(), 'copy')])
await first.host.run(['diff', '-r', archive, join(tmpdir(), 'copy')])

const systems = process.env.OTHER ? ['flotilla', process.env.OTHER] : []
for (const [round, system] of [...systems, ...systems.toReversed(), ...systems].entries())
  await measure(`3,000 files, ${system}`, first.host, ['add', '-rQ', writeFiles(`small-${round}`, { count: 3_000, bytes: 2_048 })], system)

function writeFiles(name: string, { count, bytes }: { readonly count: number; readonly bytes: number }): string {
  const folder = join(tmpdir(), name)
  mkdirSync(folder, { recursive: true })
  for (let number = 0; number < count; number++) writeFileSync(join(folder, String(number)), randomBytes(bytes))
  return folder
}

/** An upload ends with its third copy, so that it does not slow down the next step. */
async function measure(step: string, host: Host, words: readonly string[], system = 'flotilla'): Promise<string> {
  const cpuTimesMs = (): number[] => members.flatMap(({ daemons }) => daemons.map(({ pid }) => cpuMs([pid ?? 0])))
  const [startMs, before, beforeMs] = [performance.now(), host.traffic(), cpuTimesMs()]
  const output = await host.run(['sh', flotillaOf(system), ...words, '--host', first.host.address])
  const figures = [(performance.now() - startMs) / 1_000, (host.traffic().sent - before.sent) / 1e6].map(figure => figure.toFixed(1))
  const cpuSeconds = cpuTimesMs().map((ms, at) => ((ms - (beforeMs[at] ?? 0)) / 1_000).toFixed(1))
  console.log([step, ...figures, cpuSeconds.join(' ')].join(' | '))
  return output
}
