/**
 * Decides when a new version counts as abandoned, so that its old version need not wait any longer. Only time in which its holders have
 * failed without getting another block counts. A holder that is down, or has the pin in its queue, is no evidence.
 */
import { z } from 'zod'
import { tryParse } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { PeerId, PeerStatus, Pin } from '../../../src/types.ts'
import type { Pinset } from '../../state/pinset.ts'
import { key, prefixRange } from '../../state/store/keys.ts'
import { seal, unseal } from '../../state/store/seal.ts'
import type { Store } from '../../state/store/store.ts'

export type HolderCopy = Pick<PeerStatus, 'status' | 'progress'> & { readonly peer: PeerId }

export interface StalledVersionsParts {
  readonly store: Pick<Store, 'get' | 'rows' | 'write'>
  readonly pinset: Pick<Pinset, 'get'>
  /** The copies on the holders that are not lost. */
  readonly copiesOf: (pin: Pin, options: Abortable) => Promise<readonly HolderCopy[]>
  readonly clock: Pick<Clock, 'wallMs'>
}

const stallShape = z.object({
  /** When the pin was requested. A new request starts the count again. */
  timestamp: z.number(),
  stalledMs: z.number(),
  /** Unix milliseconds of the last check. */
  checkedAt: z.number(),
  /** The most blocks that each holder has reported. Every attempt first counts the blocks that the holder has already. */
  nodes: z.record(z.string(), z.number())
})
type Stall = z.infer<typeof stallShape>

export const stalledDaysMax = 7
const dayMs = 86_400_000
/** The most that one check adds, so that neither a jump of the clock nor a long outage ends the wait. */
const stepMsMax = dayMs
const prefix = 'j/v/w/'

export class StalledVersions {
  readonly worker: Worker = { name: 'stalled versions', intervalMs: 3_600_000, isDelayed: true, work: signal => this.#prune(signal) }
  readonly #parts: StalledVersionsParts

  constructor(parts: StalledVersionsParts) {
    this.#parts = parts
  }

  /** Call it repeatedly while `pin` lacks copies. Each call asks its holders, and counts the time since the last one. */
  async isAbandoned(pin: Pin, options: Abortable): Promise<boolean> {
    const { store, copiesOf, clock } = this.#parts
    const copies = await copiesOf(pin, options)
    const isStuck = copies.length > 0 && copies.every(({ status }) => status === 'pin_error' || status === 'pinned')
    const row = key(prefix, cidBytes(pin.cid))
    const value = await store.get(row)
    if (value === undefined && !isStuck) return false
    const stored = value && tryParse(() => stallShape.parse(unseal(value)))
    const nowMs = clock.wallMs()
    const stall: Stall =
      stored?.timestamp === pin.timestamp ? stored : { timestamp: pin.timestamp, stalledMs: 0, checkedAt: nowMs, nodes: {} }
    if (isStuck) stall.stalledMs += Math.min(stepMsMax, Math.max(0, nowMs - stall.checkedAt))
    stall.checkedAt = nowMs
    for (const { peer, progress } of copies) {
      if (!progress || progress.nodes <= (stall.nodes[peer] ?? 0)) continue
      stall.nodes[peer] = progress.nodes
      stall.stalledMs = 0
    }
    await store.write([{ type: 'put', key: row, value: seal(stall) }], { sync: false, canWait: true })
    return isStuck && stall.stalledMs >= stalledDaysMax * dayMs
  }

  async #prune(signal: AbortSignal): Promise<void> {
    const { store, pinset } = this.#parts
    for await (const [row] of store.rows(prefixRange(prefix), { keysOnly: true })) {
      signal.throwIfAborted()
      const pin = await pinset.get(cidFromBytes(row.subarray(prefix.length)))
      if (pin === undefined) await store.write([{ type: 'delete', key: row }], { sync: false })
    }
  }
}
