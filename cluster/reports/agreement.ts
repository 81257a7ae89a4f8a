/**
 * Detects diverged state. Each peer reports the hash of its state at a log index, and peers that have applied that index compare it with
 * their own. A difference means a bug or a failed disk, which would otherwise go unnoticed until pins are missing.
 */
import type { Log } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'
import type { Report } from './report.ts'

export interface AgreementParts {
  /** Log index up to which this peer has applied. */
  readonly applied: () => number
  /** The hash of this peer's state at that index. `undefined` if the index is too old. */
  readonly hashAt: (index: number) => string | undefined
  readonly log: Log
}

export class Agreement {
  readonly #parts: AgreementParts
  /** For each peer whose state differs, the log index at which that was last seen. */
  readonly #differing = new Map<PeerId, number>()

  constructor(parts: AgreementParts) {
    this.#parts = parts
  }

  /** Compares a report's hash, unless this peer is behind: then the other peer compares, or the next report is used. */
  compare(peer: PeerId, { applied, stateHash }: Pick<Report, 'applied' | 'stateHash'>): void {
    if (stateHash === '' || applied > this.#parts.applied()) return
    const own = this.#parts.hashAt(applied)
    if (own === undefined || layoutOf(own) !== layoutOf(stateHash)) return
    if (own === stateHash) {
      this.#differing.delete(peer)
      return
    }
    if (!this.#differing.has(peer)) this.#parts.log.error({ peer, index: applied, own, other: stateHash }, 'state differs')
    this.#differing.set(peer, applied)
  }

  /** The log index at which the state of `peer` last differed from this peer's. `undefined` if no difference is known. */
  differs(peer: PeerId): number | undefined {
    return this.#differing.get(peer)
  }
}

function layoutOf(hash: string): string {
  return hash.slice(0, hash.indexOf(':'))
}
