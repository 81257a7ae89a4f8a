/**
 * The roots that Kubo has stored for one upload. They have no pin until the peer makes one, so each extends the lease until then.
 * If the call ends early, its other roots still become pins of the cluster, as one Kubo would have them, or else they are garbage.
 */

import type { AgreedPin, PinCall } from '../../../src/api/core.ts'
import { isFault } from '../../../src/errors.ts'
import { sideBySide } from '../../../src/runtime/root-window.ts'
import type { RootTurn } from '../../../src/runtime/turn.ts'
import type { Cid, PinOptions } from '../../../src/types.ts'
import type { UploadLease } from '../leases/upload-lease.ts'
import type { CallContext } from './context.ts'
import { rollBack } from './roll-back.ts'

interface KuboRootsParts extends CallContext {
  readonly lease: Pick<UploadLease, 'extend'> | undefined
}

interface KuboRootsSettings {
  /** For the pin of each root. */
  readonly pin: PinOptions
  /** Kubo stores the roots without decoding what they link to. */
  readonly isUnchecked: boolean | undefined
  /** Whether roots that the client was not told of may become pins. */
  readonly mayKeep: boolean
}

export class KuboRoots {
  readonly #context: KuboRootsParts
  readonly #options: PinCall
  /** Roots that Kubo has named, and that the cluster has not been given, with their extensions of the lease. */
  readonly #left = new Map<Cid, Disposable | undefined>()
  #mayKeep: boolean

  constructor(context: KuboRootsParts, { pin, isUnchecked, mayKeep }: KuboRootsSettings) {
    this.#context = context
    this.#mayKeep = mayKeep
    const name = context.call.text('pin-name')
    const uploaded = { isUploaded: true, isUnchecked, isComplete: context.call.name === 'add' }
    this.#options = { ...pin, ...uploaded, existing: 'renew', mode: 'recursive', ...(name && { name }) }
  }

  get hasLeftovers(): boolean {
    return this.#left.size > 0
  }

  /** Call it as soon as Kubo has named the root. */
  add(cid: Cid): void {
    if (!this.#left.has(cid)) this.#left.set(cid, this.#context.lease?.extend())
  }

  /** From now on, roots that the client was not told of get no pins, or lose them. */
  discard(): void {
    this.#mayKeep = false
  }

  /** Pins a root in the cluster. Also if this peer knows a pin of it: another peer may have removed that pin a moment ago. */
  pin(cid: Cid, turn: RootTurn): Promise<AgreedPin> {
    const signal = this.#keeps ? this.#context.tasks.signal : turn.signal
    const pinning = this.#pinUnderLease(cid, { turn, signal })
    this.#forget(cid)
    pinning.catch(error => {
      // Nothing is pinned behind a root that the cluster refuses.
      if (error !== turn.signal.reason) this.discard()
    })
    turn.onDrop(() => this.#onDropped(pinning))
    return pinning
  }

  /** Pins the remaining roots, or gives them up. Call it when Kubo is done. Never rejects. */
  async settle(): Promise<void> {
    const { signal } = this.#context.tasks
    const items = () => [...this.#left.keys()].map(cid => ({ cid }))
    if (this.#keeps) await Array.fromAsync(sideBySide({ items, run: ({ cid }, turn) => this.pin(cid, turn), signal })).catch(() => {})
    for (const cid of this.#left.keys()) this.#forget(cid)
  }

  /** A frozen Kubo stores its upload when it continues. By then another member may have taken the upload, and its client removed the pins. */
  get #keeps(): boolean {
    return this.#mayKeep && !isFault(this.#context.signal.reason, 'kubo_unreachable')
  }

  #forget(cid: Cid): void {
    this.#left.get(cid)?.[Symbol.dispose]()
    this.#left.delete(cid)
  }

  async #pinUnderLease(cid: Cid, options: Pick<PinCall, 'turn' | 'signal'>): Promise<AgreedPin> {
    const { api, lease, tasks } = this.#context
    using _leased = lease?.extend()
    try {
      return await api.pin(cid, { ...this.#options, ...options })
    } catch (error) {
      // The window agrees nothing after the call has ended.
      if (!this.#keeps || error !== options.turn?.signal?.reason) throw error
      return await api.pin(cid, { ...this.#options, signal: tasks.signal })
    }
  }

  async #onDropped(pinning: Promise<AgreedPin>): Promise<void> {
    const { api, tasks } = this.#context
    if (!this.#keeps) return rollBack(api, pinning, { tasks })
    await pinning.catch(() => {})
  }
}
