/**
 * The field `created`, by which clients page through a list. Many clients keep only its milliseconds. Pins that were imported without a time
 * all have millisecond 0, so they are shown in the last 1,000 seconds of 1969, in the order of the store.
 */
import type { Requested } from '../../src/pin-requests.ts'
import { cidBytes } from '../../src/text/codec.ts'
import { type Moment, momentOf } from '../../src/text/moment.ts'

/** One millisecond for each value of `Moment.part`. */
const undatedMs = 1_000_000

/** The position of a request in the store, whose keys have no time before 1970. */
export function momentIn({ pin, request }: Requested): Moment {
  return momentOf(Math.max(0, request.created), cidBytes(pin.cid))
}

/** The time that clients see. It keeps the fraction, so that the position in the store can be found from it again. */
export function createdOf(requested: Requested): Moment {
  const { ms, part } = momentIn(requested)
  return { ms: ms === 0 ? part - undatedMs : ms, part }
}

/** The position in the store of a time that a client sends. */
export function storedMoment(shown: Moment): Moment {
  return shown.ms >= 0 ? shown : { ms: 0, part: Math.max(0, shown.ms + undatedMs) }
}
