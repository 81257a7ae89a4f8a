/** A libp2p stream as a socket, with everything that Node's HTTP server and its users here need of one. */
import { Duplex } from 'node:stream'
import type { Stream, StreamMessageEvent } from '@libp2p/interface'

/** Time for the last written bytes to leave, and for the other side to end too. */
const endMs = 10_000

export class StreamSocket extends Duplex {
  /** IP address of the other side; `undefined` if it is not known. */
  readonly remoteAddress: string | undefined
  readonly #stream: Stream
  #takenBytes = 0
  /** Callback of the write that waits until the stream can take more. */
  #written: ((error?: Error) => void) | undefined
  #timer: NodeJS.Timeout | undefined

  constructor(stream: Stream, { remoteAddress }: { remoteAddress: string | undefined }) {
    super()
    this.remoteAddress = remoteAddress
    this.#stream = stream
    const endIfEnded = () => {
      if (stream.readableEnded && stream.readBufferLength === 0) this.#endReading()
    }
    stream.addEventListener('message', ({ data }: StreamMessageEvent) => {
      let wantsMore = true
      for (const piece of data instanceof Uint8Array ? [data] : data) wantsMore = this.push(piece)
      if (!wantsMore && stream.readStatus === 'readable') stream.pause()
      endIfEnded()
    })
    stream.addEventListener('drain', () => this.#completeWrite())
    // Not `remoteCloseWrite`, which comes before the last bytes are read.
    stream.addEventListener('end', () => this.#endReading())
    stream.addEventListener('close', ({ error }) => {
      if (error === undefined) this.#endReading()
      this.#completeWrite(error ?? (this.#written && new Error('the other side has closed the stream')))
      if (error !== undefined) this.destroy()
    })
    // The other side may have ended or refused the stream while it was opened: then there is no event any more.
    if (stream.status === 'reset' || stream.status === 'aborted') this.destroy()
    else endIfEnded()
  }

  /** Includes bytes that wait to be sent, as for a TCP socket. */
  get bytesWritten(): number {
    return this.#takenBytes + this.writableLength
  }

  /** Emits `timeout` after `ms`; 0 for never. */
  setTimeout(ms: number): this {
    clearTimeout(this.#timer)
    if (ms > 0) this.#timer = setTimeout(() => this.emit('timeout'), ms).unref()
    return this
  }

  /** Destroys the socket once all written bytes have left. */
  destroySoon(): void {
    if (this.writable) this.end()
    if (this.writableFinished) this.destroy()
    else this.once('finish', () => this.destroy())
  }

  /** Resets the stream, so that the other side knows that bytes are missing. */
  resetAndDestroy(): this {
    this.#stream.abort(new Error('given up'))
    return this.destroy()
  }

  override _read(): void {
    if (this.#stream.readStatus === 'paused') this.#stream.resume()
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, done: (error?: Error) => void): void {
    this.#written = error => {
      this.#takenBytes += chunk.length
      done(error)
    }
    try {
      if (this.#stream.send(chunk)) this.#completeWrite()
    } catch (error) {
      this.#completeWrite(error as Error) // only Errors are thrown there
    }
  }

  override _writev(chunks: { chunk: Buffer }[], done: (error?: Error) => void): void {
    this._write(Buffer.concat(chunks.map(({ chunk }) => chunk)), 'binary', done)
  }

  override _final(done: (error?: Error) => void): void {
    this.#stream.close({ signal: AbortSignal.timeout(endMs) }).then(() => done(), done)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    clearTimeout(this.#timer)
    const stream = this.#stream
    const abort = () => stream.abort(error ?? new Error('closed'))
    if (error !== null || !this.writableFinished) abort()
    else if (stream.status === 'open') {
      // A reset could overtake the end of the answer.
      const timer = setTimeout(abort, endMs).unref()
      stream.addEventListener('close', () => clearTimeout(timer))
      void stream.closeRead().catch(abort)
    }
    done(error)
  }

  #completeWrite(error?: Error): void {
    const written = this.#written
    this.#written = undefined
    written?.(error)
  }

  #endReading(): void {
    if (!this.readableEnded && !this.destroyed) this.push(null)
  }
}
