/**
 * Parses the responses on a connection to Kubo just enough to find where each one ends. Bytes are forwarded as they arrive. Only a head
 * that must be rewritten, because it names a translated origin, is held until it is complete.
 */
import { Body } from './body.ts'
import { endOfHead, type Framing, trimmed } from './head.ts'
import type { Header } from './response-writer.ts'

export interface ResponseHead {
  readonly status: number
  /** With its empty line; bytes as Latin-1. */
  readonly text: string
}

/** A request that was sent to Kubo. */
export interface SentRequest {
  readonly method: string
  /** Its head, for a listener that needs to know which request has failed. */
  readonly text?: string
  /** Changes the head of the response. */
  readonly rewrite?: ((head: string) => string) | undefined
}

interface ResponseListener {
  /** Gets every byte of the responses, in order. The parser still reads the bytes after this call. */
  readonly forward?: (bytes: Buffer) => void
  /** Also called for informational responses such as `100 Continue`. */
  readonly head?: (head: ResponseHead) => void
  /** Gets the content of a body, without chunk framing. */
  readonly content?: (bytes: Buffer) => void
  /** Called when a response is complete. */
  readonly end?: (trailers: string) => void
  /** Called if a command has failed, before or after its response began. */
  readonly failed?: (request: SentRequest | undefined) => void
}

/** Kubo's response heads have some hundred bytes. With a longer one the parser gives up. */
const headBytesMax = 1 << 20

export class ResponseParser {
  readonly #listener: ResponseListener
  /**
   * Sent requests, in order. Those before the index {@link #answered} have their responses. They are removed many at a time, because a client may send tens
   * of thousands of requests before it reads a response.
   */
  readonly #requests: SentRequest[] = []
  #answered = 0
  /** Number of requests without a response whose response head must be changed. */
  #rewrites = 0
  #body: Body | 'until the end' | null = null
  #head: Buffer | null = null
  #isUnparsable = false
  #isClosing = false

  constructor(listener: ResponseListener) {
    this.#listener = listener
  }

  /** Call for each request that is sent. */
  sent(request: SentRequest): void {
    this.#requests.push(request)
    if (request.rewrite !== undefined) this.#rewrites++
  }

  /** The request whose response is arriving, or is the next one. */
  get current(): SentRequest | undefined {
    return this.#requests[this.#answered]
  }

  /** Every request has its response. */
  get isIdle(): boolean {
    return this.#requests.length === 0 && this.#body === null && this.#head === null && !this.#isUnparsable
  }

  /** Kubo announced that it closes the connection, or its response cannot be parsed. No more requests may be sent. */
  get isClosing(): boolean {
    return this.#isClosing || this.#isUnparsable
  }

  get isUnparsable(): boolean {
    return this.#isUnparsable
  }

  /** The current response ends only when the connection closes. */
  get endsWithConnection(): boolean {
    return this.#body === 'until the end' || this.#isUnparsable
  }

  read(bytes: Buffer): void {
    // If no head must be changed, bytes are forwarded before they are parsed, so that the client does not wait.
    const isPlain = this.#rewrites === 0
    if (isPlain) this.#forward(bytes)
    let at = 0
    /** Bytes from this index on are not forwarded yet. */
    let unsentFrom = isPlain ? bytes.length : 0
    while (at < bytes.length && !this.#isUnparsable) {
      const body = this.#body
      if (body === 'until the end') {
        this.#listener.content?.(bytes.subarray(at))
        at = bytes.length
      } else if (body) {
        at = body.read(bytes, at, this.#listener.content)
        if (body.isBroken) this.#isUnparsable = true
        else if (body.isDone) this.#finish(body.trailers)
      } else {
        const rewrite = this.#requests[this.#answered]?.rewrite
        if (rewrite && this.#head === null && at > unsentFrom) this.#forward(bytes.subarray(unsentFrom, at))
        const { head, end } = this.#takeHead(bytes, at)
        if (rewrite) {
          if (head !== undefined) this.#forward(Buffer.from(rewrite(head), 'latin1'))
          unsentFrom = end
        }
        at = end
        if (head !== undefined) this.#begin(head)
      }
    }
    if (unsentFrom === 0) this.#forward(bytes)
    else if (unsentFrom < bytes.length) this.#forward(bytes.subarray(unsentFrom))
  }

  #forward(bytes: Buffer): void {
    this.#listener.forward?.(bytes)
  }

  /** The head is copied, so the caller may reuse `bytes`. */
  #takeHead(bytes: Buffer, from: number): { head: string | undefined; end: number } {
    const before = this.#head
    const joined = before === null ? bytes : Buffer.concat([before, bytes.subarray(from)])
    const start = before === null ? from : 0
    const end = endOfHead(joined, start, before === null ? from : Math.max(0, before.length - 3))
    if (end !== -1) {
      this.#head = null
      return { head: joined.toString('latin1', start, end), end: before === null ? end : end - before.length + from }
    }
    this.#head = Buffer.from(joined.subarray(start))
    if (this.#head.length > headBytesMax) this.#isUnparsable = true
    return { head: undefined, end: bytes.length }
  }

  #begin(text: string): void {
    const read = readResponseHead(text)
    const request = this.#requests[this.#answered]
    if (read === null || request === undefined) {
      this.#isUnparsable = true
      return
    }
    const { status, isClosing, framing } = read
    this.#listener.head?.({ status, text })
    if (status < 200) return
    if (status === 500) this.#listener.failed?.(request)
    if (isClosing) this.#isClosing = true
    const isEmpty = request.method === 'HEAD' || status === 204 || status === 304
    if (isEmpty || (framing?.kind === 'length' && framing.bytes === 0)) this.#finish('')
    else this.#body = framing === null ? 'until the end' : new Body(framing)
  }

  #finish(trailers: string): void {
    if (trailers !== '' && /^x-stream-error: *\S/im.test(trailers)) this.#listener.failed?.(this.current)
    this.#body = null
    this.#forgetFirst()
    this.#listener.end?.(trailers)
  }

  #forgetFirst(): void {
    if (this.#requests[this.#answered]?.rewrite !== undefined) this.#rewrites--
    if (this.#requests.length === 1) {
      this.#requests.pop()
      return
    }
    this.#answered++
    // Removing half of the list at once costs little for each request.
    if (this.#answered * 2 > this.#requests.length) {
      this.#requests.splice(0, this.#answered)
      this.#answered = 0
    }
  }
}

/** The fields of a response head, or of trailers, except those about the connection. */
export function endToEndHeaders(head: string): Header[] {
  return [...head.matchAll(/^([^:\r\n]+):([^\r\n]*)/gm)].flatMap(([, name = '', value = '']): Header[] =>
    /^(connection|content-length|date|keep-alive|transfer-encoding)$/i.test(name) ? [] : [[name, trimmed(value)]]
  )
}

interface ReadResponseHead {
  readonly status: number
  readonly isClosing: boolean
  /** `null` if the body ends with the connection. */
  readonly framing: Framing | null
}

/** Kubo repeats the same head, except for its date in seconds. It is parsed once. */
let lastText = ''
let lastRead: ReadResponseHead | null = null

/** @returns `null` if the text is not a response head */
function readResponseHead(text: string): ReadResponseHead | null {
  if (text === lastText) return lastRead
  const [, version, code] = /^HTTP\/1\.([01]) (\d{3})/.exec(text) ?? []
  const [, connection] = /\r\nconnection:[ \t]*(close|keep-alive)[ \t]*\r\n/i.exec(text) ?? []
  const [, length] = /\r\ncontent-length:[ \t]*(\d+)[ \t]*\r\n/i.exec(text) ?? []
  const isChunked = /\r\ntransfer-encoding:[ \t]*chunked[ \t]*\r\n/i.test(text)
  const framing: Framing | null = isChunked ? { kind: 'chunked' } : length === undefined ? null : { kind: 'length', bytes: Number(length) }
  lastText = text
  // HTTP/1.0 closes by default. Kubo sends `keep-alive` to old clients that ask for it.
  const isClosing = (connection ?? (version === '0' ? 'close' : '')).toLowerCase() === 'close'
  lastRead = version === undefined ? null : { status: Number(code), isClosing, framing }
  return lastRead
}
