/** Tells which pins without a complete copy are still being copied, and since when. Times are Unix milliseconds. */
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid, PeerStatus, Pin, PinStatus } from '../../../src/types.ts'
import type { PinChange } from '../../state/draft.ts'
import { type Claim, hourMs } from './grace-rule.ts'

export interface ArrivingPinsParts {
  /** Whether some Kubo has had all of the pin, as that of an upload has. */
  readonly hasArrived: (pin: Pin) => boolean
  readonly ownerOf: (pin: Pin) => string | undefined
  readonly nowMs: () => number
}

/** The lifetime of a pin that was removed before it had a complete copy. */
interface Unfinished {
  readonly agreedAt: number
  readonly removedAt: number
  readonly owner: string | undefined
}

interface Progress {
  /** The blocks that the holders have reported, together. */
  readonly nodes: number
  readonly seenAt: number
}

const rememberedMax = 20_000
const unfinished = { max: 2_000, ageMsMax: 30 * 24 * hourMs } as const
/** Arrivals are known some seconds late, so without a limit a stream of short-lived pins would look like one that never ends. */
const generationsMax = 16
/** Bounds how long before this peer has applied a pin it may have been agreed. A restart applies the last changes again. */
const lagMsMax = 300_000
/** Allows for the clock of the peer that has dated a pin. */
const clockSkewMs = 60_000
/** A pin that has failed counts as stalled after this time without a new block. */
const stalledMs = { withRoom: hourMs, nearlyFull: 60_000 } as const

export class ArrivingPins {
  readonly #parts: ArrivingPinsParts
  readonly #agreedAt = new Recent<Cid, number>(rememberedMax)
  readonly #progress = new Recent<Cid, Progress>(rememberedMax)
  #unfinished: Unfinished[] = []

  constructor(parts: ArrivingPinsParts) {
    this.#parts = parts
  }

  /** Call it with each batch of changes. The date of a pin alone would not do: an import has old dates, and a repeated request renews it. */
  onPins(changes: readonly PinChange[]): void {
    for (const { cid, before, after } of changes) {
      if (after === undefined) {
        if (before !== undefined && !this.#parts.hasArrived(before)) this.#addUnfinished(before)
        this.#agreedAt.delete(cid)
        this.#progress.delete(cid)
      } else if (before === undefined) {
        const nowMs = this.#parts.nowMs()
        this.#agreedAt.set(cid, Math.min(nowMs, Math.max(after.timestamp, nowMs - lagMsMax)))
      } else if (after.timestamp !== before.timestamp) this.#agreedAt.set(cid, this.agreedAt(before))
    }
  }

  agreedAt({ cid, timestamp }: Pin): number {
    return this.#agreedAt.get(cid) ?? timestamp - clockSkewMs
  }

  /**
   * From when a claim has to count. A version may be replaced before it has arrived, and its successor then needs what it needed. So a pin
   * inherits the claims of its owner's pins that were unfinished when it was agreed, and have been removed since.
   */
  inheritedSince({ since, owner }: Claim): number {
    const own = this.#unfinished.filter(one => one.owner === owner)
    let earliest = since
    for (let generation = 0; generation < generationsMax; generation++) {
      const overlapping = own.filter(({ removedAt }) => removedAt >= earliest)
      earliest = Math.min(earliest, ...overlapping.map(({ agreedAt }) => agreedAt))
    }
    return earliest
  }

  /** Only failures are evidence. A holder that is down, or has the pin in its queue, may yet need the blocks. */
  hasStalled(pin: Pin, { peers }: PinStatus, { isNearlyFull }: { readonly isNearlyFull: boolean }): boolean {
    const copies = [...peers.values()].filter(({ status }) => status !== 'remote')
    const idleMs = this.#parts.nowMs() - this.#lastBlockAt(pin, copies)
    return copies.length > 0 && copies.every(hasFailed) && idleMs >= (isNearlyFull ? stalledMs.nearlyFull : stalledMs.withRoom)
  }

  /** Beyond the bound, the shortest lifetimes go, because they add least to a claim. */
  #addUnfinished(pin: Pin): void {
    const nowMs = this.#parts.nowMs()
    if (this.#unfinished.push({ agreedAt: this.agreedAt(pin), removedAt: nowMs, owner: this.#parts.ownerOf(pin) }) <= unfinished.max) return
    const recent = this.#unfinished.filter(({ removedAt }) => nowMs - removedAt < unfinished.ageMsMax)
    const lifetimeOf = ({ agreedAt, removedAt }: Unfinished): number => removedAt - agreedAt
    this.#unfinished = recent.sort((one, other) => lifetimeOf(other) - lifetimeOf(one)).slice(0, unfinished.max / 2)
  }

  /** Every attempt first counts the blocks that its holder has already, so only a higher count than before is progress. */
  #lastBlockAt(pin: Pin, copies: readonly PeerStatus[]): number {
    const nodes = copies.reduce((sum, { progress }) => sum + (progress?.nodes ?? 0), 0)
    const known = this.#progress.get(pin.cid) ?? { nodes: 0, seenAt: this.agreedAt(pin) }
    const progress = nodes > known.nodes ? { nodes, seenAt: this.#parts.nowMs() } : known
    if (progress.nodes > 0) this.#progress.set(pin.cid, progress)
    return progress.seenAt
  }
}

/** A failed pin is tried again and again, and has its failed attempts counted meanwhile. */
function hasFailed({ status, attemptCount }: PeerStatus): boolean {
  return status === 'pin_error' || ((status === 'pinning' || status === 'pin_queued') && attemptCount > 0)
}
