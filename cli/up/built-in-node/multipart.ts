/** Streams the parts of a multipart upload in order. */
import type { IncomingMessage } from 'node:http'
import { setImmediate } from 'node:timers/promises'
import { Dicer } from '@fastify/busboy'
import { cleanSegments } from '../../../src/text/ipfs-path.ts'
import { RpcError } from './rpc-error.ts'

export interface Part {
  /** A path such as `folder/file.txt`. Empty if the client names none. */
  readonly name: string
  readonly type: string
  /** Must be read before the next part. What is left is skipped. */
  readonly body: AsyncIterable<Uint8Array>
}

/** Limit for the headers of a part. */
const headBytesMax = 64 << 10

export async function* formPartsOf(request: IncomingMessage): AsyncGenerator<Part> {
  const type = request.headers['content-type'] ?? ''
  if (!type.startsWith('multipart/')) throw new RpcError("file argument 'path' is required", 400)
  const { 1: quoted, 2: plain } = /boundary=(?:"([^"]+)"|([^\s;]+))/i.exec(type) ?? []
  if (quoted === undefined && plain === undefined) throw new RpcError('no multipart boundary param in Content-Type', 400)
  const reader = new PartReader(withLineBreak(request), quoted ?? plain ?? '')
  for (let part = await reader.next(); part !== undefined; part = await reader.next()) {
    yield part
    for await (const _ of part.body);
  }
}

/** The closing boundary needs no line break after it, but the parser waits for one. */
async function* withLineBreak(form: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield* form
  yield Buffer.from('\r\n')
}

/** Names in lower case, values as Latin-1. */
type PartHeaders = Readonly<Record<string, readonly string[] | undefined>>

interface ParsedPart {
  headers?: PartHeaders
  readonly chunks: Uint8Array[]
  isComplete: boolean
}

/**
 * Feeds the parser only when the caller needs more, so memory holds one chunk of the request. The parser's own backpressure is per part, and
 * would buffer any number of small files.
 */
class PartReader {
  readonly #source: AsyncIterator<Uint8Array>
  readonly #parser: Dicer
  readonly #parts: ParsedPart[] = []
  #isFinished = false
  /** Bytes since the parser last gave headers or content. */
  #headBytes = 0

  constructor(source: AsyncIterable<Uint8Array>, boundary: string) {
    this.#source = source[Symbol.asyncIterator]()
    // The parser must neither pause nor truncate headers, which it would do silently.
    const config = { boundary, partHwm: 2 ** 30, maxHeaderSize: 2 ** 30 }
    this.#parser = new Dicer(config)
    this.#parser.on('finish', () => (this.#isFinished = true))
    this.#parser.on('part', stream => {
      const part: ParsedPart = { chunks: [], isComplete: false }
      this.#parts.push(part)
      stream.on('header', headers => (part.headers = headers as PartHeaders)) // Its types say only `object`.
      stream.on('data', (chunk: Buffer) => part.chunks.push(chunk))
      stream.on('end', () => (part.isComplete = true))
      for (const event of ['header', 'data']) stream.on(event, () => (this.#headBytes = 0))
    })
  }

  /** `undefined` after the closing boundary. */
  async next(): Promise<Part | undefined> {
    while (this.#parts.length === 0 && !this.#isFinished) await this.#feed()
    const part = this.#parts.shift()
    if (part === undefined) return undefined
    while (part.headers === undefined) {
      if (part.isComplete) throw new RpcError('the head of a file has no end', 400)
      await this.#feed()
    }
    const { 'content-disposition': [disposition = ''] = [], 'content-type': [type = ''] = [] } = part.headers
    return { name: nameIn(Buffer.from(disposition, 'latin1').toString()), type: type.replace(/;.*/, '').trim(), body: this.#bodyOf(part) }
  }

  async *#bodyOf(part: ParsedPart): AsyncGenerator<Uint8Array> {
    for (;;) {
      yield* part.chunks.splice(0)
      if (part.isComplete) return
      await this.#feed()
    }
  }

  async #feed(): Promise<void> {
    const { done, value } = await this.#source.next()
    if (done) throw new RpcError('unexpected EOF')
    this.#headBytes += value.length
    this.#parser.write(value)
    // The streams of the parts emit their events on later ticks.
    await setImmediate()
    if (this.#headBytes > headBytesMax) throw new RpcError('the head of a file is too long', 400)
  }
}

/** Clients write names as in a query: a space is `+` or `%20`. Kubo resolves `.` and `..`, and drops slashes at the ends. */
function nameIn(disposition: string): string {
  const [, name = ''] = /filename="([^"]*)"/i.exec(disposition) ?? []
  try {
    return cleanSegments(decodeURIComponent(name.replaceAll('+', ' '))).join('/')
  } catch {
    throw new RpcError(`invalid file name ${name}`, 400)
  }
}
