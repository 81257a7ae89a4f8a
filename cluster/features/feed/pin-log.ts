/**
 * Records which pins and requests have changed recently, by log index. It runs even without readers, because one may resume here from another peer. So it
 * keeps only CIDs and names; the pins themselves are read when a page is built.
 */
import { hasRequests, type PinRequest, requestsOf } from '../../../src/pin-requests.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { Pinset } from '../../state/pinset.ts'
import { ChangeLog } from './change-log.ts'

export interface PinNames {
  /** The name of the pin; the last one if it was removed. */
  readonly name: string
  /** Other names that it had lately. */
  readonly former: readonly string[]
}

/** A request that was added, changed or removed. */
export interface RequestChange {
  readonly cid: Cid
  /** `null`: no request has changed, but the holders or the mode, which all owners see. */
  readonly name: string | null
}

export interface PinLogs {
  readonly pins: ChangeLog<Cid, PinNames>
  /** Tells whom a change concerns. Its keys only make the entries unique. */
  readonly requests: ChangeLog<string, RequestChange>
}

const pinsMax = 16_384
/** Renaming a pin makes two entries. */
const requestsMax = 2 * pinsMax
const formerMax = 4
const none: readonly string[] = []

/** @param onChange called after every change */
export function recordPinChanges(
  pinset: Pick<Pinset, 'index' | 'onChange' | 'onReplaced'>,
  { opened, onChange }: { readonly opened: DisposableStack; readonly onChange: () => void }
): PinLogs {
  const pins = new ChangeLog<Cid, PinNames>({ from: pinset.index, max: pinsMax })
  const requests = new ChangeLog<string, RequestChange>({ from: pinset.index, max: requestsMax })
  opened.use(
    pinset.onChange(changes => {
      for (const { cid, before, after, index } of changes) {
        const name = after?.name ?? before?.name ?? ''
        const known = pins.get(cid)
        const earlier = known ? [known.name, ...known.former] : before ? [before.name] : none
        const former = earlier.every(other => other === name) ? none : [...new Set(earlier)].filter(other => other !== name)
        pins.add(index, cid, { name, former: former.slice(0, formerMax) })
        for (const name of changedNames(before, after))
          if (name !== '') requests.add(index, name === null ? cid : `${cid} ${name}`, { cid, name })
      }
      onChange()
    })
  )
  // A snapshot has replaced the state, so the changes up to it are unknown.
  opened.use(
    pinset.onReplaced(() => {
      pins.reset(pinset.index)
      requests.reset(pinset.index)
      onChange()
    })
  )
  return { pins, requests }
}

export function pinNamesOf(pin: Pin | undefined): readonly string[] {
  return pin === undefined ? none : hasRequests(pin) ? requestsOf(pin).map(({ name }) => name) : [pin.name]
}

/** The old and new names of the requests that differ. */
function changedNames(before: Pin | undefined, after: Pin | undefined): Iterable<string | null> {
  if (before === undefined || after === undefined) return pinNamesOf(before ?? after)
  if (!hasRequests(before) && !hasRequests(after)) return new Set([before.name, after.name])
  const gone = new Map(requestsOf(before).map(request => [request.key, request]))
  const names = new Set<string>()
  for (const request of requestsOf(after)) {
    const old = gone.get(request.key)
    if (old !== undefined && isSameRequest(old, request)) gone.delete(request.key)
    else names.add(request.name)
  }
  for (const { name } of gone.values()) names.add(name)
  const isMoved = before.mode !== after.mode || String(before.allocations) !== String(after.allocations)
  return names.size === 0 && isMoved ? [null] : names
}

/** Whether two requests are equal in everything that their owner sees. */
function isSameRequest(one: PinRequest, other: PinRequest): boolean {
  const entries = Object.entries(one.meta)
  return (
    one.name === other.name &&
    one.user === other.user &&
    one.created === other.created &&
    one.expireAt === other.expireAt &&
    one.replicationMin === other.replicationMin &&
    one.replicationMax === other.replicationMax &&
    String(one.origins) === String(other.origins) &&
    entries.length === Object.keys(other.meta).length &&
    entries.every(([key, value]) => other.meta[key] === value)
  )
}
