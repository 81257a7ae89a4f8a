/** Backpressure of a response: how fast its client reads. The cluster uses it to decide how long a list may wait for a stalled client. */
import type { Socket } from 'node:net'
import type { Writable } from 'node:stream'
import type { Reader } from '../../src/api/call-options.ts'
import { resetConnection } from './closing.ts'

export class SocketReader implements Reader {
  readonly #socket: Socket
  readonly onDone: Reader['onDone']

  /** @param onDone calls its argument once, when the response has been sent or the client has left */
  constructor(socket: Socket, onDone: Reader['onDone']) {
    this.#socket = socket
    this.onDone = onDone
  }

  get takenBytes(): number {
    return this.#socket.bytesWritten - this.#socket.writableLength
  }

  get isAwaited(): boolean {
    return this.#socket.writableLength > 0
  }

  giveUp(): void {
    resetConnection(this.#socket)
  }
}
/** Resolves when `stream` accepts more data, or is closed. */
export async function waitForDrain(stream: Writable): Promise<void> {
  if (!stream.writableNeedDrain || stream.destroyed) return
  await new Promise<void>(resolve => {
    const done = () => {
      stream.off('drain', done).off('close', done)
      resolve()
    }
    stream.on('drain', done).on('close', done)
  })
}
