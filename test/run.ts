/** `npm test`, `npm run test:branch` and `npm run test:all`. `support/run-options.ts` describes the arguments. */
import { spawnSync } from 'node:child_process'
import { chmodSync, mkdtempSync, readFileSync, rmSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { matchesGlob, resolve } from 'node:path'
import { downloadKubo } from '../cli/up/kubo/download.ts'
import { ensureKubo, findKubo, kuboVersion } from '../cli/up/kubo-binary.ts'
import { messageOf } from '../src/errors.ts'
import { changedFiles } from './support/changed-files.ts'
import { type Check, type Result, root } from './support/check-process.ts'
import { groupedTestFile, runChecks, testFile } from './support/checks.ts'
import { reportCoverage } from './support/coverage.ts'
import { inShard, readRunOptions, usage } from './support/run-options.ts'
import { processesOf } from './support/test-groups.ts'
import { allTestFiles, clockFor, isExclusive, needsOwnProcess, runsDaemons, sourceOf } from './support/test-kinds.ts'
import { branchFiles, budgetRemarks, budgets, quickFiles, relatedFiles, smokeTest } from './support/test-selection.ts'
import { readTimes, recordTimes } from './support/test-times.ts'

const { patterns, ...flags } = await Promise.try(() =>
  readRunOptions(process.argv.slice(2), { root, cwd: process.env.INIT_CWD ?? process.cwd() })
).catch(error => exitWith(`${messageOf(error)}\n\n${usage}`))
if (flags.help) {
  console.log(usage)
  process.exit(0)
}

/** With `--strict`, a test may be skipped only for these reasons: a package of Debian or Ubuntu is too old, or the test belongs to the long run. */
const expectedSkips = [/this nginx drops trailers$/, /Caddy before 2\.8 hides that$/, /only "npm run test:long" runs it$/]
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
  flags.all || flags.branch
    ? { name: 'lint', command: bin('biome'), args: ['check', '.'] }
    : { name: 'lint of changed files', command: process.execPath, args: ['test/support/lint-changed.ts'] }
]
const packageChecks: Check[] = [
  { name: 'unused code', command: bin('knip'), args: ['--no-progress'] },
  { name: 'lint of the package', command: bin('publint'), args: ['--strict'] }
]

const times = readTimes()
const allFiles = allTestFiles()
const changes = flags.branch ? await Promise.try(() => changedFiles(flags.since)).catch(error => exitWith(messageOf(error))) : undefined
const related = relatedFiles(allFiles, changes?.files ?? [])
const files = chooseFiles()
const isQuick = !flags.all && !flags.branch && patterns.length === 0
const unmatched = patterns.find(pattern => !files.some(file => matchesGlob(file, pattern)))
if (unmatched !== undefined) exitWith(`no test file matches ${unmatched}: their names end in .test.ts, and they are below test/`)
if (flags.list) {
  console.log(files.join('\n'))
  process.exit(0)
}
if (changes !== undefined)
  console.log(`Changed since ${changes.since}: ${changes.files.length} files. Their tests run first: ${related.size} files.`)

// Daemons and commands start in half the time from the bundle. If this fails, they run from the sources.
if (!flags.coverage) spawnSync(process.execPath, ['cli/bundle.js'], { cwd: root, stdio: 'inherit' })
const downloadMs = 180_000
const kuboAdvice = 'put "ipfs" on PATH, name it by KUBO_BIN, or install Go and run "npm run test:all", which compiles it'
const kubo = await getKubo().catch(error => exitWith(messageOf(error)))
const needsKubo = files.find(file => file.startsWith('test/e2e/') && runsDaemons(file) && file !== smokeTest)
if (kubo === undefined && needsKubo !== undefined && flags.part !== 'static') exitWith(`${needsKubo} needs Kubo: ${kuboAdvice}`)
const tests = testChecks()

function chooseFiles(): string[] {
  if (patterns.length > 0) return allFiles.filter(file => patterns.some(pattern => matchesGlob(file, pattern)))
  if (flags.all) return allFiles
  return flags.branch ? branchFiles(allFiles, related) : quickFiles(allFiles, times)
}

/** In the order of their starts. */
function testChecks(): Check[] {
  const buildsOf = (file: string) => programs.filter(({ usedBy }) => usedBy.test(sourceOf(file))).map(({ name }) => `build of ${name}`)
  const runsAlone = (file: string) => flags['own-processes'] || needsOwnProcess(file)
  const kindOf = (file: string) =>
    runsAlone(file) ? file : [phaseOf(file), runsDaemons(file), clockFor(file), related.has(file), buildsOf(file)].join()
  const processes = processesOf(files, { times, kindOf, isFirst: file => related.has(file), keepsTogether: patterns.length > 0 })
  return processes.flatMap((group, number) =>
    group.map((file): Check => {
      // With fewer garbage collections in Kubo and the other Go programs, these tests take a tenth less CPU time.
      const ofDaemons = kubo && runsDaemons(file) && { KUBO_BIN: kubo, GOGC: '400' }
      const variables = { TEST_CLOCK: process.env.TEST_CLOCK ?? clockFor(file), ...ofDaemons }
      const check = runsAlone(file) ? testFile(file, variables) : groupedTestFile(file, `process ${number}`, variables)
      return { ...check, after: buildsOf(file), phase: phaseOf(file) }
    })
  )
}

/** The smoke test of a quick run is too short to be worth a lower priority of all other tests. */
function phaseOf(file: string): NonNullable<Check['phase']> {
  if (isExclusive(file)) return 'exclusive'
  return runsDaemons(file) && !isQuick ? 'spare' : 'busy'
}

/** The Kubo of this machine, or else a download, as for `npm start`. The longer runs compile one instead, and fail without one. */
async function getKubo(): Promise<string | undefined> {
  if (flags.part === 'static') return undefined
  if (flags.all || flags.branch) return ensureKubo({ say: line => console.log(line) })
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
    deterministic: tests.filter(({ name }) => !runsDaemons(name)),
    daemons: tests.filter(({ name }) => runsDaemons(name))
  }
  if (flags.part === undefined) return Object.values(parts).flat()
  return parts[flags.part] ?? exitWith(`--part takes one of ${Object.keys(parts).join(', ')}`)
}

function remarks(results: readonly Result[]): string[] {
  if (isOnlyTests) return []
  const left = allFiles.length - files.length
  const further = flags.branch ? '' : ' "npm run test:branch" runs those that your changes can have broken.'
  return [
    ...budgetRemarks(results, budgets[flags.all ? 'all' : flags.branch ? 'branch' : 'quick']),
    ...(left > 0 ? [`${left} of ${allFiles.length} test files are left to the gate, "npm test -- --all".${further}`] : [])
  ]
}

const recordings = flags.coverage ? recordCoverage() : undefined
useMemoryForTemporaryFiles()
if (flags.record) process.env.TEST_RECORDS_TIMES = '1'
if (flags.lag) process.env.NODE_OPTIONS = `--import=${import.meta.resolve('./support/lag.js')}`
const ofAllShards = flags.all || flags.branch ? checksOfParts() : [...(isOnlyTests ? [] : staticChecks), ...tests]
const nameOptions = flags.namePattern === undefined ? [] : [`--test-name-pattern=${flags.namePattern}`]
const checks = inShard(ofAllShards, flags.shard).map(check => ({ ...check, args: [...nameOptions, ...check.args], isFrozen: flags.freeze }))
const untested = [
  ...(flags.all ? ['the Docker image is not built, and no container is started: the tests use no container engine'] : []),
  ...(kubo === undefined && !flags.all && files.includes(smokeTest)
    ? [`the smoke test ran on the built-in node. To test on Kubo, ${kuboAdvice}`]
    : [])
]
const { hasPassed, results } = await runChecks([...(flags.build ? builds : []), ...checks], {
  limitMs: 4_800_000,
  untested,
  expectedSkips: flags.strict ? expectedSkips : undefined,
  needsTests: flags.namePattern !== undefined,
  logFolder: flags.logs,
  bail: flags.bail,
  remarks
})
if (flags.record) recordTimes(results, allFiles)
if (recordings !== undefined) reportCoverage({ root, recordings })
process.exit(hasPassed ? 0 : 1)
