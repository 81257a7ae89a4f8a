/**
 * Finds all pins that match a predicate: it scans the pinset once, in small steps, and from then on checks each change as it is applied.
 *
 * If the predicate changes, for example because members come or go, another pass is needed. It starts where the last one stopped and wraps
 * around, so no pin starves, however often this happens.
 */
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { Pinset } from '../state/pinset.ts'

export interface PinSearchParts {
  readonly pinset: Pick<Pinset, 'list' | 'onChange' | 'onReplaced'>
  /** `isListed`: the pin is read by a pass, which reads each pin once; otherwise it has just changed. */
  readonly matches: (pin: Pin, isListed: boolean) => boolean
}

/** Where a pass ends: at this pin, once the scan has wrapped around. `undefined` means the end of the list. */
interface End {
  readonly cid: Cid | undefined
  hasWrapped: boolean
}

/** Pins read in one step, which takes some milliseconds. */
const pageMax = 500
/** Changed pins that are remembered. If there are more, another pass finds them. */
const changedMax = 10_000

export class PinSearch implements Disposable {
  readonly #parts: PinSearchParts
  readonly #subscriptions = new DisposableStack()
  readonly #changed = new Set<Cid>()
  /** The pin that was read last. `undefined` at the beginning of the list. */
  #at: Cid | undefined
  /** The end of the current pass. `null` if none is due. */
  #end: End | null = null

  constructor(parts: PinSearchParts) {
    this.#parts = parts
    const { pinset, matches } = parts
    this.#subscriptions.use(
      pinset.onChange(changes => {
        for (const { after } of changes) if (after && matches(after, false)) this.#remember(after.cid)
      })
    )
    this.#subscriptions.use(pinset.onReplaced(() => this.again()))
    this.again()
  }

  /** Starts another pass over all pins. */
  again(): void {
    this.#end = { cid: this.#at, hasWrapped: this.#at === undefined }
  }

  /** Whether a pass is due or running. */
  get isUnderWay(): boolean {
    return this.#end !== null
  }

  /** The next matching pins, which may have changed since. May be empty. `undefined` if there is nothing left to search. */
  async next(): Promise<readonly Cid[] | undefined> {
    if (this.#changed.size > 0) return this.takeChanged()
    return this.#end === null ? undefined : this.#page(this.#end)
  }

  /** The matching pins that have changed. The pass does not advance. */
  takeChanged(): readonly Cid[] {
    const found = [...this.#changed]
    this.#changed.clear()
    return found
  }

  [Symbol.dispose](): void {
    this.#subscriptions.dispose()
  }

  #remember(cid: Cid): void {
    if (this.#changed.size < changedMax) this.#changed.add(cid)
    else this.again()
  }

  async #page(end: End): Promise<readonly Cid[]> {
    const found: Cid[] = []
    let read = 0
    let last: Cid | undefined
    for await (const pin of this.#parts.pinset.list({ after: this.#at })) {
      last = pin.cid
      if (this.#parts.matches(pin, true)) found.push(pin.cid)
      if (++read === pageMax) break
    }
    this.#at = read === pageMax ? last : undefined
    const isOver = end.hasWrapped && (this.#at === undefined || (end.cid !== undefined && !isBefore(this.#at, end.cid)))
    if (this.#at === undefined) end.hasWrapped = true
    // `again` may have set a new end meanwhile.
    if (isOver && this.#end === end) this.#end = null
    return found
  }
}

/** Whether one CID comes before the other in the list of pins. */
function isBefore(one: Cid, other: Cid): boolean {
  return Buffer.compare(cidBytes(one), cidBytes(other)) < 0
}
