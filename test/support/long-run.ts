/**
 * What differs between the merge gate and `npm run test:long`. The gate uses a fixed seed and asserts no elapsed time. The long run sets
 * `TEST_SEED`, `TEST_RUNS_FACTOR` and `TEST_TIMED`, and so can you, to repeat one of its files.
 */
import assert from 'node:assert/strict'
import { Random } from '../sim/random.ts'

/** The seed that was asked for. It overrides those that tests name. */
export const givenSeed = wholeNumberIn('TEST_SEED')
/** Multiplies the number of inputs of each random test. */
export const runsFactor = wholeNumberIn('TEST_RUNS_FACTOR') ?? 1
/** The number of pins that `test/e2e/unpin-delay.test.ts` removes and restores. */
export const givenPins = wholeNumberIn('TEST_PINS')

/** Whether durations are asserted, and tables are run whole. */
export const isLongRun = process.env.TEST_TIMED === '1'

/** The number of inputs of a random test. The gate draws the same ones every time, so it takes `gate`; a new seed takes `long`. */
export function inputCount({ gate, long }: { readonly gate: number; readonly long: number }): number {
  return givenSeed === undefined ? gate : long
}

let isSeedPrinted = false

/** The seed for a random test. It is printed, so that a failure can be repeated. */
export function testSeed(): number {
  const seed = givenSeed ?? 1
  if (!isSeedPrinted)
    console.log(`Random input is drawn with ${givenSeed === undefined ? 'seed 1, unless a test names its own' : `TEST_SEED=${seed}`}`)
  isSeedPrinted = true
  return seed
}

/** A replacement for `Math.random` that starts from {@link testSeed}. */
export function seededRandom(): () => number {
  const random = new Random(testSeed())
  return () => random.next() / 2 ** 32
}

/** Asserts a duration that the docs promise, but only in the long run, which has the machine to itself. The gate prints it. */
export function checkDuration(what: string, { tookMs, limitMs }: { readonly tookMs: number; readonly limitMs: number }): void {
  const message = `${what} took ${Math.round(tookMs)} ms; the long run allows ${limitMs} ms`
  console.log(message)
  if (isLongRun) assert.ok(tookMs < limitMs, message)
}

/** Runs `work`, and gives its duration to {@link checkDuration}. */
export async function timed<T>(what: string, limitMs: number, work: () => Promise<T>): Promise<T> {
  const beganMs = performance.now()
  const result = await work()
  checkDuration(what, { tookMs: performance.now() - beganMs, limitMs })
  return result
}

function wholeNumberIn(variable: string): number | undefined {
  const text = process.env[variable]
  if (!text) return undefined
  if (!/^\d{1,9}$/.test(text)) throw new Error(`${variable} is "${text}": expected a whole number`)
  return Number(text)
}
