/**
 * One client's connection. Finds the requests in it, and has each one passed on to Kubo or answered by the proxy. Responses leave in the order of the
 * requests: the proxy answers only when Kubo has answered everything that was passed on before.
 */
import type { OnReadOpts, Socket } from 'node:net'
import { closeLingering, resetLater } from '../../http/closing.ts'
import { Body, type Content } from './body.ts'
import { endOfHead, type HeadRefusal, headBytesMax, headTooLarge, isRefusal, type RequestHead, readHead } from './head.ts'
import { type PassPermit, PassThrough } from './pass-through.ts'
import { ResponseWriter } from './response-writer.ts'

export type Decision =
  | FinalDecision
  /** Runs when all earlier requests have their responses. `signal` aborts when the client leaves or closes its sending side. */
  | { readonly kind: 'look up'; readonly decide: (signal: AbortSignal) => Promise<FinalDecision> }

export type FinalDecision = Pass | { readonly kind: 'serve'; readonly serve: Serve }

/** Runs the lookup of a decision that has one. */
export async function finalDecision(decision: Decision, signal: AbortSignal): Promise<FinalDecision> {
  return decision.kind === 'look up' ? await decision.decide(signal) : decision
}

export interface Pass {
  readonly kind: 'pass'
  /** As Kubo gets it. */
  readonly head: string
  readonly rewrite: ((answerHead: string) => string) | undefined
  /** The connection disposes of it. */
  readonly permit?: PassPermit | undefined
}

export type Serve = (exchange: Exchange) => Promise<void>

export interface ConnectionParts {
  readonly client: Socket
  readonly decide: (head: RequestHead) => Decision
  /** Decides again for a request without a body that Kubo has failed to answer. `undefined`: it gets the response of `unreachable`. */
  readonly retry?: ((head: RequestHead, error: Error) => Serve | undefined) | undefined
  readonly connect: (onread: OnReadOpts) => Socket
  /** Writes the response for a client if Kubo cannot be reached. */
  readonly unreachable: (response: ResponseWriter, error: unknown) => void
  readonly onFailure: (error: unknown) => void
  /** Gets the head, as Kubo got it, of a request that was passed on and has failed or stalled. */
  readonly onFailedCall: (head: string, isStalled: boolean) => void
}

/** Receives the body of a request that the proxy answers. It has either `raw` or `content`. */
export interface BodyConsumer {
  /** Gets the bytes with their chunk framing. @returns `false` to pause the client until {@link Exchange.resumeBody} */
  readonly raw?: (bytes: Buffer) => boolean
  readonly content?: Content
  /** @param isWhole whether the body came to its end */
  readonly end: (isWhole: boolean) => void
}

/** A request that the proxy answers. */
export interface Exchange {
  readonly head: RequestHead
  readonly response: ResponseWriter
  /** Remote address of the client; `undefined` on a Unix socket. */
  readonly address: string | undefined
  /** Aborts when the client leaves, and when the response has ended. */
  readonly signal: AbortSignal
  /** Starts the reading of the body. Without this call it is never read. */
  consumeBody(consumer: BodyConsumer): void
  /** Resumes reading after `raw` has returned `false`. */
  resumeBody(): void
}

/** Bytes of pipelined requests that are buffered while the proxy answers one. Reading on is the only way to notice a disconnect. */
const aheadBytesMax = 64 << 10
/** With more buffered pieces than this they are joined: a piece of one byte takes a hundred times its size. */
const aheadPiecesMax = 64
/** Longer heads are not cached. */
const repeatedHeadMax = 1 << 10

interface ActiveExchange {
  readonly exchange: Exchange
  readonly finished: AbortController
  consumer: BodyConsumer | null
  isFull: boolean
}

export class Connection {
  readonly #parts: ConnectionParts
  readonly #client: Socket
  #passThrough: PassThrough | null = null
  /** Bytes of an incomplete head, with spare capacity. */
  #head: Buffer | null = null
  #headLength = 0
  /** The head of the previous request. Clients repeat their heads, which are then parsed once. */
  #lastHead: RequestHead | null = null
  /** The request that was passed on last, if it has no body and no other was waiting for Kubo. */
  #retryable: RequestHead | null = null
  #body: Body | null = null
  #serving: ActiveExchange | null = null
  /** Runs when all requests that were passed on have their responses. */
  #next: (() => void) | null = null
  #isLookingUp = false
  /** Exists from the first lookup on. */
  #left: AbortController | undefined
  #ahead: Buffer[] = []
  #aheadBytes = 0
  #isLast = false
  #isPost = false
  #hasEnded = false
  #isOver = false

  constructor(parts: ConnectionParts) {
    this.#parts = parts
    const client = parts.client
    this.#client = client
    client.setNoDelay(true)
    client.on('data', (bytes: Buffer) => this.#read(bytes))
    client.on('drain', () => this.#passThrough?.resume())
    client.on('end', () => this.#ended())
    client.on('error', () => {})
    client.on('close', () => this.#closed())
  }

  /** No request or response is in progress. */
  get isIdle(): boolean {
    return this.#serving === null && !this.#mustBuffer() && this.#body === null && (this.#passThrough?.isIdle ?? true)
  }

  #read(bytes: Buffer): void {
    let at = 0
    while (at < bytes.length && !this.#isOver) {
      if (this.#mustBuffer()) {
        this.#buffer(at === 0 ? bytes : bytes.subarray(at))
        return
      }
      at = this.#body ? this.#readBody(this.#body, bytes, at) : this.#readHead(bytes, at)
    }
    this.#applyBackpressure()
  }

  /** Whether the next bytes must be buffered: they belong to a body that is not read yet, or to a request after one that the proxy is answering. */
  #mustBuffer(): boolean {
    if (this.#next || this.#isLookingUp) return true
    return this.#serving !== null && (this.#body === null || this.#serving.consumer === null)
  }

  #buffer(bytes: Buffer): void {
    this.#ahead.push(bytes)
    this.#aheadBytes += bytes.length
    if (this.#ahead.length > aheadPiecesMax) this.#ahead = [Buffer.concat(this.#ahead)]
    this.#applyBackpressure()
  }

  /** Reads the buffered bytes. */
  #readBuffered(): void {
    const ahead = this.#ahead
    this.#ahead = []
    this.#aheadBytes = 0
    for (const bytes of ahead) this.#read(bytes)
    this.#applyBackpressure()
    if (this.#hasEnded && !this.#isOver && this.isIdle) this.#close()
  }

  #applyBackpressure(): void {
    const isFull = this.#aheadBytes >= aheadBytesMax || (this.#serving ? this.#serving.isFull : (this.#passThrough?.isFull ?? false))
    if (isFull) this.#client.pause()
    else if (this.#client.isPaused()) this.#client.resume()
  }

  #readHead(bytes: Buffer, from: number): number {
    let start = from
    // Go accepts up to four bytes of line ends after a POST, which old clients send.
    if (this.#isPost && this.#head === null) for (let count = 0; count < 4 && isLineEnd(bytes[start]); count++) start++
    if (start === bytes.length) return start
    if (this.#isLast) return bytes.length
    if (this.#head !== null) return this.#readMoreHead(this.#head, bytes, start)
    const end = endOfHead(bytes, start)
    if (end === -1) {
      this.#head = Buffer.allocUnsafe(Math.max(4_096, 2 * (bytes.length - start)))
      this.#headLength = bytes.copy(this.#head, 0, start)
      if (this.#headLength > headBytesMax) this.#refuse(headTooLarge)
      return bytes.length
    }
    this.#begin(bytes.toString('latin1', start, end), start === 0 && end === bytes.length ? bytes : bytes.subarray(start, end))
    return end
  }

  #readMoreHead(head: Buffer, bytes: Buffer, from: number): number {
    const before = this.#headLength
    const length = before + bytes.length - from
    let buffer = head
    if (length > buffer.length) {
      buffer = Buffer.allocUnsafe(2 * length)
      head.copy(buffer, 0, 0, before)
    }
    bytes.copy(buffer, before, from)
    const end = endOfHead(buffer.subarray(0, length), 0, Math.max(0, before - 2))
    if (end === -1 && length <= headBytesMax) {
      this.#head = buffer
      this.#headLength = length
      return bytes.length
    }
    this.#head = null
    if (end === -1) this.#refuse(headTooLarge)
    else this.#begin(buffer.toString('latin1', 0, end), Buffer.from(buffer.subarray(0, end)))
    return end === -1 ? bytes.length : end - before + from
  }

  #readBody(body: Body, bytes: Buffer, from: number): number {
    const consumer = this.#serving?.consumer
    const end = body.read(bytes, from, consumer?.content)
    const raw = from === 0 && end === bytes.length ? bytes : bytes.subarray(from, end)
    if (this.#serving === null) this.#passThrough?.write(raw)
    else if (consumer?.raw?.(raw) === false) this.#serving.isFull = true
    if (body.isDone) {
      this.#body = null
      consumer?.end(true)
    } else if (body.isBroken) {
      // Kubo gets the broken body up to here, so that it can report the error, and nothing after it. The end of the stream ends its call.
      this.#isLast = true
      this.#body = null
      consumer?.end(false)
      if (this.#serving === null) this.#passThrough?.end()
    }
    return end
  }

  #begin(text: string, bytes: Buffer): void {
    const head = this.#lastHead?.text === text ? this.#lastHead : readHead(text)
    if (isRefusal(head)) {
      this.#refuse(head)
      return
    }
    this.#lastHead = text.length <= repeatedHeadMax ? head : null
    this.#isLast = head.isLast
    this.#isPost = head.method === 'POST'
    const body = new Body(head.framing)
    this.#body = body.isDone ? null : body
    const decision = this.#parts.decide(head)
    if (decision.kind === 'serve') this.#whenIdle(() => this.#serve(head, decision.serve))
    else if (decision.kind === 'look up') this.#whenIdle(() => void this.#lookUp(head, decision.decide))
    else this.#pass(head, decision, bytes)
  }

  async #lookUp(head: RequestHead, decide: (signal: AbortSignal) => Promise<FinalDecision>): Promise<void> {
    this.#isLookingUp = true
    this.#left ??= new AbortController()
    if (this.#hasEnded) this.#left.abort(canceled)
    const decision = await decide(this.#left.signal).catch(
      (error): FinalDecision => ({ kind: 'serve', serve: () => Promise.reject(error) })
    )
    this.#isLookingUp = false
    if (this.#isOver) return decision.kind === 'pass' ? decision.permit?.[Symbol.dispose]() : undefined
    if (decision.kind === 'serve') return this.#serve(head, decision.serve)
    this.#pass(head, decision)
    this.#readBuffered()
    if (this.#hasEnded) this.#passThrough?.end()
  }

  /** @param bytes the head as the client has sent it */
  #pass(head: RequestHead, { head: text, rewrite, permit }: Pass, bytes?: Buffer): void {
    this.#passThrough ??= new PassThrough({
      client: this.#client,
      connect: this.#parts.connect,
      onFailedCall: this.#parts.onFailedCall,
      onIdle: () => this.#passThroughIdle(),
      onDrain: () => this.#applyBackpressure(),
      onEnd: error => this.#kuboEnded(error)
    })
    this.#retryable = this.#body === null && this.#passThrough.isIdle ? head : null
    this.#passThrough.sent({ method: head.method, text, rewrite }, permit)
    this.#passThrough.write(bytes !== undefined && text === head.text ? bytes : Buffer.from(text, 'latin1'))
  }

  #refuse({ status, body }: HeadRefusal): void {
    this.#isLast = true
    this.#whenIdle(() => {
      this.#client.write(`HTTP/1.1 ${status}\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: close\r\n\r\n${body}`)
      this.#close()
    })
  }

  /** Runs `act` when all requests that were passed on have their responses. It never runs if Kubo closes the connection before. */
  #whenIdle(act: () => void): void {
    if (this.#passThrough === null || (this.#passThrough.isIdle && !this.#passThrough.isClosing)) act()
    else this.#next = act
  }

  #passThroughIdle(): void {
    const next = this.#next
    if (next === null || this.#passThrough?.isClosing) return
    this.#next = null
    next()
    if (!this.#mustBuffer()) this.#readBuffered()
  }

  #serve(head: RequestHead, serve: Serve): void {
    const finished = new AbortController()
    const response = this.#writerFor(head, mustClose => this.#served(serving, mustClose))
    const exchange: Exchange = {
      head,
      response,
      address: this.#client.remoteAddress,
      signal: finished.signal,
      consumeBody: consumer => {
        if (this.#serving !== serving || this.#body === null || this.#hasEnded) {
          consumer.end(this.#body === null && !this.#hasEnded)
          return
        }
        serving.consumer = consumer
        this.#readBuffered()
      },
      resumeBody: () => {
        serving.isFull = false
        if (this.#serving === serving) this.#applyBackpressure()
      }
    }
    const serving: ActiveExchange = { exchange, finished, consumer: null, isFull: false }
    this.#serving = serving
    serve(exchange).catch(error => {
      this.#parts.onFailure(error)
      response.abort()
    })
    if (this.#hasEnded) finished.abort(canceled)
  }

  #writerFor({ isHttp10, isLast }: RequestHead, onEnd: (mustClose: boolean) => void): ResponseWriter {
    return new ResponseWriter({
      client: this.#client,
      isHttp10,
      isLast,
      isBodyRead: () => this.#body === null && !(this.#isLast && !isLast),
      onEnd
    })
  }

  #served(serving: ActiveExchange, mustClose: boolean): void {
    if (this.#serving !== serving) return
    this.#serving = null
    // Ends work that the response did not wait for.
    serving.finished.abort(canceled)
    if (mustClose || this.#hasEnded) this.#close()
    else this.#readBuffered()
  }

  /** The client has closed its sending side. It may still read. */
  #ended(): void {
    this.#hasEnded = true
    this.#left?.abort(canceled)
    // The request has yet to reach Kubo.
    if (this.#isLookingUp) return
    this.#passThrough?.end()
    const serving = this.#serving
    serving?.finished.abort(canceled)
    if (this.#body !== null) serving?.consumer?.end(false)
    if (serving === null && this.#next === null && this.#passThrough === null) this.#close()
  }

  #kuboEnded(error: Error | null): void {
    const passThrough = this.#passThrough
    this.#passThrough = null
    passThrough?.close()
    // The response of the proxy does not need the connection to Kubo. The next request that passes opens a new one.
    if (this.#serving !== null || this.#isLookingUp || this.#isOver) return
    if (passThrough?.isUnanswered && this.#retry(error ?? new Error('it closed the connection'))) return
    if (error !== null && passThrough?.isUnanswered) {
      const response = new ResponseWriter({
        client: this.#client,
        isHttp10: false,
        isLast: true,
        isBodyRead: () => true,
        onEnd: () => this.#close()
      })
      this.#parts.unreachable(response, error)
    } else if (error !== null && passThrough?.wouldLookFinished) {
      this.#isOver = true
      resetLater(this.#client)
    } else this.#close()
  }

  /** @returns whether the proxy now answers the request that was waiting for Kubo */
  #retry(error: Error): boolean {
    const head = this.#retryable
    if (head === null || this.#next !== null || this.#hasEnded) return false
    const serve = this.#parts.retry?.(head, error)
    if (serve !== undefined) this.#serve(head, serve)
    return serve !== undefined
  }

  /** See {@link PassThrough.checkForStall}. */
  checkForStall(): void {
    this.#passThrough?.checkForStall()
  }

  /** Stops waiting for a Kubo that is down. A response that has begun stays, and goes on if Kubo does. */
  giveUpOnKubo(outage: Error): void {
    if (this.#passThrough?.isUnanswered) this.#kuboEnded(outage)
  }

  #close(): void {
    this.#isOver = true
    this.#ahead = []
    this.#passThrough?.close()
    closeLingering(this.#client)
  }

  #closed(): void {
    this.#isOver = true
    this.#left?.abort(canceled)
    this.#passThrough?.close()
    this.#next = null
    this.#ahead = []
    const serving = this.#serving
    this.#serving = null
    serving?.finished.abort(canceled)
    if (this.#body !== null) serving?.consumer?.end(false)
  }

  /** Resolves when the connection, which must still be open, has closed. */
  closed(): Promise<unknown> {
    return new Promise(resolve => this.#client.once('close', resolve))
  }

  /** Closes the connection at once, with whatever is in progress. */
  destroy(): void {
    this.#client.destroy()
  }

  /** Closes the connection if no request or response is in progress. */
  closeWhenIdle(): void {
    if (this.isIdle && !this.#isOver) this.#close()
  }
}

function isLineEnd(byte: number | undefined): boolean {
  return byte === 13 || byte === 10
}

/** Kubo's message if a client leaves. One object for all calls, because every response ends with it. */
const canceled = new Error('context canceled')
