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
  #before: FetchProgress = { nodes: 0, bytes: null }
  #current: FetchProgress = { nodes: 0, bytes: null }
  #isWriting = false

  constructor(write: (progress: FetchProgress) => Promise<void>) {
    this.#write = write
    this.#timer = setTimeout(() => {
      this.#timer = setInterval(() => void this.#tick(), intervalMs)
      void this.#tick()
    }, intervalMs + delayMs)
  }

  /** Sets the progress of the current argument. Counts never go down, though several peers report and some begin later. */
  update({ nodes, bytes }: FetchProgress): void {
    const { nodes: most, bytes: mostBytes } = this.#current
    this.#current = { nodes: Math.max(nodes, most), bytes: bytes === null ? mostBytes : Math.max(bytes, mostBytes ?? 0) }
  }

  /** Begins the next argument. */
  next(): void {
    this.#before = this.#sum()
    this.#current = { nodes: 0, bytes: null }
  }

  /** Writes the final counts, unless they are zero. */
  async end(): Promise<void> {
    clearInterval(this.#timer)
    const sum = this.#sum()
    if (sum.nodes > 0) await this.#write(sum)
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer)
  }

  /** Skips a line while the client has not read the previous one. */
  async #tick(): Promise<void> {
    if (this.#isWriting) return
    this.#isWriting = true
    try {
      await this.#write(this.#sum())
    } catch {
      // The command meets the same error when it writes its answer.
    } finally {
      this.#isWriting = false
    }
  }

  #sum(): FetchProgress {
    const [before, current] = [this.#before, this.#current]
    const bytes = before.bytes === null && current.bytes === null ? null : (before.bytes ?? 0) + (current.bytes ?? 0)
    return { nodes: before.nodes + current.nodes, bytes }
  }
}
