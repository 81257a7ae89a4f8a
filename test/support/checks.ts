/** Runs checks, each a program in a process group of its own that ends within a time limit, and prints a line for each. */
import { spawn } from 'node:child_process'

export interface Check {
  readonly name: string
  readonly command: string
  readonly words: readonly string[]
  /** It keeps several processors busy, so one place is left to others. */
  readonly isHeavy?: boolean
  /** More environment variables. */
  readonly variables?: Readonly<Record<string, string>>
}

interface Result {
  readonly name: string
  readonly seconds: number
  readonly hasPassed: boolean
  readonly output: string
}

export interface ChecksOptions {
  readonly folder: string
  /** How many run at the same time. */
  readonly places: number
  /** Runs those that have failed once more, alone, because some fail only on a busy machine. Both outputs are printed. */
  readonly again: boolean
  /** No check is started after this time. */
  readonly endMs: number
}

/** A single test ends after 180 s by itself. This is for a process that hangs. */
const checkMs = 420_000
/** A test that is told to end stops the daemons that it has started, which are in groups of their own. */
const graceMs = 5_000

/** @returns whether all have passed */
export async function runChecks(checks: readonly Check[], options: ChecksOptions): Promise<boolean> {
  const results = await runAll(checks, options)
  let failed = checks.filter(({ name }) => results.some(result => result.name === name && !result.hasPassed))
  if (options.again && failed.length > 0 && performance.now() < options.endMs) {
    console.log(`\nOnce more, one at a time: ${failed.map(({ name }) => name).join(', ')}`)
    const second = await runAll(failed, { ...options, places: 1 })
    results.push(...second)
    failed = failed.filter(({ name }) => !second.some(result => result.name === name && result.hasPassed))
  }
  printSlowest(results)
  printFailures(results)
  const unstarted = checks.filter(({ name }) => !results.some(result => result.name === name))
  if (unstarted.length > 0) console.log(`\nNot started, as time was up: ${unstarted.map(({ name }) => name).join(', ')}`)
  if (failed.length > 0) console.log(`\nFAILED: ${failed.map(({ name }) => name).join(', ')}`)
  return failed.length + unstarted.length === 0
}

async function runAll(checks: readonly Check[], { folder, places, endMs }: ChecksOptions): Promise<Result[]> {
  const waiting = [...checks]
  const results: Result[] = []
  const heavyMax = Math.max(1, places - 1)
  let heavy = 0
  const work = async () => {
    while (performance.now() < endMs && !isEnding) {
      const at = waiting.findIndex(({ isHeavy }) => !isHeavy || heavy < heavyMax)
      const [check] = at === -1 ? [] : waiting.splice(at, 1)
      // What is left, if anything, is for the others.
      if (check === undefined) return
      if (check.isHeavy) heavy++
      const result = await run(check, folder)
      if (check.isHeavy) heavy--
      print(result)
      results.push(result)
    }
  }
  await Promise.all(Array.from({ length: places }, work))
  return results
}

/** Ends the running checks, and resolves when they have ended. */
const running = new Set<() => Promise<unknown>>()
let isEnding = false
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const)
  process.once(signal, async () => {
    isEnding = true
    await Promise.all([...running].map(end => end()))
    process.exit(1)
  })

function run({ name, command, words, variables }: Check, folder: string): Promise<Result> {
  const began = performance.now()
  const child = spawn(command, words, {
    cwd: folder,
    env: { ...process.env, ...variables },
    stdio: ['ignore', 'pipe', 'pipe'],
    // A group of its own: what a test has started ends with it.
    detached: true
  })
  const pieces: Buffer[] = []
  const note = (text: string) => pieces.push(Buffer.from(`${text}\n`))
  const { promise, resolve } = Promise.withResolvers<Result>()
  const tell = (signal: NodeJS.Signals) => {
    try {
      if (child.pid !== undefined) process.kill(-child.pid, signal)
    } catch {
      // Nothing of the group runs any more.
    }
  }
  const end = () => {
    tell('SIGTERM')
    setTimeout(tell, graceMs, 'SIGKILL').unref()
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
    resolve({ name, seconds: (performance.now() - began) / 1_000, hasPassed: code === 0, output: Buffer.concat(pieces).toString() })
  }
  child.on('error', error => {
    note(error.message)
    finish(null)
  })
  child.on('exit', code => {
    tell('SIGKILL')
    // A program that is left in another group can keep the output open.
    setTimeout(finish, graceMs, code).unref()
  })
  child.on('close', finish)
  return promise
}

const timeOf = (seconds: number) => `${seconds.toFixed(1).padStart(6)} s`

function print({ name, seconds, hasPassed, output }: Result): void {
  console.log(`${hasPassed ? 'ok    ' : 'FAILED'} ${timeOf(seconds)}  ${name}`)
  if (!hasPassed) return console.log(output)
  // A skipped test, with its reason, in the output of Node's test runner.
  for (const line of output.split('\n')) if (line.trimStart().startsWith('﹣')) console.log(`         skipped: ${line.trim().slice(2)}`)
}

function printSlowest(results: readonly Result[]): void {
  const slowest = results.toSorted((one, other) => other.seconds - one.seconds).slice(0, 10)
  console.log(`\nThe slowest:\n${slowest.map(({ name, seconds }) => `${timeOf(seconds)}  ${name}`).join('\n')}`)
}

/** Repeats why each failed, because often only the end of a long output is kept. */
function printFailures(results: readonly Result[]): void {
  for (const { name, output } of results.filter(({ hasPassed }) => !hasPassed)) {
    const lines = output.split('\n').filter(line => line.trim() !== '')
    const summary = lines.findIndex(line => line.startsWith('✖ failing tests:'))
    const shown = summary === -1 ? lines.slice(-4) : lines.slice(summary + 1, summary + 5)
    console.log(`\nWhy ${name} failed:\n${shown.map(line => `  ${line.slice(0, 300)}`).join('\n')}`)
  }
}
