/** Estimates the rate of a transfer and its time left, for one pin or for many. Nothing here has a timer. */
import type { Transfer } from '../types.ts'
import type { Clock } from './clock.ts'

/** An earlier estimate would be a guess. */
export const estimateAfterMs = 3_000
/** A transfer has stalled after this time without progress. Shorter pauses are normal. */
const stallMs = 10_000
const samplesMax = 20
/** Pins differ in size, so their rate is averaged over a long time. */
const transferWindowMs = 120_000
/** With fewer pins in that time, their bytes say more than their number. */
const countedPinsMin = 10

interface Sample {
  readonly atMs: number
  readonly total: number
}

/** How fast a total has grown lately. Immutable. The first sample is only the baseline, so what was there before does not count. */
export class Rate {
  readonly #windowMs: number
  /** Oldest first. The last one is the latest, and the others are thinned out. */
  readonly #samples: readonly Sample[]

  constructor(windowMs: number, samples: readonly Sample[] = []) {
    this.#windowMs = windowMs
    this.#samples = samples
  }

  after(atMs: number, total: number): Rate {
    // A long pause would make the time left far too long for a whole window.
    if (atMs - (this.#samples.at(-1)?.atMs ?? atMs) >= this.#windowMs / 2) return new Rate(this.#windowMs, [{ atMs, total }])
    const samples = this.#samples.filter((_, at, all) => (all[at + 1]?.atMs ?? atMs) > atMs - this.#windowMs)
    const [before, last] = [samples.at(-2), samples.at(-1)]
    if (before && last && last.atMs - before.atMs < this.#windowMs / samplesMax) samples.pop()
    return new Rate(this.#windowMs, [...samples, { atMs, total }])
  }

  /** What was added within the window. */
  get growth(): number {
    return (this.#samples.at(-1)?.total ?? 0) - (this.#samples[0]?.total ?? 0)
  }

  /** `undefined` if it is too early to say, or nothing was added. */
  perSecond(nowMs: number): number | undefined {
    const spanMs = nowMs - (this.#samples[0]?.atMs ?? nowMs)
    return spanMs < estimateAfterMs || this.growth <= 0 ? undefined : (1_000 * this.growth) / spanMs
  }
}

/** What is left of a transfer. */
export interface Remainder {
  /** Pins that have not begun. */
  readonly queued: number
  /** Pins that have begun and have a known size, and the bytes that they still need. */
  readonly sized: number
  readonly missingBytes: number
  /** Running pins of an unknown size, or without progress. */
  readonly unsized: number
}

/**
 * A pin that has not begun is taken to cost as much as the others. That is fair if pins come in the order of their hashes.
 *
 * @param rates.pinsPerSecond is preferred, because small pins cost round trips rather than bytes
 * @returns `undefined` if there is nothing to go by
 */
export function timeLeftMs(
  done: { readonly pins: number; readonly bytes: number },
  { queued, sized, missingBytes, unsized }: Remainder,
  { bytesPerSecond, pinsPerSecond }: { readonly bytesPerSecond: number | undefined; readonly pinsPerSecond?: number | undefined }
): number | undefined {
  // The last pins to run are the slow ones, so the average says nothing about them.
  if (queued === 0 && unsized > 0) return undefined
  const msFor = (bytes: number) => (bytesPerSecond ? (1_000 * bytes) / bytesPerSecond : undefined)
  if (pinsPerSecond) return Math.max((1_000 * (queued + unsized + sized)) / pinsPerSecond, msFor(missingBytes) ?? 0)
  const known = done.pins + sized
  return known === 0 ? undefined : msFor(missingBytes + ((queued + unsized) * (done.bytes + missingBytes)) / known)
}

/** Counts the pins and bytes of one transfer, from its creation on. */
export class TransferMeter {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #done = { pins: 0, bytes: 0 }
  readonly #startedMs: number
  #progressMs: number
  #pinRate = new Rate(transferWindowMs)
  #byteRate = new Rate(transferWindowMs)

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
    this.#startedMs = this.#progressMs = clock.monotonicMs()
    this.add({})
  }

  add({ pins = 0, bytes = 0 }: { readonly pins?: number; readonly bytes?: number }): void {
    this.#progressMs = this.#clock.monotonicMs()
    this.#pinRate = this.#pinRate.after(this.#progressMs, (this.#done.pins += pins))
    this.#byteRate = this.#byteRate.after(this.#progressMs, (this.#done.bytes += bytes))
  }

  /** @param left `undefined` if it is not known @returns `undefined` in the first seconds, and until something has arrived */
  read(left: Remainder | undefined): Transfer | undefined {
    const nowMs = this.#clock.monotonicMs()
    const done = this.#done
    if (nowMs - this.#startedMs < estimateAfterMs || done.pins + done.bytes === 0) return undefined
    const counts = { ...done, ...(left && { pinsLeft: left.queued + left.sized + left.unsized }) }
    if (nowMs - this.#progressMs >= stallMs) return counts
    const bytesPerSecond = this.#byteRate.perSecond(nowMs)
    const isCounted = this.#pinRate.growth >= countedPinsMin || done.bytes === 0
    const leftMs = left && timeLeftMs(done, left, { bytesPerSecond, pinsPerSecond: isCounted ? this.#pinRate.perSecond(nowMs) : undefined })
    return { ...counts, ...rounded({ bytesPerSecond, leftMs }) }
  }
}

type Estimate = Pick<Transfer, 'bytesPerSecond' | 'leftMs'>

/** Whole numbers, without the fields that are unknown. */
export function rounded({ bytesPerSecond, leftMs }: Estimate): Estimate {
  return { ...(bytesPerSecond && { bytesPerSecond: Math.ceil(bytesPerSecond) }), ...(leftMs && { leftMs: Math.ceil(leftMs) }) }
}
