/** A request whose body can be read again from its beginning, if the Kubo or the member that got it first fails before it answers. */
import { Body } from '../http/body.ts'
import type { BodyConsumer, Exchange } from '../http/connection.ts'

/** More than the kernel takes for a frozen process. An upload that has got further cannot be replayed. */
const bytesMax = 8 << 20
/** For all requests of the process together. */
const totalBytesMax = 64 << 20
/** Memory of a `Buffer` besides its bytes. It bounds a body that comes in tiny pieces. */
const pieceOverheadBytes = 200

let totalBytes = 0

export class ReplayableExchange implements Exchange, Disposable {
  readonly head: Exchange['head']
  readonly response: Exchange['response']
  readonly address: Exchange['address']
  readonly signal: AbortSignal
  readonly #exchange: Exchange
  /** The body so far, with its chunk framing; `null` once a part has been dropped. */
  #pieces: Buffer[] | null = []
  #bytes = 0
  #consumer: BodyConsumer | undefined
  #isReading = false
  /** `undefined` until the body has ended. */
  #isWhole: boolean | undefined

  constructor(exchange: Exchange) {
    this.#exchange = exchange
    this.head = exchange.head
    this.response = exchange.response
    this.address = exchange.address
    this.signal = exchange.signal
  }

  get canRewind(): boolean {
    return this.#pieces !== null && !this.response.hasBegun && !this.signal.aborted
  }

  /** Takes the body away from its consumer, if another can still get all of it. @returns whether it did */
  rewind(): boolean {
    if (!this.canRewind) return false
    this.#consumer = undefined
    return true
  }

  consumeBody(consumer: BodyConsumer): void {
    this.#consumer = consumer
    if (!this.#isReading) return void this.#read()
    const body = new Body(this.head.framing)
    for (const piece of this.#pieces ?? []) {
      if (consumer.content) body.read(piece, 0, consumer.content)
      consumer.raw?.(piece)
    }
    if (this.#isWhole !== undefined) consumer.end(this.#isWhole)
    this.resumeBody()
  }

  resumeBody(): void {
    if (this.#consumer !== undefined) this.#exchange.resumeBody()
  }

  [Symbol.dispose](): void {
    totalBytes -= this.#bytes
    this.#bytes = 0
    this.#pieces = null
  }

  #read(): void {
    this.#isReading = true
    this.#exchange.consumeBody({
      content: bytes => this.#consumer?.content?.(bytes),
      raw: bytes => {
        this.#keep(bytes)
        return this.#consumer !== undefined && (this.#consumer.raw?.(bytes) ?? true)
      },
      end: isWhole => {
        this.#isWhole = isWhole
        this.#consumer?.end(isWhole)
      }
    })
  }

  #keep(bytes: Buffer): void {
    if (this.#pieces === null) return
    this.#pieces.push(bytes)
    this.#bytes += bytes.length + pieceOverheadBytes
    totalBytes += bytes.length + pieceOverheadBytes
    // Between two consumers nothing may be dropped. The client is paused then.
    if (this.#consumer === undefined) return
    if (this.#bytes > bytesMax || totalBytes > totalBytesMax || this.response.hasBegun) this[Symbol.dispose]()
  }
}
