/** Lines of a byte stream, and pins as such lines, which is the format of exports. */

import { type Trailers, trailersOfLine } from '../api/json/fault.ts'
import { exportedPinToJson } from '../api/json/pins.ts'
import { invalid } from '../errors.ts'
import { withAuthor } from '../pin-requests.ts'
import { utf8Bytes } from '../text/bytes.ts'
import type { Pin } from '../types.ts'
import { withoutFields } from './stated-fields.ts'

/** Longest line, in bytes. A status of a thousand peers has about 500 kB. */
export const lineBytesMax = 16 << 20
/** The trailers in it have about 2 KiB each. */
const trailerLineBytesMax = 64 * 1024
/** Size of the chunks of an export. */
const chunkBytes = 64 * 1024

/** Lines without the empty ones. @throws ClusterError `invalid` for a line that is too long */
export async function* linesOf(body: AsyncIterable<Uint8Array>): AsyncGenerator<string, void, undefined> {
  const decoder = new TextDecoder()
  let rest = ''
  let first = 1
  for await (const chunk of body) {
    const lines = decoder.decode(chunk, { stream: true }).split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop() ?? ''
    for (const text of lines) if (text.trim() !== '') yield text
    first += lines.length
    if (rest.length > lineBytesMax) throw invalid(`line ${first} is longer than ${lineBytesMax >> 20} MiB`)
  }
  rest += decoder.decode()
  if (rest.trim() !== '') yield rest
}

/**
 * The bytes of a stream without its trailer line ({@link trailerLineHeader}). @returns the trailers, or `undefined` if there is no such line
 */
export async function* withoutTrailerLine(body: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, Trailers | undefined, undefined> {
  // The last line so far is held back, because it may be the trailer line.
  let held: Uint8Array = new Uint8Array()
  let isLineStart = true
  for await (const chunk of body) {
    const bytes = Buffer.concat([held, chunk])
    const start = bytes.lastIndexOf(lineFeed, -2) + 1
    const mayBeTrailers: boolean = (start > 0 || isLineStart) && bytes.length - start <= trailerLineBytesMax
    const end = mayBeTrailers ? start : bytes.length
    if (end > 0) yield bytes.subarray(0, end)
    held = bytes.subarray(end)
    isLineStart = mayBeTrailers || bytes.at(-1) === lineFeed
  }
  const trailers = isLineStart ? trailersOfLine(Buffer.from(held).toString()) : undefined
  if (trailers === undefined && held.length > 0) yield held
  return trailers
}

/**
 * A pin as a line of an export, which has only the fields of ipfs-cluster. The author is in the
 * metadata, as the cluster stores it: ipfs-cluster keeps it there, and flotilla 0.2.0 refuses a file with `created_by`.
 * A pin that was read from a line with only some fields is written with only those.
 */
export function exportLine(pin: Pin): string {
  const json = exportedPinToJson(pin)
  if (pin.unstated !== undefined) return `${JSON.stringify(withoutFields(json, pin.unstated))}\n`
  const author = json.created_by
  return `${JSON.stringify(author === undefined ? json : { ...json, metadata: withAuthor(json.metadata ?? {}, author), created_by: undefined })}\n`
}

/** An export as chunks of bytes. */
export async function* exportBytes(pins: AsyncIterable<Pin>): AsyncGenerator<Uint8Array, void, undefined> {
  let text = ''
  for await (const pin of pins) {
    text += exportLine(pin)
    if (text.length < chunkBytes) continue
    yield utf8Bytes(text)
    text = ''
  }
  if (text !== '') yield utf8Bytes(text)
}

const lineFeed = 10
