/** `npm test` and `npm run test:all`. `support/run-options.ts` describes the arguments. */
import { spawnSync } from 'node:child_process'
import { chmodSync, globSync, mkdtempSync, readFileSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { matchesGlob, resolve } from 'node:path'
import { downloadKubo } from '../cli/up/kubo/download.ts'
import { ensureKubo, findKubo, kuboVersion } from '../cli/up/kubo-binary.ts'
import { messageOf } from '../src/errors.ts'
import { type Check, groupedTestFile, root, runChecks, testFile } from './support/checks.ts'
import { reportCoverage } from './support/coverage.ts'
import { inShard, readRunOptions, usage } from './support/run-options.ts'
import { clockFor, withDaemons } from './support/test-kinds.ts'

if (Number.parseInt(process.versions.node, 10) < 24) {
  console.error(
    `The tests need Node 24 or newer, and this is ${process.versions.node}: run them by "npm test" after "npm ci", which brings Node 24.`
  )
  process.exit(1)
}

const { patterns, ...flags } = await Promise.try(() =>
  readRunOptions(process.argv.slice(2), { root, cwd: process.env.INIT_CWD ?? process.cwd() })
).catch(error => exitWith(`${messageOf(error)}\n\n${usage}`))
if (flags.help) {
  console.log(usage)
  process.exit(0)
}

/** With `--strict`, a test may be skipped only for these reasons: a package of Debian or Ubuntu is too old, or the test belongs to the long run. */
const expectedSkips = [/this nginx drops trailers$/, /Caddy before 2\.8 hides that$/, /only "npm run test:long" runs it$/]
/** An unchanged `ipfs` program pins through any peer, and all Kubos get copies. */
const smokeTest = 'test/e2e/replication.test.ts'
/** `npm test` leaves these out. */
const slow = [
  'test/e2e/**',
  'test/gc-stress/**',
  // Each command is a process.
  'test/cli/**',
  'test/docs/{backup-unit,client,https,import,operations,outputs,sites}.test.ts',
  'test/docker-entrypoint.test.ts',
  'test/package.test.ts',
  // Every route in every way.
  'test/proxy/every-route.test.ts',
  // Chromium, Prometheus, Caddy, nginx and systemd run on real time, and differ from machine to machine.
  'test/proxy/dashboard/{backup,capacity,clicks,names,owners,reverse-proxy,takedown,text,transfers}.test.ts',
  'test/proxy/metrics/alerts.test.ts',
  'test/docs/{production,serving}.test.ts',
  'test/src/under-a-path.test.ts',
  // Real etcds that are killed, cut off, restored and filled.
  'test/cluster/consensus/{etcd/**,promises.test.ts}',
  // Simulations. `npm test` runs a few seeds in their place.
  'test/{sim,sim-copies}/**',
  'test/cluster/{repair/repair-loop,features/balance/balancer}.test.ts',
  // It installs the last release.
  'test/released/operations.test.ts',
  // Hundreds of steps on whole peers.
  'test/model/**',
  'test/cluster/features/names/names.test.ts'
]
/** The order of starts. Long groups, and tests that mostly wait, come first: those that only compute fill the processors at the end. */
const order = [
  smokeTest,
  'test/e2e/{chaos,copies,discovery,five-kubos,kubo-setups,monitoring,partial-connectivity,status}.test.ts',
  'test/cluster/consensus/**',
  'test/{model,proxy}/**',
  'test/e2e/**',
  'test/cluster/net/**',
  'test/cluster/**',
  'test/{cli,docs}/**',
  'test/*.ts',
  'test/!(sim|sim-copies)/**',
  'test/**'
]

/**
 * Files share one process for each of these patterns, and the slow ones another. The first match counts. The groups are fixed, so a file
 * follows the same files in every run. Of the other files, the slow ones have a process each, and the rest share one.
 */
const groups = ['test/cluster/{consensus,net}/**', 'test/{cluster,model}/**', 'test/proxy/**']
/** A file that measures the heap or changes how modules are loaded needs a process of its own. */
const needsOwnProcess = /\b(memoryUsage|registerHooks)\b/

const programs = [
  { name: 'rocksdb', usedBy: /\brocksDbFolder\b/, skipped: 'the store is tested on LevelDB only' },
  { name: 'ipfs-cluster', usedBy: /\bwithoutIpfsCluster\b/, skipped: 'nothing is compared with ipfs-cluster' }
]
const builds: Check[] = programs.map(({ name, skipped }) => ({
  name: `build of ${name}`,
  command: process.execPath,
  args: ['test/support/optional-programs.ts', name],
  skippedOnFailure: skipped
}))

const bin = (name: string) => resolve(root, 'node_modules', '.bin', name)
/** Each thread of the compiler would work out the shared types again. */
const types = (name: string, project: string): Check => ({
  name,
  command: bin('tsc'),
  args: ['-p', project, '--singleThreaded'],
  variables: { GOGC: '400' }
})
const staticChecks: Check[] = [
  types('types', '.'),
  types('types of the dashboard', 'proxy/dashboard/page'),
  flags.all
    ? { name: 'lint', command: bin('biome'), args: ['check', '.'] }
    : { name: 'lint of changed files', command: process.execPath, args: ['test/support/lint-changed.ts'] }
]
const packageChecks: Check[] = [
  { name: 'unused code', command: bin('knip'), args: ['--no-progress'] },
  { name: 'lint of the package', command: bin('publint'), args: ['--strict'] }
]
const fewSeeds: Check = {
  name: 'simulation, seeds 1..5',
  command: process.execPath,
  args: ['test/sim/main.ts', '--seeds', '1..5']
}

const matches = (file: string, globs: readonly string[]) => globs.some(glob => matchesGlob(file, glob))
const isWanted = (file: string) => (patterns.length > 0 ? matches(file, patterns) : flags.all || file === smokeTest || !matches(file, slow))
const rankOf = (file: string) => order.findIndex(glob => matchesGlob(file, glob))
const files = globSync('test/**/*.test.ts', { cwd: root })
  .filter(isWanted)
  .map(file => ({ file, rank: rankOf(file) }))
  .sort((one, other) => one.rank - other.rank || one.file.localeCompare(other.file))
  .map(({ file }) => file)
const unmatched = patterns.find(pattern => !files.some(file => matchesGlob(file, pattern)))
if (unmatched !== undefined) exitWith(`no test file matches ${unmatched}: their names end in .test.ts, and they are below test/`)

// Daemons and commands start in half the time from the bundle. If this fails, they run from the sources.
if (!flags.coverage) spawnSync(process.execPath, ['cli/bundle.js'], { cwd: root, stdio: 'inherit' })
const downloadMs = 180_000
const kuboAdvice = 'put "ipfs" on PATH, name it by KUBO_BIN, or install Go and run "npm run test:all", which compiles it'
const kubo = await getKubo().catch(error => exitWith(messageOf(error)))
const needsKubo = files.find(file => file.startsWith('test/e2e/') && file !== smokeTest)
if (kubo === undefined && needsKubo !== undefined && flags.part !== 'static') exitWith(`${needsKubo} needs Kubo: ${kuboAdvice}`)
const tests = files.map(file => {
  const source = readFileSync(resolve(root, file), 'utf8')
  const after = programs.filter(({ usedBy }) => usedBy.test(source)).map(({ name }) => `build of ${name}`)
  const group = groupOf(file)
  const variables = { TEST_CLOCK: process.env.TEST_CLOCK ?? clockFor(file) }
  if (group !== undefined && after.length === 0 && !needsOwnProcess.test(source))
    return { ...groupedTestFile(file, `${group} on ${variables.TEST_CLOCK} time`), variables }
  return { ...testFile(file, kubo !== undefined && file.startsWith('test/e2e/') ? { ...variables, KUBO_BIN: kubo } : variables), after }
})

function groupOf(file: string): string | undefined {
  const group = groups.find(glob => matchesGlob(file, glob))
  return matches(file, slow) ? group && `slow ${group}` : (group ?? 'others')
}

/** The Kubo of this machine, or else a download, as for `npm start`. A run of all tests compiles one instead, and fails without one. */
async function getKubo(): Promise<string | undefined> {
  if (flags.part === 'static') return undefined
  if (flags.all) return ensureKubo({ say: line => console.log(line) })
  const found = await findKubo()
  if (found !== undefined) return found
  console.log(`There is no Kubo on this machine. Fetching version ${kuboVersion} …`)
  try {
    return await downloadKubo({ signal: AbortSignal.timeout(downloadMs) })
  } catch (error) {
    console.log(`It cannot be fetched: ${messageOf(error)}`)
    return undefined
  }
}

function exitWith(message: string): never {
  console.error(message)
  process.exit(1)
}

/**
 * Moves the temporary files of all tests into memory, if there is enough. Stores and Kubos sync every write, which on a disk costs a sixth of
 * the CPU time and causes stalls. No test loses by that: a killed process cannot tell whether its writes have reached a disk.
 */
function useMemoryForTemporaryFiles(): void {
  if (process.platform !== 'linux' || process.env.TMPDIR) return
  // Some tests run programs from their folders.
  const mount = readFileSync('/proc/mounts', 'utf8')
    .match(/^\S+ \/dev\/shm tmpfs .*/gm)
    ?.at(-1)
  if (mount === undefined || mount.includes('noexec')) return
  const { bavail, bsize } = statfsSync('/dev/shm')
  if (Math.min(bavail * bsize, process.availableMemory()) < 12 * 2 ** 30) return
  const folder = mkdtempSync('/dev/shm/tests-')
  // As /tmp: some tests switch to another user.
  chmodSync(folder, 0o1777)
  process.env.TMPDIR = folder
  process.once('exit', () => spawnSync('rm', ['-rf', '--one-file-system', folder]))
}

/** Makes every process of the tests record what it runs. @returns the folder of the recordings */
function recordCoverage(): string {
  const folder = mkdtempSync(resolve(tmpdir(), 'flotilla-coverage-'))
  process.once('exit', () => rmSync(folder, { recursive: true, force: true }))
  // Without this list, daemons and commands run from the sources and not from the bundle.
  rmSync(resolve(root, 'dist/program/sources.json'), { force: true })
  // V8 counts no branches in code from a cache.
  Object.assign(process.env, { NODE_V8_COVERAGE: folder, NODE_DISABLE_COMPILE_CACHE: '1' })
  return folder
}

const isOnlyTests = patterns.length > 0 || flags.coverage || flags.namePattern !== undefined

function checksOfParts(): readonly Check[] {
  const parts: Readonly<Record<string, readonly Check[]>> = {
    static: isOnlyTests ? [] : [...staticChecks, ...packageChecks],
    deterministic: tests.filter(({ name }) => !matches(name, withDaemons)),
    daemons: tests.filter(({ name }) => matches(name, withDaemons)).map(check => ({ ...check, phase: 'spare' }))
  }
  if (flags.part === undefined) return Object.values(parts).flat()
  return parts[flags.part] ?? exitWith(`--part takes one of ${Object.keys(parts).join(', ')}`)
}

const recordings = flags.coverage ? recordCoverage() : undefined
useMemoryForTemporaryFiles()
if (flags.lag) process.env.NODE_OPTIONS = `--import=${import.meta.resolve('./support/lag.js')}`
const ofAllShards = flags.all ? checksOfParts() : [...(isOnlyTests ? [] : [...staticChecks, fewSeeds]), ...tests]
const nameOptions = flags.namePattern === undefined ? [] : [`--test-name-pattern=${flags.namePattern}`]
const checks = inShard(ofAllShards, flags.shard).map(check => ({ ...check, args: [...nameOptions, ...check.args], isFrozen: flags.freeze }))
const untested = [
  ...(flags.all ? ['the Docker image is not built, and no container is started: the tests use no container engine'] : []),
  ...(kubo === undefined && !flags.all && files.includes(smokeTest)
    ? [`the smoke test ran on the built-in node. To test on Kubo, ${kuboAdvice}`]
    : [])
]
const hasPassed = await runChecks([...(flags.build ? builds : []), ...checks], {
  limitMs: 4_800_000,
  untested,
  expectedSkips: flags.strict ? expectedSkips : undefined,
  needsTests: flags.namePattern !== undefined,
  logFolder: flags.logs
})
if (recordings !== undefined) reportCoverage({ root, recordings })
process.exit(hasPassed ? 0 : 1)
