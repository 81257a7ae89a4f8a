/**
 * Progress lines of `pin/add`. Like Kubo, writes one every half second, even without progress, and the final counts before the result. The
 * counts add up over all arguments of the call.
 */
import type { FetchProgress } from '../../../src/types.ts'

/** Kubo's interval between two progress lines. */
const intervalMs = 500
/** Delay of the first line. The fetching Kubos report at the same interval, and this offset gives each line their latest counts. */
const delayMs = 100

export class PinProgressLines implements Disposable {
  readonly #write: (progress: FetchProgress) => Promise<void>
  #timer: NodeJS.Timeout
  #sum: FetchProgress = { nodes: 0, bytes: null }
  #isWriting = false

  constructor(write: (progress: FetchProgress) => Promise<void>) {
    this.#write = write
    this.#timer = setTimeout(() => {
      this.#timer = setInterval(() => void this.#tick(), intervalMs)
      void this.#tick()
    }, intervalMs + delayMs)
  }

  /** @returns what sets the progress of one argument. Its counts never go down, though several peers report and some begin later */
  ofArgument(): (progress: FetchProgress) => void {
    const most = { nodes: 0, bytes: 0 }
    return ({ nodes, bytes }) => {
      const more = { nodes: Math.max(0, nodes - most.nodes), bytes: Math.max(0, (bytes ?? 0) - most.bytes) }
      most.nodes += more.nodes
      most.bytes += more.bytes
      this.#sum = { nodes: this.#sum.nodes + more.nodes, bytes: bytes === null ? this.#sum.bytes : (this.#sum.bytes ?? 0) + more.bytes }
    }
  }

  /** Writes the final counts, unless they are zero. */
  async end(): Promise<void> {
    clearInterval(this.#timer)
    if (this.#sum.nodes > 0) await this.#write(this.#sum)
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer)
  }

  /** Skips a line while the client has not read the previous one. */
  async #tick(): Promise<void> {
    if (this.#isWriting) return
    this.#isWriting = true
    try {
      await this.#write(this.#sum)
    } catch {
      // The command meets the same error when it writes its answer.
    } finally {
      this.#isWriting = false
    }
  }
}
