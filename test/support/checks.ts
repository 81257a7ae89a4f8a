/** Runs checks, each once, as a program in a process group of its own with a time limit. Prints a line for each, and a summary. */
import { spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { availableParallelism, cpus } from 'node:os'
import { resolve } from 'node:path'

export interface Check {
  readonly name: string
  readonly command: string
  readonly args: readonly string[]
  /** More environment variables. */
  readonly variables?: Readonly<Record<string, string>>
  /** Names of checks that must have ended before this one starts. */
  readonly after?: readonly string[]
  /** Makes it optional: if it fails, the run still passes, and this sentence is listed with the skipped tests. */
  readonly skippedOnFailure?: string
}

export interface ChecksOptions {
  /** One check at a time, for those that measure time. Otherwise as many run as keep the processors busy. */
  readonly isSerial?: boolean
  /** No check is started after this time. */
  readonly limitMs: number
  /** What the run never covers, for the list of skipped tests. */
  readonly untested?: readonly string[]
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
const testMs = 300_000
/** A test that gets SIGTERM stops the daemons that it has started, which are in groups of their own. */
const graceMs = 5_000
/** If this much of a core was idle during a sample, one more check starts. */
const idleCoresMin = 0.25
const sampleMs = 500

/** The check that runs one test file. */
export function testFile(file: string, variables: Readonly<Record<string, string>> = {}): Check {
  const args = ['--import', './test/support/preload.ts', `--test-timeout=${testMs}`, '--test-reporter=spec', file]
  return { name: file, command: process.execPath, args, variables }
}

/** @returns whether all have passed */
export async function runChecks(checks: readonly Check[], options: ChecksOptions): Promise<boolean> {
  const beganMs = performance.now()
  const results = await runAll(checks, options)
  const failed = results.filter(isFailure)
  const unstarted = checks.filter(check => !results.some(result => result.check === check))
  const hasPassed = failed.length + unstarted.length === 0
  const sum = (of: (result: Result) => number) => results.reduce((total, result) => total + of(result), 0)
  const count = (kind: string) => sum(({ output }) => Number(new RegExp(`^ℹ ${kind} (\\d+)$`, 'm').exec(output)?.[1] ?? 0))

  const slowest = results.toSorted((one, other) => other.seconds - one.seconds).slice(0, 10)
  printList('The slowest', slowest.map(lineOf))
  // Repeated, because often only the end of a long output is kept.
  for (const { check, output } of failed) printList(`Why ${check.name} failed`, reasonIn(output))
  printList('Not started, as time was up', unstarted.map(nameOf))
  printList('FAILED', failed.map(({ check }) => check).map(nameOf))
  const skipped = [...results.flatMap(skippedIn), ...(options.untested ?? [])]
  printList('Skipped', skipped.length > 0 ? skipped : ['nothing'])
  const time = `${((performance.now() - beganMs) / 1_000).toFixed(0)} s, with ${sum(({ cpuSeconds }) => cpuSeconds).toFixed(0)} s of CPU time`
  console.log(`\ntests: ${count('pass')} passed, ${count('fail') + count('cancelled')} failed, ${count('skipped')} skipped`)
  console.log(`${hasPassed ? 'All passed' : 'Something failed'} in ${time}`)
  return hasPassed
}

/**
 * Starts the checks in their order. One runs for each core. Many tests mostly wait for timers of real daemons, so more are started while the
 * processors are idle, up to three for each core.
 */
function runAll(checks: readonly Check[], { isSerial = false, limitMs }: ChecksOptions): Promise<Result[]> {
  const [runningMin, runningMax] = isSerial ? [1, 1] : [availableParallelism(), 3 * availableParallelism()]
  const endMs = performance.now() + limitMs
  const waiting = [...checks]
  const unfinished = new Set(checks.map(nameOf))
  const results: Result[] = []
  const { promise, resolve } = Promise.withResolvers<Result[]>()
  const fillUpTo = (wanted: number) => {
    while (running.size < wanted && performance.now() < endMs && !isEnding) {
      const index = waiting.findIndex(({ after = [] }) => !after.some(name => unfinished.has(name)))
      const [check] = index === -1 ? [] : waiting.splice(index, 1)
      if (check === undefined) break
      void run(check).then(result => {
        unfinished.delete(check.name)
        results.push(result)
        console.log(`${result.hasPassed ? 'ok    ' : isFailure(result) ? 'FAILED' : 'failed'} ${lineOf(result)}`)
        if (!result.hasPassed) console.log(result.output)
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

function run(check: Check): Promise<Result> {
  const beganMs = performance.now()
  const child = spawn(check.command, check.args, {
    cwd: root,
    env: { ...process.env, ...check.variables },
    stdio: ['ignore', 'pipe', 'pipe'],
    // A group of its own: what a test has started ends with it.
    detached: true
  })
  const pieces: Buffer[] = []
  let cpuSeconds = 0
  const note = (text: string) => pieces.push(Buffer.from(`${text}\n`))
  const { promise, resolve } = Promise.withResolvers<Result>()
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
  const limit = setTimeout(() => {
    note(`It did not end within ${checkMs / 1_000} s, and was killed.`)
    void end()
  }, checkMs)
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (piece: Buffer) => pieces.push(piece))
  const finish = (code: number | null) => {
    clearTimeout(limit)
    running.delete(end)
    const seconds = (performance.now() - beganMs) / 1_000
    resolve({ check, seconds, cpuSeconds, hasPassed: code === 0, output: Buffer.concat(pieces).toString() })
  }
  child.on('error', error => {
    note(error.message)
    finish(null)
  })
  child.on('exit', code => {
    cpuSeconds = takeChildCpuSeconds()
    signalGroup('SIGKILL')
    // A program that is left in another group can keep the output open.
    setTimeout(finish, graceMs, code).unref()
  })
  child.on('close', finish)
  return promise
}

let childTicksBefore = childTicks()

/** CPU time of the children that have ended since the last call. */
function takeChildCpuSeconds(): number {
  const before = childTicksBefore
  childTicksBefore = childTicks()
  return (childTicksBefore - before) / 100
}

/** `cutime` and `cstime` of proc_pid_stat(5), in hundredths of a second. */
function childTicks(): number {
  if (process.platform !== 'linux') return 0
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ') ?? []
  return Number(fields[13]) + Number(fields[14])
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

function reasonIn(output: string): string[] {
  const lines = output.split('\n').filter(line => !/^(\s*|ℹ \w+ [\d.]+)$/.test(line))
  const summary = lines.findIndex(line => line.startsWith('✖ failing tests:'))
  return (summary === -1 ? lines.slice(-4) : lines.slice(summary + 1, summary + 5)).map(line => line.slice(0, 300))
}

function printList(title: string, lines: readonly string[]): void {
  if (lines.length > 0) console.log(`\n${title}:\n${lines.map(line => `  ${line}`).join('\n')}`)
}
