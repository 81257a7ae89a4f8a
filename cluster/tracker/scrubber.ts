/**
 * Checks whether the blocks of the pins are still there, because Kubo lists a pin even if its disk has lost them. It checks one pin at a
 * time, in the order of CID bytes, and Kubo rests much longer than it works. The position is on disk, so a restart continues there. The
 * tracker repairs what is found.
 */

import { isFault, messageOf } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { KuboPin } from '../kubo/kubo-pin.ts'
import { isUnreadable } from '../kubo/kubo-pin.ts'
import { key } from '../state/keys.ts'
import type { Store } from '../state/store.ts'
import type { Records } from './records.ts'
import type { Wanted } from './tracker-api.ts'

export interface ScrubberParts {
  readonly kubo: Pick<Kubo, 'missing'>
  readonly store: Store
  readonly holdings: Records
  /** Whether Kubo answers, and there is a row for each of its pins. */
  readonly isReady: () => boolean
  readonly onUnreachable: (reason: string) => void
  readonly wanted: (options: { after?: Cid | undefined }) => AsyncIterable<Wanted>
  /** Whether an operation for `cid` is under way. */
  readonly isOwned: (cid: Cid) => boolean
  /** Called once the row of `cid` says that the pin is damaged. */
  readonly onDamaged: (cid: Cid, damage: string) => Promise<void>
  readonly tell?: (topic: string, text: string) => void
  readonly clock: Clock
  readonly log: Log
}

/** After each check Kubo rests this many times as long as it worked. */
const restFactor = 9
/** Time between the beginnings of two rounds. */
const roundMs = 24 * 3_600_000
/** CIDs read at a time. A list that stays open for days would keep deleted rows on disk. */
const pageMax = 100
/** Time between two checks whether Kubo is ready. */
const readyMs = 1_000
/** A pin is skipped after this many checks during which Kubo stopped answering. */
const attemptsMax = 2

/** A proxy may answer with a whole web page. */
const reasonMax = 200

const placeKey = key('p/inspection')

interface Place {
  /** The last pin that was checked. `null` at the beginning of a round. */
  readonly cursor: Cid | null
  /** When this round began, in Unix milliseconds. */
  readonly beganMs: number
  /** When the last complete round began; 0 if there is none. Between two rounds it equals `beganMs`. */
  readonly wholeSinceMs: number
}

export class Scrubber {
  readonly #parts: ScrubberParts
  readonly #looks = new Map<Cid, Promise<PinMode | null>>()
  #place: Place = { cursor: null, beganMs: 0, wholeSinceMs: 0 }
  /** Whether this round runs without rests. */
  #isHurried = false
  #isAsked = false
  #refusal = ''
  /** The last check that failed for another reason than a refusal. It ends once that pin, or all pins, could be checked. */
  #failure: { readonly cid: Cid; readonly reason: string } | null = null
  /** Pins that could not be checked in this round, or between two rounds in the last one. */
  #unchecked = 0
  #wake = Promise.withResolvers<void>()

  constructor(parts: ScrubberParts) {
    this.#parts = parts
  }

  /** Why Kubo does not let this peer check some pins, or all. Empty if it does. */
  get refusal(): string {
    return this.#refusal || (this.#failure ? `${this.#failure.reason} (${this.#failure.cid})` : '')
  }

  /** Within this time every pin was checked or fetched. `null` before the end of the first round, and if some could not be checked. */
  get ageMs(): number | null {
    const { wholeSinceMs } = this.#place
    return wholeSinceMs === 0 || this.#unchecked > 0 ? null : Math.max(0, this.#parts.clock.wallMs() - wholeSinceMs)
  }

  /** Starts a round at once that runs without rests. */
  hurry(): void {
    if (this.#isHurried) return
    this.#isAsked = true
    this.#wake.resolve()
  }

  /**
   * Checks one pin now. Parallel calls for the same pin share the check, and the signal of the first one. If Kubo does not say whether the
   * pin is whole, nothing is concluded.
   *
   * @returns the mode of the pin if Kubo has read all its blocks; otherwise `null`
   * @throws ClusterError `kubo_unreachable`, or the signal's reason
   */
  look(cid: Cid, options: Abortable): Promise<PinMode | null> {
    const running = this.#looks.get(cid)
    if (running !== undefined) return running
    const look = this.#look(cid, options).finally(() => this.#looks.delete(cid))
    this.#looks.set(cid, look)
    return look
  }

  async #look(cid: Cid, { signal }: Abortable): Promise<PinMode | null> {
    const { holdings, isOwned, onDamaged, log } = this.#parts
    const row = await holdings.get(cid)
    if (!row?.isPinned || isOwned(cid)) return null
    const missing = await this.#missing({ cid, mode: row.mode }, { signal })
    if (missing === undefined) return null
    if (missing === null && !row.isDamaged) return row.mode
    const damage = missing ?? row.error
    let isDamaged = false
    await holdings.updateAll([cid], (_, now) => {
      // The pin may have been removed during the check.
      isDamaged = now?.isPinned === true && !isOwned(cid)
      return now && isDamaged ? { ...now, isDamaged, error: damage } : undefined
    })
    if (!isDamaged) return null
    log.warn({ cid, damage }, 'pin is damaged')
    this.#parts.tell?.('pins damaged', `${cid} is damaged${isUnreadable(damage) ? '' : ', and is being repaired'}: ${damage}`)
    await onDamaged(cid, damage)
    return null
  }

  /** Like `Kubo.missing`, but `undefined` if Kubo does not say. */
  async #missing(pin: KuboPin, options: Abortable): Promise<string | null | undefined> {
    const { kubo, log } = this.#parts
    try {
      const missing = await kubo.missing(pin, options)
      this.#refusal = ''
      if (this.#failure?.cid === pin.cid) this.#failure = null
      return missing
    } catch (error) {
      if (!isFault(error, 'kubo_error')) throw error
      const { status } = error.fault
      this.#unchecked++
      this.#refusal = status === 401 || status === 403 ? error.message : ''
      if (this.#refusal === '') this.#failure = { cid: pin.cid, reason: error.message.slice(0, reasonMax) }
      log.warn({ cid: pin.cid, status, reason: error.message }, 'kubo does not say whether a pin is whole')
      return undefined
    }
  }

  async run(stop: AbortSignal): Promise<void> {
    await this.#load()
    for (;;) {
      const { beganMs, wholeSinceMs } = this.#place
      if (this.#isAsked || beganMs === wholeSinceMs) {
        await this.#rest(Math.min(roundMs, beganMs + roundMs - this.#parts.clock.wallMs()), stop)
        await this.#begin()
      }
      const cids = await this.#next()
      for (const cid of cids) {
        const workedMs = await this.#attempt(cid, stop)
        await this.#goTo({ ...this.#place, cursor: cid })
        if (!this.#isHurried) await this.#rest(workedMs * restFactor, stop)
        if (this.#isAsked) break
      }
      if (this.#isAsked || cids.length > 0) continue
      this.#isHurried = false
      if (this.#unchecked === 0) this.#failure = null
      await this.#goTo({ ...this.#place, cursor: null, wholeSinceMs: this.#place.beganMs })
    }
  }

  async #begin(): Promise<void> {
    this.#isHurried = this.#isAsked
    this.#isAsked = false
    this.#unchecked = 0
    const { wholeSinceMs } = this.#place
    await this.#goTo({ cursor: null, beganMs: Math.max(this.#parts.clock.wallMs(), wholeSinceMs + 1), wholeSinceMs })
  }

  async #next(): Promise<readonly Cid[]> {
    const cids: Cid[] = []
    for await (const { cid } of this.#parts.wanted({ after: this.#place.cursor ?? undefined })) if (cids.push(cid) >= pageMax) break
    return cids
  }

  /** @returns how long Kubo worked, in milliseconds */
  async #attempt(cid: Cid, stop: AbortSignal): Promise<number> {
    const { clock, isReady, onUnreachable, log } = this.#parts
    for (let attempts = 1; ; attempts++) {
      while (!isReady()) await clock.sleep(readyMs, { signal: stop })
      const beganMs = clock.monotonicMs()
      try {
        // Not shared: whoever asks for a check now must not get the answer to an earlier question.
        await this.#look(cid, { signal: stop })
        return clock.monotonicMs() - beganMs
      } catch (error) {
        stop.throwIfAborted()
        if (isFault(error, 'kubo_unreachable')) onUnreachable(error.message)
        if (isFault(error, 'kubo_unreachable') && attempts < attemptsMax) continue
        this.#unchecked++
        log.warn({ cid, reason: messageOf(error) }, 'blocks of a pin could not be looked at')
        return clock.monotonicMs() - beganMs
      }
    }
  }

  async #rest(ms: number, stop: AbortSignal): Promise<void> {
    if (this.#isAsked || ms <= 0) return
    this.#wake = Promise.withResolvers()
    await sleepUnlessWoken(this.#parts.clock, ms, { woken: this.#wake.promise, signal: stop })
  }

  async #load(): Promise<void> {
    const value = await this.#parts.store.get(placeKey)
    if (value !== undefined) this.#place = decode(value)
  }

  async #goTo(place: Place): Promise<void> {
    this.#place = place
    await this.#parts.store.write([{ type: 'put', key: placeKey, value: encode(place) }], { sync: false, canWait: true })
  }
}

const headBytes = 16

function encode({ cursor, beganMs, wholeSinceMs }: Place): Uint8Array {
  const name = cursor === null ? new Uint8Array() : cidBytes(cursor)
  const value = Buffer.allocUnsafe(headBytes + name.length)
  value.writeDoubleBE(beganMs, 0)
  value.writeDoubleBE(wholeSinceMs, 8)
  value.set(name, headBytes)
  return value
}

function decode(value: Uint8Array): Place {
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength)
  return {
    cursor: bytes.length > headBytes ? cidFromBytes(bytes.subarray(headBytes)) : null,
    beganMs: bytes.readDoubleBE(0),
    wholeSinceMs: bytes.readDoubleBE(8)
  }
}
