/**
 * Passes bytes from a client to Kubo and back, unchanged. Each client has a connection to Kubo of its own. The proxy parses only request heads and the ends
 * of responses. All other behaviour of Kubo, such as trailers, early refusals, `100 Continue`, resets and endless streams, reaches the client as it is.
 */
import type { OnReadOpts, Socket } from 'node:net'
import { ReadBuffers } from './read-buffers.ts'
import { ResponseParser, type SentRequest } from './response-parser.ts'
import { SentBuffers } from './sent-buffers.ts'

/** What a request holds until Kubo has answered it, or the connection has ended. */
export interface PassPermit extends Disposable {
  /** Breaks the connection. */
  readonly signal?: AbortSignal
  /** Called whenever the response has to wait for the client. */
  readonly onBackpressure?: () => void
  /** Gets the body of the response, without its framing. The bytes are valid only during the call. */
  readonly onContent?: (bytes: Buffer) => void
  /** Called when the response is complete. */
  readonly onAnswered?: (outcome: Outcome) => void
}

/** `refused`: Kubo has not begun the command. */
export type Outcome = 'succeeded' | 'failed' | 'refused'

interface PassThroughParts {
  readonly client: Socket
  /** Opens a connection to Kubo. Received bytes go to `onread`, or come as `data` events if the socket does not support `onread`. */
  readonly connect: (onread: OnReadOpts) => Socket
  /** Runs when every request has its response. */
  readonly onIdle: () => void
  /** Runs when Kubo accepts more bytes of the client. */
  readonly onDrain: () => void
  /** Runs when Kubo has closed its side. `error` if the connection broke, or a read must stop. */
  readonly onEnd: (error: Error | null) => void
  /** Gets the head of a request whose command has failed or stalled. */
  readonly onFailedCall: (head: string, isStalled: boolean) => void
}

export class PassThrough {
  readonly #upstream: Socket
  readonly #client: Socket
  readonly #readBuffers: ReadBuffers
  readonly #toKubo: SentBuffers
  readonly #responses: ResponseParser
  readonly #onFailed: (request: SentRequest | undefined) => void
  readonly #end: (error: Error | null) => void
  /** By the number of their request on this connection. */
  readonly #permits = new Map<number, PassPermit>()
  #sentCount = 0
  #answeredCount = 0
  #outcome: Outcome = 'succeeded'
  #isOver = false
  #isUnanswered = false
  /** Calls of {@link checkForStall} since Kubo last sent a byte. */
  #silentChecks = 0

  constructor({ client, connect, onIdle, onDrain, onEnd, onFailedCall }: PassThroughParts) {
    this.#client = client
    this.#onFailed = request => onFailedCall(request?.text ?? '', this.#silentChecks > 0)
    const take = (bytes: Buffer) => {
      this.#isUnanswered = false
      this.#silentChecks = 0
      this.#responses.read(bytes)
      if (!this.#responses.isIdle) return true
      onIdle()
      return false
    }
    this.#readBuffers = new ReadBuffers({ take, isSent: () => client.writableLength === 0 })
    const upstream = connect(this.#readBuffers.onread)
    this.#upstream = upstream
    this.#toKubo = new SentBuffers(upstream)
    this.#responses = new ResponseParser({
      forward: bytes => this.#forward(bytes),
      head: ({ status }) => (this.#outcome = status >= 300 && status < 500 ? 'refused' : 'succeeded'),
      content: bytes => this.#permits.get(this.#answeredCount)?.onContent?.(bytes),
      failed: request => {
        this.#outcome = 'failed'
        this.#onFailed(request)
      },
      end: () => this.#answered()
    })
    const end = (error: Error | null) => {
      if (this.#isOver) return
      this.#isOver = true
      onEnd(error)
    }
    this.#end = end
    upstream.on('data', take)
    upstream.on('drain', () => {
      this.#toKubo.free()
      onDrain()
    })
    upstream.on('end', () => end(null))
    upstream.on('error', end)
    upstream.on('close', () => end(null))
  }

  get isIdle(): boolean {
    return this.#responses.isIdle
  }

  /** Kubo closes this connection, so no more requests may be sent on it. */
  get isClosing(): boolean {
    return this.#responses.isClosing || this.#isOver
  }

  /** A request waits, and nothing has come from Kubo since it was sent. So the proxy can still write a response itself. */
  get isUnanswered(): boolean {
    return this.#isUnanswered
  }

  /** The current response has no framing: if the connection ended now, the client would take the response for complete. */
  get wouldLookFinished(): boolean {
    return this.#responses.endsWithConnection
  }

  get isFull(): boolean {
    return this.#toKubo.isFull
  }

  /** Call it at an interval. A call has stalled if Kubo sends nothing for a whole interval, although the client reads. */
  checkForStall(): void {
    if (this.isIdle || this.#upstream.isPaused()) this.#silentChecks = 0
    else if (++this.#silentChecks === 2) this.#onFailed(this.#responses.current)
  }

  sent(request: SentRequest, permit: PassPermit | undefined): void {
    if (this.isIdle && !this.isClosing) this.#isUnanswered = true
    this.#responses.sent(request)
    if (permit !== undefined) this.#permits.set(this.#sentCount, permit)
    this.#sentCount++
    permit?.signal?.addEventListener('abort', () => this.#end(permit.signal?.reason))
  }

  /** @param bytes must not be read or changed after this call: their memory may be freed */
  write(bytes: Buffer): void {
    this.#toKubo.send(bytes)
    this.#toKubo.free()
  }

  /** The client has closed its sending side. */
  end(): void {
    this.#upstream.end()
  }

  /** Call when the client accepts more bytes. */
  resume(): void {
    this.#readBuffers.freeSent()
    if (this.#upstream.isPaused()) this.#upstream.resume()
  }

  close(): void {
    this.#isOver = true
    for (const permit of this.#permits.values()) permit[Symbol.dispose]()
    this.#permits.clear()
    this.#upstream.destroy()
  }

  #answered(): void {
    const permit = this.#permits.get(this.#answeredCount)
    permit?.onAnswered?.(this.#outcome)
    permit?.[Symbol.dispose]()
    this.#permits.delete(this.#answeredCount++)
  }

  #forward(bytes: Buffer): void {
    this.#client.write(bytes)
    // The result of `write` is not used: it is also false for large pieces that left at once.
    if (this.#client.writableLength < this.#client.writableHighWaterMark) return
    this.#upstream.pause()
    this.#permits.get(this.#answeredCount)?.onBackpressure?.()
  }
}
