/** Finds the pins that this peer names in its report as missing. Once the peer is silent, the others go by those (`reported-copies.ts`). */

import type { Worker } from '../../src/runtime/worker.ts'
import type { Cid } from '../../src/types.ts'
import type { KuboTracker } from '../tracker/tracker.ts'

export interface MissingPinsParts {
  readonly tracker: Pick<KuboTracker, 'operations' | 'hasOperation'>
  /** Whether the tracker's record says that Kubo has the pin. */
  readonly isRecorded: (cid: Cid) => Promise<boolean>
}

const intervalMs = 3_000
/** A missing pin is in the report after two checks, whose timers may be late. */
export const reportedWithinMs = 2 * intervalMs + 1_000
/** Pins in a report. Those that no peer has are the oldest, and come first. */
const reportedMax = 100
/** Operations that are checked for a report. Many may be for pins that Kubo already has. */
const checkedMax = 1_000

export class MissingPins {
  readonly #parts: MissingPinsParts
  #own: readonly Cid[] = []
  #lastMissing: readonly Cid[] = []

  constructor(parts: MissingPinsParts) {
    this.#parts = parts
  }

  /** Pins that this peer should hold, but that its Kubo has lacked for some seconds. Limited to what fits into a report. */
  get own(): readonly Cid[] {
    // If a finished copy stayed until the next check, a restart in between would make another member fetch it again.
    return this.#own.filter(cid => this.#parts.tracker.hasOperation(cid))
  }

  readonly worker: Worker = {
    name: 'missing pins',
    intervalMs,
    setUp: () => {
      this.#lastMissing = []
    },
    work: () => this.#update()
  }

  /** A pin is reported only if it was missing at two checks, because most new pins are fetched before that. */
  async #update(): Promise<void> {
    const before = new Set(this.#lastMissing)
    this.#lastMissing = await this.#check()
    this.#own = this.#lastMissing.filter(cid => before.has(cid))
  }

  async #check(): Promise<readonly Cid[]> {
    const missing: Cid[] = []
    let checked = 0
    for (const [cid, { status }] of this.#parts.tracker.operations()) {
      if (status !== 'pinning' && status !== 'pin_queued' && status !== 'pin_error') continue
      if (!(await this.#parts.isRecorded(cid))) missing.push(cid)
      if (++checked === checkedMax || missing.length === reportedMax) break
    }
    return missing
  }
}
