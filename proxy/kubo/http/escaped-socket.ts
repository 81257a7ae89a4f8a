/**
 * Lets Node read a request whose target has unescaped UTF-8. curl sends `files/ls?arg=/café` like that and Kubo accepts it, but Node's parser
 * refuses it in every mode. So the connection is given to the server a second time, as a stream in which those bytes are percent-encoded.
 */
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { resetConnection } from '../../http/closing.ts'

/** Whether these bytes, which Node's parser has refused, begin with a request line that has unescaped bytes in its target. */
export function hasUnescapedTarget(bytes: Buffer): boolean {
  return /^[A-Z]+ [!-~]+[\x80-\xff]/.test(bytes.toString('latin1'))
}

/** Only the first line is changed, so the connection must end after that request. */
export class EscapedSocket extends Duplex {
  readonly original: Socket
  #isInFirstLine = true

  /** @param refused the bytes that the parser has refused */
  constructor(original: Socket, refused: Buffer) {
    super()
    this.original = original
    // These listeners feed the parser that has failed.
    original.removeAllListeners('data').removeAllListeners('end')
    original.on('data', (bytes: Buffer) => this.#receive(bytes))
    original.once('end', () => this.push(null)).once('close', () => this.destroy())
    this.#receive(refused)
  }

  get bytesWritten(): number {
    return this.original.bytesWritten ?? 0
  }

  resetAndDestroy(): void {
    resetConnection(this.original)
  }

  override _read(): void {
    this.original.resume()
  }

  override _write(bytes: Buffer, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.original.write(bytes, done)
  }

  override _final(done: () => void): void {
    this.original.end(done)
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.original.destroy()
    done(error)
  }

  #receive(bytes: Buffer): void {
    if (!this.push(this.#isInFirstLine ? this.#escaped(bytes) : bytes)) this.original.pause()
  }

  #escaped(bytes: Buffer): Buffer {
    this.#isInFirstLine = !bytes.includes('\n')
    const escapeLine = (line: string): string => line.replace(/[\x80-\xff]/g, byte => `%${byte.charCodeAt(0).toString(16).toUpperCase()}`)
    return Buffer.from(bytes.toString('latin1').replace(/^[^\n]*/, escapeLine), 'latin1')
  }
}
