/** Writes that no client waits for. They join the next batch of the log, in order, and only a few are pending at a time. */
import type { Store, WriteOp } from '../../state/store/store.ts'

const pendingMax = 4
/** More rows than this, as in an import, are written at once: keeping them readable in memory would cost as much as writing them. */
const deferredRowsMax = 300

export class DeferredWrites {
  readonly #store: Pick<Store, 'write'>
  readonly #onFailure: (error: unknown) => void
  #pending = 0

  /** @param onFailure a write failed: rows that the peer relies on are missing, so it has to stop */
  constructor(store: Pick<Store, 'write'>, onFailure: (error: unknown) => void) {
    this.#store = store
    this.#onFailure = onFailure
  }

  /**
   * Neither promise rejects.
   *
   * @returns `visible`: resolves once reads see the writes; missing if they do at once. `written`: resolves once the next write may come
   */
  write(writes: readonly WriteOp[]): { readonly visible?: Promise<void>; readonly written: Promise<void> } {
    if (writes.length === 0) return { written: Promise.resolve() }
    if (writes.length > deferredRowsMax) {
      const written = this.#write(writes, { canWait: false })
      return { visible: written, written }
    }
    const isFull = this.#pending + 1 >= pendingMax
    const written = this.#write(writes, { canWait: true, isFull })
    return { written: isFull ? written : Promise.resolve() }
  }

  async #write(writes: readonly WriteOp[], { canWait, isFull = false }: { canWait: boolean; isFull?: boolean }): Promise<void> {
    this.#pending++
    try {
      const written = this.#store.write(writes, { sync: false, canWait })
      // The caller also writes the log, so while it waits here no other write would come. An empty urgent write flushes the deferred ones.
      await (isFull ? Promise.all([written, this.#store.write([], { sync: false })]) : written)
    } catch (error) {
      this.#onFailure(error)
    } finally {
      this.#pending--
    }
  }
}
