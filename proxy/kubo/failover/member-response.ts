/** The response of another member's proxy, or of a Kubo, read no faster than it is used. */
import type { Duplex } from 'node:stream'
import { type ResponseHead, ResponseParser } from '../http/response-parser.ts'

/** A connection to the proxy of a member, for one request at a time. */
export interface MemberConnection {
  readonly stream: Duplex
  readonly reads: AsyncIterator<Buffer>
}

export function memberConnection(stream: Duplex): MemberConnection {
  return { stream, reads: stream[Symbol.asyncIterator]() }
}

interface MemberResponseOptions {
  /** Called for `100 Continue`. */
  readonly onContinue: () => void
  /** Takes over the connection if it can carry another request. */
  readonly keep?: (() => void) | undefined
  readonly signal: AbortSignal
}

/** Owns the connection. Closing it ends the call at the member. The methods throw if the response breaks off. */
export class MemberResponse implements Disposable {
  readonly #reads: AsyncIterator<Buffer>
  readonly #parser: ResponseParser
  readonly #signal: AbortSignal
  readonly #close: () => void
  readonly #keep: (() => void) | undefined
  #isDisposed = false
  readonly #content: Buffer[] = []
  #head: ResponseHead | undefined
  #trailers: string | undefined

  constructor({ stream, reads }: MemberConnection, { onContinue, keep, signal }: MemberResponseOptions) {
    this.#reads = reads
    this.#keep = keep
    this.#parser = new ResponseParser({
      head: head => {
        if (head.status === 100) onContinue()
        else this.#head = head
      },
      content: bytes => this.#content.push(bytes),
      end: trailers => {
        this.#trailers = trailers
      }
    })
    this.#parser.sent({ method: 'POST' })
    this.#signal = signal
    this.#close = () => stream.destroy()
    if (signal.aborted) this.#close()
    else signal.addEventListener('abort', this.#close)
  }

  /** The trailer lines, once {@link content} has ended. */
  get trailers(): string {
    return this.#trailers ?? ''
  }

  async head(): Promise<ResponseHead> {
    while (this.#head === undefined) await this.#read()
    return this.#head
  }

  /** The body without its framing. Kubo's small chunks are joined. */
  async *content(): AsyncGenerator<Buffer, void, undefined> {
    for (;;) {
      if (this.#content.length > 0) yield Buffer.concat(this.#content.splice(0))
      if (this.#trailers !== undefined) return
      await this.#read()
    }
  }

  [Symbol.dispose](): void {
    if (this.#isDisposed) return
    this.#isDisposed = true
    this.#signal.removeEventListener('abort', this.#close)
    if (this.#keep && this.#parser.isIdle && !this.#parser.isClosing) this.#keep()
    else this.#close()
  }

  async #read(): Promise<void> {
    const read = this.#parser.isUnparsable ? undefined : await this.#reads.next()
    if (read === undefined || read.done) throw new Error('the response of the member broke off')
    this.#parser.read(read.value)
  }
}
