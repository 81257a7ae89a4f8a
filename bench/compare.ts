/**
 * `npm run bench -- compare`, as root: times what both ipfs-cluster and flotilla can do, through each interface, and prints the ratios with
 * the worst first. Each result is checked, and a case that fails has no figure and makes the exit code 1.
 *
 * flotilla runs as its package is installed. The Kubos are real, and have their default settings but for `Datastore.HashOnRead` and no key
 * cache. The typed client is always that of this checkout, and also calls ipfs-cluster.
 *
 * The speed of a shared machine can halve within minutes. So all clusters run at once, each case is given to one right after the other, and
 * a ratio is the median of those of the rounds. The order changes with the round, because a cluster can slow down the one that follows it.
 *
 * Environment:
 * - SYSTEMS, separated by commas: ipfs-cluster, flotilla, release (the last one), kubo (one, alone), or the path of another checkout. The
 *   last one is compared with each of the others (ipfs-cluster,flotilla).
 * - CASES, a regular expression for the names of the rows. `npm run bench -- compare list` prints those that it selects.
 * - ROUNDS, each with new clusters (3); SEED, which decides the sizes and bytes of all inputs (1).
 * - SCALE, which multiplies the numbers of calls, files and pins, and the size of large files (1). The names of the rows do not change.
 * - MEMBERS (3); COPIES of each pin (2); WARM_UP, the uploads that a cluster takes before it is timed (300); TMPDIR (/var/tmp); KUBO_BIN.
 */
import { resolve } from 'node:path'
import { withoutIpfsCluster } from '../test/support/optional-programs.ts'
import { installPackage } from '../test/support/package.ts'
import { released, releasedProgram } from '../test/support/releases.ts'
import { type Case, suites } from './compare-cases.ts'
import { Cluster, type Figure, memberCount, type System } from './compare-cluster.ts'
import { Inputs, scale, seed } from './compare-inputs.ts'
import { type Result, report } from './compare-report.ts'
import { Host, isolate } from './links-network.ts'

const rounds = Number(process.env.ROUNDS ?? 3)
const names = process.env.SYSTEMS?.split(',') ?? ['ipfs-cluster', 'flotilla']
const pattern = new RegExp(process.env.CASES ?? '')
const chosenSuites = suites.map(cases => cases.filter(({ name }) => pattern.test(name))).filter(cases => cases.length > 0)
if (chosenSuites.length === 0) throw new Error(`no case matches ${pattern}`)
if (process.argv[2] === 'list') {
  for (const { name } of chosenSuites.flat()) console.log(name)
  process.exit()
}
if (names.includes('ipfs-cluster') && withoutIpfsCluster) throw new Error(withoutIpfsCluster)
// The release may have to be fetched, which is impossible once the network is gone.
const releaseFolder = names.includes('release') ? resolve(await releasedProgram(released), '../..') : ''

await isolate()
const systems: System[] = []
for (const name of names) systems.push(await prepare(name, systems.length * memberCount + 1))
const results: Result[] = []
for (let round = 1; round <= rounds; round++) for (const cases of chosenSuites) await runSuite(cases, round)
console.log(`\nSEED=${seed} SCALE=${scale} ROUNDS=${rounds}`)
report(results, names)
process.exitCode = results.every(({ figure }) => figure !== undefined) ? 0 : 1

async function prepare(name: string, firstHost: number): Promise<System> {
  const hosts: Host[] = []
  while (hosts.length < (name === 'kubo' ? 1 : memberCount))
    hosts.push(await Host.open(firstHost + hosts.length, { mbit: 0, roundTripMs: 0 }))
  if (name === 'kubo' || name === 'ipfs-cluster') return { name, hosts }
  const checkout = name === 'flotilla' ? undefined : name === 'release' ? releaseFolder : resolve(name)
  // The package is in the temporary folder, which `isolate` removes.
  return { name, hosts, installed: await installPackage(checkout) }
}

async function runSuite(cases: readonly Case[], round: number): Promise<void> {
  console.log(`round ${round} of ${rounds}: starting new clusters`)
  await using opened = new AsyncDisposableStack()
  const clusters = systems.map((_, at) => opened.use(new Cluster(systems[(at + round - 1) % systems.length] as System))) // within the list
  await Promise.all(clusters.map(cluster => cluster.start()))
  for (const row of cases)
    for (const cluster of clusters.filter(cluster => row.isFor(cluster)))
      results.push({ row, round, system: cluster.name, figure: await attempt(row, cluster, round) })
}

async function attempt(row: Case, cluster: Cluster, round: number): Promise<Figure | undefined> {
  using inputs = new Inputs(`${round} ${row.name}`)
  try {
    // ipfs-cluster can stop answering under load. Its remaining cases then fail here, without waiting for their own timeouts.
    await cluster.assertAnswers()
    if (row.unit !== 'MiB') await cluster.warmUp()
    const figure = await row.measure(cluster, inputs)
    console.log(`  ${row.name} | ${cluster.name} | ${figure.cost.toFixed(1)} ${row.unit === 'MiB' ? 'MiB' : 'ms'}`)
    return figure
  } catch (error) {
    console.log(`  ${row.name} | ${cluster.name} | FAILED: ${String(error).slice(0, 500)}`)
    return undefined
  }
}
