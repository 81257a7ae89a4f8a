import { Listeners } from '../../../src/runtime/listeners.ts'

/**
 * Which member of etcd a peer uses. Its connections share the choice, so the frequent reads find a bad member within two seconds, and changes and
 * leases do not have to wait for their own, longer timeouts.
 */
export class Endpoints {
  readonly #all: readonly string[]
  readonly #listeners = new Listeners()
  #attempt: number

  /** @param first index of the endpoint to begin with */
  constructor(all: readonly string[], first = 0) {
    this.#all = all
    this.#attempt = first
  }

  get current(): string {
    return this.#all[this.#attempt % this.#all.length] ?? ''
  }

  /** Grows with each failover. */
  get attempt(): number {
    return this.#attempt
  }

  /** Moves on to the next endpoint, round robin. Calls that fail together move on once, or they would skip good members. */
  failOver(attempt: number): void {
    if (attempt !== this.#attempt) return
    this.#attempt++
    this.#listeners.notify()
  }

  onFailover(listener: () => void): Disposable {
    return this.#listeners.add(listener)
  }
}
