/** Lets unpins that begin at the same moment share a `pin/rm`. Kubo stops at the first that fails, so after an error each gets a call of its own. */
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { groupsOf, type Share, SharedStep } from '../../src/runtime/shared-step.ts'
import type { Cid } from '../../src/types.ts'

export interface SharedUnpinsParts {
  /** Succeeds if there is no pin. */
  readonly unpinOne: (cid: Cid, options: Abortable) => Promise<void>
  readonly unpinAll: (cids: readonly Cid[], options: Abortable) => Promise<void>
  readonly clock: Pick<Clock, 'sleep'>
}

/** The URL stays below the 8 KiB that reverse proxies allow. */
const cidsMax = 64
/** Time for Kubo to notice that a call was aborted. Until then it could remove a pin that has been made again. */
const abortGraceMs = 250

export class SharedUnpins {
  readonly #parts: SharedUnpinsParts
  readonly #step = new SharedStep<Cid, void>(unpins => {
    for (const group of groupsOf(unpins, cidsMax)) void this.#remove(group)
  })

  constructor(parts: SharedUnpinsParts) {
    this.#parts = parts
  }

  unpin(cid: Cid, options: Abortable): Promise<void> {
    return this.#step.take(cid, options)
  }

  /** Never rejects. */
  async #remove(unpins: readonly Share<Cid, void>[]): Promise<void> {
    const areRemoved = unpins.length > 1 && (await this.#removeTogether(unpins))
    for (const { item, signal, resolve, reject } of unpins)
      if (areRemoved) resolve()
      else this.#parts.unpinOne(item, { signal }).then(resolve, reject)
  }

  /** An unpin is aborted because its CID is wanted again, so one abort ends the whole call. */
  async #removeTogether(unpins: readonly Share<Cid, void>[]): Promise<boolean> {
    using limit = new AbortScope(unpins.map(({ signal }) => signal))
    const cids = unpins.map(({ item }) => item)
    try {
      await this.#parts.unpinAll(cids, limit)
      return true
    } catch {
      if (unpins.some(({ signal }) => !signal?.aborted) && limit.signal.aborted) await this.#parts.clock.sleep(abortGraceMs)
      return false
    }
  }
}
