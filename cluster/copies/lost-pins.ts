/**
 * Finds pins that no peer has whole any more. Usually that happens if Kubos were replaced or emptied one after the other, each before the
 * last one was full again. Only pins that this peer's Kubo once had are looked at, so new pins that are still being fetched do not count.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { namedMax } from '../health/names.ts'
import type { Report } from '../health/report.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Tracker } from '../tracker/tracker-api.ts'
import type { Copies } from './copies.ts'

export interface LostPinsParts {
  readonly self: PeerId
  readonly tracker: Pick<Tracker, 'operations' | 'counts'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly copies: Pick<Copies, 'ofMany'>
  /** Whether this peer's Kubo once had the pin, and does not have it whole now. */
  readonly isLost: (cid: Cid) => Promise<boolean>
  readonly members: () => readonly PeerId[]
  /** Called if the result changes. */
  readonly onChange: () => void
  readonly clock: Clock
}

/** Time between two checks. */
const lookMs = 1_000
/** After a check the peer rests this many times as long as the check took. */
const restFactor = 9
/** Pins that are checked at a time, half of them known to be lost. So with 10,000 lost pins each is checked every 20 seconds. */
const checkedMax = 1_000
/** More are not counted. */
const countedMax = 10_000

export class LostPins {
  readonly #parts: LostPinsParts
  /** Lost pins that no other peer had whole when it was last asked. */
  readonly #nowhere = new Set<Cid>()
  /** Operations to skip, because they were checked lately. */
  #skipped = 0

  constructor(parts: LostPinsParts) {
    this.#parts = parts
  }

  /** What this peer reports. `undefined` if its Kubo has lost nothing. */
  get word(): Report['lost'] {
    const { lost: count, unreadable } = this.#parts.tracker.counts()
    if (count === 0) return undefined
    const named = [...this.#nowhere.keys().take(namedMax)]
    return { count, ...(unreadable && { unreadable }), ...(named.length > 0 && { nowhere: { count: this.#nowhere.size, named } }) }
  }

  async run(stop: AbortSignal): Promise<void> {
    const { tracker, clock, onChange } = this.#parts
    let told = 0
    for (;;) {
      const beganMs = clock.monotonicMs()
      const { lost } = tracker.counts()
      if (lost === 0) this.#nowhere.clear()
      else await this.#look(stop)
      // The first and the last lost pin are told at once, and the count with the next report.
      const state = (lost > 0 ? 1 : 0) + (this.#nowhere.size > 0 ? 2 : 0)
      if (state !== told) onChange()
      told = state
      await clock.sleep(Math.max(lookMs, restFactor * (clock.monotonicMs() - beganMs)), { signal: stop })
    }
  }

  async #look(signal: AbortSignal): Promise<void> {
    const { isLost, pinset } = this.#parts
    const asked = new Map(this.#others().map((peer): [PeerId, Cid[]] => [peer, []]))
    const checked = new Set<Cid>()
    for (const cid of this.#chosen()) {
      const pin = (await isLost(cid)) ? await pinset.get(cid) : undefined
      if (pin === undefined) {
        this.#nowhere.delete(cid)
        continue
      }
      checked.add(cid)
      // A peer that is no holder any more may still have its copy, but it is about to remove it.
      for (const [peer, cids] of asked) if (holds(peer, pin)) cids.push(cid)
    }
    await Promise.all(
      [...asked].map(async ([peer, cids]) => {
        if (cids.length === 0) return
        for (const cid of await this.#wholeOn(peer, cids, signal)) {
          checked.delete(cid)
          this.#nowhere.delete(cid)
        }
      })
    )
    for (const cid of checked) if (this.#nowhere.size < countedMax) this.#nowhere.add(cid)
  }

  /** The pins to check now: those that are known to be lost, and some others that this peer still has to get. */
  #chosen(): ReadonlySet<Cid> {
    const chosen = new Set(this.#nowhere.keys().take(checkedMax / 2))
    // Put them last, so that the next check takes others.
    for (const cid of chosen) if (this.#nowhere.delete(cid)) this.#nowhere.add(cid)
    let seen = 0
    for (const [cid, { status }] of this.#parts.tracker.operations()) {
      if (seen++ < this.#skipped) continue
      if (status === 'pinning' || status === 'pin_queued' || status === 'pin_error') chosen.add(cid)
      if (chosen.size < checkedMax) continue
      this.#skipped = seen
      return chosen
    }
    this.#skipped = 0
    return chosen
  }

  #others(): readonly PeerId[] {
    const { self, members } = this.#parts
    return members().filter(peer => peer !== self)
  }

  async #wholeOn(peer: PeerId, cids: readonly Cid[], signal: AbortSignal): Promise<readonly Cid[]> {
    try {
      const copies = await this.#parts.copies.ofMany(peer, cids, { signal })
      return cids.filter((_, at) => copies[at]?.status === 'pinned')
    } catch {
      signal.throwIfAborted()
      // Nobody can get the content from a peer that does not answer.
      return []
    }
  }
}
