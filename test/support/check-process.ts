/** Runs checks as one program, in a process group of its own and with a time limit. */
import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { setPriority } from 'node:os'
import { resolve } from 'node:path'
import { cpuSecondsOfEndedChildren, nextFilePattern } from './test-process.ts'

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
  readonly phase?: 'busy' | 'spare' | 'exclusive'
  /** It is killed after this time. Default: 40 minutes. */
  readonly limitMs?: number
  /** Its process is stopped for 0.7 s in every 2 s, as on an overloaded machine. */
  readonly isFrozen?: boolean
  /** Makes it optional: if it fails, the run still passes, and this sentence is listed with the skipped tests. */
  readonly skippedOnFailure?: string
}

export interface Result {
  readonly check: Check
  readonly seconds: number
  /** Of the process and of its children. 0 where the system does not report it. */
  readonly cpuSeconds: number
  readonly hasPassed: boolean
  readonly output: string
  /** The files that ran before it in the same process. */
  readonly predecessors: readonly string[]
}

export const root = resolve(import.meta.dirname, '../..')

/** For a process that hangs. A single test times out earlier. */
const checkMs = 2_400_000
/** A test that gets SIGTERM stops the daemons that it has started, which are in groups of their own. */
const graceMs = 5_000
const freezes = { everyMs: 2_000, forMs: 700 }
/** A third of the normal share of a processor. A lower priority could starve a check until its time limit. */
const lowPriority = 5

/** For each running check, a function that ends it and resolves when it has ended. */
const running = new Set<() => Promise<unknown>>()

export async function endRunningChecks(): Promise<void> {
  await Promise.all([...running].map(end => end()))
}

interface ProcessOptions {
  readonly hasLowPriority: boolean
  readonly report: (result: Result) => void
}

/**
 * Runs `first`, and then the `others` of its group, in one process.
 *
 * @returns the checks that the process has not reached
 */
export function runInOneProcess(first: Check, others: readonly Check[], { hasLowPriority, report }: ProcessOptions): Promise<Check[]> {
  const files = first.group === undefined ? [] : [first, ...others].map(({ name }) => name)
  const child = spawn(first.command, [...first.args, ...files], {
    cwd: root,
    env: { ...process.env, ...first.variables },
    stdio: ['ignore', 'pipe', 'pipe'],
    // A process group of its own: what a test has started ends with it.
    detached: true
  })
  if (hasLowPriority && child.pid !== undefined) lowerPriority(child.pid)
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

function lowerPriority(pid: number): void {
  try {
    setPriority(pid, lowPriority)
    // Linux may divide the processors among sessions first, and each check is one. See "The autogroup feature" in sched(7).
    writeFileSync(`/proc/${pid}/autogroup`, String(lowPriority))
  } catch {
    // The process has ended, or this system has no such groups.
  }
}

/** Divides the output and the times of one process among the checks that it runs. */
class ResultReader {
  /** The first one is running. */
  readonly #checks: Check[]
  readonly #report: (result: Result) => void
  readonly #finished: string[] = []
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
    const times = { seconds: (atMs - this.#began.atMs) / 1_000, cpuSeconds: Math.max(usedSeconds - this.#began.usedSeconds, 0) }
    this.#began = { atMs, usedSeconds }
    if (check === undefined) return
    this.#report({ check, hasPassed, output, predecessors: [...this.#finished], ...times })
    this.#finished.push(check.name)
  }
}

let childSecondsBefore = cpuSecondsOfEndedChildren()

/** CPU time of the children that have ended since the last call. */
function takeChildCpuSeconds(): number {
  const before = childSecondsBefore
  childSecondsBefore = cpuSecondsOfEndedChildren()
  return childSecondsBefore - before
}
