/**
 * `npm test`: types, lint, rules of the house, units, and the main job on real Kubos. `npm run test:all`: everything; with `--rest` only what
 * `npm test` leaves out.
 */
import { spawnSync } from 'node:child_process'
import { globSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { matchesGlob, resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { ensureKubo } from '../cli/up/kubo-binary.ts'
import { messageOf } from '../src/errors.ts'
import { type Check, runChecks } from './support/checks.ts'

const root = resolve(import.meta.dirname, '..')
if (Number.parseInt(process.versions.node, 10) < 24) {
  console.error(
    `The tests need Node 24 or newer, and this is ${process.versions.node}: run them by "npm test" after "npm ci", which brings Node 24.`
  )
  process.exit(1)
}

const { values: wanted } = parseArgs({
  options: {
    all: { type: 'boolean', default: false },
    rest: { type: 'boolean', default: false },
    again: { type: 'boolean', default: false }
  }
})

/** An unchanged `ipfs` program pins through any peer, all Kubos get copies, and killing all peers loses nothing. */
const mainJob = 'test/e2e/replication.test.ts'
/** `npm test` leaves these out, like all others on real Kubos. */
const long = [
  // Each command is a process.
  'test/cli/**',
  'test/docs/{client,https,import,operations}.test.ts',
  'test/docker-entrypoint.test.ts',
  'test/package.test.ts',
  // Every route in every way, and every page by clicks.
  'test/proxy/every-route.test.ts',
  'test/proxy/dashboard/{clicks,reverse-proxy}.test.ts',
  // Real etcds that are killed, cut off, restored and filled.
  'test/cluster/consensus/{etcd/**,promises.test.ts}',
  // Random runs by the hundred.
  'test/{sim,sim-copies}/**',
  'test/cluster/upkeep/repinning.test.ts'
]
/** Stands for them. */
const fewSeeds = '1..20'
const testMs = 180_000
const allMs = 4_200_000

/** These take longest, and start first, so that none of them runs alone at the end. */
const longest = [
  'test/e2e/{garbage,chaos,copies,gaps,five-kubos,finding,kill,status,snapshot,placement,monitoring}.test.ts',
  'test/cli/commands/secret.test.ts',
  'test/cli/{invitations,leaving,joining}.test.ts',
  'test/cli/state/state.test.ts',
  'test/cluster/upkeep/repinning.test.ts'
]

const bin = (name: string) => resolve(root, 'node_modules', '.bin', name)
const files = globSync('test/**/*.test.ts', { cwd: root }).sort()
const matches = (file: string, patterns: readonly string[]) => patterns.some(pattern => matchesGlob(file, pattern))
const isQuick = (file: string) => file === mainJob || !matches(file, [...long, 'test/e2e/**'])
const needsKubo = (file: string) => file.startsWith('test/e2e/')
/** Those on real Kubos never have all places, so they come first, and the others run beside them. */
const placeOf = (file: string) => (file === mainJob ? 0 : (needsKubo(file) ? 1 : 3) + (matches(file, longest) ? 0 : 1))

const began = performance.now()
// The daemons and commands of the tests start in half the time if they need not run from the sources, as they do if this fails.
spawnSync(process.execPath, ['cli/bundle.js'], { cwd: root, stdio: 'inherit' })
const kubo = await ensureKubo({ say: line => console.log(line) }).catch(error => {
  console.error(`The tests on real Kubos cannot run: ${messageOf(error)}`)
  return undefined
})
const testOf = (file: string): Check => ({
  name: file,
  command: process.execPath,
  words: ['--import', './test/support/compile-cache.ts', `--test-timeout=${testMs}`, '--test-reporter=spec', file],
  ...(kubo !== undefined && needsKubo(file) && { isHeavy: true, variables: { KUBO_BIN: kubo } })
})
const checks: Check[] = files
  .filter(file => (wanted.rest ? !isQuick(file) : wanted.all || isQuick(file)))
  .filter(file => kubo !== undefined || !needsKubo(file))
  .sort((one, other) => placeOf(one) - placeOf(other))
  .map(testOf)
if (!wanted.rest)
  checks.unshift(
    { name: 'types', command: bin('tsc'), words: ['--noEmit'] },
    { name: 'types of the dashboard', command: bin('tsc'), words: ['-p', 'proxy/dashboard/page'] },
    { name: 'lint', command: bin('biome'), words: ['check', '.'] },
    { name: `simulation, seeds ${fewSeeds}`, command: process.execPath, words: ['test/sim/main.ts', '--seeds', fewSeeds] }
  )
// They wait for a third of the time, so more of them run than there are cores.
const places = Math.ceil(1.5 * availableParallelism())
const hasPassed = (await runChecks(checks, { folder: root, again: wanted.again, endMs: began + allMs, places })) && kubo !== undefined
console.log(`\n${hasPassed ? 'All passed' : 'Something failed'} in ${((performance.now() - began) / 1_000).toFixed(0)} s`)
process.exit(hasPassed ? 0 : 1)
