/** Runs checks, each once, and as many at a time as the processors allow. */
import { availableParallelism, cpus } from 'node:os'
import { type Check, endRunningChecks, type Result, runInOneProcess } from './check-process.ts'
import { isFailure, printResult, printSummary, type SummaryOptions } from './check-report.ts'
import { testMsOf } from './test-process.ts'

export interface ChecksOptions extends SummaryOptions {
  /** No check is started after this time. */
  readonly limitMs: number
  /** Whether the first failure ends the run. */
  readonly bail?: boolean
}

type PhaseName = NonNullable<Check['phase']>

interface Phase {
  readonly runningMin: number
  readonly runningMax: number
  /** If this many cores were available during a sample, one more check starts. */
  readonly availableCoresMin: number
  readonly sampleMs: number
  /** The part of a processor's time that is available to this phase. */
  readonly availableMs: (times: { readonly idle: number; readonly nice: number }) => number
}

const cores = availableParallelism()
const halfOfCores = Math.ceil(cores / 2)
/** The first two run side by side, and the last after them. */
const phases: Readonly<Record<PhaseName, Phase>> = {
  /** Deterministic tests may fill the processors. Beside the next phase they get a low priority, and take what that leaves. */
  busy: { runningMin: cores, runningMax: 3 * cores, availableCoresMin: 0.2, sampleMs: 500, availableMs: ({ idle }) => idle },
  /** Real daemons have real timeouts, which a starved process would miss. A file needs half a core on average, and much more at times. */
  spare: {
    runningMin: halfOfCores,
    runningMax: cores + halfOfCores,
    availableCoresMin: 0.35 * cores,
    sampleMs: 1_500,
    availableMs: ({ idle, nice }) => idle + nice
  },
  /** For checks that measure time. */
  exclusive: { runningMin: 1, runningMax: 1, availableCoresMin: cores, sampleMs: 1_000, availableMs: ({ idle }) => idle }
}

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
export function groupedTestFile(file: string, group: string, variables: Readonly<Record<string, string>> = {}): Check {
  return { name: file, command: process.execPath, args: [...nodeOptions(variables), 'test/support/shared-process.ts'], group, variables }
}

let isEnding = false
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.once(signal, async () => {
    isEnding = true
    await endRunningChecks()
    process.exit(1)
  })

export async function runChecks(
  checks: readonly Check[],
  options: ChecksOptions
): Promise<{ readonly hasPassed: boolean; readonly results: readonly Result[] }> {
  const beganMs = performance.now()
  const results: Result[] = []
  const hasBailed = () => options.bail === true && results.some(isFailure)
  const mayStart = () => performance.now() < beganMs + options.limitMs && !isEnding && !hasBailed()
  const report = (result: Result) => {
    // A check that is ended because another has failed has no verdict.
    if (hasBailed()) return
    results.push(result)
    printResult(result)
    if (hasBailed()) void endRunningChecks()
  }
  const isExclusive = (check: Check) => phaseOf(check) === 'exclusive'
  for (const together of [checks.filter(check => !isExclusive(check)), checks.filter(isExclusive)])
    await runTogether(together, { mayStart, report })
  const late = hasBailed() ? [] : checks.filter(check => !results.some(result => result.check === check))
  return { hasPassed: printSummary({ results, late, seconds: (performance.now() - beganMs) / 1_000 }, options), results }
}

/** Starts the checks of each phase in their order. Many tests mostly wait for timers, so more are started while processors are available. */
function runTogether(
  checks: readonly Check[],
  { mayStart, report }: { readonly mayStart: () => boolean; readonly report: (result: Result) => void }
): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>()
  const names = [...new Set(checks.map(phaseOf))]
  let waiting = [...checks]
  const unfinished = new Set(checks)
  /** The first check of each process. */
  const running = new Set<Check>()
  const runningIn = (name: PhaseName) => [...running].filter(check => phaseOf(check) === name).length
  const isReady = ({ after = [] }: Check) => after.length === 0 || ![...unfinished].some(({ name }) => after.includes(name))
  const hasLowPriority = (name: PhaseName) => name === 'busy' && [...unfinished].some(check => phaseOf(check) === 'spare')
  const finish = (result: Result) => {
    unfinished.delete(result.check)
    report(result)
  }
  const fillUpTo = (name: PhaseName, wanted: number) => {
    while (runningIn(name) < wanted && mayStart()) {
      const first = waiting.find(check => phaseOf(check) === name && isReady(check))
      if (first === undefined) break
      const others = waiting.filter(check => check !== first && check.group !== undefined && check.group === first.group)
      waiting = waiting.filter(check => check !== first && !others.includes(check))
      running.add(first)
      void runInOneProcess(first, others, { hasLowPriority: hasLowPriority(name), report: finish }).then(unstarted => {
        running.delete(first)
        waiting.unshift(...unstarted)
        fillToMinimum()
      })
    }
  }
  const fillToMinimum = () => {
    for (const name of names) fillUpTo(name, hasLowPriority(name) ? halfOfCores : phases[name].runningMin)
    if (running.size === 0) resolve()
  }
  const samplers = names.map(name =>
    whenAvailable(phases[name], () => fillUpTo(name, Math.min(runningIn(name) + 1, phases[name].runningMax)))
  )
  fillToMinimum()
  return promise.finally(() => samplers.forEach(clearInterval))
}

const phaseOf = ({ phase = 'busy' }: Check): PhaseName => phase

/** Calls `start` after each sample in which enough cores were available. Never if this process may not use all, as in a limited container. */
function whenAvailable({ availableMs, availableCoresMin, sampleMs }: Phase, start: () => void): NodeJS.Timeout {
  const sinceBootMs = () => (cpus().length > cores ? 0 : cpus().reduce((sum, { times }) => sum + availableMs(times), 0))
  let beforeMs = sinceBootMs()
  return setInterval(() => {
    const nowMs = sinceBootMs()
    if (nowMs - beforeMs >= availableCoresMin * sampleMs) start()
    beforeMs = nowMs
  }, sampleMs)
}
