/** Tells which pins without a complete copy are still being copied, and since when. Times are Unix milliseconds. */
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid, PeerStatus, Pin, PinStatus } from '../../../src/types.ts'
import type { PinChange } from '../../state/draft.ts'
import { hourMs } from './grace-rule.ts'

interface Progress {
  /** The blocks that the holders have reported, together. */
  readonly nodes: number
  readonly seenAt: number
}

const rememberedMax = 20_000
/** Bounds how long before this peer has applied a pin it may have been agreed. A restart applies the last changes again. */
const lagMsMax = 300_000
/** Allows for the clock of the peer that has dated a pin. */
const clockSkewMs = 60_000
/** A pin that has failed counts as stalled after this time without a new block. */
const stalledMs = { withRoom: hourMs, nearlyFull: 60_000 } as const

export class ArrivingPins {
  readonly #nowMs: () => number
  readonly #agreedAt = new Recent<Cid, number>(rememberedMax)
  readonly #progress = new Recent<Cid, Progress>(rememberedMax)

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs
  }

  /** Call it with each batch of changes. The date of a pin alone would not do: an import has old dates, and a repeated request renews it. */
  onPins(changes: readonly PinChange[]): void {
    for (const { cid, before, after } of changes) {
      if (after === undefined) {
        this.#agreedAt.delete(cid)
        this.#progress.delete(cid)
      } else if (before === undefined) {
        const nowMs = this.#nowMs()
        this.#agreedAt.set(cid, Math.min(nowMs, Math.max(after.timestamp, nowMs - lagMsMax)))
      } else if (after.timestamp !== before.timestamp) this.#agreedAt.set(cid, this.agreedAt(before))
    }
  }

  agreedAt({ cid, timestamp }: Pin): number {
    return this.#agreedAt.get(cid) ?? timestamp - clockSkewMs
  }

  /** Only failures are evidence. A holder that is down, or has the pin in its queue, may yet need the blocks. */
  hasStalled(pin: Pin, { peers }: PinStatus, { isNearlyFull }: { readonly isNearlyFull: boolean }): boolean {
    const copies = [...peers.values()].filter(({ status }) => status !== 'remote')
    const idleMs = this.#nowMs() - this.#lastBlockAt(pin, copies)
    return copies.length > 0 && copies.every(hasFailed) && idleMs >= (isNearlyFull ? stalledMs.nearlyFull : stalledMs.withRoom)
  }

  /** Every attempt first counts the blocks that its holder has already, so only a higher count than before is progress. */
  #lastBlockAt(pin: Pin, copies: readonly PeerStatus[]): number {
    const nodes = copies.reduce((sum, { progress }) => sum + (progress?.nodes ?? 0), 0)
    const known = this.#progress.get(pin.cid) ?? { nodes: 0, seenAt: this.agreedAt(pin) }
    const progress = nodes > known.nodes ? { nodes, seenAt: this.#nowMs() } : known
    if (progress.nodes > 0) this.#progress.set(pin.cid, progress)
    return progress.seenAt
  }
}

/** A failed pin is tried again and again, and has its failed attempts counted meanwhile. */
function hasFailed({ status, attemptCount }: PeerStatus): boolean {
  return status === 'pin_error' || ((status === 'pinning' || status === 'pin_queued') && attemptCount > 0)
}
