/**
 * Decides what a pin keeps if its CID is pinned again. This is the only place that decides it, and it sees the pin as it is when the change
 * is agreed. docs/reference/pins.md has the same rules as a table.
 */
import type { PinCall } from '../../src/api.ts'
import { optionsOf } from '../../src/pin-options.ts'
import { keepingRequests } from '../../src/pin-requests.ts'
import type { Pin, PinOptions } from '../../src/types.ts'

export interface Present {
  /** The present pin of the same CID, if there is one. */
  readonly before: Pin | undefined
  /** The pin that `pinUpdate` names. */
  readonly source: Pin | undefined
  /** Cluster time, in Unix milliseconds. */
  readonly nowMs: () => number
}

export function renewed(asked: PinCall, present: Present): PinOptions {
  const options = effectiveOptions(asked, present)
  // A caller that names a version has seen the requests of the pinning service in the metadata, and decides about them itself.
  if (asked.version !== undefined) return options
  const metadata = keepingRequests(options.metadata, present.before?.metadata)
  return metadata === options.metadata ? options : { ...options, ...(metadata && { metadata }) }
}

function effectiveOptions(asked: PinCall, { before, source, nowMs }: Present): PinOptions {
  const given = givenOf(asked, nowMs)
  // An update pins other content with the options of the old pin. As in ipfs-cluster, only a new name and a new expiry can be given.
  if (source) return { ...optionsOf(source), name: given.name || source.name, expireAt: given.expireAt ?? source.expireAt }
  if (asked.existing === 'renew' && before) return { ...optionsOf(before), expireAt: null, ...given }
  return given
}

/**
 * Removes options that are `undefined`. Written field by field because it runs for each pin: a general filter took 2 % of the leader's
 * time.
 */
function givenOf({ name, mode, replicationMin, replicationMax, metadata, origins, ...end }: PinOptions, nowMs: () => number): PinOptions {
  const expireAt = end.expireAt === undefined && end.expireInMs !== undefined ? Math.round(nowMs() + end.expireInMs) : end.expireAt
  const given: { -readonly [Key in keyof PinOptions]: PinOptions[Key] } = {}
  if (name !== undefined) given.name = name
  if (mode !== undefined) given.mode = mode
  if (replicationMin !== undefined) given.replicationMin = replicationMin
  if (replicationMax !== undefined) given.replicationMax = replicationMax
  if (metadata !== undefined) given.metadata = metadata
  if (origins !== undefined) given.origins = origins
  if (expireAt !== undefined) given.expireAt = expireAt
  return given
}
