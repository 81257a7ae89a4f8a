/**
 * Splits long CPU-bound work into time slices. All callers together get `sliceMs` in each iteration of the event loop, so that heartbeats,
 * short requests and new connections are not delayed.
 */
const sliceMs = 10

export class TimeSlicer {
  #endMs = 0
  readonly #waiting: (() => void)[] = []

  /** Whether the current slice is used up. The caller must then await {@link next} before it continues. */
  get isOver(): boolean {
    return performance.now() >= this.#endMs
  }

  next(): Promise<void> {
    return new Promise(resolve => {
      this.#waiting.push(resolve)
      if (this.#waiting.length === 1) setImmediate(this.#begin)
    })
  }

  readonly #begin = (): void => {
    this.#endMs = performance.now() + sliceMs
    this.#waiting.shift()?.()
    if (this.#waiting.length > 0) setImmediate(this.#begin)
  }
}
