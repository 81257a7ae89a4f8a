/**
 * A TCP relay on loopback that can cut connections without notice, as a network does, or change their bytes; and a host that accepts no
 * connections.
 */

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import { parseMultiaddr } from '../../src/text/codec.ts'
import type { Multiaddr } from '../../src/types.ts'
import { sendSignal } from './send-signal.ts'

export interface RelayChanges {
  readonly toServer?: ((bytes: Buffer) => Buffer) | undefined
  readonly toClient?: ((bytes: Buffer) => Buffer) | undefined
  /** Of each connection, in each direction. */
  readonly bytesPerSecond?: number
}

export class Relay implements AsyncDisposable {
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Socket>()
  #isCut = false

  /** @returns the port of the relay for `port` */
  async open(port: number | (() => number), { toServer = same, toClient = same, bytesPerSecond }: RelayChanges = {}): Promise<number> {
    const server = createServer({ allowHalfOpen: true }, client => {
      this.#sockets.add(client)
      // During a cut, new connections get no answer.
      if (this.#isCut) return client.pause()
      const upstream = connect({ port: typeof port === 'number' ? port : port(), host: '127.0.0.1', allowHalfOpen: true })
      this.#join(client, upstream, toServer)
      this.#join(upstream, client, toClient)
      if (bytesPerSecond) for (const socket of [client, upstream]) throttle(socket, bytesPerSecond)
    }).listen(0, '127.0.0.1')
    this.#servers.push(server)
    await once(server, 'listening')
    return (server.address() as AddressInfo).port
  }

  /** Connections that are open now. */
  get connections(): number {
    return this.#sockets.size / 2
  }

  /** Stops all traffic without closing connections. `heal` closes the connections that were cut. */
  cut(): { heal(): void } {
    this.#isCut = true
    for (const socket of this.#sockets) socket.pause()
    return {
      heal: () => {
        this.#isCut = false
        for (const socket of this.#sockets) socket.destroy()
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy()
    for (const server of this.#servers) {
      server.close()
      await once(server, 'close')
    }
  }

  #join(from: Socket, to: Socket, change: (bytes: Buffer) => Buffer): void {
    this.#sockets.add(from)
    from.setNoDelay(true)
    from.on('data', (bytes: Buffer) => to.write(change(bytes)))
    from.on('end', () => this.#isCut || to.end())
    from.on('error', () => this.#isCut || to.destroy())
    from.on('close', () => {
      this.#sockets.delete(from)
      if (!this.#isCut) to.end()
    })
  }
}

function throttle(socket: Socket, bytesPerSecond: number): void {
  socket.on('data', ({ length }) => {
    socket.pause()
    setTimeout(() => socket.resume(), (1_000 * length) / bytesPerSecond)
  })
}

function same(bytes: Buffer): Buffer {
  return bytes
}

/** A frozen process with a full queue of connections, so that new connections get no answer. */
export async function unresponsiveHost(): Promise<AsyncDisposable & { readonly port: number; readonly address: Multiaddr }> {
  const child = fork(join(import.meta.dirname, 'unresponsive-host.ts'), { execArgv: [] })
  const [port] = (await once(child, 'message')) as [number]
  sendSignal(child, 'SIGSTOP')
  const fillers = Array.from({ length: 8 }, () => connect(port, '127.0.0.1').on('error', () => {}))
  await once(fillers[0] as Socket, 'connect') // the array has eight
  return {
    port,
    address: parseMultiaddr(`/ip4/127.0.0.1/tcp/${port}`),
    async [Symbol.asyncDispose]() {
      for (const filler of fillers) filler.destroy()
      child.kill('SIGKILL')
      await once(child, 'exit')
    }
  }
}
