/** A request whose body can be read again from its beginning, if the Kubo or the member that got it first fails before it answers. */
import type { Exchange } from '../http/exchange.ts'

/** More than the kernel takes for a frozen process. An upload that has got further cannot be replayed. */
const bytesMax = 8 << 20
/** For all requests of the process together. */
const totalBytesMax = 64 << 20
/** Memory of a `Buffer` besides its bytes. It bounds a body that comes in tiny pieces. */
const pieceOverheadBytes = 200

const takenAway = new Error('the body of the request has gone to another reader')

let totalBytes = 0

export class ReplayableExchange implements Exchange, Disposable {
  readonly head: Exchange['head']
  readonly response: Exchange['response']
  readonly address: Exchange['address']
  readonly signal: AbortSignal
  readonly onCancel: Exchange['onCancel']
  readonly #source: AsyncIterator<Buffer>
  /** The body so far. Once a part has been dropped, only what the reader has yet to take. */
  #pieces: Buffer[] = []
  #bytes = 0
  #hasDropped = false
  /** Counts the readers. Only the last one may go on. */
  #reader = 0
  /** The wait for the client's next bytes, which a new reader takes over. It resolves to whether any have come. */
  #reading: Promise<boolean> | undefined

  constructor(exchange: Exchange) {
    this.#source = exchange.body()[Symbol.asyncIterator]()
    this.head = exchange.head
    this.response = exchange.response
    this.address = exchange.address
    this.signal = exchange.signal
    this.onCancel = listener => exchange.onCancel(listener)
  }

  get canRewind(): boolean {
    return !this.#hasDropped && !this.response.hasBegun && !this.signal.aborted
  }

  /** Takes the body away from its reader, if another can still get all of it. @returns whether it did */
  rewind(): boolean {
    if (this.canRewind) this.#reader++
    return this.canRewind
  }

  /** The body from its beginning. */
  body(): AsyncIterable<Buffer> {
    return this.#piecesFor(++this.#reader)
  }

  [Symbol.dispose](): void {
    this.#reader++
    this.#drop()
  }

  async *#piecesFor(reader: number): AsyncGenerator<Buffer, void, undefined> {
    for (let at = 0; reader === this.#reader;) {
      const piece = this.#pieces[at]
      if (piece !== undefined) {
        at++
        yield piece
        continue
      }
      // Only a reader that has taken all pieces drops them, so none is lost between two readers.
      if (this.#hasDropped || this.#bytes > bytesMax || totalBytes > totalBytesMax || this.response.hasBegun) {
        this.#drop()
        at = 0
      }
      if (!(await (this.#reading ??= this.#readMore())) && reader === this.#reader) return
    }
    throw takenAway
  }

  async #readMore(): Promise<boolean> {
    const { done, value } = await this.#source.next()
    if (done) return false
    this.#reading = undefined
    this.#pieces.push(value)
    if (this.#hasDropped) return true
    this.#bytes += value.length + pieceOverheadBytes
    totalBytes += value.length + pieceOverheadBytes
    return true
  }

  #drop(): void {
    totalBytes -= this.#bytes
    this.#bytes = 0
    this.#pieces = []
    this.#hasDropped = true
  }
}
