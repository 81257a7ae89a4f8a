/**
 * The free space that members will have once the moves that were handed out are complete. Their reports show a move only some time after
 * its end, and by then further moves would have filled the room that is meant for clients.
 *
 * A member's figure only falls, by the size that each pin states. That is too much if blocks are shared or a move fails, so the figure is
 * dropped as soon as the reports can be trusted again.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { PeerId } from '../../src/types.ts'
import type { Candidate } from '../placement/allocator.ts'

interface ExpectedSpaceParts {
  readonly candidates: () => readonly Candidate[]
  readonly clock: Pick<Clock, 'monotonicMs'>
}

interface Expectation {
  freeBytes: number
  runningMoves: number
  /** When the last move has ended, on the monotonic clock. */
  endedMs: number
}

export class ExpectedSpace {
  readonly #parts: ExpectedSpaceParts
  readonly #reportLagMs: number
  readonly #byPeer = new Map<PeerId, Expectation>()
  #settlements = 0

  /** @param settings.reportLagMs the time within which a member's report shows a change of its free space */
  constructor(parts: ExpectedSpaceParts, { reportLagMs }: { readonly reportLagMs: number }) {
    this.#parts = parts
    this.#reportLagMs = reportLagMs
  }

  /** Grows whenever the moves to a member have ended, and its reports show them. */
  get settlements(): number {
    return this.#settlements
  }

  /** All members, each with its reported free space or the expected one, whichever is less. */
  readonly members = (): readonly Candidate[] => {
    const nowMs = this.#parts.clock.monotonicMs()
    for (const [peer, { runningMoves, endedMs }] of this.#byPeer) {
      if (runningMoves > 0 || nowMs - endedMs < this.#reportLagMs) continue
      this.#byPeer.delete(peer)
      this.#settlements++
    }
    return this.#parts.candidates().map(member => {
      const expected = this.#byPeer.get(member.id)
      if (expected === undefined || member.freeBytes === null) return member
      expected.freeBytes = Math.min(expected.freeBytes, member.freeBytes)
      return { ...member, freeBytes: Math.max(0, expected.freeBytes) }
    })
  }

  /** Counts a move of `bytes` to `peer`. Dispose of the result when the move has ended. */
  begin(peer: PeerId, bytes: number): Disposable {
    const expected = this.#byPeer.getOrInsertComputed(peer, () => ({ freeBytes: this.#reportedBy(peer), runningMoves: 0, endedMs: 0 }))
    expected.freeBytes -= bytes
    expected.runningMoves++
    return {
      [Symbol.dispose]: () => {
        expected.runningMoves--
        expected.endedMs = this.#parts.clock.monotonicMs()
      }
    }
  }

  #reportedBy(peer: PeerId): number {
    return this.#parts.candidates().find(({ id }) => id === peer)?.freeBytes ?? Number.POSITIVE_INFINITY
  }
}
