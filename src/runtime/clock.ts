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
  every(ms, run) {
    const timer = setInterval(run, ms)
    timer.unref()
    return { [Symbol.dispose]: () => clearInterval(timer) }
  }
}

/** As `clock.every`, but in the rounds of long waits, so the first call comes up to half a second late. For what runs all the time. */
export function everyRound(clock: Pick<Clock, 'every'>, ms: number, run: () => void): Disposable {
  // Below half a second, and on the clock of a test, there are no rounds.
  if (clock !== systemClock || ms < roundMs) return clock.every(ms, run)
  let prevent = () => {}
  const again = () => {
    prevent = inRound(ms, () => {
      again()
      run()
    })
  }
  again()
  return { [Symbol.dispose]: () => prevent() }
}

/**
 * Waits of a second and more end in common rounds, up to half a second late. To wake a process takes as much processor time as a dozen looks at whether there
 * is something to do, and a peer looks in a dozen places every second.
 */
const longMs = 1_000
const roundMs = 500
/** By which a wait may end early, so that a loop that waits a second after a short look comes back after a second, and not a round later. */
const earlyMs = 25

interface Round {
  readonly timer: NodeJS.Timeout
  readonly due: Set<() => void>
}

const rounds = new Map<number, Round>()

/** Calls `run` in the first round that is `ms` away. @returns a function that prevents it */
function inRound(ms: number, run: () => void): () => void {
  const number = Math.ceil((performance.now() + ms - earlyMs) / roundMs)
  let round = rounds.get(number)
  if (round === undefined) {
    const due = new Set<() => void>()
    const begin = () => {
      rounds.delete(number)
      // Each in a task of its own, so that an error in one does not keep the others waiting for ever.
      for (const run of due) queueMicrotask(() => due.has(run) && run())
    }
    round = { due, timer: setTimeout(begin, number * roundMs - performance.now()).unref() }
    rounds.set(number, round)
  }
  const { due, timer } = round
  due.add(run)
  return () => {
    due.delete(run)
    if (due.size > 0 || rounds.get(number)?.due !== due) return
    clearTimeout(timer)
    rounds.delete(number)
  }
}

/** As {@link inRound}, with a timer of its own. */
function after(ms: number, run: () => void): () => void {
  const timer = setTimeout(run, ms).unref()
  return () => clearTimeout(timer)
}

/** The one of Node.js makes an error with a stack for each abort, and most waits for copies are aborted. */
function sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason)
    const abort = () => {
      prevent()
      reject(signal?.reason)
    }
    const prevent = (ms >= longMs ? inRound : after)(ms, () => {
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
  const nap = new AbortController()
  const end = () => nap.abort(awake)
  signal?.addEventListener('abort', end)
  try {
    await Promise.race([clock.sleep(ms, { signal: nap.signal }).catch(() => {}), woken])
  } finally {
    signal?.removeEventListener('abort', end)
    end()
  }
  signal?.throwIfAborted()
}
