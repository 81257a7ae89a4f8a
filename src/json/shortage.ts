/**
 * The count of copies as JSON, and what a reader may conclude from it. The absence of a problem proves nothing: figures may be hidden,
 * missing or older than the last pins.
 */
import type { Overview, Shortage } from '../types.ts'
import { type Json, nullableNumberField, numberField, objectOf } from './fields.ts'

/** `GET /health/pins`. All fields are `null` while the pins are being counted. */
export function shortageToJson(shortage: Shortage | null): Json {
  const { ageMs = null, pins = null, short = null, unreachable = null, arriving = null } = shortage ?? {}
  return { age_ms: ageMs, pins, short, unreachable, arriving }
}

/** @throws ClusterError `invalid` */
export function shortageFromJson(value: unknown): Shortage | null {
  const from = objectOf(value, 'shortage')
  const ageMs = nullableNumberField(from, 'age_ms')
  if (ageMs === null) return null
  return {
    ageMs,
    pins: numberField(from, 'pins'),
    short: numberField(from, 'short'),
    unreachable: numberField(from, 'unreachable'),
    arriving: numberField(from, 'arriving')
  }
}

type Totals = Pick<Overview, 'pins' | 'copies'>

/** Whether the count covers the pins and the unfinished copies that the peers report now. */
function isCurrent(shortage: Shortage | null, { pins, copies }: Totals): shortage is Shortage {
  if (shortage === null || shortage.pins < pins) return false
  const { pinning = 0, pin_queued: queued = 0, pin_error: failed = 0 } = copies
  return shortage.short > 0 || pinning + queued + failed === 0
}

/** Whether every pin is known to have all the copies that were asked for. */
export function hasAllCopies(shortage: Shortage | null, totals: Totals): boolean {
  return isCurrent(shortage, totals) && shortage.short === 0
}

/** Whether every pin is known to have a copy that can be reached. */
export function isAllReadable(shortage: Shortage | null, totals: Totals): boolean {
  return isCurrent(shortage, totals) && shortage.unreachable + shortage.arriving === 0
}
