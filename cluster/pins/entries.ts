/** How many changes of pins fit into one log entry. */
import { isFault } from '../../src/errors.ts'
import type { Pin } from '../../src/types.ts'
import { type SingleChange, usesTrash } from '../state/operations.ts'

/** Changes in one log entry. They fit into one transaction of etcd, or into two if each also writes a row of the trash. */
export const entryMax = 124
const entryBytesMax = 192 << 10

/** Parts that are small enough for one entry. @param options.rowsMax the rows that one entry may write */
export function* inEntries<T extends { readonly operation: SingleChange; readonly before: Pin | undefined }>(
  prepared: readonly T[],
  { rowsMax = Number.POSITIVE_INFINITY }: { readonly rowsMax?: number } = {}
): Iterable<readonly T[]> {
  let entry: T[] = []
  let bytes = 0
  let rows = 0
  for (const one of prepared) {
    const { operation, before } = one
    // The row of the trash has at most the whole pin.
    const size =
      (operation.type === 'pin' ? approximateBytes(operation.pin) : 0) + (before && operation.removal ? approximateBytes(before) : 0)
    const weight = usesTrash(operation) ? 2 : 1
    if (entry.length > 0 && (bytes + size > entryBytesMax || entry.length === entryMax || rows + weight > rowsMax)) {
      yield entry
      entry = []
      bytes = 0
      rows = 0
    }
    entry.push(one)
    bytes += size
    rows += weight
  }
  if (entry.length > 0) yield entry
}

/** The approximate size of its record. */
export function approximateBytes({ name, allocations, metadata, origins }: Pin): number {
  let bytes = 100 + Buffer.byteLength(name)
  for (const text of [...allocations, ...origins]) bytes += 3 + text.length
  for (const key in metadata) bytes += 6 + Buffer.byteLength(key) + Buffer.byteLength(metadata[key] ?? '')
  return bytes
}

/** Whether a proposal has failed because etcd is full. */
export function isFull(error: unknown): boolean {
  return isFault(error, 'overloaded') && error.fault.isFull === true
}
