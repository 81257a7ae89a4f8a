/**
 * The running calls that may store blocks without a pin. Kubo deletes such a block even if it was written during the collection. So a
 * collection holds new calls back, and waits for the running ones, which pass what they have stored to `grace-periods.ts`.
 */
import { type Lease, type LeaseKind, type LeaseOptions, leasedBlocksMax } from '../../src/api/leases.ts'
import type { ClusterError } from '../../src/errors.ts'
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import type { GracePeriods } from './grace-periods.ts'

export interface LeasesParts {
  readonly grace: Pick<GracePeriods, 'onStoring' | 'onStored' | 'onUnknownStored' | 'onMfsChanged' | 'onUnpinning'>
  /** Unix milliseconds. */
  readonly nowMs: () => number
}

export interface RunningLease {
  readonly kind: LeaseKind
  readonly isCustomer: boolean
  /** Unix milliseconds. */
  readonly since: number
}

interface Hold {
  readonly kinds: readonly LeaseKind[]
  readonly onWaiting: (() => void) | undefined
  readonly released: Promise<void>
}

export class Leases {
  readonly #parts: LeasesParts
  readonly #running = new Map<RunningLease, AbortController>()
  readonly #holds = new Set<Hold>()

  constructor(parts: LeasesParts) {
    this.#parts = parts
  }

  /** The oldest first. */
  get running(): readonly RunningLease[] {
    return [...this.#running.keys()]
  }

  /** Whether a new call of this kind would have to wait. */
  isHeld(kind: LeaseKind): boolean {
    return this.#holdOf(kind) !== undefined
  }

  /** See `LeaseApi.lease`. @param options.isReading the call stores nothing, but tells a client that blocks without a pin are here */
  async begin(kind: LeaseKind, { prefix, isReading, signal }: LeaseOptions & { readonly isReading?: boolean } = {}): Promise<Lease> {
    while (this.isHeld(kind)) await this.#waitForHold(kind, signal)
    const owner = prefix || undefined
    if (kind === 'unpinned' && !isReading) this.#parts.grace.onStoring(owner)
    return this.#newLease(kind, owner)
  }

  /**
   * Call it before Kubo unpins a CID that has no pin in the cluster. Like an import, it waits once an automatic collection has begun its
   * last list of the blocks to keep. Kubo's lock would have it wait a moment later.
   */
  async beforeUnpin(cid: Cid, { signal }: Abortable): Promise<void> {
    while (this.isHeld('import')) await this.#waitForHold('import', signal)
    this.#parts.grace.onUnpinning(cid)
  }

  /** Has new calls of these kinds wait until the result is disposed of. @param onWaiting called for each of them */
  hold(kinds: readonly LeaseKind[], onWaiting?: () => void): Disposable {
    const { promise: released, resolve } = Promise.withResolvers<void>()
    const hold = { kinds, onWaiting, released }
    this.#holds.add(hold)
    return {
      [Symbol.dispose]: () => {
        this.#holds.delete(hold)
        resolve()
      }
    }
  }

  endCustomers(reason: ClusterError): void {
    for (const [{ isCustomer }, abort] of this.#running) if (isCustomer) abort.abort(reason)
  }

  async #waitForHold(kind: LeaseKind, signal: AbortSignal | undefined): Promise<void> {
    const hold = this.#holdOf(kind)
    hold?.onWaiting?.()
    if (hold !== undefined) await unlessAborted(hold.released, signal)
  }

  #holdOf(kind: LeaseKind): Hold | undefined {
    return this.#holds.values().find(({ kinds }) => kinds.includes(kind))
  }

  #newLease(kind: LeaseKind, owner: string | undefined): Lease {
    const { grace, nowMs } = this.#parts
    const running = { kind, isCustomer: owner !== undefined, since: nowMs() }
    const abort = new AbortController()
    // An upload names its first files long before it ends, and their hour begins at its end.
    const kept: Parameters<Lease['keep']>[] = []
    let isKnown = false
    this.#running.set(running, abort)
    return {
      keep: (root, blocks) => void (kept.length <= leasedBlocksMax && kept.push([root, blocks])),
      markKnown: () => void (isKnown = true),
      signal: abort.signal,
      [Symbol.dispose]: () => {
        if (!this.#running.delete(running)) return
        for (const [root, blocks] of kept) grace.onStored(root, { owner, blocks })
        if (!isKnown || kept.length > leasedBlocksMax) grace.onUnknownStored(owner)
        if (kind === 'mfs') grace.onMfsChanged()
      }
    }
  }
}
