/** How many changes of pins fit into one log entry, and how often one is proposed. */
import { ClusterError, isFault } from '../../src/errors.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { type SingleChange, usesTrash } from '../state/operations.ts'

/** Changes in one log entry. They fit into one transaction of etcd, or into two if each also writes a row of the trash. */
export const entryMax = 124
const entryBytesMax = 192 << 10

/**
 * Another call may change the pin after it was read, and the change is then tried again. Each conflict means that another change was agreed,
 * so the limit only ends a call that others overtake without a pause.
 */
export const attemptsMax = 2_000

interface SizedChange {
  readonly operation: SingleChange
  readonly before: Pin | undefined
}

/** What an entry holds so far. */
export class EntrySize {
  readonly #rowsMax: number
  #size = { changes: 0, bytes: 0, rows: 0 }

  /** @param limits.rowsMax the rows that one entry may write */
  constructor({ rowsMax = Number.POSITIVE_INFINITY }: { readonly rowsMax?: number }) {
    this.#rowsMax = rowsMax
  }

  hasRoomFor(added: readonly SizedChange[]): boolean {
    const { changes, bytes, rows } = this.#with(added)
    return changes <= entryMax && bytes <= entryBytesMax && rows <= this.#rowsMax
  }

  add(added: readonly SizedChange[]): void {
    this.#size = this.#with(added)
  }

  #with(added: readonly SizedChange[]): { changes: number; bytes: number; rows: number } {
    let { bytes, rows } = this.#size
    for (const { operation, before } of added) {
      if (operation.type === 'pin') bytes += approximateBytes(operation.pin)
      // The row of the trash has at most the whole pin.
      if (before && operation.removal) bytes += approximateBytes(before)
      rows += usesTrash(operation) ? 2 : 1
    }
    return { changes: this.#size.changes + added.length, bytes, rows }
  }
}

/** Parts that are small enough for one entry. */
export function* inEntries<T extends SizedChange>(
  prepared: readonly T[],
  limits: { readonly rowsMax?: number } = {}
): Iterable<readonly T[]> {
  let entry: T[] = []
  let size = new EntrySize(limits)
  for (const one of prepared) {
    if (entry.length > 0 && !size.hasRoomFor([one])) {
      yield entry
      entry = []
      size = new EntrySize(limits)
    }
    entry.push(one)
    size.add([one])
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

export function tooManyConflicts(cid: Cid): ClusterError {
  return new ClusterError({ code: 'conflict' }, `pin ${cid} was changed by others ${attemptsMax} times while this change was tried`)
}
