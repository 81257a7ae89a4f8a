/** A connection to Kubo, for as long as one upload uses it. */
import type { Socket } from 'node:net'

export class UploadConnection {
  readonly socket: Socket
  readonly #keep: () => void
  readonly #listeners = new DisposableStack()

  /** @param keep takes over the socket for a later upload */
  constructor(socket: Socket, keep: () => void) {
    this.socket = socket
    this.#keep = keep
  }

  /** Listens to the socket until {@link release}. */
  on<Value = void>(event: 'data' | 'drain' | 'end' | 'error' | 'close', listener: (value: Value) => void): void {
    this.socket.on(event, listener)
    this.#listeners.defer(() => this.socket.off(event, listener))
  }

  /** Call it only if the request was sent whole, and its response was read whole. Otherwise destroy the socket. */
  release(): void {
    this.#listeners.dispose()
    this.#keep()
  }
}
