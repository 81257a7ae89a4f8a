/**
 * Connections through a third member, for two members that cannot reach each other: for example two homes behind NAT, and a server that
 * both reach. The relay only forwards bytes. The two ends encrypt them and authenticate each other, as on any other connection.
 *
 * ```
 *   A  -- /flotilla/relay "to B" -->  relay  -- /flotilla/relayed "from A" -->  B
 *      <------- "" or a reason -----
 *      <============ noise, yamux, and the links of the two peers ===========>
 * ```
 */
import type { Connection, Libp2p, Stream, StreamMessageEvent, Upgrader } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { type LengthPrefixedStream, lpStream } from '@libp2p/utils'
import { messageOf } from '../../src/errors.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { parsePeerId } from '../../src/text/codec.ts'
import type { PeerId } from '../../src/types.ts'
import { unreachablePeer } from './link.ts'
import { RelayedConnection, relayIn } from './relayed-connection.ts'

const protocols = { hop: '/flotilla/relay', stop: '/flotilla/relayed' } as const
/** Relays that are tried in one attempt. The next attempt tries others. */
const triedMax = 4
/** Timeout of one relay. It only has to open a stream on an existing connection. */
const hopMs = 1_500
/** Connections that this peer relays at the same time. */
export const circuitsMax = 256
const streamsMax = { maxInboundStreams: 64, maxOutboundStreams: 64 } as const
/** Limit of a handshake message, which is a peer id or the reason for a refusal. */
const lineMax = { maxDataLength: 1_000 } as const

export interface RelayParts {
  readonly node: Libp2p
  readonly upgrader: Upgrader
  readonly log: Log
  readonly isMember: (peer: PeerId) => boolean
  /** Members with a link to this peer. */
  readonly linked: () => readonly PeerId[]
  /** Aborted when this peer stops. */
  readonly signal: AbortSignal
}

interface Circuit {
  readonly ends: readonly PeerId[]
  /** The stream to the target. Closing it also closes the stream from the source. */
  readonly stream: Stream
}

export class Relay {
  readonly #parts: RelayParts
  /** The relay that last led to each peer. It is tried first. */
  readonly #lastRelay = new Map<PeerId, PeerId>()
  /** Counts the attempts, so that each begins with other relays. */
  #attempts = 0
  readonly #circuits = new Set<Circuit>()

  constructor(parts: RelayParts) {
    this.#parts = parts
  }

  /** Connections that this peer relays now. */
  get relayedCount(): number {
    return this.#circuits.size
  }

  /** Call it before the node listens. */
  async serve(): Promise<void> {
    const { node } = this.#parts
    await node.handle(protocols.hop, (stream, connection) => this.#guarded(stream, () => this.#onHop(stream, connection)), streamsMax)
    await node.handle(protocols.stop, (stream, connection) => this.#guarded(stream, () => this.#onStop(stream, connection)), streamsMax)
  }

  /** @throws ClusterError `peer_unreachable` if none of the relays that were tried is connected to `to` */
  async reach(to: PeerId, signal: AbortSignal): Promise<Connection> {
    const reasons: string[] = []
    for (const relay of this.#relaysTo(to)) {
      try {
        const connection = await this.#reachThrough(relay, to, deadline(hopMs, signal))
        this.#lastRelay.set(to, relay)
        return connection
      } catch (error) {
        signal.throwIfAborted()
        reasons.push(messageOf(error))
      }
    }
    throw unreachablePeer(to, reasons[0] ?? 'no other member is connected')
  }

  /** Closes the connections that are relayed for or by a peer that is not a member any more. */
  forget(peer: PeerId): void {
    const reason = new Error('a peer on the way is not a member any more')
    for (const { ends, stream } of this.#circuits) if (ends.includes(peer)) stream.abort(reason)
    for (const connection of this.#parts.node.getConnections()) if (relayIn(connection.remoteAddr) === peer) connection.abort(reason)
  }

  #relaysTo(to: PeerId): readonly PeerId[] {
    const all = this.#parts.linked().filter(peer => peer !== to)
    const known = this.#lastRelay.get(to)
    const at = all.length === 0 ? 0 : (this.#attempts++ * triedMax) % all.length
    const others = [...all.slice(at), ...all.slice(0, at)].filter(peer => peer !== known)
    return [...(known !== undefined && all.includes(known) ? [known] : []), ...others].slice(0, triedMax)
  }

  async #reachThrough(relay: PeerId, to: PeerId, signal: AbortSignal): Promise<Connection> {
    const { node, upgrader } = this.#parts
    // The connection to the relay may itself be relayed, so members in a chain reach each other too.
    const stream = await bestConnection(node, relay)?.newStream(protocols.hop, { signal })
    if (stream === undefined) throw new Error('the connection to the relay was just lost')
    try {
      const lines = lpStream(stream, lineMax)
      await lines.write(Buffer.from(to), { signal })
      const refusal = await lineFrom(lines, signal)
      if (refusal !== '') throw new Error(refusal)
      // The relay is a member, so both ends have proven the secret of the network to it.
      const connection = new RelayedConnection(lines.unwrap(), { relay, to }, 'outbound')
      return await upgrader.upgradeOutbound(connection, { skipProtection: true, signal })
    } catch (error) {
      stream.abort(error as Error) // libp2p throws only Errors
      throw error
    }
  }

  /** This peer is the relay. */
  async #onHop(from: Stream, { remotePeer }: Connection): Promise<void> {
    const { node, isMember } = this.#parts
    const signal = this.#deadline()
    const sourcePeer = parsePeerId(remotePeer.toString())
    const lines = lpStream(from, lineMax)
    const to = parsePeerId(await lineFrom(lines, signal))
    let onward: Stream
    try {
      if (!isMember(sourcePeer) || !isMember(to)) throw new Error('it relays connections between members only')
      if (this.#circuits.size >= circuitsMax) throw new Error('it relays too many connections already')
      const connection = bestConnection(node, to)
      // Only direct connections: two relays could otherwise forward to each other in a loop.
      if (connection === undefined || relayIn(connection.remoteAddr) !== undefined) throw new Error('it is not connected to that peer')
      onward = await connection.newStream(protocols.stop, { signal })
    } catch (error) {
      await lines.write(Buffer.from(messageOf(error).slice(0, lineMax.maxDataLength)), { signal })
      await from.close({ signal })
      return
    }
    const circuit = { ends: [sourcePeer, to], stream: onward }
    this.#circuits.add(circuit)
    onward.addEventListener('close', () => this.#circuits.delete(circuit))
    try {
      const onwards = lpStream(onward, lineMax)
      await onwards.write(Buffer.from(sourcePeer), { signal })
      await lines.write(new Uint8Array(), { signal })
      const [source, target] = [lines.unwrap(), onwards.unwrap()]
      pipe(source, target)
      pipe(target, source)
    } catch (error) {
      onward.abort(error as Error) // libp2p throws only Errors
      throw error
    }
  }

  /** Another member reaches this peer through a relay. */
  async #onStop(stream: Stream, { remotePeer }: Connection): Promise<void> {
    const { isMember, upgrader } = this.#parts
    const relay = parsePeerId(remotePeer.toString())
    if (!isMember(relay)) throw new Error('the relay is not a member')
    const signal = this.#deadline()
    const lines = lpStream(stream, lineMax)
    const to = parsePeerId(await lineFrom(lines, signal))
    await upgrader.upgradeInbound(new RelayedConnection(lines.unwrap(), { relay, to }, 'inbound'), { skipProtection: true, signal })
  }

  #deadline(): AbortSignal {
    return deadline(hopMs, this.#parts.signal)
  }

  #guarded(stream: Stream, serve: () => Promise<void>): void {
    void serve().catch(error => {
      this.#parts.log.debug({ reason: messageOf(error) }, 'connection not relayed')
      stream.abort(error as Error) // libp2p throws only Errors
    })
  }
}

async function lineFrom(lines: LengthPrefixedStream, signal: AbortSignal): Promise<string> {
  return Buffer.from((await lines.read({ signal })).subarray()).toString()
}

/** The connection to use: a direct one if there is one. */
export function bestConnection(node: Libp2p, peer: PeerId): Connection | undefined {
  const open = node.getConnections(peerIdFromString(peer)).filter(({ status }) => status === 'open')
  return open.findLast(({ remoteAddr }) => relayIn(remoteAddr) === undefined) ?? open.at(-1)
}

/** Forwards the bytes of `from` to `to`, with backpressure. */
function pipe(from: Stream, to: Stream): void {
  to.addEventListener('drain', () => {
    if (from.readStatus === 'paused') from.resume()
  })
  from.addEventListener('message', ({ data }: StreamMessageEvent) => {
    if (to.writeStatus !== 'writable') return
    if (!to.send(data) && from.readStatus === 'readable') from.pause()
  })
  from.addEventListener('end', () => void to.close().catch(() => {}))
  from.addEventListener('close', ({ error }) => {
    if (error !== undefined) to.abort(error)
  })
}
