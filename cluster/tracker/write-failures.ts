/** Remembers that Kubo has failed to write, until it has made a pin or was restarted. */
import { refused } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid } from '../../src/types.ts'
import { failsEveryPin, isDatabaseFailure } from '../kubo/kubo-faults.ts'

interface WriteFailuresParts {
  /** See `Tracker.arrived`. */
  readonly arrived: () => number
  /** The error of the operation that a CID has now. */
  readonly errorOf: (cid: Cid) => string | undefined
  readonly clock: Pick<Clock, 'monotonicMs'>
}

interface Failure {
  readonly cid: Cid
  readonly reason: string
  readonly atMs: number
  /** The value of `arrived` at that time. */
  readonly arrived: number
  readonly isDatabaseBroken: boolean
}

/** A Kubo whose failed pins have gone to other peers gets new ones again after this time, because only a pin shows that it has recovered. */
const reportedMs = 60_000

export class WriteFailures {
  readonly #parts: WriteFailuresParts
  #last: Failure | undefined

  constructor(parts: WriteFailuresParts) {
    this.#parts = parts
  }

  /** See `Tracker.kuboPinError`. */
  get error(): string | undefined {
    if (this.#current === undefined) return undefined
    const { cid, reason, atMs } = this.#current
    return this.#parts.errorOf(cid) === reason || this.#parts.clock.monotonicMs() - atMs < reportedMs ? reason : undefined
  }

  /**
   * Call it before an unpin. After a failed write to its database, Kubo may say "not pinned" of a pin that lacks only its index, which it
   * rebuilds at its next start (boxo, `rebuildIndexes`). If the unpin had ended by then, that pin would count as manual, and stay for good.
   *
   * @throws ClusterError `refused`
   */
  requireSoundDatabase(): void {
    if (this.#current?.isDatabaseBroken)
      throw refused('the database of its Kubo refuses all writes: free up disk space, and restart that Kubo')
  }

  /** Call it for every failed operation. @returns whether its failure is one of these */
  add(cid: Cid, reason: string): boolean {
    if (!failsEveryPin(reason)) return false
    const isDatabaseBroken = this.#current?.isDatabaseBroken || isDatabaseFailure(reason)
    this.#last = { cid, reason, isDatabaseBroken, atMs: this.#parts.clock.monotonicMs(), arrived: this.#parts.arrived() }
    return true
  }

  /** Call it when Kubo is back from an outage. */
  clear(): void {
    this.#last = undefined
  }

  get #current(): Failure | undefined {
    return this.#last?.arrived === this.#parts.arrived() ? this.#last : undefined
  }
}
