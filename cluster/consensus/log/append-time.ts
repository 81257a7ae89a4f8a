/** When this peer stored its last entry, which shows an operator how stale a stopped peer is. Entries have no time of their own. */
import { isSameBytes, key, numberKey, numberOf } from '../../state/keys.ts'
import type { Rows, WriteOp } from '../../state/store.ts'

const row = key('p/appended')
const numberBytes = 8

export function appendTimeWrite({ index, wallMs }: { readonly index: number; readonly wallMs: number }): WriteOp {
  return { type: 'put', key: row, value: numberKey('', Math.max(0, Math.floor(wallMs)), numberKey('', index)) }
}

/** In Unix milliseconds. `undefined` if the last entry came by a snapshot, an offline command, or a version that keeps no time. */
export async function readAppendTime(rows: Pick<Rows, 'get'>, lastIndex: number): Promise<number | undefined> {
  const value = await rows.get(row)
  return value && isSameBytes(value.subarray(numberBytes), numberKey('', lastIndex)) ? numberOf('', value) : undefined
}
