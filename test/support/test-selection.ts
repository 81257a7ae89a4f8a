/** Which test files `npm test` and `npm run test:branch` run, and how much time each command may take. */
import { existsSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { type Result, root } from './check-process.ts'
import { pathsCoveredBy, runsDaemons, sourceOf } from './test-kinds.ts'
import { type Times, timeOf } from './test-times.ts'

export interface Budget {
  /** For all test files together. The rest of two cores is for types, lint and builds, and for time in which all tests wait. */
  readonly cpuSeconds: number
  readonly goal: string
}

export const budgets = {
  quick: { cpuSeconds: 130, goal: '90 s' },
  branch: { cpuSeconds: 1_500, goal: '15 minutes' },
  all: { cpuSeconds: 3_600, goal: '40 minutes' }
} as const satisfies Record<string, Budget>

/** An unchanged `ipfs` program pins through any peer, and all Kubos get copies. */
export const smokeTest = 'test/e2e/replication.test.ts'

/** The tests on real daemons that every branch runs. A file joins them if only the whole gate has found a fault by it. */
export const core: readonly string[] = [
  smokeTest,
  'test/cli/joining.test.ts',
  'test/cli/state/state.test.ts',
  'test/docs/outputs.test.ts',
  'test/e2e/backup.test.ts',
  'test/e2e/garbage-collection.test.ts',
  'test/e2e/gateway.test.ts',
  'test/e2e/ipfs-proxy/client-cli.test.ts',
  'test/e2e/ipfs-proxy/cluster.test.ts',
  'test/e2e/ipfs-proxy/differential.test.ts',
  'test/e2e/ipfs-proxy/many-roots.test.ts',
  'test/e2e/ipfs-proxy/reads.test.ts',
  'test/e2e/ipfs-proxy/rights.test.ts',
  'test/e2e/kill.test.ts',
  'test/e2e/kubo-model.test.ts',
  'test/e2e/last-release/comparison.test.ts',
  'test/e2e/old-versions.test.ts',
  'test/e2e/operator-errors.test.ts',
  'test/e2e/pin-lifecycle.test.ts',
  'test/e2e/placement.test.ts',
  'test/e2e/silent-damage.test.ts',
  'test/e2e/snapshot.test.ts',
  'test/e2e/stop.test.ts',
  'test/e2e/two-peers.test.ts',
  'test/e2e/upgrade.test.ts',
  'test/package.test.ts'
]

/** These are deterministic, but need Prometheus, Caddy, nginx, systemd, S3 servers or an earlier release. `npm test` needs only Node.js. */
const withPrograms = [
  'test/cli/backup/repository/target-contract.test.ts',
  'test/docs/production.test.ts',
  'test/proxy/metrics/alerts.test.ts',
  'test/released/operations.test.ts',
  'test/src/under-a-path.test.ts'
]

/** The sum of `costOf` that `npm test` takes on. It leaves room for a machine that is half as fast again. */
const quickCostMax = 90

/** The smoke test, and as many deterministic files as fit, the cheapest first. */
export function quickFiles(files: readonly string[], times: Times): string[] {
  // Six processes run side by side on two cores, so a wait costs less than work.
  const costOf = (file: string) => timeOf(file, times).cpuSeconds + timeOf(file, times).seconds / 6
  const candidates = files.filter(file => !runsDaemons(file) && !withPrograms.includes(file))
  const chosen = new Set([smokeTest])
  let cost = 0
  for (const file of candidates.toSorted((one, other) => costOf(one) - costOf(other))) {
    cost += costOf(file)
    if (cost <= quickCostMax) chosen.add(file)
  }
  return files.filter(file => chosen.has(file))
}

export function branchFiles(files: readonly string[], related: ReadonlySet<string>): string[] {
  return files.filter(file => !runsDaemons(file) || related.has(file) || core.includes(file))
}

/**
 * The test files that belong to the changed files: those in the folder that mirrors a changed one, those that say that they cover one, and
 * those that are changed themselves or use a changed helper.
 */
export function relatedFiles(files: readonly string[], changed: readonly string[]): Set<string> {
  const mirrors = new Set(changed.filter(path => path.includes('/')).map(path => join('test', dirname(path))))
  const coversChange = (file: string) =>
    pathsCoveredBy(file).some(covered => changed.some(path => path === covered || path.startsWith(`${covered}/`)))
  const changedHelpers = changed.filter(path => path.startsWith('test/'))
  const usesChange = (file: string) => changedHelpers.length > 0 && !helpersOf(file).isDisjointFrom(new Set(changedHelpers))
  const mirrorsChange = (file: string) => !runsDaemons(file) && mirrors.has(dirname(file))
  return new Set(changed.length === 0 ? [] : files.filter(file => mirrorsChange(file) || coversChange(file) || usesChange(file)))
}

/** The file itself, and the files below `test` that it imports or names by a relative path, also through others. */
function helpersOf(file: string): Set<string> {
  const found = new Set([file])
  for (const one of found) for (const named of filesNamedIn(one)) found.add(named)
  return found
}

const namedFiles = new Map<string, readonly string[]>()

function filesNamedIn(file: string): readonly string[] {
  const paths = () => Array.from(sourceOf(file).matchAll(/'([\w./-]+\.(?:[cm]?js|ts|json|ndjson|py))'/g), ([, path = '']) => path)
  const named =
    namedFiles.get(file) ??
    paths()
      .map(path => join(dirname(file), path))
      .filter(path => path.startsWith('test/') && existsSync(resolve(root, path)))
  namedFiles.set(file, named)
  return named
}

/** Says so if the test files have taken longer than their budget. That fails nothing, because machines differ. */
export function budgetRemarks(results: readonly Result[], { cpuSeconds, goal }: Budget): string[] {
  const used = results.filter(({ check }) => check.name.endsWith('.test.ts')).reduce((sum, result) => sum + result.cpuSeconds, 0)
  if (used <= cpuSeconds) return []
  return [
    `Over budget: the test files took ${used.toFixed(0)} s of CPU time, and ${cpuSeconds} s fit into ${goal} on two cores. ` +
      'Unless this machine is slow or busy, make the slowest files cheaper.'
  ]
}
