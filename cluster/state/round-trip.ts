/**
 * Checks that a pin survives a round trip: every peer must read the same pin back from its bytes, and from an export. `decode(encode(pin))`
 * would prove it, but costs a tenth of the time of an import. These conditions are equivalent, and a test compares the two.
 */
import { ClusterError } from '../../src/errors.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { pinTypes } from './record.ts'

const notText = 'not text that comes back from UTF-8: it has half of a surrogate pair, or begins with a byte-order mark'
const byteOrderMark = 0xfeff

/** @throws ClusterError `invalid` naming the field */
export function requireRoundTrip(pin: Pin): void {
  const { cid, metadata } = pin
  if (!pinTypes.includes(pin.type)) throw invalid('type', 'not one that is known', cid)
  if (!isText(pin.name)) throw invalid('name', notText, cid)
  requireWhole(pin.replicationMin, 'replication_factor_min', cid)
  requireWhole(pin.replicationMax, 'replication_factor_max', cid)
  requireWhole(pin.maxDepth, 'max_depth', cid)
  requireWhole(pin.version, 'version', cid)
  // The mode is not stored. It follows from the depth.
  if ((pin.mode === 'direct') !== (pin.maxDepth === 0)) throw invalid('mode', `${pin.mode}, but max_depth is ${pin.maxDepth}`, cid)
  if (!pin.allocations.every(isText)) throw invalid('allocations', notText, cid)
  if (!pin.origins.every(isText)) throw invalid('origins', notText, cid)
  for (const key in metadata) if (!isText(key) || !isText(metadata[key])) throw invalid('metadata', notText, cid)
  // Times that cannot be written as text are refused where requests come in. Here they are allowed: earlier versions agreed on such pins,
  // which must still be renewed and exported.
  requireWhole(pin.timestamp, 'timestamp', cid)
  if (pin.expireAt !== null) requireWhole(pin.expireAt, 'expire_at', cid)
  requireWhole(pin.shardSize, 'shard_size', cid)
}

/** Whole numbers beyond 2^53 would be read back as others, or not at all. @throws ClusterError `invalid` */
export function requireWhole(value: number, field: string, cid: Cid): void {
  if (!Number.isSafeInteger(value)) throw invalid(field, `${value}, not a whole number`, cid)
}

function isText(value: unknown): boolean {
  return typeof value === 'string' && value.isWellFormed() && value.charCodeAt(0) !== byteOrderMark
}

function invalid(field: string, problem: string, cid: Cid): ClusterError {
  return new ClusterError({ code: 'invalid' }, `pin ${cid}: ${field} is ${problem}`)
}
