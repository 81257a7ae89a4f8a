/**
 * Memory for reads of a socket. Node allocates 64 KiB for every read, even for a response of 200 bytes. Here all connections read into one shared buffer,
 * and small reads are copied out of it. A connection with large reads gets a buffer of its own, which is reused when its bytes have been sent on.
 *
 * @see https://nodejs.org/api/net.html the option `onread` of `new net.Socket`
 */
import type { OnReadOpts } from 'node:net'

const sharedBytes = 64 << 10
/** Larger than the shared buffer: fewer reads for the same bytes. Still fits the processor's cache. */
const ownBytes = 256 << 10
/**
 * After a read of at least `largeBytes` a connection gets a buffer of its own. After `smallMax` smaller reads in a row it goes back to the shared buffer.
 * The limit is high because downloads have reads of all sizes, and copies stay in memory until the next garbage collection.
 */
const largeBytes = 16 << 10
const smallMax = 100

const shared = Buffer.allocUnsafeSlow(sharedBytes)

interface ReadBuffersParts {
  /** Receives every read. @returns whether more data is expected without a new request */
  readonly take: (bytes: Buffer) => boolean
  /** Whether all bytes that `take` has received were sent, so that their buffers may be reused. */
  readonly isSent: () => boolean
}

export class ReadBuffers {
  readonly onread: OnReadOpts
  readonly #isSent: () => boolean
  #small = 0
  /** Buffer for the next read; `null` for the shared one. */
  #own: Buffer | null = null
  /** Buffers with data that may not have been sent yet. */
  #inFlight: Buffer[] = []
  #spare: Buffer | null = null

  constructor({ take, isSent }: ReadBuffersParts) {
    this.#isSent = isSent
    this.onread = {
      buffer: () => this.#own ?? shared,
      callback: length => {
        const isGoingOn = take(this.#own === null ? Buffer.from(shared.subarray(0, length)) : this.#own.subarray(0, length))
        this.#small = length < largeBytes ? this.#small + 1 : 0
        this.#prepare(isGoingOn && (this.#small === 0 || (this.#own !== null && this.#small < smallMax)))
        return true
      }
    }
  }

  /** Call when bytes may have been sent. Frees their buffers, but keeps one if the connection still has large reads. */
  freeSent(): void {
    this.#collect(this.#own !== null)
  }

  #collect(isGoingOn: boolean): void {
    if (this.#inFlight.length > 0 && this.#isSent()) {
      for (const buffer of this.#inFlight.splice(0)) {
        if (this.#spare === null) this.#spare = buffer
        else free(buffer)
      }
    }
    if (isGoingOn || this.#spare === null) return
    free(this.#spare)
    this.#spare = null
  }

  /** Chooses the buffer for the next read. */
  #prepare(needsOwn: boolean): void {
    if (this.#own !== null) this.#inFlight.push(this.#own)
    this.#own = null
    this.#collect(needsOwn)
    if (!needsOwn) return
    this.#own = this.#spare ?? Buffer.allocUnsafeSlow(ownBytes)
    this.#spare = null
  }
}

/** Transferring the memory to an empty buffer frees it at once, not at the next garbage collection. */
function free(buffer: Buffer): void {
  ;(buffer.buffer as ArrayBuffer).transfer(0)
}
