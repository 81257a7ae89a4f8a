/** Lists of pins by name and by time. They scan the secondary indexes, so only the requested pins are read. */

import { invalid } from '../../src/errors.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin, PinFilter } from '../../src/types.ts'
import { byName, byNamePrefix, byTime, cidOfNameKey, cidOfTimeKey, pinKey } from './pin-rows.ts'
import { decodePin } from './record.ts'
import type { Range, Rows } from './store.ts'

/** Pins read at a time. */
const pageMax = 100

/** Whether the filter needs a secondary index. Otherwise the pins are listed by CID. */
export function isOrdered({ name, namePrefix, after, before, order }: PinFilter): boolean {
  return [name, namePrefix, after, before, order].some(option => option !== undefined)
}

/**
 * The pins that match the filter, in its order. The index is read from one snapshot. A pin that has changed since is returned in its
 * current form, if it still matches.
 *
 * @throws ClusterError `invalid` if the filter contradicts itself
 */
export async function* listed(rows: Rows, filter: PinFilter): AsyncGenerator<Pin, void, undefined> {
  const { range, cidOf } = indexScanOf(filter)
  let page: Cid[] = []
  for await (const [row] of rows.rows(range, { reverse: filter.order === 'newest' })) {
    page.push(cidOf(row))
    if (page.length < pageMax) continue
    yield* await matchingPins(rows, page, filter)
    page = []
  }
  yield* await matchingPins(rows, page, filter)
}

function indexScanOf(filter: PinFilter): { readonly range: Range; readonly cidOf: (row: Uint8Array) => Cid } {
  const { name, namePrefix, order } = filter
  if (name !== undefined && namePrefix !== undefined) throw invalid('ask for a name or for the beginning of one, not for both')
  if (namePrefix !== undefined && order !== undefined) throw invalid('pins by the beginning of their names come in the order of names')
  if (name === '') throw invalid('a name to ask for has at least one character')
  if (name !== undefined) return { range: byName(name, filter), cidOf: cidOfNameKey }
  if (namePrefix !== undefined) return { range: byNamePrefix(namePrefix), cidOf: cidOfNameKey }
  return { range: byTime(filter), cidOf: cidOfTimeKey }
}

async function matchingPins(rows: Rows, cids: readonly Cid[], filter: PinFilter): Promise<Pin[]> {
  const values = await Promise.all(cids.map(cid => rows.get(pinKey(cidBytes(cid)))))
  return values.flatMap((value, position) => {
    const cid = cids[position]
    const pin = value && cid && decodePin(cid, value)
    return pin && fits(pin, filter) ? [pin] : []
  })
}

/** Whether the filter includes this pin, apart from its limit on the number of pins. */
export function fits(pin: Pin, { types, name, namePrefix, after, before }: PinFilter): boolean {
  return (
    (types?.includes(pin.type) ?? true) &&
    (name === undefined || pin.name === name) &&
    (namePrefix === undefined || (pin.name !== '' && pin.name.startsWith(namePrefix))) &&
    (after === undefined || pin.timestamp >= after) &&
    (before === undefined || pin.timestamp <= before)
  )
}
