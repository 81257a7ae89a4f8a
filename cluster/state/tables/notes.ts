/** Notes: an audit trail of forced recoveries and of removed and replaced peers. Stored by the index of their entry. */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import { numberKey, numberOf, prefixRange } from '../store/keys.ts'
import type { Rows, WriteOp } from '../store/store.ts'

export interface Note {
  /** Unix milliseconds. */
  readonly at: number
  readonly text: string
}

/** With it the note of a forced recovery begins. */
export const recoveryPrefix = 'recovered from cluster'

const prefix = 'a/'
const shape = z.tuple([z.number(), z.string()])

export function noteKey(index: number): Uint8Array {
  return numberKey(prefix, index)
}

export function writeNote({ index, note }: { readonly index: number; readonly note: Note }): WriteOp & { readonly type: 'put' } {
  return { type: 'put', key: noteKey(index), value: encode([note.at, note.text]) }
}

/** All notes, the oldest first. */
export async function* noteRows(rows: Pick<Rows, 'rows'>): AsyncIterable<{ readonly index: number; readonly note: Note }> {
  for await (const [row, value] of rows.rows(prefixRange(prefix))) {
    const [at, text] = shape.parse(decode(value))
    yield { index: numberOf(prefix, row), note: { at, text } }
  }
}
