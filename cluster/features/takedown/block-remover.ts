/** Removes blocks in short slices. Each `block/rm` walks all pins under Kubo's pin lock, so pins must not wait behind it, nor it behind them. */
import { ClusterError, isFault, messageOf, refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../../src/runtime/lifetime.ts'
import { namesOf } from '../../../src/text/name-lists.ts'
import type { Cid } from '../../../src/types.ts'
import { blockFaultOf } from '../../kubo/block-faults.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import type { LockUser, PinLock } from '../../kubo/pin-lock.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'
import type { LocalBlockIndex } from '../block-index/block-index.ts'

export interface BlockRemoverParts {
  readonly blocks: Pick<LocalBlocks, 'remove' | 'mfsRoot' | 'brokenPin'>
  readonly tracker: Pick<KuboTracker, 'suspend' | 'operations'>
  readonly pinLock: Pick<PinLock, 'users'>
  readonly index: Pick<LocalBlockIndex, 'status' | 'lagMs' | 'partlyIndexed'>
  /** Resolves once this peer has applied everything that was committed before the call. */
  readonly readBarrier: (options: Abortable) => Promise<void>
  readonly clock: Clock
}

/** While a slice lasts, the tracker starts no pins. */
export interface Slice extends Disposable {
  /** Whether the time of the slice is used up. That is never so before its first removal. */
  readonly isOver: boolean
  /** The pause that pins should get after the slice. */
  readonly restMs: number
  /**
   * @param mfsRoot a root of MFS that is known not to contain the block
   * @returns `removed`; `mfs changed`; or the root of a pin that keeps the block
   */
  remove(cid: Cid, mfsRoot: Cid): Promise<'removed' | 'mfs changed' | { readonly pinnedBy: Cid }>
}

const sliceMs = 2_000
/** A command that has Kubo's pin lock for longer may keep it for good. */
const lockUserMs = 1_000
/** A preempted fetch first walks the blocks that it has, so it needs time to get further. */
const preemptedRestMs = 60_000
/** Kubo tries to fetch the missing blocks of a damaged pin during its walk, and holds the lock meanwhile. The limit doubles after each timeout. */
const firstLimitMs = 120_000
const limitMsMax = 8 * firstLimitMs
/** Time for the index to read the pins that were finished last. */
const indexWaitMs = 2_000
/** The least pause after a timeout. It is long, because every attempt blocks all pins. */
const timeoutRestMs = 600_000
const timedOut = 'Kubo did not remove a block in time'

export class BlockRemover {
  readonly #parts: BlockRemoverParts
  #limitMs = firstLimitMs
  /**
   * No slice begins before this time of the monotonic clock, whichever worker asks. It is set from a timeout until Kubo answers a removal.
   */
  #nextTryMs: number | undefined

  constructor(parts: BlockRemoverParts) {
    this.#parts = parts
  }

  /** Why no removal is tried: it would only block all pins until the next timeout. Empty if one is. */
  get obstacle(): string {
    const { index, clock } = this.#parts
    if (this.#nextTryMs === undefined) return ''
    if (partlyIndexed(index) > 0) return `${timedOut}, and has pins that are damaged or cannot be read${mendingOf(index)}`
    return clock.monotonicMs() < this.#nextTryMs ? `${timedOut}, so it tries again later: one of its pins may lack blocks` : ''
  }

  /** Waits a moment for the index. @returns whether it has read, or tried to read, every copy that was recorded before the call */
  async awaitIndex({ signal }: Abortable): Promise<boolean> {
    const { index, clock } = this.#parts
    for (const startMs = clock.monotonicMs(); ; await clock.sleep(50, { signal })) {
      const { lagMs } = index
      const waitedMs = clock.monotonicMs() - startMs
      if (lagMs === null) return false
      if (lagMs <= waitedMs) return true
      if (waitedMs >= indexWaitMs) return false
    }
  }

  /**
   * Call {@link awaitIndex} before it, so that no fetch is preempted in vain, and after it, for the pins that have ended meanwhile.
   * @param options.isUrgent the slice preempts fetches, and waits behind uploads. Otherwise it is refused while they run
   * @throws ClusterError `no_leader` and others if it cannot be found out which rules there are; `refused` with the {@link obstacle}
   */
  async begin({ isUrgent, signal }: { readonly isUrgent: boolean } & Abortable): Promise<Slice> {
    const { blocks, tracker, readBarrier, clock } = this.#parts
    if (this.obstacle !== '') throw refused(this.obstacle)
    await this.#requireFreeLock(isUrgent, { signal })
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

  /** A removal that waits for the lock cannot be taken back, and all uploads wait behind it. */
  async #requireFreeLock(isUrgent: boolean, options: Abortable): Promise<void> {
    const { pinLock, tracker, clock } = this.#parts
    const inTheWay = async (): Promise<readonly LockUser[]> => {
      const users = await pinLock.users(options)
      const preemptable = new Set<string>(
        [...tracker.operations()].flatMap(([cid, { progress }]) => (isUrgent || !progress?.nodes ? cid : []))
      )
      const isUpload = ({ command }: LockUser): boolean => command === 'add' || command === 'dag/import'
      return users.filter(user => !(isUrgent && isUpload(user)) && !user.args.some(arg => preemptable.has(arg)))
    }
    const first = await inTheWay()
    if (first.length === 0) return
    await clock.sleep(lockUserMs, options)
    const lasting = (await inTheWay()).find(({ id }) => first.some(user => user.id === id))
    if (lasting) throw refused(`its Kubo is running "${lasting.command}", and all pins would wait for that`)
  }

  async #remove(cid: Cid, { signal }: Abortable): Promise<Cid | null> {
    const { blocks, clock } = this.#parts
    const startMs = clock.monotonicMs()
    const limitMs = this.#limitMs
    const nextTryMs = startMs + limitMs + Math.max(timeoutRestMs, 2 * limitMs)
    if (this.#nextTryMs !== undefined) this.#nextTryMs = nextTryMs
    const minutes = Math.round(limitMs / 60_000)
    const reason = () =>
      new ClusterError({ code: 'timeout' }, `Kubo did not remove a block in ${minutes} minutes: one of its pins may lack blocks`)
    using limit = new AbortScope([signal])
    using _timer = clock.every(limitMs, () => limit.abort(reason()))
    try {
      const pinnedBy = await blocks.remove(cid, limit)
      this.#nextTryMs = undefined
      // With many pins, the next walk takes as long as this one.
      this.#limitMs = Math.min(limitMsMax, Math.max(firstLimitMs, 2 * (clock.monotonicMs() - startMs)))
      return pinnedBy
    } catch (error) {
      if (isFault(error, 'timeout')) {
        this.#nextTryMs = nextTryMs
        this.#limitMs = Math.min(limitMsMax, 2 * limitMs)
      }
      throw blockFaultOf(error) === undefined ? error : await this.#withBrokenPin(error, limit)
    }
  }

  /** Kubo reads all its pins for a removal, and its error does not say in which one it has failed. */
  async #withBrokenPin(error: unknown, options: Abortable): Promise<unknown> {
    const root = await this.#parts.blocks.brokenPin(options).catch(() => null)
    if (root === undefined) return error
    if (root === null) return refused(`${messageOf(error)}: "ipfs pin verify" at its Kubo names the pins that cannot be read`)
    const advice = `remove it with "flotilla pin rm --all" and "flotilla trash empty", or a manual one with "ipfs pin rm"`
    return refused(`Kubo removes no block while it cannot read the pin ${root} (${messageOf(error)}): repair that pin, or ${advice}`)
  }
}

/** A block that is corrupt or cannot be read counts as stored, because Kubo can still remove it. */
export async function presenceOf(
  blocks: Pick<LocalBlocks, 'stat'>,
  cid: Cid,
  options: Abortable
): Promise<'stored' | 'absent' | 'blocked'> {
  const stat = await blocks.stat(cid, options)
  return 'fault' in stat && (stat.fault === 'absent' || stat.fault === 'blocked') ? stat.fault : 'stored'
}

export function describeBlocked(cid: Cid): string {
  return `Kubo's own denylist has ${cid}, so Kubo neither unpins nor removes it: delete that line from its *.deny file, and restart Kubo`
}

/** The copies of which the index knows only a part. */
export function partlyIndexed({ status }: Pick<LocalBlockIndex, 'status'>): number {
  return status === null ? 0 : status.failed + status.damaged
}

/** Continues a sentence about the partly indexed copies with their CIDs, and with advice. A copy in the trash is never repaired. */
export function mendingOf(index: Pick<LocalBlockIndex, 'status' | 'partlyIndexed'>): string {
  const named = index.partlyIndexed.length === 0 ? '' : ` (${namesOf(index.partlyIndexed, partlyIndexed(index))})`
  return `${named}: add their content to a Kubo again, or remove them with "flotilla pin rm --all CID" and "flotilla trash empty CID"`
}
