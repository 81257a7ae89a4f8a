/**
 * The count of under-replicated pins as JSON, and what may be concluded from it. The absence of a problem proves nothing: the counts may be
 * hidden, missing or older than the latest pins.
 */
import type { Overview, Shortage } from '../../types.ts'
import { describeFields } from '../descriptions.ts'
import { converted, field, object, optional } from './fields.ts'
import { count, nullable } from './values.ts'

type OptionalCount = 'lost' | 'neverArrived' | 'failed'

const countsJson = object<Record<Exclude<keyof Shortage, OptionalCount>, number | null> & Pick<Shortage, OptionalCount>>({
  ageMs: field('age_ms', nullable(count)),
  pins: field('pins', nullable(count)),
  short: field('short', nullable(count)),
  unreachable: field('unreachable', nullable(count)),
  arriving: field('arriving', nullable(count)),
  lost: optional('lost', count),
  neverArrived: optional('never_arrived', count),
  failed: optional('failed', count)
})

/** `GET /health/pins`. */
export const shortageJson = converted(countsJson, {
  read: ({ ageMs, pins, short, unreachable, arriving, ...rest }): Shortage | null =>
    ageMs === null ? null : { ageMs, pins: pins ?? 0, short: short ?? 0, unreachable: unreachable ?? 0, arriving: arriving ?? 0, ...rest },
  write: shortage => shortage ?? { ageMs: null, pins: null, short: null, unreachable: null, arriving: null }
})
describeFields(shortageJson, {
  age_ms: 'milliseconds since these pins were counted; all fields are `null` while they are being counted',
  pins: 'all pins',
  short: 'pins with fewer copies than asked for',
  unreachable: 'of these: pins that had a copy, or may have one, and none can be reached',
  arriving: 'of these: new pins that no peer has had yet',
  lost: 'of the unreachable ones: pins that once were complete, and that all their holders now lack; absent if none is known',
  never_arrived: 'of the arriving ones: pins whose content the holders could not find; absent if none is known',
  failed: 'only for a token with a prefix: short pins with a copy in `pin_error`'
})

type Totals = Pick<Overview, 'pins' | 'copies'>

/** Whether the count covers the pins and the unfinished copies that the peers report now. */
export function isCurrent(shortage: Shortage | null, { pins, copies }: Totals): shortage is Shortage {
  if (shortage === null || shortage.pins < pins) return false
  return shortage.short > 0 || unfinishedCopies({ copies }) === 0
}

/** The copies that are queued, running or failed, by the reports of the peers. */
export function unfinishedCopies({ copies }: Pick<Overview, 'copies'>): number {
  const { pinning = 0, pin_queued: queued = 0, pin_error: failed = 0 } = copies
  return pinning + queued + failed
}

/** Whether every pin is known to have all the copies that were asked for. */
export function hasAllCopies(shortage: Shortage | null, totals: Totals): boolean {
  return isCurrent(shortage, totals) && shortage.short === 0
}

/** Whether every pin is known to have a copy that can be reached. */
export function isAllReadable(shortage: Shortage | null, totals: Totals): boolean {
  return isCurrent(shortage, totals) && shortage.unreachable + shortage.arriving === 0
}
