/** Callers that wait until the commit index, or the applied index, has reached their entry. */
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'

interface Waiter {
  readonly index: number
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

export class IndexWaiters {
  readonly #waiters = new Set<Waiter>()

  get hasWaiters(): boolean {
    return this.#waiters.size > 0
  }

  /** @throws what `rejectAll` was given; `signal.reason` on abort */
  async wait(index: number, { signal }: Abortable): Promise<void> {
    signal?.throwIfAborted()
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    const waiter = { index, resolve, reject }
    this.#waiters.add(waiter)
    try {
      await unlessAborted(promise, signal)
    } finally {
      this.#waiters.delete(waiter)
    }
  }

  /** Ends the waits for all entries up to `reached`. */
  settle(reached: number): void {
    for (const { index, resolve } of this.#waiters) if (index <= reached) resolve()
  }

  rejectAll(error: unknown): void {
    for (const { reject } of this.#waiters) reject(error)
  }
}
