/** Runs checks, each once, as a program in a process group of its own with a time limit. Prints a line for each, and a summary. */
import { spawn } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { resolve } from 'node:path'
import { cpuSeconds, nextFilePattern, testMsOf } from './test-process.ts'

export interface Check {
  readonly name: string
  readonly command: string
  readonly args: readonly string[]
  /** More environment variables. */
  readonly variables?: Readonly<Record<string, string>>
  /** Names of checks that must have ended before this one starts. */
  readonly after?: readonly string[]
  /** Test files of the same group run in one process, in their order. */
  readonly group?: string
  /** Default: `busy`. */
  readonly phase?: keyof typeof phases
  /** It is killed after this time. Default: 20 minutes. */
  readonly limitMs?: number
  /** Its process is stopped for 0.7 s in every 2 s, as on an overloaded machine. */
  readonly isFrozen?: boolean
  /** Makes it optional: if it fails, the run still passes, and this sentence is listed with the skipped tests. */
  readonly skippedOnFailure?: string
}

export interface ChecksOptions {
  /** No check is started after this time. */
  readonly limitMs: number
  /** What the run never covers, for the list of skipped tests. */
  readonly untested?: readonly string[]
  /** If it is set, any other skip fails the run. */
  readonly expectedSkips?: readonly RegExp[] | undefined
  /** Whether the run fails if it has no test, as after a mistyped name. */
  readonly needsTests?: boolean
  /** Gets the whole output of each failed check. */
  readonly logFolder?: string | undefined
}

interface Result {
  readonly check: Check
  readonly seconds: number
  /** Of the process and of the children that it has waited for. 0 where the system does not report it. */
  readonly cpuSeconds: number
  readonly hasPassed: boolean
  readonly output: string
}

export const root = resolve(import.meta.dirname, '../..')

/** For a process that hangs. A single test times out earlier. */
const checkMs = 1_200_000
/** A test that gets SIGTERM stops the daemons that it has started, which are in groups of their own. */
const graceMs = 5_000
const freezes = { everyMs: 2_000, forMs: 700 }

interface Phase {
  readonly runningMin: number
  readonly runningMax: number
  /** If this many cores were idle during a sample, one more check starts. */
  readonly idleCoresMin: number
  readonly sampleMs: number
}

const cores = availableParallelism()
/** They run one after the other. */
const phases = {
  /** Deterministic tests may fill the processors. */
  busy: { runningMin: cores, runningMax: 3 * cores, idleCoresMin: 0.25, sampleMs: 500 },
  /** Real daemons have real timeouts, which a starved process would miss. */
  spare: { runningMin: Math.ceil(cores / 2), runningMax: 2 * cores, idleCoresMin: 0.4 * cores, sampleMs: 1_500 },
  /** For checks that measure time. */
  exclusive: { runningMin: 1, runningMax: 1, idleCoresMin: cores, sampleMs: 1_000 }
} satisfies Record<string, Phase>

/**
 * The processors are busy with other tests, so helper threads of the garbage collector only add work. A larger heap is collected less often.
 * Most code of a test runs too briefly to repay its optimization, so V8 waits longer with that.
 */
const v8Options = [
  '--single-threaded-gc',
  '--initial-old-space-size=512',
  '--min-semi-space-size=8',
  '--invocation-count-for-maglev=1500',
  '--invocation-count-for-turbofan=30000'
]

function nodeOptions(variables: Check['variables'] = {}): string[] {
  return [...v8Options, '--import', './test/support/preload.ts', `--test-timeout=${testMsOf({ ...process.env, ...variables })}`]
}

/** The check that runs one test file. */
export function testFile(file: string, variables: Readonly<Record<string, string>> = {}): Check {
  return { name: file, command: process.execPath, args: [...nodeOptions(variables), '--test-reporter=spec', file], variables }
}

/** The check that runs one test file in the process of its group. */
export function groupedTestFile(file: string, group: string): Check {
  return { name: file, command: process.execPath, args: [...nodeOptions(), 'test/support/shared-process.ts'], group }
}

/** @returns whether all have passed */
export async function runChecks(checks: readonly Check[], options: ChecksOptions): Promise<boolean> {
  const beganMs = performance.now()
  const endMs = beganMs + options.limitMs
  const results: Result[] = []
  const byPhase = Map.groupBy(checks, ({ phase = 'busy' }): Phase => phases[phase])
  for (const phase of Object.values(phases)) results.push(...(await runAll(byPhase.get(phase) ?? [], phase, endMs)))
  const failed = results.filter(isFailure)
  const unstarted = checks.filter(check => !results.some(result => result.check === check))
  const { expectedSkips, logFolder } = options
  const unexpected = expectedSkips ? results.flatMap(skippedIn).filter(line => !expectedSkips.some(reason => reason.test(line))) : []
  if (logFolder !== undefined) writeLogs(logFolder, results)
  const sum = (of: (result: Result) => number) => results.reduce((total, result) => total + of(result), 0)
  const count = (kind: string) => sum(({ output }) => Number(new RegExp(`^ℹ ${kind} (\\d+)$`, 'm').exec(output)?.[1] ?? 0))
  const lacksTests = options.needsTests === true && count('tests') === 0
  const hasPassed = failed.length + unstarted.length + unexpected.length === 0 && !lacksTests

  const slowest = results.toSorted((one, other) => other.seconds - one.seconds).slice(0, 10)
  printList('The slowest', slowest.map(lineOf))
  // Repeated, because often only the end of a long output is kept.
  for (const { check, output } of failed) printList(`Why ${check.name} failed`, reasonIn(output))
  printList('Not started, as time was up', unstarted.map(nameOf))
  printList('FAILED', failed.map(({ check }) => check).map(nameOf))
  const skipped = [...results.flatMap(skippedIn), ...(options.untested ?? [])]
  printList('Skipped', skipped.length > 0 ? skipped : ['nothing'])
  printList('FAILED, as these should not be skipped', unexpected)
  const time = `${((performance.now() - beganMs) / 1_000).toFixed(0)} s, with ${sum(({ cpuSeconds }) => cpuSeconds).toFixed(0)} s of CPU time`
  console.log(`\ntests: ${count('pass')} passed, ${count('fail') + count('cancelled')} failed, ${count('skipped')} skipped`)
  console.log(`${hasPassed ? 'All passed' : lacksTests ? 'No test was found' : 'Something failed'} in ${time}`)
  return hasPassed
}

/** Starts the checks in their order. Many tests mostly wait for timers, so more are started while the processors are idle. */
function runAll(checks: readonly Check[], { runningMin, runningMax, idleCoresMin, sampleMs }: Phase, endMs: number): Promise<Result[]> {
  let waiting = [...checks]
  const unfinished = new Set(checks.map(nameOf))
  const results: Result[] = []
  const { promise, resolve } = Promise.withResolvers<Result[]>()
  const report = (result: Result) => {
    unfinished.delete(result.check.name)
    results.push(result)
    console.log(`${result.hasPassed ? 'ok    ' : isFailure(result) ? 'FAILED' : 'failed'} ${lineOf(result)}`)
    if (!result.hasPassed) console.log(result.output)
  }
  const fillUpTo = (wanted: number) => {
    while (running.size < wanted && performance.now() < endMs && !isEnding) {
      const first = waiting.find(({ after = [] }) => !after.some(name => unfinished.has(name)))
      if (first === undefined) break
      const others = waiting.filter(check => check !== first && check.group !== undefined && check.group === first.group)
      waiting = waiting.filter(check => check !== first && !others.includes(check))
      void run(first, others, report).then(unstarted => {
        waiting.unshift(...unstarted)
        fillUpTo(runningMin)
      })
    }
    if (running.size === 0) resolve(results)
  }
  let idleBeforeMs = idleMs()
  const sampler = setInterval(() => {
    const idleNowMs = idleMs()
    if (idleNowMs - idleBeforeMs >= idleCoresMin * sampleMs) fillUpTo(Math.min(running.size + 1, runningMax))
    idleBeforeMs = idleNowMs
  }, sampleMs)
  fillUpTo(runningMin)
  return promise.finally(() => clearInterval(sampler))
}

/** Idle time of all processors since boot. 0 if this process may not use all of them, as in a container with a CPU limit. */
function idleMs(): number {
  const all = cpus()
  return all.length > availableParallelism() ? 0 : all.reduce((sum, { times }) => sum + times.idle, 0)
}

/** For each running check, a function that ends it and resolves when it has ended. */
const running = new Set<() => Promise<unknown>>()
let isEnding = false
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.once(signal, async () => {
    isEnding = true
    await Promise.all([...running].map(end => end()))
    process.exit(1)
  })

/**
 * Runs `first`, and then the `others` of its group, in one process.
 *
 * @returns the checks that the process has not reached
 */
function run(first: Check, others: readonly Check[], report: (result: Result) => void): Promise<Check[]> {
  const files = first.group === undefined ? [] : [first, ...others].map(nameOf)
  const child = spawn(first.command, [...first.args, ...files], {
    cwd: root,
    env: { ...process.env, ...first.variables },
    stdio: ['ignore', 'pipe', 'pipe'],
    // A process group of its own: what a test has started ends with it.
    detached: true
  })
  const reader = new ResultReader([first, ...others], result => {
    limit.refresh()
    report(result)
  })
  let usedSeconds = 0
  const { promise, resolve } = Promise.withResolvers<Check[]>()
  const signalGroup = (signal: NodeJS.Signals) => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, signal)
    } catch {
      // Nothing of the group runs any more.
    }
  }
  const end = () => {
    signalGroup('SIGTERM')
    setTimeout(signalGroup, graceMs, 'SIGKILL').unref()
    return promise
  }
  running.add(end)
  const freeze = () => {
    // A signal to the whole group would also resume the children that a test has stopped.
    child.kill('SIGSTOP')
    setTimeout(() => child.kill('SIGCONT'), freezes.forMs)
  }
  const freezer = first.isFrozen ? setInterval(freeze, freezes.everyMs) : undefined
  const { limitMs = checkMs } = first
  const limit = setTimeout(() => {
    reader.add(`It did not end within ${limitMs / 1_000} s, and was killed.\n`)
    void end()
  }, limitMs)
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text: string) => reader.add(text))
  const finish = (code: number | null) => {
    if (running.delete(end)) resolve(reader.end(code, usedSeconds))
    clearTimeout(limit)
    clearInterval(freezer)
  }
  child.on('error', error => {
    reader.add(`${error.message}\n`)
    finish(null)
  })
  child.on('exit', code => {
    usedSeconds = takeChildCpuSeconds()
    signalGroup('SIGKILL')
    // A program that is left in another group can keep the output open.
    setTimeout(finish, graceMs, code).unref()
  })
  child.on('close', finish)
  return promise
}

/** Divides the output and the times of one process among the checks that it runs. */
class ResultReader {
  /** The first one is running. */
  readonly #checks: Check[]
  readonly #report: (result: Result) => void
  #output = ''
  #began = { atMs: performance.now(), usedSeconds: 0 }

  constructor(checks: readonly Check[], report: (result: Result) => void) {
    this.#checks = [...checks]
    this.#report = report
  }

  add(text: string): void {
    this.#output += text
    while (this.#checks.length > 1) {
      const line = nextFilePattern.exec(this.#output)
      if (line === null) return
      this.#finish(this.#output.slice(0, line.index), true, Number(line[1]))
      this.#output = this.#output.slice(line.index + line[0].length)
    }
  }

  /** @returns the checks that have not started */
  end(code: number | null, usedSeconds: number): Check[] {
    this.#finish(this.#output, code === 0 && this.#checks.length === 1, usedSeconds)
    return this.#checks.splice(0)
  }

  #finish(output: string, hasPassed: boolean, usedSeconds: number): void {
    const check = this.#checks.shift()
    const atMs = performance.now()
    const times = { seconds: (atMs - this.#began.atMs) / 1_000, cpuSeconds: usedSeconds - this.#began.usedSeconds }
    this.#began = { atMs, usedSeconds }
    if (check !== undefined) this.#report({ check, hasPassed, output, ...times })
  }
}

let childSecondsBefore = cpuSeconds().children

/** CPU time of the children that have ended since the last call. */
function takeChildCpuSeconds(): number {
  const before = childSecondsBefore
  childSecondsBefore = cpuSeconds().children
  return childSecondsBefore - before
}

const nameOf = ({ name }: Check) => name
const isFailure = ({ check, hasPassed }: Result) => !hasPassed && check.skippedOnFailure === undefined

function lineOf({ check, seconds, cpuSeconds }: Result): string {
  return `${seconds.toFixed(1).padStart(6)} s, CPU ${cpuSeconds.toFixed(1).padStart(5)} s  ${check.name}`
}

function skippedIn({ check, hasPassed, output }: Result): string[] {
  if (check.skippedOnFailure !== undefined) return hasPassed ? [] : [`${check.name} failed (see above): ${check.skippedOnFailure}`]
  // Node's spec reporter prints "﹣ title (1ms) # reason".
  return [...output.matchAll(/^ *﹣ (.*)$/gm)].map(([, line = '']) => `${check.name}: ${line.replace(/ \([\d.]+ms\) #/, ':')}`)
}

function writeLogs(folder: string, results: readonly Result[]): void {
  mkdirSync(folder, { recursive: true })
  for (const { check, hasPassed, output } of results)
    if (!hasPassed) writeFileSync(resolve(folder, `${check.name.replace(/[^\w.]+/g, '-')}.log`), output)
}

function reasonIn(output: string): string[] {
  const lines = output.split('\n').filter(line => !/^(\s*|ℹ \w+ [\d.]+)$/.test(line))
  const summary = lines.findIndex(line => line.startsWith('✖ failing tests:'))
  return (summary === -1 ? lines.slice(-4) : lines.slice(summary + 1, summary + 5)).map(line => line.slice(0, 300))
}

function printList(title: string, lines: readonly string[]): void {
  if (lines.length > 0) console.log(`\n${title}:\n${lines.map(line => `  ${line}`).join('\n')}`)
}
