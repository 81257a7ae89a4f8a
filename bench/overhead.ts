/**
 * `npm run bench:overhead -- COMMIT`: the commit rate, processor time at rest, and the start of the command line, beside an earlier commit.
 * Both are bundled, run three peers each at the same time, and take turns.
 *
 * Environment: KUBO_BIN; ROUNDS (default 8); PINS a round (default 1500); SECONDS_AT_REST (default 60).
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import Table from 'cli-table3'
import { ensureKubo } from '../cli/up/kubo-binary.ts'
import { inline } from '../test/support/cids.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { checkout } from '../test/support/releases.ts'
import { until } from '../test/support/until.ts'
import { cpuMs, median } from './processes.ts'

const rounds = Number(process.env.ROUNDS ?? 8)
const pinsPerRound = Number(process.env.PINS ?? 1_500)
const restSeconds = Number(process.env.SECONDS_AT_REST ?? 60)
const clients = 16
const starts = 30
/** The work of a peer's start is done after this time. */
const calmMs = 20_000

interface Version {
  readonly program: string
  readonly cluster: LocalCluster
}

const [commit] = process.argv.slice(2)
if (commit === undefined) {
  console.error('Name the commit to compare with: npm run bench:overhead -- COMMIT')
  process.exit(2)
}

process.env.KUBO_BIN = await ensureKubo({ say: line => console.log(line) })
await using opened = new AsyncDisposableStack()
const earlier = await start(opened.use(await checkout(commit, { withTools: true })).folder)
const own = await start(join(import.meta.dirname, '..'))
const table = new Table({ head: ['', 'this checkout', commit, 'ratio (range)'], style: { head: [], border: [] } })
let pinned = 0

await sleep(calmMs)
addRow('processor time at rest, ms a second and peer', [await Promise.all([cpuAtRest(own), cpuAtRest(earlier)])])
addRow('flotilla id, ms', await inTurns(starts, commandMs))
addRow(`commits a second, ${clients} clients`, await inTurns(rounds, commitRate))
console.log(table.toString())

async function start(folder: string): Promise<Version> {
  execFileSync(process.execPath, ['cli/bundle.js'], { cwd: folder })
  const program = join(folder, 'cli/bin.js')
  return { program, cluster: opened.use(await LocalCluster.start({ program })) }
}

async function cpuAtRest({ cluster }: Version): Promise<number> {
  const pids = cluster.peers.map(({ pid }) => pid)
  const beforeMs = cpuMs(pids)
  await sleep(1_000 * restSeconds)
  return (cpuMs(pids) - beforeMs) / restSeconds / pids.length
}

async function commandMs({ program, cluster }: Version): Promise<number> {
  const startMs = performance.now()
  execFileSync(process.execPath, [program, 'id', '--host', cluster.peers[0]?.rest ?? ''])
  return performance.now() - startMs
}

async function commitRate({ cluster }: Version): Promise<number> {
  await using client = cluster.client(await cluster.leader())
  const cids = Array.from({ length: pinsPerRound }, () => inline(`overhead ${pinned++}`)).values()
  const pinAll = async (): Promise<void> => {
    for (const cid of cids) await client.pin(cid)
  }
  const startMs = performance.now()
  await Promise.all(Array.from({ length: clients }, pinAll))
  const rate = (1_000 * pinsPerRound) / (performance.now() - startMs)
  const isIdle = async (): Promise<boolean> => (await client.overview()).peers.every(({ queued, pinning }) => queued + pinning === 0)
  await until('the Kubos have caught up', isIdle, 120_000)
  return rate
}

type Pair = readonly [own: number, earlier: number]

/** Each version goes first in every other round. */
async function inTurns(count: number, measure: (version: Version) => Promise<number>): Promise<readonly Pair[]> {
  const pairs: Pair[] = []
  for (let round = 0; round < count; round++) {
    const first = round % 2 === 0 ? await measure(earlier) : undefined
    pairs.push([await measure(own), first ?? (await measure(earlier))])
  }
  return pairs
}

function addRow(title: string, pairs: readonly Pair[]): void {
  const ratios = pairs.map(([one, other]) => one / other)
  const range = `${Math.min(...ratios).toFixed(2)} to ${Math.max(...ratios).toFixed(2)}`
  const medians = [median(pairs.map(([one]) => one)), median(pairs.map(([, other]) => other))]
  table.push([title, ...medians.map(value => value.toFixed(1)), `${median(ratios).toFixed(2)} (${range})`])
  console.log(`measured: ${title}`)
}
