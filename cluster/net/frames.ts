/**
 * Length-prefixed frames over one long-lived stream. Frames written in one turn of the event loop are sent in one write, which makes many
 * small ones cheap. The send queue is bounded, and a slow reader causes backpressure.
 *
 * A frame of length zero marks the end. A stream that ends without it was broken: libp2p reports a killed peer as a clean end.
 */
import type { Stream, StreamMessageEvent } from '@libp2p/interface'

/** A larger frame is not sent, and breaks the stream when it is received. */
export const frameBytesMax = 16 << 20
/** Bytes of the length prefix. Every frame header begins with this many bytes, which `send` fills in. */
export const lengthBytes = 4

/** Bytes in one write to the stream: enough to be cheap, and few enough not to starve the other streams of the connection. */
const writeBytesMax = 128 << 10
/** Frames up to this size are always accepted, see `mayBeLarge`. */
const smallBytes = 64 << 10

export interface FramesHandlers {
  /** The frame is a view of memory that is never written again. @throws Error for a malformed frame, which aborts the stream */
  readonly onFrame: (frame: Buffer) => void
  /** Called once. `isClean`: the other side ended the stream with a frame of length zero. */
  readonly onClose: (reason: string, isClean: boolean) => void
  /** Called when bytes arrive, or when the other side has consumed ours: either proves that it is alive. */
  readonly onActivity: () => void
}

/** Only an inbound link has the optional limits, because it serves the calls of the other side. */
export interface FramesSettings {
  /** Bytes that may wait to be sent. One frame may always wait, whatever its size. */
  readonly queueBytesMax: number
  /** If more bytes than this wait to be sent, reading pauses: a peer that does not read its responses cannot make more calls. */
  readonly pauseAboveBytes?: number
  /** Whether the other side may send frames of more than 64 KiB now. Default: it may. */
  readonly mayBeLarge?: () => boolean
}

export class Frames {
  readonly #stream: Stream
  readonly #handlers: FramesHandlers
  readonly #settings: FramesSettings
  #queue: Uint8Array[] = []
  #queuedBytes = 0
  #isScheduled = false
  #isBlocked = false
  #isPaused = false
  #isClosed = false
  /** Pieces of the frame that is arriving, or of its length if that is not known yet. */
  #parts: Buffer[] = []
  #partBytes = 0
  /** Length of the frame that is arriving; -1 until it is known. */
  #frameLength = -1

  constructor(stream: Stream, handlers: FramesHandlers, settings: FramesSettings) {
    this.#stream = stream
    this.#handlers = handlers
    this.#settings = settings
    stream.addEventListener('message', ({ data }: StreamMessageEvent) => {
      handlers.onActivity()
      for (const chunk of data instanceof Uint8Array ? [data] : data) this.#receive(chunk)
    })
    // Not `onDrain()`: from its second use on it resolves at once (@libp2p/utils 7.4.1).
    stream.addEventListener('drain', () => {
      handlers.onActivity()
      this.#isBlocked = false
      this.#flush()
    })
    stream.addEventListener('remoteCloseWrite', () => this.close('it ended the stream without the end frame'))
    stream.addEventListener('close', () => this.close('the connection broke'))
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Bytes that wait to be sent, here and in the stream. */
  get waitingBytes(): number {
    return this.#queuedBytes + this.#stream.writeBufferLength
  }

  /**
   * Queues one frame. `payload` must not change until it is sent.
   * @param head begins with {@link lengthBytes} bytes for the length
   * @returns false if the stream is closed, too much waits already, or the frame is too large
   */
  send(head: Buffer, payload?: Uint8Array): boolean {
    const size = head.length + (payload?.length ?? 0)
    if (this.#isClosed || size - lengthBytes > frameBytesMax) return false
    const waiting = this.waitingBytes
    if (waiting > 0 && waiting + size > this.#settings.queueBytesMax) return false
    head.writeUInt32BE(size - lengthBytes, 0)
    this.#queue.push(head)
    if (payload !== undefined && payload.length > 0) this.#queue.push(payload)
    this.#queuedBytes += size
    if (!this.#isScheduled) {
      this.#isScheduled = true
      flushAfterTurn(() => {
        this.#isScheduled = false
        this.#flush()
      })
    }
    this.#pauseOrResume()
    return true
  }

  /** Ends the stream: waiting frames are still sent, and nothing more is read. */
  end(reason: string): void {
    if (this.#isClosed) return
    const rest = [...this.#queue, Buffer.alloc(lengthBytes)]
    this.#finish(reason, true)
    try {
      for (const piece of rest) this.#stream.send(piece)
    } catch {
      return // already broken
    }
    this.#closeGracefully()
  }

  /** Aborts the stream. Queued frames are dropped. */
  close(reason: string): void {
    if (this.#isClosed) return
    this.#finish(reason, false)
    this.#stream.abort(new Error(reason))
  }

  #finish(reason: string, isClean: boolean): void {
    this.#isClosed = true
    this.#queue = []
    this.#queuedBytes = 0
    this.#parts = []
    this.#handlers.onClose(reason, isClean)
  }

  /** Closes the stream once its bytes are sent, after a second at the latest: a frozen peer must not keep this one from stopping. */
  #closeGracefully(): void {
    const broken = (error: unknown) => this.#stream.abort(error instanceof Error ? error : new Error('not closed in time'))
    void this.#stream.close({ signal: AbortSignal.timeout(1_000) }).catch(broken)
  }

  // ---- sending ----

  #flush(): void {
    let at = 0
    while (at < this.#queue.length && !this.#isBlocked && !this.#isClosed) {
      const { data, next } = this.#batch(at)
      at = next
      this.#queuedBytes -= data.length
      try {
        this.#isBlocked = !this.#stream.send(data)
      } catch {
        this.close('the connection broke')
      }
    }
    if (this.#isClosed) return
    this.#queue = at === this.#queue.length ? [] : this.#queue.slice(at)
    this.#pauseOrResume()
  }

  /** Joins the pieces from `at` on, up to the size of one write. If a piece does not fit, its rest stays in the queue. */
  #batch(at: number): { readonly data: Uint8Array; readonly next: number } {
    const first = this.#queue[at] as Uint8Array // at < length
    if (first.length > writeBytesMax) {
      this.#queue[at] = first.subarray(writeBytesMax)
      return { data: first.subarray(0, writeBytesMax), next: at }
    }
    let bytes = first.length
    let next = at + 1
    for (let piece = this.#queue[next]; piece !== undefined && bytes + piece.length <= writeBytesMax; piece = this.#queue[next]) {
      bytes += piece.length
      next++
    }
    return { data: next === at + 1 ? first : Buffer.concat(this.#queue.slice(at, next), bytes), next }
  }

  #pauseOrResume(): void {
    const { pauseAboveBytes } = this.#settings
    if (pauseAboveBytes === undefined || this.#isClosed || this.#stream.readStatus === 'closed') return
    const isTooMuch = this.waitingBytes > (this.#isPaused ? pauseAboveBytes / 2 : pauseAboveBytes)
    if (isTooMuch === this.#isPaused) return
    this.#isPaused = isTooMuch
    if (isTooMuch) this.#stream.pause()
    else this.#stream.resume()
  }

  // ---- receiving ----

  #receive(chunk: Uint8Array): void {
    const bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.byteLength)
    let at = 0
    while (!this.#isClosed) {
      const missing = (this.#frameLength === -1 ? lengthBytes : this.#frameLength) - this.#partBytes
      if (bytes.length - at < missing) {
        // Joined only once the frame is complete, so a false length allocates no memory, and every byte is copied only once.
        if (at < bytes.length) this.#parts.push(bytes.subarray(at))
        this.#partBytes += bytes.length - at
        return
      }
      const last = bytes.subarray(at, at + missing)
      at += missing
      const whole = this.#parts.length === 0 ? last : Buffer.concat([...this.#parts, last])
      if (this.#parts.length > 0) this.#parts = []
      this.#partBytes = 0
      if (this.#frameLength === -1) this.#begin(whole.readUInt32BE(0))
      else this.#take(whole)
    }
  }

  #begin(size: number): void {
    if (size === 0) {
      this.#finish('it ended the link', true)
      this.#closeGracefully()
    } else if (size > frameBytesMax) {
      this.close(`a frame of ${size} bytes is larger than ${frameBytesMax}`)
    } else if (size > smallBytes && this.#settings.mayBeLarge?.() === false) {
      this.close(`a frame of ${size} bytes from a peer that is not a member`)
    } else {
      this.#frameLength = size
    }
  }

  #take(frame: Buffer): void {
    this.#frameLength = -1
    try {
      this.#handlers.onFrame(frame)
    } catch {
      this.close('a malformed frame')
    }
  }
}

let due: (() => void)[] = []

/** Runs all flushes of one turn of the event loop together, so that the bytes of several streams can share a packet. */
function flushAfterTurn(flush: () => void): void {
  due.push(flush)
  if (due.length > 1) return
  setImmediate(() => {
    const now = due
    due = []
    for (const flush of now) flush()
  })
}
