/** Lets callers that reach a step at the same moment take it together. A lone caller waits for no timer and no I/O. */
import type { Abortable } from './lifetime.ts'

/** Calls `run` once no promise callback is left, and before the event loop turns. Work that one event has released has then come as far as it can. */
export function afterMicrotasks(run: () => void): void {
  // Node runs a tick that a microtask has queued only after all other microtasks.
  queueMicrotask(() => process.nextTick(run))
}

/** One caller's part in a step. */
export interface Share<Item, Result> extends Abortable {
  readonly item: Item
  readonly resolve: (result: Result) => void
  readonly reject: (error: unknown) => void
}

export class SharedStep<Item, Result> {
  readonly #run: (shares: readonly Share<Item, Result>[]) => void
  readonly #spansTurn: boolean
  readonly #waiting: Share<Item, Result>[] = []

  /**
   * @param run must settle every share, and must not throw
   * @param options.spansTurn the step is shared by all callers in this turn of the event loop, such as the requests of several sockets
   */
  constructor(run: (shares: readonly Share<Item, Result>[]) => void, { spansTurn = false }: { readonly spansTurn?: boolean } = {}) {
    this.#run = run
    this.#spansTurn = spansTurn
  }

  /** The signal is only passed on: the step decides what an abort means for the others. */
  take(item: Item, { signal }: Abortable = {}): Promise<Result> {
    return new Promise((resolve, reject) => {
      const schedule = this.#spansTurn ? setImmediate : afterMicrotasks
      if (this.#waiting.push({ item, signal, resolve, reject }) === 1) schedule(() => this.#run(this.#waiting.splice(0)))
    })
  }
}

/** A signal that aborts once all callers have aborted, until it is disposed of. A caller without a signal never does. */
export function whenAllAbort(callers: readonly Abortable[]): Abortable & Disposable {
  const signals = callers.flatMap(({ signal }) => signal ?? [])
  if (signals.length < callers.length || signals.length === 1)
    return { signal: callers.length === 1 ? signals[0] : undefined, [Symbol.dispose]() {} }
  const all = new AbortController()
  const check = (): void => {
    if (signals.every(({ aborted }) => aborted)) all.abort(signals[0]?.reason)
  }
  for (const signal of signals) signal.addEventListener('abort', check)
  check()
  return {
    signal: all.signal,
    [Symbol.dispose]() {
      for (const signal of signals) signal.removeEventListener('abort', check)
    }
  }
}

/** The items in their order, in groups of at most `max`. */
export function groupsOf<Item>(items: readonly Item[], max: number): readonly (readonly Item[])[] {
  return Array.from({ length: Math.ceil(items.length / max) }, (_, at) => items.slice(at * max, (at + 1) * max))
}
