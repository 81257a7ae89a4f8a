/**
 * `npm run test:long`: the random tests with a new seed and many more runs, and the durations that the docs promise. It is no part of the
 * merge gate. Checks that measure time run one at a time at the end, and need the machine to themselves.
 */
import { spawnSync } from 'node:child_process'
import { randomInt } from 'node:crypto'
import { globSync, readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { ensureKubo } from '../cli/up/kubo-binary.ts'
import { nemeses } from './chaos/nemeses.ts'
import { whyNoChaos } from './chaos/requirements.ts'
import { type Check, root } from './support/check-process.ts'
import { runChecks, testFile } from './support/checks.ts'
import { withoutEtcd } from './support/etcd.ts'
import { clockFor } from './support/test-kinds.ts'

const parts = ['sim', 'sim:copies', 'properties', 'freeze', 'lag', 'durations', 'chaos:raft', 'chaos:etcd'] as const
/** These measure time, or are whole runs that fill the processors by themselves. */
const exclusiveParts: readonly string[] = ['freeze', 'lag', 'durations', 'chaos:raft', 'chaos:etcd']
const usage = `npm run test:long -- [--short] [--seed N] [PART...]

  --short   fewer seeds, runs and nemeses
  --seed    repeats an earlier run; default: a new one
  PART      ${parts.join(', ')}; default: all`

const { values: flags, positionals: named } = parseArgs({
  options: { short: { type: 'boolean', default: false }, seed: { type: 'string' }, help: { type: 'boolean', default: false } },
  allowPositionals: true
})
const seed = Number(flags.seed ?? randomInt(1, 1_000_000))
if (flags.help || !Number.isSafeInteger(seed) || seed < 1 || named.some(name => !parts.some(part => part === name))) {
  console.error(usage)
  process.exit(flags.help ? 0 : 2)
}

const amounts = flags.short
  ? { seeds: 200, profileSeeds: 20, runsFactor: 1, chaosSeconds: 4, everyNthNemesis: 7 }
  : { seeds: 2_000, profileSeeds: 200, runsFactor: 5, chaosSeconds: 15, everyNthNemesis: 1 }
/** Each batch prints a line, which shows the progress. */
const seedsInBatch = 200
/** For a check that hangs. The longest ones, the search for the planted bugs of copies and the part `lag`, each take most of an hour. */
const checkMs = 2 * 3_600_000
/** On two cores, all parts together may take more than four hours. */
const runMs = 8 * 3_600_000
const untested: string[] = []

function simulation(script: string, program: string, seeds: number, ...flags: readonly string[]): Check[] {
  return Array.from({ length: Math.ceil(seeds / seedsInBatch) }, (_, batch) => {
    const first = seed + batch * seedsInBatch
    const last = Math.min(first + seedsInBatch, seed + seeds) - 1
    const args = [...flags, '--seeds', `${first}..${last}`]
    return { name: `npm run ${script} -- ${args.join(' ')}`, command: process.execPath, args: [program, ...args] }
  })
}

/** The test files whose source matches. Their names start with the variables, so that each can be repeated. */
function testFiles(pattern: RegExp, variables: Readonly<Record<string, string>>): Check[] {
  const prefix = Object.entries(variables).map(entry => entry.join('='))
  return globSync('test/**/*.test.ts', { cwd: root })
    .filter(file => pattern.test(readFileSync(resolve(root, file), 'utf8')))
    .sort()
    .map(file => ({
      ...testFile(file, { TEST_CLOCK: clockFor(file), ...variables, KUBO_BIN: kubo }),
      name: [...prefix, 'npm test --', file].join(' ')
    }))
}

function partOfGate(part: string, ...flags: readonly string[]): Check[] {
  const args = ['--part', part, ...flags]
  return [{ name: `npm run test:all -- ${args.join(' ')}`, command: process.execPath, args: ['test/run.ts', '--all', ...args] }]
}

function chaos(engine: 'raft' | 'etcd'): Check[] {
  const reason = whyNoChaos() ?? (engine === 'etcd' && withoutEtcd)
  if (reason) {
    untested.push(`chaos on ${engine}: ${reason}`)
    return []
  }
  // The seed decides which nemeses a short run takes.
  return Object.entries(nemeses)
    .filter(([name, nemesis]) => name !== 'none' && (nemesis.engine ?? engine) === engine)
    .filter((_, index) => (index + seed) % amounts.everyNthNemesis === 0)
    .map(([name]) => {
      const args = ['--engine', engine, '--nemesis', name, '--seconds', `${amounts.chaosSeconds}`, '--seed', `${seed}`]
      return { name: `npm run chaos -- ${args.join(' ')}`, command: process.execPath, args: ['test/chaos/main.ts', ...args] }
    })
}

const checksOf: Record<(typeof parts)[number], () => Check[]> = {
  sim: () => [
    ...simulation('sim', 'test/sim/main.ts', amounts.seeds),
    ...simulation('sim', 'test/sim/main.ts', amounts.seeds, '--profile', 'votes')
  ],
  'sim:copies': () => [
    ...simulation('sim:copies', 'test/sim-copies/main.ts', amounts.seeds),
    ...simulation('sim:copies', 'test/sim-copies/main.ts', amounts.profileSeeds, '--profile', 'regions'),
    ...simulation('sim:copies', 'test/sim-copies/main.ts', amounts.profileSeeds, '--profile', 'replacements'),
    ...simulation('sim:copies', 'test/sim-copies/main.ts', amounts.profileSeeds, '--profile', 'space'),
    ...simulation('sim:copies', 'test/sim-copies/main.ts', amounts.profileSeeds, '--profile', 'balances'),
    ...simulation('sim:copies', 'test/sim-copies/main.ts', amounts.profileSeeds, '--profile', 'collections')
  ],
  properties: () =>
    testFiles(/^import .*(\/fast-check\.ts'|\b(testSeed|seededRandom|givenSeed|inputCount)\b)/m, {
      TEST_SEED: `${seed}`,
      TEST_RUNS_FACTOR: `${amounts.runsFactor}`
    }),
  freeze: () => partOfGate('deterministic', '--freeze'),
  lag: () => partOfGate('daemons', '--lag', '--own-processes'),
  durations: () =>
    testFiles(/^import .*\b((checkDuration|timed|isLongRun)\b.*\/long-run\.ts'|consensusSuite)/m, { TEST_TIMED: '1', TEST_CLOCK: 'real' }),
  'chaos:raft': () => chaos('raft'),
  'chaos:etcd': () => chaos('etcd')
}

spawnSync(process.execPath, ['cli/bundle.js'], { cwd: root, stdio: 'inherit' })
const kubo = await ensureKubo({ say: line => console.log(line) })
const checks = parts
  .filter(part => named.length === 0 || named.includes(part))
  .flatMap(part =>
    checksOf[part]().map(
      (check): Check => ({
        ...check,
        phase: exclusiveParts.includes(part) ? 'exclusive' : part === 'properties' ? 'spare' : 'busy',
        limitMs: checkMs
      })
    )
  )
console.log(`Seed ${seed}, ${checks.length} checks. Each is printed as the command that repeats it.`)
const { hasPassed } = await runChecks(checks, { limitMs: runMs, untested })
console.log(`The seed was ${seed}`)
process.exit(hasPassed ? 0 : 1)
