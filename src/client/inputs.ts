/** The forms in which programs give CIDs and content to the client. */
import { invalid } from '../errors.ts'
import { utf8Bytes } from '../text/bytes.ts'
import type { Cid } from '../types.ts'

/** A `CID` of any version of multiformats, as Helia and kubo-rpc-client return it. */
export interface CidObject {
  readonly multihash: unknown
  toString(): string
}

/** A text that is no CID is refused as `invalid`. */
export type CidInput = string | CidObject

/** Text is sent as UTF-8. */
export type Content = string | ArrayBuffer | ArrayBufferView | Blob

/** A stream of Node.js or of the web, or a generator. */
export type ContentStream = AsyncIterable<Uint8Array | string> | { getReader(): unknown }

/** Replaces a {@link CidObject} by its text, also in a list, and leaves any other value as it is. */
export function withCidText(value: CidInput): Cid
export function withCidText(value: unknown): unknown
export function withCidText(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withCidText)
  return typeof value === 'object' && value !== null && 'multihash' in value ? value.toString() : value
}

export function isContent(value: unknown): value is Content {
  return typeof value === 'string' || value instanceof ArrayBuffer || ArrayBuffer.isView(value) || value instanceof Blob
}

export function isStream(value: unknown): value is ContentStream {
  return typeof value === 'object' && value !== null && (Symbol.asyncIterator in value || 'getReader' in value)
}

/** @throws ClusterError `invalid` for any other value, which a `Blob` would turn into text such as "undefined" */
export function blobOf(content: Content): Blob {
  if (!isContent(content)) throw invalid('the content of a file is a string, bytes or a Blob')
  return content instanceof Blob ? content : new Blob([content as ArrayBuffer]) // A Blob also takes a text and every view.
}

/** A multipart form with one file. @throws ClusterError `invalid` if the stream has something else than bytes and text */
export async function* formOf(stream: ContentStream, boundary: string): AsyncGenerator<Uint8Array, void, undefined> {
  yield utf8Bytes(`--${boundary}\r\nContent-Disposition: form-data; name="file"; filename="${unnamed}"\r\n`)
  yield utf8Bytes('Content-Type: application/octet-stream\r\n\r\n')
  for await (const chunk of Symbol.asyncIterator in stream ? stream : chunksOf(stream as ReadableStream<Uint8Array>)) {
    if (typeof chunk !== 'string' && !ArrayBuffer.isView(chunk)) throw invalid('a stream to upload yields bytes or text')
    yield typeof chunk === 'string' ? utf8Bytes(chunk) : new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.byteLength)
  }
  yield utf8Bytes(`\r\n--${boundary}--\r\n`)
}

/** The path of content that has no name. It is no part of the CID. */
export const unnamed = 'content'

/** Not every browser can iterate over a stream. */
async function* chunksOf(stream: ReadableStream<Uint8Array>): AsyncIterable<Uint8Array> {
  const reader = stream.getReader()
  for (let next = await reader.read(); !next.done; next = await reader.read()) yield next.value
}
