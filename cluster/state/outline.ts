/**
 * Reads the name, type and depth of a pin directly from the CBOR of its record, ten times faster than decoding it. It depends on the layout
 * of `record.ts`; for anything unexpected, the caller falls back to decoding.
 */
import type { PinOutline } from '../../src/api/pin-page.ts'

const nothing = new Uint8Array()
/** Positions in the tuple of `record.ts`. */
const fields = 15
const nameField = 2
const metadataField = 7
const depthField = 10
/** The metadata keys of `src/pin-requests.ts`: this for each request, and without the slash if there is no base request. */
const requestKey = Buffer.from('pinsvc/')

/** `undefined` if the record is not written as this program writes it. */
export function outlineOfRecord(record: Uint8Array): PinOutline | undefined {
  // A tuple of 15 items, of layout 1, with a type below 24.
  const type = record[2] ?? 255
  if (record[0] !== 0x80 + fields || record[1] !== 1 || type > 3) return undefined
  const nameEnd = itemEnd(record, 3)
  const name = nameOf(record, 3, nameEnd)
  let at = nameEnd
  let metadataStart = 0
  for (let field = nameField + 1; field < depthField && at !== -1; field++) {
    if (field === metadataField) metadataStart = at
    at = itemEnd(record, at)
  }
  const depth = at === -1 ? undefined : record[at]
  if (name === undefined || depth === undefined || depth >> 5 > 1) return undefined
  return { isDirect: depth === 0, isPlain: type === 0, isShared: requestsAt(record, metadataStart) > 1, name }
}

/** @param start of a whole map */
function requestsAt(record: Uint8Array, start: number): number {
  let requests = 1
  let at = start + headLength(record[start] ?? 0)
  for (let left = argumentOf(record, start); left > 0 && at !== -1; left--) {
    const length = argumentOf(record, at)
    const from = at + headLength(record[at] ?? 0)
    let same = 0
    while (same < length && same < requestKey.length && record[from + same] === requestKey[same]) same++
    if (same === requestKey.length) requests++
    else if (same === length && length === requestKey.length - 1) requests--
    at = left > 1 ? itemEnd(record, from + length) : at
  }
  return requests
}

/** The name as UTF-8; `undefined` if the item is no text. */
function nameOf(record: Uint8Array, start: number, end: number): Uint8Array | undefined {
  const head = record[start] ?? 0
  if (end === -1 || head >> 5 !== 3) return undefined
  return head === 0x60 ? nothing : record.subarray(start + headLength(head), end)
}

/** The end of the CBOR item that begins at `start`; -1 if it is cut off, or has no definite length. */
export function itemEnd(record: Uint8Array, start: number): number {
  let at = start
  // Items still to be skipped. A list or a map adds its own.
  for (let left = 1; left > 0; left--) {
    const head = record[at]
    if (head === undefined || (head & 31) > 27) return -1
    const argument = argumentOf(record, at)
    at += headLength(head)
    const kind = head >> 5
    if (kind === 2 || kind === 3) at += argument
    else if (kind === 4) left += argument
    else if (kind === 5) left += 2 * argument
    else if (kind === 6) left++
  }
  return at <= record.length ? at : -1
}

function headLength(head: number): number {
  const size = head & 31
  return size < 24 ? 1 : 1 + (1 << (size - 24))
}

function argumentOf(record: Uint8Array, at: number): number {
  const head = record[at] ?? 0
  if ((head & 31) < 24) return head & 31
  let argument = 0
  for (let next = at + 1; next < at + headLength(head); next++) argument = argument * 256 + (record[next] ?? 0)
  return argument
}
