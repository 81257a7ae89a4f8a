/**
 * Each peer names in its report the pins that its Kubo does not have. Once it is gone, the view cannot ask it any more, but the others know
 * from its last report that these pins cannot be lost with it. Of every other pin it may have a copy.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { holds } from '../placement/allocator.ts'
import type { LastReport } from '../reports/monitor.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Tracker } from '../tracker/tracker-api.ts'

export interface MissingPinsParts {
  readonly tracker: Pick<Tracker, 'operations' | 'hasOperation'>
  readonly pinset: Pick<Pinset, 'onChange'>
  /** Whether the tracker's record says that Kubo has the pin. */
  readonly isRecorded: (cid: Cid) => Promise<boolean>
  /** The last report of another peer. */
  readonly known: (peer: PeerId) => LastReport | undefined
  readonly clock: Clock
}

const intervalMs = 3_000
/** A missing pin is in the report after two checks, whose timers may be late. */
export const reportedWithinMs = 2 * intervalMs + 1_000
/** Pins in a report. Those that no peer has are the oldest, and come first. */
const reportedMax = 100
/** Operations that are checked for a report. Many may be for pins that Kubo already has. */
const checkedMax = 1_000
const addedMax = 10_000
/** A running peer reports every few seconds. If a pin was added later than this after the last report, the peer has not applied it. */
const reportGapMs = 15_000

export class MissingPins {
  readonly #parts: MissingPinsParts
  /** When each recent pin was added, on the monotonic clock. */
  readonly #added = new Recent<Cid, number>(addedMax)
  /** The peers that have recently stopped being holders of each pin. */
  readonly #replaced = new Recent<Cid, readonly PeerId[]>(addedMax)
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

  readonly worker: Worker<Disposable> = {
    name: 'missing pins',
    intervalMs,
    setUp: () => {
      this.#lastMissing = []
      return this.#watchPins()
    },
    work: () => this.#update(),
    tearDown: subscription => subscription[Symbol.dispose]()
  }

  #watchPins(): Disposable {
    const { pinset, clock } = this.#parts
    return pinset.onChange(changes => {
      const nowMs = clock.monotonicMs()
      for (const { cid, before, after } of changes) {
        if (before === undefined && after) this.#added.set(cid, nowMs)
        if (before && after) this.#rememberReplaced(before, after)
      }
    })
  }

  /** A pin is reported only if it was missing at two checks, because most new pins are fetched before that. */
  async #update(): Promise<void> {
    const before = new Set(this.#lastMissing)
    this.#lastMissing = await this.#check()
    this.#own = this.#lastMissing.filter(cid => before.has(cid))
  }

  /** Whether `peer`, which does not answer, had no copy at its last report, and cannot have got one since. */
  wasWithout(peer: PeerId, cid: Cid): boolean {
    const last = this.#parts.known(peer)
    if (last === undefined) return false
    const reportedMs = this.#parts.clock.monotonicMs() - last.ageMs
    return last.report.missing?.includes(cid) === true || (this.#added.get(cid) ?? 0) > reportedMs + reportGapMs
  }

  /** Whether `peer`, which does not answer, may have a copy. It may have been replaced as a holder right after it had received an upload. */
  mayHave(peer: PeerId, pin: Pin): boolean {
    const wasHolder = holds(peer, pin) || this.#replaced.get(pin.cid)?.includes(peer) === true
    return wasHolder && !this.wasWithout(peer, pin.cid)
  }

  #rememberReplaced({ cid, allocations }: Pin, after: Pin): void {
    const replaced = allocations.filter(peer => !holds(peer, after))
    if (replaced.length > 0) this.#replaced.set(cid, [...new Set([...(this.#replaced.get(cid) ?? []), ...replaced])])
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
