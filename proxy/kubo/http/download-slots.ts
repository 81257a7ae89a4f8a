/**
 * Limits how many downloads start at once. At the start of each, Kubo reads some 10 MB at full speed, until the buffers on the way to the
 * client are full. Hundreds of such starts leave it no time for uploads and heartbeats, although a stalled download then needs none.
 */
import type { Exchange } from './exchange.ts'
import type { PassListener } from './pass-through.ts'

type Slot = PassListener & Disposable

const slotsMax = 16
/** A download whose client keeps up, or that waits for a block, gives up its slot after this time. */
const holdMs = 2_000

/** The commands whose answer can be far larger than a block. */
export const downloadCommands: readonly string[] = ['cat', 'get', 'dag/export']

export class DownloadSlots {
  /** By client. The clients take turns, in this order. Each connection has at most one entry. */
  readonly #waiting = new Map<string, Set<() => void>>()
  #taken = 0

  /**
   * Waits for a slot, which is free again once the download has ended or has to wait for its client.
   * @returns `undefined` if the client leaves while it waits
   */
  take(client: string, exchange: Pick<Exchange, 'signal'>): Promise<Slot | undefined> {
    if (this.#taken < slotsMax) return Promise.resolve(this.#newSlot())
    const { signal } = exchange
    if (signal.aborted) return Promise.resolve(undefined)
    const { promise, resolve } = Promise.withResolvers<Slot | undefined>()
    const queue = this.#waiting.get(client) ?? new Set()
    const start = (): void => {
      signal.removeEventListener('abort', leave)
      resolve(this.#newSlot())
    }
    const leave = (): void => {
      queue.delete(start)
      if (queue.size === 0) this.#waiting.delete(client)
      resolve(undefined)
    }
    this.#waiting.set(client, queue.add(start))
    signal.addEventListener('abort', leave, { once: true })
    return promise
  }

  #newSlot(): Slot {
    this.#taken++
    const slot = new DisposableStack()
    const free = (): void => slot.dispose()
    slot.defer(() => {
      this.#taken--
      this.#startNext()
    })
    slot.use(setTimeout(free, holdMs))
    return { onBackpressure: free, [Symbol.dispose]: free }
  }

  #startNext(): void {
    if (this.#waiting.size === 0) return
    const [[client, queue] = []] = this.#waiting
    const [start] = queue ?? []
    if (client === undefined || queue === undefined || start === undefined) return
    queue.delete(start)
    this.#waiting.delete(client)
    if (queue.size > 0) this.#waiting.set(client, queue)
    start()
  }
}
