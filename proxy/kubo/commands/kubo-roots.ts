/**
 * The pins that Kubo makes for one upload. None may stay in Kubo alone, where `pin/ls` does not show it and it would later count as manual.
 * So if the call ends early, its other roots still become pins of the cluster, as one Kubo would have them, or else Kubo's pins are removed.
 */

import type { AgreedPin, PinCall } from '../../../src/api/core.ts'
import { isFault, messageOf } from '../../../src/errors.ts'
import { sideBySide } from '../../../src/runtime/root-window.ts'
import type { RootTurn } from '../../../src/runtime/turn.ts'
import type { Cid, PinOptions } from '../../../src/types.ts'
import type { CallContext } from './context.ts'
import { rollBack } from './roll-back.ts'

interface KuboRootsSettings {
  /** For the pin of each root. */
  readonly pin: PinOptions
  /** Kubo pins the roots without decoding what they link to. */
  readonly isUnchecked: boolean | undefined
  /** Whether roots that the client was not told of may become pins. */
  readonly mayKeep: boolean
}

export class KuboRoots {
  readonly #context: CallContext
  readonly #options: PinCall
  /** Roots that Kubo has named, and that the cluster has not taken over. */
  readonly #left = new Set<Cid>()
  #mayKeep: boolean

  constructor(context: CallContext, { pin, isUnchecked, mayKeep }: KuboRootsSettings) {
    this.#context = context
    this.#mayKeep = mayKeep
    const name = context.call.text('pin-name')
    const uploaded = { isUploaded: true, isUnchecked, uploadBegan: Date.now() }
    this.#options = { ...pin, ...uploaded, existing: 'renew', mode: 'recursive', ...(name && { name }) }
  }

  get hasLeftovers(): boolean {
    return this.#left.size > 0
  }

  /** Call it as soon as Kubo has named the root. */
  add(cid: Cid): void {
    this.#left.add(cid)
  }

  /** From now on, roots that the client was not told of lose their pins. */
  discard(): void {
    this.#mayKeep = false
  }

  /** Pins a root in the cluster. Also if this peer knows a pin of it: another peer may have removed that pin a moment ago. */
  pin(cid: Cid, turn: RootTurn): Promise<AgreedPin> {
    const { api, tasks } = this.#context
    this.#left.delete(cid)
    const pinning = api.pin(cid, { ...this.#options, turn, signal: this.#keeps ? tasks.signal : turn.signal })
    pinning.catch(error => {
      // Nothing is pinned behind a root that the cluster refuses.
      if (error !== turn.signal.reason) this.discard()
    })
    turn.onDrop(() => this.#onDropped(cid, pinning))
    return pinning
  }

  /** Takes over or removes Kubo's pins of the remaining roots. Call it when Kubo is done. Never rejects. */
  async settle(): Promise<void> {
    const { signal } = this.#context.tasks
    const items = () => [...this.#left].map(cid => ({ cid }))
    // A root that fails ends this pass, and the next one removes the pins behind it.
    if (this.#keeps) await Array.fromAsync(sideBySide({ items, run: ({ cid }, turn) => this.pin(cid, turn), signal })).catch(() => {})
    for (const cid of this.#left) await this.#release(cid)
  }

  /** A frozen Kubo makes its pins when it continues. By then another member may have taken the upload, and its client removed the pins. */
  get #keeps(): boolean {
    return this.#mayKeep && !isFault(this.#context.signal.reason, 'kubo_unreachable')
  }

  async #onDropped(cid: Cid, pinning: Promise<AgreedPin>): Promise<void> {
    const { api, tasks } = this.#context
    if (!this.#keeps) return rollBack(api, pinning, { tasks })
    // The window agrees nothing after the call has ended. If this attempt fails too, the peer removes Kubo's pin.
    await pinning.catch(() => api.pin(cid, { ...this.#options, signal: tasks.signal })).catch(() => {})
  }

  /** Has this peer remove Kubo's pin, unless the cluster wants it. */
  async #release(cid: Cid): Promise<void> {
    const { api, log } = this.#context
    // By the name the peer recognises a pin of its own that the upload has renamed.
    const { uploadBegan, name } = this.#options
    // No pin has this version, so the cluster changes nothing.
    await api.pin(cid, { isUploaded: true, uploadBegan, version: -1, ...(name && { name }) }).catch(error => {
      if (!isFault(error, 'conflict')) log.warn({ cid, reason: messageOf(error) }, 'Kubo keeps a pin of a failed upload')
    })
  }
}
