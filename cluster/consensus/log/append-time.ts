/** When this peer stored its last entry, which shows an operator how stale a stopped peer is. Entries have no time of their own. */
import { key, numberKey, numberOf } from '../../state/store/keys.ts'
import type { Rows, WriteOp } from '../../state/store/store.ts'

const row = key('p/appended')
const numberBytes = 8
/** The row also stands for the entries that follow within these limits, so that it adds no cost to each pin. */
const covered = { ms: 10_000, entries: 100 } as const

export class AppendTime {
  #written = { index: Number.NEGATIVE_INFINITY, wallMs: 0 }

  /** The rows for a batch of entries that ends at `index`. */
  writesFor({ index, wallMs }: { readonly index: number; readonly wallMs: number }): readonly WriteOp[] {
    if (index - this.#written.index < covered.entries && Math.abs(wallMs - this.#written.wallMs) < covered.ms) return []
    this.#written = { index, wallMs }
    return [{ type: 'put', key: row, value: numberKey('', Math.max(0, Math.floor(wallMs)), numberKey('', index)) }]
  }
}

/** In Unix milliseconds. `undefined` if the log has gone far beyond the row, by a snapshot or with a version that keeps no time. */
export async function readAppendTime(rows: Pick<Rows, 'get'>, lastIndex: number): Promise<number | undefined> {
  const value = await rows.get(row)
  if (value?.length !== 2 * numberBytes) return undefined
  return lastIndex - numberOf('', value.subarray(numberBytes)) < covered.entries ? numberOf('', value) : undefined
}
