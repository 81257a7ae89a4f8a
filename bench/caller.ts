/** HTTP raw on a socket, so that asking costs less than what is measured. */
import { connect, type Socket } from 'node:net'

/** One for all connections: what comes is looked at before the next read. */
const room = Buffer.allocUnsafe(256 << 10)
const lastChunk = Buffer.from('\r\n0\r\n')
const chunkedEnd = Buffer.from('\r\n0\r\n\r\n')
const trailersEnd = Buffer.from('\r\n\r\n')
/** Of what came last, so much is looked through for the end and for trailers: Kubo's are a sentence. */
const tailBytes = 1 << 10

/** A connection that asks one thing after the other. */
export class Caller implements Disposable {
  readonly #socket: Socket
  #ended: ((failure?: Error) => void) | null = null
  /** Of the answer's body, framing included; `null` before its head has come, and then what there is of the head. */
  #left: number | 'chunked' | null = null
  #head = ''
  #tail = Buffer.alloc(0)

  private constructor(port: number, connected: (failure?: Error) => void) {
    const onread = { buffer: room, callback: (length: number, bytes: Uint8Array) => this.#read(bytes as Buffer, length) }
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true, onread })
    this.#socket.on('connect', () => connected())
    this.#socket.on('error', error => {
      connected(error)
      this.#ended?.(error)
    })
    this.#socket.on('close', () => this.#ended?.(new Error('the connection ended before the answer')))
  }

  /** @throws Error when nobody listens */
  static open(port: number): Promise<Caller> {
    return new Promise((resolve, reject) => {
      const caller: Caller = new Caller(port, failure => (failure ? reject(failure) : resolve(caller)))
    })
  }

  /**
   * Resolves when the whole answer is there. After a failure the caller is of no more use.
   * @throws Error for any status but 200, for trailers (Kubo tells an error so), and when the answer takes longer than `patienceMs`
   */
  call(request: string, { patienceMs }: { readonly patienceMs: number }): Promise<void> {
    const answered = new Promise<void>((resolve, reject) => {
      const late = setTimeout(() => this.#ended?.(new Error(`no answer for ${patienceMs / 1_000} s`)), patienceMs)
      this.#ended = failure => {
        clearTimeout(late)
        this.#ended = null
        if (failure) reject(failure)
        else resolve()
      }
    })
    this.#socket.write(request)
    return answered
  }

  #read(bytes: Buffer, length: number): boolean {
    let from = 0
    if (this.#left === null) {
      const before = this.#head.length
      this.#head += bytes.toString('latin1', 0, length)
      const end = this.#head.indexOf('\r\n\r\n')
      if (end === -1) return true
      from = end + 4 - before
      if (!this.#head.startsWith('HTTP/1.1 200 ')) {
        this.#ended?.(new Error(this.#head))
        return true
      }
      const [, bodyLength] = /\r\ncontent-length: (\d+)\r\n/i.exec(this.#head) ?? []
      this.#left = bodyLength === undefined ? 'chunked' : Number(bodyLength)
      // The line end of the head stands before an empty body's last chunk.
      this.#tail = Buffer.from('\r\n')
      this.#head = ''
    }
    if (this.#left === 'chunked') {
      this.#tail = Buffer.concat([this.#tail, bytes.subarray(Math.max(from, length - tailBytes), length)]).subarray(-tailBytes)
      if (!endsWith(this.#tail, chunkedEnd)) {
        const last = endsWith(this.#tail, trailersEnd) ? this.#tail.lastIndexOf(lastChunk) : -1
        if (last !== -1) this.#ended?.(new Error(this.#tail.toString('latin1', last + lastChunk.length)))
        return true
      }
    } else {
      this.#left -= length - from
      if (this.#left > 0) return true
    }
    this.#left = null
    this.#ended?.()
    return true
  }

  [Symbol.dispose](): void {
    this.#socket.destroy()
  }
}

function endsWith(bytes: Buffer, end: Buffer): boolean {
  return bytes.length >= end.length && bytes.compare(end, 0, end.length, bytes.length - end.length) === 0
}
