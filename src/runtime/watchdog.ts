/** Notices that a stream has fallen silent. Only the time counts in which its reader waits, so backpressure is not silence. */
import type { Clock } from './clock.ts'

/** A timer for each item would cost more than a small item. So it fires up to a tick late. */
const ticksPerLimit = 8

export class Watchdog implements Disposable {
  readonly #timer: Disposable | undefined
  #ticks = 0
  #isWaiting = true

  /** It begins as waiting. @param ms may be `Infinity` @param onSilence must end the wait, usually by an abort */
  constructor(clock: Pick<Clock, 'every'>, ms: number, onSilence: () => void) {
    const tick = () => {
      if (this.#isWaiting && ++this.#ticks > ticksPerLimit) onSilence()
    }
    this.#timer = Number.isFinite(ms) ? clock.every(ms / ticksPerLimit, tick) : undefined
  }

  /** Passes the items on. @param isProgress whether an item starts the time again. Default: each does */
  async *watch<T>(items: AsyncIterable<T>, isProgress?: (item: T) => boolean): AsyncGenerator<T, void, undefined> {
    for await (const item of items) {
      if (isProgress?.(item) ?? true) this.#ticks = 0
      this.#isWaiting = false
      yield item
      this.#isWaiting = true
    }
  }

  [Symbol.dispose](): void {
    this.#timer?.[Symbol.dispose]()
  }
}
