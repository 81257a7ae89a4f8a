/** Time as a parameter, so that tests can control it. */

export interface Clock {
  /** Unix milliseconds: for timestamps that people read, never for durations. */
  wallMs(): number
  /** Milliseconds that never decrease, even if the wall clock is set back. */
  monotonicMs(): number
  /** Resolves after about `ms`; rejects with `signal.reason` on abort. Does not keep the process alive. */
  sleep(ms: number, options?: { signal?: AbortSignal | undefined }): Promise<void>
  /** Calls `run` every `ms` until disposed. Does not keep the process alive. */
  every(ms: number, run: () => void): Disposable
}

export const systemClock: Clock = {
  wallMs: () => Date.now(),
  monotonicMs: () => performance.now(),
  sleep: (ms, { signal } = {}) => sleep(ms, signal),
  every: (ms, run) => setInterval(run, ms).unref()
}

/** As `clock.every`, with a coalesced timer: the first call comes up to half a second late. For timers that run all the time. */
export function everyCoalesced(clock: Pick<Clock, 'every'>, ms: number, run: () => void): Disposable {
  // Short intervals and test clocks are not coalesced.
  if (clock !== systemClock || ms < slotMs) return clock.every(ms, run)
  let cancel = () => {}
  const schedule = () => {
    cancel = inSlot(ms, () => {
      schedule()
      run()
    })
  }
  schedule()
  return { [Symbol.dispose]: () => cancel() }
}

/**
 * Timers of a second or more are coalesced into shared slots, and so fire up to half a second late. Waking the process costs as much CPU
 * time as a dozen idle polls, and a peer has about a dozen polls every second.
 */
const coalescedMsMin = 1_000
const slotMs = 500
/** How early a timer may fire. This keeps a loop that sleeps one second after a short run at a period of one second, not one slot more. */
const earlyMs = 25

interface Slot {
  readonly timer: NodeJS.Timeout
  readonly due: Set<() => void>
}

const slots = new Map<number, Slot>()

/** Calls `run` in the first slot that is at least `ms` away. @returns a function that cancels the call */
function inSlot(ms: number, run: () => void): () => void {
  const number = Math.ceil((performance.now() + ms - earlyMs) / slotMs)
  let slot = slots.get(number)
  if (slot === undefined) {
    const due = new Set<() => void>()
    const begin = () => {
      slots.delete(number)
      // One microtask each, so that an exception in one callback does not drop the others.
      for (const run of due) queueMicrotask(() => due.has(run) && run())
    }
    slot = { due, timer: setTimeout(begin, number * slotMs - performance.now()).unref() }
    slots.set(number, slot)
  }
  const { due, timer } = slot
  due.add(run)
  return () => {
    due.delete(run)
    if (due.size > 0 || slots.get(number)?.due !== due) return
    clearTimeout(timer)
    slots.delete(number)
  }
}

/** As {@link inSlot}, with a timer of its own. */
function after(ms: number, run: () => void): () => void {
  const timer = setTimeout(run, ms).unref()
  return () => clearTimeout(timer)
}

/** Node's `timers/promises` creates an error with a stack trace for each abort, and most waits for copies are aborted. */
function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason)
    const abort = () => {
      cancel()
      reject(signal?.reason)
    }
    const cancel = (ms >= coalescedMsMin ? inSlot : after)(ms, () => {
      signal?.removeEventListener('abort', abort)
      resolve()
    })
    signal?.addEventListener('abort', abort, { once: true })
  })
}

const awake = new Error('woken')

/** Sleeps for `ms`, or until `woken` resolves. @throws the reason of `signal` if it aborts */
export async function sleepUnlessWoken(
  clock: Pick<Clock, 'sleep'>,
  ms: number,
  { woken, signal }: { readonly woken: Promise<void>; readonly signal?: AbortSignal | undefined }
): Promise<void> {
  signal?.throwIfAborted()
  const timer = new AbortController()
  const end = () => timer.abort(awake)
  signal?.addEventListener('abort', end)
  await Promise.race([clock.sleep(ms, timer).catch(() => {}), woken]).finally(() => {
    signal?.removeEventListener('abort', end)
    end()
  })
  signal?.throwIfAborted()
}
