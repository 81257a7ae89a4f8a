/** A mutex for each key. Waiters get it in the order of their calls. */
import { type Abortable, unlessAborted } from './lifetime.ts'

export class Mutexes<Key> {
  /** Resolves when the last waiter has unlocked. */
  readonly #tails = new Map<Key, Promise<void>>()

  /** Resolves when those that hold the mutex, or wait for it now, have unlocked it. */
  async whenFree(key: Key, { signal }: Abortable = {}): Promise<void> {
    const tail = this.#tails.get(key)
    if (tail !== undefined) await unlessAborted(tail, signal)
  }

  /** @returns what unlocks it */
  async lock(key: Key, { signal }: Abortable = {}): Promise<Disposable> {
    const before = this.#tails.get(key) ?? Promise.resolve()
    const { promise, resolve } = Promise.withResolvers<void>()
    this.#tails.set(key, promise)
    const unlock = () => {
      if (this.#tails.get(key) === promise) this.#tails.delete(key)
      resolve()
    }
    try {
      await (signal ? unlessAborted(before, signal) : before)
    } catch (error) {
      void before.then(unlock)
      throw error
    }
    return { [Symbol.dispose]: unlock }
  }
}
