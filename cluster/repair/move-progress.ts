/** How far the leader is with moving pins. Only it can know: a new holder gets a few pins at a time, so its own queue is always short. */
import type { Clock } from '../../src/runtime/clock.ts'
import { type Remainder, rounded, TransferMeter } from '../../src/runtime/estimates.ts'
import type { PeerId, Transfer } from '../../src/types.ts'
import type { Copy } from '../copies/copy.ts'

interface MoveProgressParts {
  readonly clock: Clock
}

export interface MoveLimits {
  /** The most pins that new holders are fetching at the same time. */
  readonly pinsAtOnce: number
  /** The operator has not chosen {@link pinsAtOnce}. Then small pins count for less, and repairs in a large cluster get more. */
  readonly isElastic?: boolean
  /** The average rate at which all peers together fetch content for this. 0 means no limit. */
  readonly bytesPerSecond: number
}

/** A pin that its new holders are fetching. The caller keeps both fields up to date. */
export interface Move {
  readonly meter: TransferMeter
  readonly copies: Map<PeerId, Pick<Copy, 'status' | 'progress'>>
}

/** Moves are still shown for this time after the last has ended, because the next ones may be about to begin. */
const lingerMs = 2_000
/** After a longer pause the figures begin anew. */
const pauseMsMax = 60_000

export class MoveProgress {
  readonly #parts: MoveProgressParts
  readonly #limits: MoveLimits
  #meter: TransferMeter | undefined
  readonly #running = new Set<Move>()
  /** When the last move ended, or the next may begin, on the monotonic clock. */
  #idleSinceMs = Number.NEGATIVE_INFINITY

  constructor(parts: MoveProgressParts, limits: MoveLimits) {
    this.#parts = parts
    this.#limits = limits
  }

  /**
   * @param queued the pins that have not begun to move
   * @param balanceBytes what a running balance still has to move. It plans bytes, not pins
   * @returns `undefined` while nothing moves
   */
  read(queued: number, balanceBytes?: number): Transfer | undefined {
    const running = this.#running.size
    const isBalance = balanceBytes !== undefined && queued === 0
    if (running === 0 && ((queued === 0 && !isBalance) || this.#idleMs >= lingerMs)) return undefined
    const left = balanceBytes !== undefined ? undefined : this.#remainder(queued)
    const moves = this.#meter?.read(left)
    if (moves === undefined) return undefined
    if (isBalance && balanceBytes > 0) {
      // A balance counts a pin only once it has moved.
      const copies = [...this.#running].flatMap(move => [...move.copies.values()])
      const missingBytes = copies.reduce((bytes, { progress }) => bytes - (progress?.bytes ?? 0), balanceBytes)
      const leftMs = moves.bytesPerSecond && (1_000 * Math.max(0, missingBytes)) / moves.bytesPerSecond
      return this.#limited({ ...moves, ...rounded({ leftMs }) }, balanceBytes)
    }
    if (!queued || left === undefined) return moves
    const pinBytes = (moves.bytes + left.missingBytes) / Math.max(1, moves.pins + left.sized)
    return this.#limited(moves, pinBytes * queued)
  }

  /** A pin has got new holders. Call {@link end} once they have it, or have failed. */
  begin(holders: readonly PeerId[]): Move {
    if (this.#meter === undefined || (this.#running.size === 0 && this.#idleMs >= pauseMsMax))
      this.#meter = new TransferMeter(this.#parts.clock)
    const move: Move = { meter: this.#meter, copies: new Map(holders.map(peer => [peer, { status: 'pin_queued', progress: null }])) }
    this.#running.add(move)
    return move
  }

  /** @param notBeforeMs when the limit of the rate allows the next move, on the monotonic clock */
  end(move: Move, notBeforeMs: number): void {
    this.#running.delete(move)
    this.#idleSinceMs = Math.max(notBeforeMs, this.#parts.clock.monotonicMs())
  }

  get #idleMs(): number {
    return this.#parts.clock.monotonicMs() - this.#idleSinceMs
  }

  #remainder(queued: number): Remainder {
    const left = { queued, sized: 0, missingBytes: 0, unsized: 0 }
    for (const { copies } of this.#running) {
      const open = [...copies.values()].filter(({ status }) => status !== 'pinned')
      // A holder has a time left only while blocks arrive, and the size is known.
      if (open.length === 0 || open.some(({ progress }) => progress?.leftMs === undefined)) left.unsized++
      else {
        left.sized++
        for (const { progress } of open) left.missingBytes += (progress?.size ?? 0) - (progress?.bytes ?? 0)
      }
    }
    return left
  }

  /**
   * Under a limit of the rate, pins move at full speed, with pauses between them. So the recent rate would promise too much.
   * @param bytes that the limit has yet to allow
   */
  #limited(moves: Transfer, bytes: number): Transfer {
    const { bytesPerSecond } = this.#limits
    const pauseMs = Math.max(0, -this.#idleMs)
    const isPaused = pauseMs > 0 && this.#running.size === 0
    if (bytesPerSecond === 0 || (moves.leftMs === undefined && !isPaused)) return moves
    return { ...moves, ...rounded({ leftMs: Math.max(moves.leftMs ?? 0, pauseMs + (1_000 * bytes) / bytesPerSecond) }) }
  }
}
