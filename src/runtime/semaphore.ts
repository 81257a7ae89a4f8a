/** Lets a fixed number of callers in at a time, in the order of their calls. The callers bound the number of those that wait. */
import { type Abortable, unlessAborted } from './lifetime.ts'

export class Semaphore {
  #free: number
  readonly #waiting: (() => void)[] = []

  constructor(slots: number) {
    this.#free = slots
  }

  /** @returns what frees the slot */
  async acquire({ signal }: Abortable = {}): Promise<Disposable> {
    const release = (): void => {
      const next = this.#waiting.shift()
      if (next) next()
      else this.#free++
    }
    if (this.#free > 0) this.#free--
    else {
      const { promise, resolve } = Promise.withResolvers<void>()
      this.#waiting.push(resolve)
      await unlessAborted(promise, signal).catch(error => {
        void promise.then(release)
        throw error
      })
    }
    return { [Symbol.dispose]: release }
  }
}
