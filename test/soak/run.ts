/** What all parts of a soak share: its activities, the times of faults, and what it has found. */
import { appendFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../src/errors.ts'
import { Random } from '../sim/random.ts'

/** After a fault has healed, the reverse proxies take this long to use the peer again, and the Kubos to connect. */
const graceMs = 10_000
/** No fault lasts nearly as long, so whatever waits longer hangs. */
export const hangMs = 150_000

/** The numbers of the three machines. */
export const places = [0, 1, 2] as const

/** @param place the machine to call; `undefined` for the reverse proxies, which may choose any */
type Call<T> = (signal: AbortSignal, place: number | undefined) => Promise<T>

interface CallOptions {
  /** The call obeys its `place`. During a fault it always gets one, so that only a fault of that machine excuses its failure. */
  readonly isRouted?: boolean
}

export const routed: CallOptions = { isRouted: true }

export class Run {
  readonly folder: string
  readonly random: Random
  /** The run has failed if there are any. */
  readonly findings: string[] = []
  readonly counts = new Map<string, number>()
  /** What no log may contain. */
  readonly secrets = new Set<string>()
  /** Whether thousands of pins are being imported or removed. */
  hasBulkPins = false
  readonly #ending = new AbortController()
  readonly #activities: Promise<void>[] = []
  readonly #writes = new Set<Promise<void>>()
  #pause: Promise<void> | undefined
  #lastFault: Promise<unknown> = Promise.resolve()
  /** For each machine, from when on no fault excuses a call through it. */
  #calmFromMs: number[] = places.map(() => 0)
  #isInFault = false
  /** A drained machine takes no copies, so a fault of another one leaves too few. */
  isDraining = false

  constructor(folder: string, seed: number) {
    this.folder = folder
    this.random = new Random(seed)
  }

  /** Prints a line of progress. */
  say(text: string): void {
    console.log(`${new Date(performance.now()).toISOString().slice(11, 19)} ${text}`)
    this.note(text)
  }

  /** Writes a line only to the log of the run, with the time of day as in the logs of the peers. */
  note(text: string): void {
    appendFileSync(join(this.folder, 'logs/soak.log'), `${new Date().toISOString()} ${text}\n`)
  }

  fail(text: string): void {
    this.findings.push(text)
    this.say(`FINDING: ${text}`)
  }

  /** Records a failure of `work`, so that the run can go on. */
  async check(work: Promise<unknown>): Promise<void> {
    await work.catch(error => this.fail(messageOf(error)))
  }

  count(what: string, more = 1): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + more)
  }

  /** Repeats `work` until {@link end}, with random pauses of `pauseMs` on average. */
  every(pauseMs: number, work: (random: Random) => Promise<unknown>): void {
    const random = this.random.fork()
    const { signal } = this.#ending
    const repeat = async () => {
      while (await sleep(random.between(pauseMs / 2, 1.5 * pauseMs), true, { signal }).catch(() => false)) await this.check(work(random))
    }
    this.#activities.push(repeat())
  }

  /** Lets each activity finish its step. */
  async end(): Promise<void> {
    this.#ending.abort()
    await Promise.all(this.#activities)
  }

  /** Runs a step that brings new content, once {@link withoutWrites} allows it. */
  async write(work: () => Promise<void>): Promise<void> {
    while (this.#pause) await this.#pause
    const running = work()
    this.#writes.add(running)
    await running.finally(() => this.#writes.delete(running))
  }

  async withoutWrites(work: () => Promise<void>): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#pause = promise
    await Promise.allSettled(this.#writes)
    await work().finally(() => {
      this.#pause = undefined
      resolve()
    })
  }

  /**
   * Runs one fault at a time. Calls through the machines that are given to `begin` may fail, until shortly after `work` has healed the fault.
   * By default these are all.
   */
  fault(work: (begin: (what: string, faulty?: readonly number[]) => void) => Promise<void>): Promise<void> {
    const begin = (what: string, faulty: readonly number[] = places) => {
      const isTolerated = faulty.length + Number(this.isDraining) <= 1
      for (const place of isTolerated ? faulty : places) this.#calmFromMs[place] = Number.POSITIVE_INFINITY
      this.#isInFault = true
      this.say(what)
    }
    const healed = this.#lastFault.then(async () => {
      await work(begin).finally(() => {
        this.#isInFault = false
        this.#calmFromMs = this.#calmFromMs.map(ms => Math.min(ms, performance.now() + graceMs))
      })
    })
    this.#lastFault = healed.catch(() => {}) // the caller gets the error
    return healed
  }

  /** Waits until the last fault excuses nothing any more. */
  async calm(): Promise<void> {
    await this.#lastFault
    await this.afterGrace()
  }

  /** The same at the start of a fault. */
  async afterGrace(): Promise<void> {
    await sleep(Math.max(0, Math.max(...this.#calmFromMs) + 1 - performance.now()))
  }

  get isInFault(): boolean {
    return this.#isInFault
  }

  /** Whether the machine, or else every machine, has been without a fault. */
  isCalmSince(timeMs: number, place?: number): boolean {
    return this.#calmFromMs.every((ms, at) => ms <= timeMs || (place !== undefined && at !== place))
  }

  /** Makes a call. Its failure is a finding if the machine that it went through had no fault meanwhile, or if it hangs. */
  async attempt<T>(
    what: string,
    call: Call<T>,
    { isRouted }: CallOptions = {}
  ): Promise<{ value: T } | { error: unknown; isExcused: boolean }> {
    const [beganMs, signal] = [performance.now(), AbortSignal.timeout(hangMs)]
    // Some calls are routed without a fault too, to be under way when one begins.
    const place = isRouted && (!this.isCalmSince(beganMs) || this.random.chance(0.5)) ? this.random.pick(places) : undefined
    try {
      const value = await call(signal, place)
      if (this.isCalmSince(beganMs)) this.count('calls without a fault')
      else this.count(this.isCalmSince(beganMs, place) ? 'calls beside a faulty member' : 'calls during a fault')
      return { value }
    } catch (error) {
      const isExcused = !this.isCalmSince(beganMs, place)
      if (signal.aborted) this.fail(`${what} hangs`)
      else if (isExcused) this.note(`${what} failed: ${messageOf(error)}`)
      else this.fail(`${what} failed through a machine without a fault: ${messageOf(error)}`)
      this.count('failed calls')
      return { error, isExcused }
    }
  }

  /** Repeats an {@link attempt} while a fault explains its failure. @throws Error if it does not succeed */
  async insist<T>(what: string, call: Call<T>, options: CallOptions = {}): Promise<T> {
    for (const endMs = performance.now() + hangMs; ; await sleep(1_000)) {
      const result = await this.attempt(what, call, options)
      if ('value' in result) return result.value
      if (!result.isExcused || performance.now() > endMs) throw new Error(`${what} was given up: ${messageOf(result.error)}`)
    }
  }
}

/**
 * Waits until `obstacle` returns nothing, and neither throws.
 * @param isExcused time in which this is true does not count for the limit
 * @throws Error with the last obstacle
 */
export async function waitFor(
  what: string,
  obstacle: () => Promise<string | false | undefined>,
  limitMs = hangMs,
  isExcused = () => false
): Promise<void> {
  for (let [lastMs, waitedMs] = [performance.now(), 0]; ; await sleep(500)) {
    const reason = await obstacle().catch(messageOf)
    if (!reason) return
    if (!isExcused()) waitedMs += performance.now() - lastMs
    lastMs = performance.now()
    if (waitedMs > limitMs) throw new Error(`waited ${limitMs / 1_000} s in vain until ${what}: ${reason}`)
  }
}
