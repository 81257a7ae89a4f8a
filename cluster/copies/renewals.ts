/**
 * Remembers what a holder had before its pin was pinned again. A script that pins its whole list each night must neither fail nor copy
 * anything while one member reboots. But that member cannot confirm the new version of a pin, so its last reports have to do that.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Candidate } from '../placement/allocator.ts'
import type { PinChange } from '../state/draft.ts'
import type { Pinset } from '../state/pinset.ts'
import type { ReportedCopies } from './reported-copies.ts'

export interface RenewalsParts {
  readonly pinset: Pick<Pinset, 'onChange'>
  readonly reported: Pick<ReportedCopies, 'copyOf'>
  readonly candidates: () => readonly Candidate[]
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** A holder that keeps a pin which was pinned again, even if it does not answer now. */
export interface EarlierHolder {
  readonly peer: PeerId
  /** Whether it has reported a complete copy. */
  readonly isConfirmed: boolean
}

/** The last change of a pin, if that has taken no holder off. */
interface Renewal {
  readonly version: number
  readonly atMs: number
  /** For each earlier holder, the oldest known version from which on it has needed the same blocks. */
  readonly heldSince: readonly (readonly [PeerId, number])[]
}

const renewalsMax = 20_000
/** A client that pins and then waits begins its wait within this time. */
export const justChangedMs = 30_000

export class Renewals {
  readonly #parts: RenewalsParts
  readonly #recent = new Recent<Cid, Renewal>(renewalsMax)

  constructor(parts: RenewalsParts) {
    this.#parts = parts
  }

  start(): Disposable {
    return this.#parts.pinset.onChange(changes => {
      for (const change of changes) this.#onChange(change)
    })
  }

  /** @param waitingSinceMs on the monotonic clock. A client that merely watches an older pin gets none */
  earlierHolders({ cid, version }: Pin, waitingSinceMs: number): readonly EarlierHolder[] {
    const renewal = this.#recent.get(cid)
    if (renewal?.version !== version || waitingSinceMs - renewal.atMs > justChangedMs) return []
    const candidates = this.#parts.candidates()
    return renewal.heldSince.flatMap(([peer, since]) => {
      if (!candidates.some(({ id, isExpectedBack }) => id === peer && isExpectedBack)) return []
      return { peer, isConfirmed: this.#parts.reported.copyOf(cid, { peer, version: since }) === 'complete' }
    })
  }

  #onChange({ cid, before, after }: PinChange): void {
    if (!before || !after || before.allocations.length === 0 || before.allocations.some(id => !after.allocations.includes(id))) return
    const last = this.#recent.get(cid)
    const known = new Map(last?.version === before.version ? last.heldSince : [])
    const sinceOf = (peer: PeerId): number => (before.mode === after.mode ? (known.get(peer) ?? before.version) : after.version)
    const heldSince = before.allocations.map(peer => [peer, sinceOf(peer)] as const)
    this.#recent.set(cid, { version: after.version, atMs: this.#parts.clock.monotonicMs(), heldSince })
  }
}
