/** The pins of a snapshot: the lines of an export, of which a prefix selects some requests. */
import { pinFromJson } from '../../src/api/json/pins.ts'
import { linesOf } from '../../src/pin-files/lines.ts'
import type { PinRequest } from '../../src/pin-requests.ts'
import { ownRequests, requestsOf, storedForm, withRequests } from '../../src/pin-requests.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { Snapshot } from './repository/catalog.ts'
import { describeErased, remainderAfter } from './repository/erasures.ts'

/** A pin that was not saved or not restored. */
export interface LeftOut<Kind extends string> {
  readonly cid: Cid
  readonly name: string
  readonly kind: Kind
  /** A clause for people. */
  readonly reason: string
  /** No peer has ever had its content, so a snapshot is complete without it. */
  readonly isNeverHad?: boolean
}

export async function* pinsOfLines(bytes: AsyncIterable<Uint8Array>): AsyncGenerator<Pin> {
  for await (const line of linesOf(bytes)) yield pinFromJson(JSON.parse(line))
}

/** The pins that have requests under `prefix`, with only these, so that the backup of one customer says nothing about another. */
export async function* pinsUnder(pins: AsyncIterable<Pin>, prefix: string): AsyncGenerator<Pin> {
  if (prefix === '') return yield* pins
  for await (const given of pins) {
    const pin = storedForm(given)
    const all = requestsOf(pin)
    const own = ownRequests(all, prefix)
    if (own.length > 0) yield own.length === all.length ? pin : withRequests(pin, own)
  }
}

/** The pins, in which each request whose expiry has passed has none. */
export async function* withoutPastExpiry(pins: AsyncIterable<Pin>, clock: Pick<Clock, 'wallMs'>): AsyncGenerator<Pin> {
  const isPast = ({ expireAt }: PinRequest) => expireAt !== undefined && expireAt <= clock.wallMs()
  const permanent = ({ expireAt: _, ...request }: PinRequest) => request
  for await (const given of pins) {
    const pin = storedForm(given)
    const requests = requestsOf(pin)
    const renewed = requests.map(request => (isPast(request) ? permanent(request) : request))
    yield requests.some(isPast) ? withRequests(pin, renewed) : given
  }
}

/** Leaves out the pins that an erasure has changed, or with `remainders` gives them the CIDs of what is left. */
export async function* withoutErased(
  pins: AsyncIterable<Pin>,
  { erasures }: Pick<Snapshot, 'erasures'>,
  { remainders, onErased }: { readonly remainders?: boolean | undefined; readonly onErased: ((pin: LeftOut<'denied'>) => void) | undefined }
): AsyncGenerator<Pin> {
  for await (const pin of pins) {
    const { cid, name, mode, type } = pin
    const remainder = remainderAfter(erasures, { cid, isDirect: mode === 'direct' })
    const canPin = remainder !== null && type === 'pin'
    if (remainder === cid) yield pin
    else if (canPin && remainders) yield { ...pin, cid: remainder }
    else onErased?.({ cid, name, kind: 'denied', reason: `${describeErased(remainder)}${canPin ? ', which --remainders pins' : ''}` })
  }
}
