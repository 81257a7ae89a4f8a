/** Removes blocks in short slices. Each `block/rm` walks all pins under Kubo's pin lock, so pins must not wait behind it, nor it behind them. */
import { ClusterError, isFault } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, Limit } from '../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../src/types.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'

export interface BlockRemoverParts {
  readonly blocks: Pick<LocalBlocks, 'remove' | 'mfsRoot'>
  readonly tracker: Pick<KuboTracker, 'suspend'>
  /** Resolves once this peer has applied everything that was committed before the call. */
  readonly readBarrier: (options: Abortable) => Promise<void>
  readonly clock: Clock
}

/** While a slice lasts, the tracker starts no pins. */
export interface Slice extends Disposable {
  /** Its time is used up. That is never so before its first removal. */
  readonly isOver: boolean
  /** The pause that pins should get after it. */
  readonly restMs: number
  /**
   * @param mfsRoot a root of MFS that is known not to contain the block
   * @returns `removed`; `mfs changed`; or the root of a pin that keeps the block
   */
  remove(cid: Cid, mfsRoot: Cid): Promise<'removed' | 'mfs changed' | { readonly pinnedBy: Cid }>
}

const sliceMs = 2_000
/** A preempted fetch first walks the blocks that it has, so it needs time to get further. */
const preemptedRestMs = 60_000
/** Kubo tries to fetch the missing blocks of a damaged pin during its walk, and holds the lock meanwhile. The limit doubles after each timeout. */
const firstLimitMs = 120_000

export class BlockRemover {
  readonly #parts: BlockRemoverParts
  #limitMs = firstLimitMs

  constructor(parts: BlockRemoverParts) {
    this.#parts = parts
  }

  /** @throws ClusterError `no_leader` and others if it cannot be found out which rules there are */
  async begin({ signal }: Abortable): Promise<Slice> {
    const { blocks, tracker, readBarrier, clock } = this.#parts
    await readBarrier({ signal })
    const suspension = await tracker.suspend({ signal })
    const startMs = clock.monotonicMs()
    let hasRemoved = false
    return {
      get isOver() {
        return hasRemoved && clock.monotonicMs() - startMs >= sliceMs
      },
      get restMs() {
        return Math.max(clock.monotonicMs() - startMs, suspension.preempted > 0 ? preemptedRestMs : 0)
      },
      remove: async (cid, mfsRoot) => {
        if ((await blocks.mfsRoot({ signal })) !== mfsRoot) return 'mfs changed'
        hasRemoved = true
        const pinnedBy = await this.#remove(cid, { signal })
        return pinnedBy === null ? 'removed' : { pinnedBy }
      },
      [Symbol.dispose]: () => suspension[Symbol.dispose]()
    }
  }

  async #remove(cid: Cid, { signal }: Abortable): Promise<Cid | null> {
    const minutes = this.#limitMs / 60_000
    const reason = () =>
      new ClusterError({ code: 'timeout' }, `Kubo did not remove a block in ${minutes} minutes: one of its pins may lack blocks`)
    using limit = new Limit([signal], { ms: this.#limitMs, reason })
    try {
      return await this.#parts.blocks.remove(cid, limit)
    } catch (error) {
      if (isFault(error, 'timeout')) this.#limitMs *= 2
      throw error
    }
  }
}

/** The pause after a failure. After a timeout it is long, because every attempt blocks all pins. */
export function retryMsAfter(error: ClusterError): number {
  return error.code === 'timeout' ? 5 * firstLimitMs : 0
}
