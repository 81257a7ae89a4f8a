/**
 * `npm run bench -- rest COMMIT`: processor time of a cluster in which nothing happens, and how long no pin is agreed after its leader is killed or
 * freezes, beside an earlier commit. Three peers each, at the same time on this machine.
 *
 * Environment: KUBO_BIN; SECONDS_AT_REST (default 60); ROUNDS of each fault (default 5).
 */
import { setTimeout as sleep } from 'node:timers/promises'
import Table from 'cli-table3'
import { ensureKubo } from '../cli/up/kubo-binary.ts'
import { testCid } from '../test/support/cids.ts'
import { LocalCluster } from '../test/support/local-cluster.ts'
import { checkout } from '../test/support/releases.ts'
import { until } from '../test/support/until.ts'
import { cpuMs, median } from './processes.ts'

const seconds = Number(process.env.SECONDS_AT_REST ?? 60)
const rounds = Number(process.env.ROUNDS ?? 5)
/** Until the work of the start is done. */
const calmMs = 20_000
const stepMs = 20

const [commit] = process.argv.slice(2)
if (commit === undefined) {
  console.error('Name the commit to compare with: npm run bench -- rest COMMIT')
  process.exit(2)
}

process.env.KUBO_BIN = await ensureKubo({ say: line => console.log(line) })
await using opened = new AsyncDisposableStack()
const earlier = opened.use(await checkout(commit))
const programs = [undefined, earlier.program]
const clusters: LocalCluster[] = []
for (const program of programs) clusters.push(opened.use(await LocalCluster.start({ ...(program !== undefined && { program }) })))

await sleep(calmMs)
const pids = clusters.map(({ peers }) => peers.map(({ pid }) => pid))
const before = pids.map(cpuMs)
await sleep(1_000 * seconds)
const atRest = pids.map((pids, at) => (cpuMs(pids) - (before[at] ?? 0)) / seconds / pids.length)

let pins = 0
/** Milliseconds from the fault of the leader until another peer has a pin agreed. */
async function pause(cluster: LocalCluster, fault: 'SIGKILL' | 'SIGSTOP', program: string | undefined): Promise<number> {
  const leader = await cluster.leader()
  const pid = await cluster.pidOf(leader)
  await using client = cluster.client((leader + 1) % 3)
  const pin = () =>
    client.pin(testCid(`rest ${pins++}`), { signal: AbortSignal.timeout(10_000) }).then(
      () => true,
      () => false
    )
  await until('a pin', pin)
  process.kill(pid, fault)
  const began = performance.now()
  while (!(await pin())) await sleep(stepMs)
  const took = performance.now() - began
  if (fault === 'SIGSTOP') process.kill(pid, 'SIGCONT')
  else cluster.restart(leader, program)
  await until('all three', async () => (await client.overview()).votersReached === 3, 60_000)
  return took
}

const table = new Table({ head: ['', 'this checkout', commit], style: { head: [], border: [] } })
table.push(['processor time at rest, ms a second and peer', ...atRest.map(ms => ms.toFixed(1))])
for (const fault of ['SIGKILL', 'SIGSTOP'] as const) {
  const pauses = clusters.map((): number[] => [])
  for (let round = 0; round < rounds; round++)
    for (const [at, cluster] of clusters.entries()) pauses[at]?.push(await pause(cluster, fault, programs[at]))
  const what = fault === 'SIGKILL' ? 'killed' : 'frozen'
  table.push([
    `no pin is agreed after the leader is ${what}, ms`,
    ...pauses.map(all => `${median(all).toFixed(0)} (${all.map(ms => ms.toFixed(0)).join(' ')})`)
  ])
}
console.log(table.toString())
