/**
 * A socket to Kubo that still reads after a write has failed. Kubo may answer before an upload has ended, and then reset the connection. A Node socket
 * closes at the first failed write and loses the response that the kernel has already received (https://github.com/nodejs/node/issues/12339). Without this
 * class 12 of 30 responses to failed uploads of 0.4 MB got lost, and all at 8 MB.
 */
import { Socket } from 'node:net'
import { readsChunks } from '../../../src/runtime/chunks.ts'
import { closeWhenDead } from '../../../src/runtime/dead-connections.ts'

export type KuboTarget = { readonly host: string; readonly port: number } | { readonly path: string }

/** After a failed write the socket closes when nothing has been received for this time. */
const idleTimeoutMs = 1_000

type WriteCallback = (error?: Error | null) => void

export class KuboSocket extends Socket {
  #failure: Error | null = null

  static open(target: KuboTarget): KuboSocket {
    const socket: KuboSocket = new KuboSocket({ onread: readsChunks(() => socket) })
    socket.setNoDelay(true)
    closeWhenDead(socket.connect(target))
    return socket
  }

  override _write(chunk: unknown, encoding: BufferEncoding, written: WriteCallback): void {
    if (this.#failure) written()
    else super._write(chunk, encoding, error => this.#written(error, written))
  }

  override _writev(chunks: { chunk: unknown; encoding: BufferEncoding }[], written: WriteCallback): void {
    if (this.#failure) written()
    // The types of Node declare this method as optional. Sockets always have it.
    else super._writev?.(chunks, error => this.#written(error, written))
  }

  override _final(ended: WriteCallback): void {
    if (this.#failure) ended()
    else super._final(error => this.#written(error, ended))
  }

  /** After a failed write further writes are dropped, and each counts as done. Reading goes on. */
  #written(error: Error | null | undefined, written: WriteCallback): void {
    if (error && !this.destroyed && !this.connecting) {
      this.#failure = error
      this.#destroyWhenIdle(error, this.bytesRead)
      written()
    } else written(error)
  }

  #destroyWhenIdle(error: Error, bytesRead: number): void {
    const timer = setTimeout(() => {
      // Unread data is waiting for a slow client.
      if (this.readableLength > 0 || this.bytesRead > bytesRead) this.#destroyWhenIdle(error, this.bytesRead)
      else this.destroy(error)
    }, idleTimeoutMs)
    this.once('close', () => clearTimeout(timer))
  }
}
