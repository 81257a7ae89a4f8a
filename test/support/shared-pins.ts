/** Pins with several requests, and a plain reference for what a list should show of them. */
import { shareOf } from '../../cluster/pins/request-edits.ts'
import type { Criteria, OwnerView } from '../../cluster/state/indexes/pin-match.ts'
import { folded } from '../../cluster/state/indexes/search-text.ts'
import { type PinRequest, requestsOf, withRequests } from '../../src/pin-requests.ts'
import type { Pin } from '../../src/types.ts'
import { testCid } from './cids.ts'
import { examplePin } from './pins.ts'

export function requestOf(key: string, name: string, fields: Partial<PinRequest> = {}): PinRequest {
  return { key, user: '', name, created: 1_000, meta: {}, origins: [], replicationMin: -1, replicationMax: -1, ...fields }
}

export function sharedPin(number: number, requests: readonly PinRequest[]): Pin {
  return withRequests({ ...examplePin, cid: testCid(number) }, requests)
}

export function customerView(prefix: string): OwnerView {
  return { prefix, shareOf: pin => shareOf(pin, prefix, 0) }
}

/** Empty if the pin should not be listed. */
export function matchingRequests(pin: Pin, { name, prefix, part, metadata, peer, after = 0, before = Infinity }: Criteria): PinRequest[] {
  if (peer !== undefined && pin.allocations.length > 0 && !pin.allocations.includes(peer)) return []
  const isOfPin = [name, prefix, part, metadata].every(one => one === undefined)
  return requestsOf(pin).filter(request => {
    const time = isOfPin ? pin.timestamp : request.created
    return (
      time >= after &&
      time <= before &&
      request.name === (name ?? request.name) &&
      (prefix === undefined || (request.name !== '' && request.name.startsWith(prefix))) &&
      folded(request.name).includes(folded(part ?? '')) &&
      Object.entries(metadata ?? {}).every(([key, value]) => request.meta[key] === value)
    )
  })
}

/** Names and times, in a form that can be compared. */
export function labelsOf(requests: readonly PinRequest[]): string[] {
  return requests.map(({ name, created }) => `${name} ${created}`).sort()
}
