/** Wraps a relayed stream as a connection, so that libp2p can encrypt and multiplex it. */
import type { AbortOptions, MessageStreamDirection, Stream, StreamMessageEvent } from '@libp2p/interface'
import { AbstractMultiaddrConnection, type SendResult } from '@libp2p/utils'
import { multiaddr } from '@multiformats/multiaddr'
import type { PeerId } from '../../src/types.ts'

export class RelayedConnection extends AbstractMultiaddrConnection {
  readonly #stream: Stream

  /** `to` is the peer at the other end. */
  constructor(stream: Stream, { relay, to }: { relay: PeerId; to: PeerId }, direction: MessageStreamDirection) {
    const remoteAddr = multiaddr(`/p2p/${relay}/p2p-circuit/p2p/${to}`)
    super({ remoteAddr, direction, log: stream.log.newScope('relayed') })
    this.#stream = stream
    stream.addEventListener('message', ({ data }: StreamMessageEvent) => this.onData(data))
    stream.addEventListener('drain', () => this.safeDispatchEvent('drain'))
    // Like a socket, a connection is never half-open.
    stream.addEventListener('end', () => {
      void stream.close().catch(() => {})
      this.onTransportClosed()
    })
    stream.addEventListener('close', ({ error, local }) => {
      if (error === undefined) this.onTransportClosed()
      else if (local === true) this.abort(error)
      else this.onRemoteReset()
    })
  }

  sendData(data: Parameters<Stream['send']>[0]): SendResult {
    return { sentBytes: data.byteLength, canSendMore: this.#stream.send(data) }
  }

  sendReset(error: Error): void {
    this.#stream.abort(error)
  }

  sendPause(): void {
    if (this.#stream.readStatus === 'readable') this.#stream.pause()
  }

  sendResume(): void {
    if (this.#stream.readStatus === 'paused') this.#stream.resume()
  }

  async sendClose(options?: AbortOptions): Promise<void> {
    await this.#stream.close(options)
  }
}

/** The relay in the address of a connection. `undefined` if the connection is direct. */
export function relayIn(address: { toString(): string }): PeerId | undefined {
  return /\/p2p\/([^/]+)\/p2p-circuit\/p2p\/[^/]+$/.exec(address.toString())?.[1] as PeerId | undefined // libp2p's own text
}
