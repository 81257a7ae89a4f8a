/**
 * Has Kubo keep blocks through a collection, although they have no pin. Kubo knows no grace period, so lists that link to them are pinned.
 * The links are raw: Kubo does not follow those, so a block that is missing or cannot be decoded neither fails nor stalls the collection.
 */
import { z } from 'zod'
import { ClusterError, messageOf, refused } from '../../../src/errors.ts'
import { type Abortable, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { parseCid } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import type { BlockBatches } from '../../kubo/block-batches.ts'
import { key } from '../../state/store/keys.ts'
import type { Store } from '../../state/store/store.ts'

export interface KeptListsParts {
  readonly store: Pick<Store, 'get' | 'write'>
  readonly batches: Pick<BlockBatches, 'pinList' | 'unpinList'>
}

const row = key('p/kept')
const storedLists = z.array(z.string().transform(parseCid))
const retryMs = 5_000
export const noSpace = refused(
  'nothing was collected: the disk has no space for the list of the blocks that may still be needed. Free some MB on it, or run "flotilla ipfs gc", which takes those blocks too'
)

export class KeptLists {
  readonly #wakeup = new Wakeup()
  /** Removes the pins that a crash or a failure of Kubo has left. */
  readonly worker: Worker = { name: 'kept lists', intervalMs: 86_400_000, wakeup: this.#wakeup, work: signal => this.#retry(signal) }
  readonly #parts: KeptListsParts
  readonly #inUse = new Set<Cid>()
  readonly #left = new Set<Cid>()
  #releasing: Promise<void> = Promise.resolve()

  constructor(parts: KeptListsParts) {
    this.#parts = parts
  }

  /** Call it before any other method. */
  async load(): Promise<void> {
    const value = await this.#parts.store.get(row)
    for (const list of value ? storedLists.parse(JSON.parse(Buffer.from(value).toString())) : []) this.#left.add(list)
  }

  /** @param blocks raw CIDs, so few that their list fits into a block */
  async pin(blocks: readonly Cid[], options: Abortable): Promise<void> {
    // A new list may equal one that is being unpinned.
    await unlessAborted(this.#releasing, options.signal)
    const beforePin = (list: Cid): Promise<void> => {
      this.#left.delete(list)
      this.#inUse.add(list)
      return this.#save()
    }
    await this.#parts.batches.pinList(blocks, { beforePin, ...options }).catch(error => {
      throw /no space left on device/.test(messageOf(error)) ? noSpace : error
    })
  }

  /** Removes the pins of all lists. It never rejects: the worker tries again, and reports what is wrong. */
  async release({ signal }: Abortable): Promise<void> {
    for (const list of this.#inUse) this.#left.add(list)
    this.#inUse.clear()
    await unlessAborted(this.#unpinLeft(signal), signal).catch(() => {})
    if (this.#left.size > 0) this.#wakeup.wake()
  }

  async #retry(signal: AbortSignal): Promise<number | undefined> {
    await this.#unpinLeft(signal)
    return this.#left.size > 0 ? retryMs : undefined
  }

  #unpinLeft(signal: AbortSignal | undefined): Promise<void> {
    const unpinning = this.#releasing.then(() => this.#unpinEach(signal))
    this.#releasing = unpinning.catch(() => {})
    return unpinning
  }

  async #unpinEach(signal: AbortSignal | undefined): Promise<void> {
    if (this.#left.size === 0) return
    try {
      for (const list of this.#left) {
        await this.#parts.batches.unpinList(list, { signal })
        this.#left.delete(list)
      }
    } catch (error) {
      // A Kubo that is down has a problem of its own.
      if (!(error instanceof ClusterError)) throw error
    }
    await this.#save()
  }

  #save(): Promise<void> {
    const value = Buffer.from(JSON.stringify([...this.#inUse, ...this.#left]))
    return this.#parts.store.write([{ type: 'put', key: row, value }], { sync: true })
  }
}
