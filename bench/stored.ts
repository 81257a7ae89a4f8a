/**
 * `npm run bench -- stored [rest] [commands] [restart] [scrub] [refill]`: what three peers and their running Kubos cost by the number of
 * pins. Each pin is a stored block of 1 KiB, and 1 % are dead. It ends with the table for `docs/measurements.md`. Linux only.
 *
 * Environment: KUBO_BIN; SIZES (default 20000,200000); PREPARED, a folder that keeps the prepared clusters between runs; BASE_PORT
 * (default 25000); SECONDS_AT_REST (default 750, which includes one sweep); PROGRAM, the `flotilla` of another checkout.
 */
import assert from 'node:assert/strict'
import { execFile, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { mkdir, mkdtemp } from 'node:fs/promises'
import { cpus, tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { bin } from '../test/support/command.ts'
import type { DaemonProcess } from '../test/support/daemon-process.ts'
import { kuboProgram } from '../test/support/kubo.ts'
import { cpuMs, type MemoryKind, median, memoryMiB } from './processes.ts'
import { StoredCluster, say } from './stored-cluster.ts'

type Rows = AsyncIterable<readonly [name: string, value: string]>

const run = promisify(execFile)
const sizes = (process.env.SIZES ?? '20000,200000').split(',').map(Number)
const secondsAtRest = Number(process.env.SECONDS_AT_REST ?? 750)
const program = process.env.PROGRAM ?? bin
const steps: Readonly<Record<string, (cluster: StoredCluster) => Rows>> = { rest, commands, restart, scrub, refill }
const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(steps)
const chosen = names.map(name => steps[name] ?? assert.fail(`choose among ${Object.keys(steps).join(', ')}`))

// A peer that runs from the sources needs more memory than an installed one.
if (program === bin) await run(process.execPath, [join(import.meta.dirname, '../cli/bundle.js')])
await using opened = new AsyncDisposableStack()
const prepared = process.env.PREPARED ?? (await temporaryFolder(tmpdir()))
const clusters = await Promise.all(sizes.map(start))
const table = new Map<string, string[]>()
for (const step of chosen) {
  // Idle clusters do not slow each other down, so they are watched together.
  if (step === rest) await Promise.all(clusters.map(cluster => record(cluster, step(cluster))))
  else for (const cluster of clusters) await record(cluster, step(cluster))
}
console.log(`${cpus().length} cores of ${cpus()[0]?.model.trim()}, Node ${process.version}\n`)
console.log(`| | ${sizes.map(size => `${size.toLocaleString('en')} pins`).join(' | ')} |\n|---|${'---|'.repeat(sizes.length)}`)
for (const [name, cells] of table) console.log(`| ${name} | ${cells.join(' | ')} |`)

async function temporaryFolder(within: string): Promise<string> {
  await mkdir(within, { recursive: true })
  return opened.adopt(await mkdtemp(join(within, 'flotilla-bench-')), async path => void (await run('rm', ['-rf', path])))
}

async function start(pins: number, at: number): Promise<StoredCluster> {
  const folder = join(prepared, String(pins))
  await StoredCluster.prepare({ folder, pins, program, basePort: Number(process.env.BASE_PORT ?? 25_000) + 30 * at })
  const cluster = opened.use(await StoredCluster.startCopy(folder, { folder: await temporaryFolder(prepared), pins, program }))
  say(pins, 'running')
  return cluster
}

async function record(cluster: StoredCluster, rows: Rows): Promise<void> {
  for await (const [name, value] of rows) {
    say(cluster.pins, `${name}: ${value}`)
    table.set(name, (table.get(name) ?? sizes.map(() => '')).with(clusters.indexOf(cluster), value))
  }
}

async function* rest(cluster: StoredCluster): Rows {
  const [peers, kubos] = await Promise.all([watch(cluster.peers), watch(cluster.kubos)])
  yield ['at rest: memory of a peer', peers.memory]
  yield ['at rest: memory of a Kubo', kubos.memory]
  yield ['at rest: CPU of a peer', peers.cpu]
  yield ['at rest: CPU of a Kubo', kubos.cpu]
  const { stdout } = await run('du', ['-sm', cluster.folderOf('peer', 0)])
  yield ['folder of a peer', `${Number.parseInt(stdout, 10)} MiB`]
}

/** The median memory of the largest process, and the range of their CPU times. */
async function watch(processes: readonly DaemonProcess[]): Promise<{ memory: string; cpu: string }> {
  const before = processes.map(({ pid }) => ({ pid, ms: cpuMs([pid]) }))
  const resident: number[] = []
  const anonymous: number[] = []
  const startMs = performance.now()
  for (; performance.now() - startMs < 1_000 * secondsAtRest; await sleep(1_000)) {
    resident.push(largestMiB(processes, 'VmRSS'))
    anonymous.push(largestMiB(processes, 'RssAnon'))
  }
  const percents = before.map(({ pid, ms }) => (100 * (cpuMs([pid]) - ms)) / (performance.now() - startMs))
  return {
    memory: `${median(resident)} MiB, ${median(anonymous)} anonymous`,
    cpu: `${Math.min(...percents).toFixed(1)}–${Math.max(...percents).toFixed(1)} % of a core`
  }
}

async function* commands(cluster: StoredCluster): Rows {
  const number = await cluster.follower()
  const lists = [
    { words: 'status', linesMin: 3 },
    { words: 'health', linesMin: 0 },
    { words: 'status --filter error', linesMin: cluster.deadPins },
    { words: 'pin ls', linesMin: cluster.pins }
  ]
  for (const { words, linesMin } of lists) {
    const command = [program, ...words.split(' '), '--host', cluster.address(number, 'rest')]
    yield [`\`flotilla ${words}\``, await timed(cluster, number, () => expectLines(linesMin, 'sh', command))]
  }
  const ipfs = await kuboProgram()
  const api = ['--api', cluster.address(number, 'proxy')]
  const list = () => expectLines(cluster.pins - cluster.deadPins, ipfs, [...api, 'pin', 'ls', '--type=recursive', '--stream'])
  yield ['`ipfs pin ls --type=recursive --stream`', await timed(cluster, number, list)]
  const add = () => expectLines(1, ipfs, [...api, 'add', '--quieter'], randomBytes(1_024))
  yield ['`ipfs add` of 1 KiB, mean of 10', await timed(cluster, number, add, { times: 10 })]
}

async function* restart(cluster: StoredCluster): Rows {
  const number = await cluster.follower()
  await cluster.peers[number]?.kill()
  const answer = () => cluster.startPeer(number).then(() => cluster.health(number))
  yield ['start after `kill -9`, until the peer answers', await timed(cluster, number, answer)]
  yield ['then until `status` is exact', await timed(cluster, number, () => cluster.untilStatusIsTrue(number))]
  yield ['then until the leader has recounted the copies', await timed(cluster, number, () => cluster.untilCopiesAreCounted(number))]
}

async function* scrub(cluster: StoredCluster): Rows {
  const number = await cluster.follower()
  await using client = cluster.client(number)
  const startMs = Date.now()
  const pass = async () => {
    await Array.fromAsync(client.recoverAll({ local: true, scrub: 'full' }))
    await cluster.until(async () => {
      const { inspectionAgeMs, scrubbing } = (await cluster.health(number)) ?? {}
      return (inspectionAgeMs != null && inspectionAgeMs <= Date.now() - startMs) || `${scrubbing?.pins} scrubbed`
    })
  }
  yield ['a scrub at full speed', await timed(cluster, number, pass)]
}

async function* refill(cluster: StoredCluster): Rows {
  const number = await cluster.follower()
  await using client = cluster.client(number)
  const goodPins = (await client.overview()).pins - cluster.deadPins
  const untilPinned = (isReached: (pinned: number) => boolean) =>
    cluster.until(async () => {
      const { pinned } = (await cluster.health(number)) ?? assert.fail('the peer does not list itself')
      return isReached(pinned) || `${pinned} pinned`
    })
  await cluster.emptyKubo(number)
  const fill = async () => {
    await cluster.startKubo(number)
    // The first few missing pins are found, and pinned again, before the sweep has found the others.
    await untilPinned(pinned => pinned < goodPins / 2)
    await untilPinned(pinned => pinned === goodPins)
  }
  yield ['refill of an empty Kubo', await timed(cluster, number, fill)]
  await expectLines(goodPins, await kuboProgram(), ['--api', cluster.address(number, 'rpc'), 'pin', 'ls', '--type=recursive', '--stream'])
  yield ['peak memory of a peer', `${largestMiB(cluster.peers, 'VmHWM')} MiB`]
  yield ['peak memory of a Kubo', `${largestMiB(cluster.kubos, 'VmHWM')} MiB`]
}

/** The time that `work` takes, and in brackets the CPU time of one machine's peer and Kubo. `work` may start either. */
async function timed(cluster: StoredCluster, number: number, work: () => Promise<unknown>, { times = 1 } = {}): Promise<string> {
  const cpuTimes = () => [cluster.peers[number], cluster.kubos[number]].map(daemon => (daemon?.isRunning ? cpuMs([daemon.pid]) : 0))
  const seconds = (ms: number) => (ms / times / 1_000).toFixed(ms / times < 1_000 ? 2 : ms / times < 10_000 ? 1 : 0)
  const before = cpuTimes()
  const startMs = performance.now()
  for (let time = 0; time < times; time++) await work()
  const used = cpuTimes().map((ms, at) => seconds(ms - (before[at] ?? 0)))
  return `${seconds(performance.now() - startMs)} s (${used.join(' + ')})`
}

/** Runs a command. One that lists problems has worked too, although its exit code is 1. */
async function expectLines(linesMin: number, file: string, words: readonly string[], input?: Uint8Array): Promise<void> {
  const child = spawn(file, words, { env: { ...process.env, IPFS_PATH: prepared, FLOTILLA_PATH: prepared } })
  child.stdin.end(input)
  let lines = 0
  child.stdout.on('data', (chunk: Buffer) => {
    for (let at = chunk.indexOf('\n'); at !== -1; at = chunk.indexOf('\n', at + 1)) lines++
  })
  const [errors] = await Promise.all([child.stderr.toArray(), once(child, 'close')])
  assert.ok(lines >= linesMin && (lines > 0 || child.exitCode === 0), `${words.join(' ')} printed ${lines} lines: ${errors.join('')}`)
}

function largestMiB(processes: readonly DaemonProcess[], kind: MemoryKind): number {
  return Math.max(...processes.map(({ pid }) => memoryMiB(pid, kind)))
}
