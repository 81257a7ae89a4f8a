/**
 * The TCP listener of the port for peers. The first bytes of a connection decide who gets it: a TLS handshake is for the carrier, and all
 * else is for libp2p, which reads those bytes as if nobody had seen them. In both protocols the side that dials speaks first.
 */
import assert from 'node:assert/strict'
import { Server, Socket } from 'node:net'
import type { Listener } from '@libp2p/interface'
import { tcp } from '@libp2p/tcp'
import { ipPortToMultiaddr } from '@libp2p/utils'
import { addressOf, type HandshakeSlots, type Slot } from './slots.ts'

/** Time to prove the secret and the identity, or the key of a stream. */
export const provingMs = 4_000

/**
 * The beginning of a ClientHello; `null` stands for a byte of a length. libp2p begins with another byte or, in a private network, with a
 * random nonce, of which one in 2^56 looks like this.
 */
const clientHello = [0x16, 0x03, 0x01, null, null, 0x01, 0x00, null, null, 0x03, 0x03] as const

/** Takes a connection that begins with a TLS handshake, and frees its slot once that has succeeded. */
export type AcceptTls = (socket: Socket, slot: Slot) => void

export class SharedListener {
  readonly #slots: HandshakeSlots
  readonly #acceptTls: AcceptTls
  readonly #slotOfSocket = new WeakMap<Socket, Slot>()

  constructor({ slots, acceptTls }: { slots: HandshakeSlots; acceptTls: AcceptTls }) {
    this.#slots = slots
    this.#acceptTls = acceptTls
  }

  /** libp2p's TCP transport, with this in front of its listeners. */
  transport(): ReturnType<typeof tcp> {
    return components => {
      const transport = tcp({ dialOpts: { noDelay: true }, listenOpts: { noDelay: true } })(components)
      const createListener = transport.createListener.bind(transport)
      transport.createListener = options => this.#intercept(createListener(options))
      return transport
    }
  }

  /** The slot that an inbound connection of libp2p has had since it arrived. A relayed connection has none. */
  slotOf(connection: object): Slot | undefined {
    return 'socket' in connection && connection.socket instanceof Socket ? this.#slotOfSocket.get(connection.socket) : undefined
  }

  /** @libp2p/tcp has no hook for accepted sockets, so this replaces the handler of its private server. */
  #intercept(listener: Listener): Listener {
    assert('server' in listener && listener.server instanceof Server, 'the listener of @libp2p/tcp has changed')
    const { server } = listener
    const [toLibp2p] = server.listeners('connection')
    assert(toLibp2p !== undefined)
    const sockets = new Set<Socket>()
    server.removeAllListeners('connection').on('connection', socket => {
      sockets.add(socket)
      socket.once('close', () => sockets.delete(socket))
      this.#accept(socket, () => {
        sockets.delete(socket)
        toLibp2p(socket)
        socket.resume()
      })
    })
    // libp2p waits until the server has no connections, and closes only those that it knows.
    const close = listener.close.bind(listener)
    listener.close = (...options) => {
      for (const socket of sockets) socket.destroy()
      return close(...options)
    }
    return listener
  }

  #accept(socket: Socket, toLibp2p: () => void): void {
    socket.on('error', () => {})
    const { remoteAddress, remotePort } = socket
    if (remoteAddress === undefined || remotePort === undefined) return void socket.destroy()
    const slot = this.#takeSlot(socket, addressOf(ipPortToMultiaddr(remoteAddress, remotePort).bytes) ?? '')
    let first = Buffer.alloc(0)
    const look = (bytes: Buffer) => {
      first = Buffer.concat([first, bytes])
      const mayBeTls = clientHello.every((byte, at) => byte === null || at >= first.length || first[at] === byte)
      if (mayBeTls && first.length < clientHello.length) return
      socket.off('data', look).pause().unshift(first)
      if (mayBeTls) this.#acceptTls(socket, slot)
      else toLibp2p()
    }
    socket.on('data', look)
  }

  #takeSlot(socket: Socket, address: string): Slot {
    const taken = this.#slots.take(address, () => socket.destroy())
    const timer = setTimeout(() => socket.destroy(), provingMs).unref()
    const free = () => {
      clearTimeout(timer)
      taken.free()
    }
    const slot = { ...taken, free }
    socket.once('close', free)
    this.#slotOfSocket.set(socket, slot)
    return slot
  }
}
