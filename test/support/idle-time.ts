/**
 * Virtual time for a whole test process: its timers and clocks advance while it is idle, and hardly at all while it works.
 * How long computing, files and LevelDB take has no effect on them, so a slow or frozen machine cannot fire a timeout.
 *
 * Time advances in steps, each up to the next timer and at most `stepMsMax` long. A step first waits for as long in real time, then until
 * the process is idle, and then fires the timers that are due. It does not skip the wait, because some work cannot be seen from here: a
 * child process, zlib in the thread pool, or a packet that the kernel delays. Such work has at least the time that real timers would give
 * it, and a freeze of any length costs it one step.
 *
 * The timers inside Node.js stay real: those of `socket.setTimeout`, of HTTP servers, and the time limit of a test.
 */
import { createHook } from 'node:async_hooks'
import { addAbortListener } from 'node:events'
import { syncBuiltinESMExports } from 'node:module'
import timers from 'node:timers/promises'

const stepMsMax = 20
/** Closing a socket takes a turn of the event loop that shows no event. */
const quietTurnsMin = 2
/** A test may load its peers without a pause until a timer fires. Time then passes with the work that is done, however long that takes. */
const operationsPerMs = 20
const real = { setTimeout, clearTimeout, setImmediate, sleep: timers.setTimeout, wallMs: Date.now }

let nowMs = Math.ceil(performance.now())
let wallOffsetMs = 0
/** The real time at which `nowMs` last advanced. */
let realMsAtStep = Date.now()
const realTimeUsers = new Set<Disposable>()
/** Work that another program does for this process. */
const outsideJobs = new Set<Disposable>()
/** The pending timers, by the time at which they are due. */
const pending = new Map<number, Set<Timer>>()
/** The pending timers that keep the process alive, and the real timer that does it for them. */
const referenced = new Set<Timer>()
const keepAlive = setInterval(() => {}, 1_000).unref()
/** The step in progress, and the real timer that it waits for. */
let step: { endMs: number; wait: NodeJS.Timeout | undefined }
/** The async ids of jobs in the thread pool that `getActiveResourcesInfo` does not list, such as `readFile` and `writeFile`. */
const jobs = new Set<number>()
/** The asynchronous operations that were begun so far, such as writes, immediates and ticks. */
let operations = 0
let operationsAtWallRead = 0

/** Replaces the timers and clocks for the rest of the process. */
export function useIdleTime(): void {
  const clear = (timer?: Partial<Timer>) => void timer?.close?.()
  Object.assign(globalThis, {
    setTimeout: (run: Callback, ms = 1, ...values: unknown[]) => new Timer(() => run(...values), ms),
    setInterval: (run: Callback, ms = 1, ...values: unknown[]) => new Timer(() => run(...values), ms, { repeats: true }),
    clearTimeout: clear,
    clearInterval: clear,
    Date: new Proxy(Date, {
      construct: (date, values, target) => Reflect.construct(date, values.length > 0 ? values : [Date.now()], target)
    })
  })
  Date.now = wallMs
  performance.now = () => nowMs
  AbortSignal.timeout = timeoutSignal
  Object.assign(timers, { setTimeout: sleep })
  syncBuiltinESMExports()
  createHook({
    init(id, type, _trigger, resource) {
      operations++
      const isFileJob = type === 'FSREQCALLBACK' && resource.constructor.name.endsWith('FileJob')
      if (isFileJob || type.startsWith('classic_level') || type === 'SCRYPTREQUEST') jobs.add(id)
    },
    before: id => void jobs.delete(id),
    trackPromises: false
  }).enable()
  resetIdleTime()
  beginStep()
}

/**
 * Call it between two test files. It sets `Date` to the real time, behind which it falls while the process is busy. It also forgets the
 * jobs that seem unfinished: `scryptSync` begins one that never calls back, and time would stand still for all later files.
 */
export function resetIdleTime(): void {
  jobs.clear()
  outsideJobs.clear()
  wallOffsetMs = real.wallMs() - nowMs
}

/** Until disposal, time also passes while the process is busy. A test needs this if its subject is a stall. */
export function followRealTime(): Disposable {
  const user: Disposable = { [Symbol.dispose]: () => void realTimeUsers.delete(user) }
  realTimeUsers.add(user)
  return user
}

/** Until disposal, the process counts as busy, as during a job in the thread pool. So a slow program that it waits for fires no timeout. */
export function holdTime(): Disposable {
  const job: Disposable = { [Symbol.dispose]: () => void outsideJobs.delete(job) }
  outsideJobs.add(job)
  return job
}

/**
 * Requests, rules and events are ordered by their timestamps, and ties by random ids. So that two calls in a row do not tie, the wall clock
 * gains a millisecond if any operation has begun since it was last read, unless it would overtake the real one.
 */
function wallMs(): number {
  if (operations > operationsAtWallRead && nowMs + wallOffsetMs < real.wallMs()) wallOffsetMs++
  operationsAtWallRead = operations
  return nowMs + wallOffsetMs
}

function beginStep(): void {
  let endMs = nowMs + 1
  while (endMs < nowMs + stepMsMax && !pending.has(endMs)) endMs++
  const wait = real.setTimeout(() => {
    step.wait = undefined
    if (realTimeUsers.size > 0) advanceTo(nowMs + real.wallMs() - realMsAtStep)
    else endStepWhenIdle()
  }, endMs - nowMs)
  step = { endMs, wait: wait.unref() }
}

/** A new timer may be due before the step in progress would end. */
function shortenStep(endMs: number): void {
  if (endMs >= step.endMs) return
  step.endMs = endMs
  if (step.wait === undefined) return
  real.clearTimeout(step.wait)
  beginStep()
}

/** Looks at the process once in each turn of the event loop. */
function endStepWhenIdle(): void {
  const operationsBefore = operations
  let [quietTurns, eventsBefore] = [0, -1]
  const look = () => {
    const { events } = performance.nodeTiming.uvMetricsInfo
    const active = process.getActiveResourcesInfo()
    const isPoolBusy = jobs.size + outsideJobs.size > 0 || active.some(type => /^(FSReq|CloseReq)/.test(type))
    quietTurns = isPoolBusy || events !== eventsBefore || active.includes('Immediate') ? 0 : quietTurns + 1
    eventsBefore = events
    const workedMs = (operations - operationsBefore) / operationsPerMs
    if (quietTurns >= quietTurnsMin || nowMs + workedMs >= step.endMs) return advanceTo(step.endMs)
    const next = real.setImmediate(look)
    // Without a reference, it lets the event loop sleep until the thread pool wakes it.
    if (isPoolBusy) next.unref()
  }
  look()
}

function advanceTo(endMs: number): void {
  while (nowMs < endMs) {
    const due = pending.get(++nowMs)
    // As in Node.js, promise callbacks run between two timers, and may cancel the second.
    for (const timer of due ?? []) real.setImmediate(() => due?.has(timer) && timer.fire())
  }
  realMsAtStep = real.wallMs()
  beginStep()
}

type Callback = (...values: unknown[]) => void

/** Behaves as `NodeJS.Timeout`. */
class Timer implements Disposable {
  readonly #ms: number
  readonly #repeats: boolean
  /** `undefined` once the timer is cleared. */
  #run: (() => void) | undefined
  #dueMs = 0
  #hasRef = true

  constructor(run: () => void, ms: number, { repeats = false } = {}) {
    this.#run = run
    this.#ms = ms >= 1 && ms < 2 ** 31 ? Math.trunc(ms) : 1
    this.#repeats = repeats
    this.refresh()
  }

  fire(): void {
    if (this.#repeats) this.refresh()
    else this.#unschedule()
    this.#run?.()
  }

  refresh(): this {
    if (this.#run === undefined) return this
    this.#unschedule()
    this.#dueMs = nowMs + this.#ms
    pending.set(this.#dueMs, (pending.get(this.#dueMs) ?? new Set<Timer>()).add(this))
    shortenStep(this.#dueMs)
    return this.#setRef(this.#hasRef)
  }

  close(): void {
    this.#run = undefined
    this.#unschedule()
  }

  ref(): this {
    return this.#setRef(true)
  }

  unref(): this {
    return this.#setRef(false)
  }

  [Symbol.dispose](): void {
    this.close()
  }

  #unschedule(): void {
    const due = pending.get(this.#dueMs)
    if (due?.delete(this) && due.size === 0) pending.delete(this.#dueMs)
    this.#setRef(this.#hasRef)
  }

  #setRef(hasRef: boolean): this {
    this.#hasRef = hasRef
    if (hasRef && pending.get(this.#dueMs)?.has(this)) referenced.add(this)
    else referenced.delete(this)
    if (referenced.size > 0) keepAlive.ref()
    else keepAlive.unref()
    return this
  }
}

function timeoutSignal(ms: number): AbortSignal {
  const timeout = new AbortController()
  new Timer(() => timeout.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError')), ms).unref()
  return timeout.signal
}

async function sleep(ms = 1, value?: unknown, { signal, ref = true }: { signal?: AbortSignal; ref?: boolean } = {}): Promise<unknown> {
  const { promise, resolve } = Promise.withResolvers<void>()
  using timer = new Timer(resolve, ms)
  using _listener = signal && addAbortListener(signal, () => resolve())
  if (!ref) timer.unref()
  await promise
  // With an aborted signal, the real function rejects at once with the error that callers expect.
  return signal?.aborted ? real.sleep(ms, value, { signal }) : value
}
