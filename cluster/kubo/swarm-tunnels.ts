/**
 * Tunnels between two Kubos that cannot dial each other, over the links of their peers. Kubo dials a port of its own peer, and the other
 * peer connects that to the swarm port of its Kubo:
 *
 * ```
 *   Kubo A --> port of peer A --> link (perhaps through a relay) --> peer B --> swarm port of Kubo B
 * ```
 *
 * The Kubos encrypt and authenticate end to end, so for Bitswap this is an ordinary connection.
 */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { type Duplex, pipeline } from 'node:stream'
import { messageOf } from '../../src/errors.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'

export interface SwarmTunnelsParts {
  /** Opens a stream to another peer, which hands it to its own `accept`. */
  readonly open: (peer: PeerId, options: Abortable) => Promise<Duplex>
  /** Where the RPC of this peer's Kubo listens. `null` for a Unix socket: Kubo is on this machine. */
  readonly rpc: { readonly host: string; readonly port: number } | null
  /** The swarm addresses of this peer's Kubo. */
  readonly swarm: () => readonly string[]
  readonly log: Log
}

/** Name of the streams between the peers. */
export const swarmProtocol = '/flotilla/kubo-swarm'

const connectMs = 3_000
/** Connections through this peer at the same time, in both directions. */
export const socketsMax = 256
/**
 * A tunnel that has carried less than this in this time is closed, so that a direct dial is tried again: it may work by now. Idle Kubos
 * exchange only a few bytes a second.
 */
const idle = { bytes: 1 << 20, ms: 600_000 } as const

export class SwarmTunnels implements AsyncDisposable {
  readonly #parts: SwarmTunnelsParts
  readonly #servers = new Map<PeerId, Promise<Server>>()
  readonly #sockets = new Set<Duplex>()
  readonly #stop = new AbortController()

  constructor(parts: SwarmTunnelsParts) {
    this.#parts = parts
  }

  /** @returns the address at which this peer's Kubo reaches that of `peer`, without `/p2p/<id>` */
  async addressTo(peer: PeerId): Promise<string> {
    this.#stop.signal.throwIfAborted()
    const listening = this.#servers.getOrInsertComputed(peer, () => this.#listen(peer))
    // A failure is not cached: the next call tries again.
    listening.catch(() => this.#servers.delete(peer))
    const { address, port } = (await listening).address() as AddressInfo // a server on TCP
    return `/${address.includes(':') ? 'ip6' : 'ip4'}/${address}/tcp/${port}`
  }

  /** Connects a stream of another peer to the swarm port of this peer's Kubo. */
  accept(stream: Duplex): void {
    const end = () => stream.destroy()
    stream.on('error', () => {})
    if (this.#sockets.size >= socketsMax) return void end()
    this.#reachKubo().then(socket => this.#join(socket, stream), end)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('this peer stops'))
    const servers = await Promise.allSettled(this.#servers.values())
    for (const socket of this.#sockets) socket.destroy()
    for (const one of servers) if (one.status === 'fulfilled') one.value.close()
  }

  async #listen(peer: PeerId): Promise<Server> {
    const host = await this.#localAddress()
    const server = createServer({ noDelay: true }, socket => {
      // Kubo may give up before the other side is reached.
      socket.on('error', () => {})
      if (this.#sockets.size >= socketsMax) return void socket.destroy()
      const signal = deadline(connectMs, this.#stop.signal)
      this.#parts.open(peer, { signal }).then(
        stream => this.#join(socket, stream),
        error => {
          this.#parts.log.debug({ peer, reason: messageOf(error) }, 'kubo tunnel failed')
          socket.destroy()
        }
      )
    })
    server.unref().listen({ host, port: 0 })
    await once(server, 'listening', { signal: this.#stop.signal })
    return server
  }

  /** The address of this machine that Kubo can reach: the source address of a connection to Kubo. */
  async #localAddress(): Promise<string> {
    const { rpc } = this.#parts
    if (rpc === null) return '127.0.0.1'
    const socket = await connected(rpc, this.#stop.signal)
    const { localAddress } = socket
    socket.destroy()
    if (localAddress === undefined) throw new Error('the connection to Kubo was just lost')
    return localAddress.replace(/^::ffff:/, '')
  }

  /** Kubo's announced addresses may be unreachable from here, so the host of its RPC API is tried first, with the same ports. */
  async #reachKubo(): Promise<Socket> {
    const { rpc, swarm } = this.#parts
    const announced = swarm().flatMap(address => {
      const [, host, port] = /^\/ip[46]\/([^/]+)\/tcp\/(\d+)(?:\/p2p\/[^/]+)?$/.exec(address) ?? []
      return host === undefined ? [] : [{ host, port: Number(port) }]
    })
    const ports = [...new Set(announced.map(({ port }) => port))]
    const nearby = ports.map(port => ({ host: rpc?.host ?? '127.0.0.1', port }))
    for (const target of [...nearby, ...announced]) {
      const socket = await connected(target, this.#stop.signal).catch(() => undefined)
      if (socket !== undefined) return socket
    }
    throw new Error('Kubo has no swarm port that this peer reaches')
  }

  #join(socket: Socket, stream: Duplex): void {
    // A side that has closed meanwhile emits no further `close` event.
    if (socket.destroyed || stream.destroyed) {
      socket.destroy()
      stream.destroy()
      return
    }
    for (const one of [socket, stream]) {
      this.#sockets.add(one)
      one.once('close', () => this.#sockets.delete(one))
    }
    // Closing one side closes both: Kubo does not half-close connections.
    const end = () => {
      clearInterval(timer)
      socket.destroy()
      stream.destroy()
    }
    let carried = 0
    const timer = setInterval(() => {
      const now = socket.bytesRead + socket.bytesWritten
      if (now - carried < idle.bytes) end()
      carried = now
    }, idle.ms).unref()
    pipeline(socket, stream, end)
    pipeline(stream, socket, end)
    if (this.#stop.signal.aborted) end()
  }
}

async function connected(target: { readonly host: string; readonly port: number }, signal: AbortSignal): Promise<Socket> {
  const socket = connect({ ...target, noDelay: true })
  try {
    await once(socket, 'connect', { signal: deadline(connectMs, signal) })
    return socket
  } catch (error) {
    socket.on('error', () => {}).destroy()
    throw error
  }
}
