/**
 * Byte streams between members, for content. Each has a TCP connection of its own to the port for peers, so it shares no queue with calls
 * and messages, and OpenSSL encrypts it, at a fraction of what libp2p's layers cost.
 *
 * The side that opens a stream gets a ticket by a call: a random key, for one stream and a few seconds. That is the pre-shared key of a
 * TLS 1.3 handshake. So the link decides who may open streams, and a peer that does not know the call is never sent a handshake.
 */

import assert from 'node:assert/strict'
import { constants, randomBytes } from 'node:crypto'
import { addAbortListener } from 'node:events'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { SecureContext, Server, TLSSocket } from 'node:tls'
import { z } from 'zod'
import { ClusterError, isFault, messageOf, refused } from '../../src/errors.ts'
import { readsInto } from '../../src/runtime/chunks.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { Mutexes } from '../../src/runtime/mutexes.ts'
import { socketAddressOf } from '../../src/text/address.ts'
import type { PeerId } from '../../src/types.ts'
import { CarrierStream } from './carrier-stream.ts'
import { addressesMax, firstOf } from './dial.ts'
import { bytes, endpoint, tuple } from './endpoint.ts'
import { unreachablePeer } from './link.ts'
import type { Rpc } from './rpc.ts'
import type { Slot } from './slots.ts'

/** Streams that other members have opened here. A gateway has one for each running request, and keeps some for the next. */
export const carrierStreamsMax = { perPeer: 512, total: 2_048 } as const
/** Streams to one member that are opened at a time. Its listener evicts handshakes if one address has more than 64 (`slots.ts`). */
const openingMax = 32
/** Time for the TCP and TLS handshakes, at all addresses together. */
const dialMs = 3_000
/** Time after which the key of a stream that was not dialled is forgotten. */
const ticketMs = 10_000
/** For this time after a member could not be dialled, its streams fail at once. A new link to it ends that. */
export const unreachableMs = 15_000

/** A pre-shared key works only with the suites that use SHA-256. */
const tlsOptions = { minVersion: 'TLSv1.3', ciphers: 'TLS_AES_128_GCM_SHA256', secureOptions: constants.SSL_OP_NO_TICKET } as const

export const ticketEndpoint = endpoint('carrier/ticket', {
  request: tuple({ service: z.string().max(100) }),
  response: tuple({ id: z.string().max(100), key: bytes }),
  timeoutMs: 8_000
})

interface Ticket {
  readonly id: string
  readonly key: Uint8Array
}

/**
 * Takes a stream that a member is about to dial. What is written to it waits until then; if the member does not come, the stream fails.
 * An error refuses the stream, and reaches the member. `signal` is valid until the promise settles.
 */
export type Accept = (stream: CarrierStream, context: { readonly from: PeerId; readonly signal: AbortSignal }) => void | Promise<void>

export interface CarrierParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle' | 'onConnection'>
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
  /** The multiaddresses at which to dial a member, the best first. @throws ClusterError `peer_unreachable` if there is no direct link */
  readonly addressesOf: (peer: PeerId) => readonly string[]
}

export class Carrier implements Disposable {
  readonly #parts: CarrierParts
  readonly #services = new Map<string, Accept>()
  readonly #inbound = new Set<CarrierStream>()
  readonly #outbound = new Set<CarrierStream>()
  /** Streams that wait to be dialled, by the ids of their tickets. */
  readonly #expected = new Map<string, { readonly key: Uint8Array; readonly stream: CarrierStream; readonly onDialled: () => void }>()
  /** Connections in their handshakes, by both ends. The TLS server does not say which connection it has wrapped. */
  readonly #slots = new Map<string, Slot>()
  readonly #claimedTickets = new WeakMap<TLSSocket, string>()
  readonly #failures = new Map<PeerId, { readonly error: ClusterError; readonly atMs: number }>()
  /** Where and when each member was last reached. */
  readonly #successes = new Map<PeerId, { readonly address: string; readonly atMs: number }>()
  /** `openingMax` for each member, which are taken in turn. */
  readonly #lanes = new Mutexes<string>()
  #openedCount = 0
  #server: Server | undefined
  #clientContext: SecureContext | undefined

  constructor(parts: CarrierParts) {
    this.#parts = parts
  }

  start(): void {
    const { rpc } = this.#parts
    ticketEndpoint.serve(rpc, ({ service }, context) => this.#issueTicket(service, context))
    rpc.onConnection(peer => this.#failures.delete(peer))
  }

  /** Passes the streams that members open for `service` to `accept`, until the result is disposed of. Open streams stay. */
  serve(service: string, accept: Accept): Disposable {
    assert(!this.#services.has(service), `service ${service} is served already`)
    this.#services.set(service, accept)
    return { [Symbol.dispose]: () => this.#services.delete(service) }
  }

  /**
   * Opens a stream to a service of another member. Each direction ends by itself. A stream that breaks, or that the other side destroys,
   * fails with `peer_unreachable`; it never just ends. `signal` aborts only the opening.
   *
   * @throws ClusterError `peer_unreachable` if the member cannot be dialled, or has no carrier; `refused` if it lacks the service;
   *   `overloaded`; the fault with which the service refuses
   */
  async open(peer: PeerId, service: string, { signal }: Abortable = {}): Promise<Duplex> {
    const { clock, addressesOf } = this.#parts
    using _lane = await this.#lanes.lock(`${peer} ${this.#openedCount++ % openingMax}`, { signal })
    const failure = this.#failures.get(peer)
    if (failure !== undefined && clock.monotonicMs() - failure.atMs < unreachableMs) throw failure.error
    const addresses = addressesOf(peer)
    const stream = track(new CarrierStream(peer), this.#outbound)
    try {
      const ticket = await this.#requestTicket(peer, service, signal)
      const socket = await this.#dial(stream, { addresses, ticket, signal })
      if (stream.destroyed) {
        socket.destroy()
        throw stream.errored
      }
      stream.attach(socket)
      return stream
    } catch (error) {
      stream.destroy()
      throw error
    }
  }

  /** Takes a connection from the listener. */
  acceptTls(socket: Socket, slot: Slot): void {
    if (this.#server === undefined) return void socket.destroy()
    const ends = endsOf(socket)
    this.#slots.set(ends, slot)
    socket.once('close', () => this.#slots.get(ends) === slot && this.#slots.delete(ends))
    this.#server.emit('connection', socket)
  }

  /** Breaks the streams of a peer that is not a member any more. */
  forget(peer: PeerId): void {
    this.#failures.delete(peer)
    this.#successes.delete(peer)
    for (const stream of [...this.#inbound, ...this.#outbound])
      if (stream.peer === peer) stream.destroy(unreachablePeer(peer, 'it is not a member any more'))
  }

  [Symbol.dispose](): void {
    this.#services.clear()
    for (const stream of [...this.#inbound, ...this.#outbound]) stream.destroy(unreachablePeer(null, 'this peer stops'))
  }

  // ---- opening ----

  async #requestTicket(peer: PeerId, service: string, signal: AbortSignal | undefined): Promise<Ticket> {
    try {
      return await ticketEndpoint.call(this.#parts.rpc, peer, { service }, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      // A peer that is still starting does not serve the endpoint yet.
      if (isFault(error, 'not_ready')) throw this.#remember(peer, unreachablePeer(peer, 'it is still starting', error))
      throw error instanceof ClusterError ? error : unreachablePeer(peer, messageOf(error), error)
    }
  }

  async #dial(
    stream: CarrierStream,
    { addresses, ticket, signal }: { addresses: readonly string[]; ticket: Ticket } & Abortable
  ): Promise<TLSSocket> {
    const { clock } = this.#parts
    const { peer } = stream
    const last = this.#successes.get(peer)?.address
    const ordered = addresses.toSorted((a, b) => Number(b === last) - Number(a === last)).slice(0, addressesMax)
    using limit = new AbortScope([signal], { ms: dialMs, reason: () => new Error(`no answer within ${dialMs / 1_000} s`) })
    let winner: TLSSocket | undefined
    const attempts = ordered.map(address => async (stop: AbortSignal) => {
      const socket = await this.#connect(address, { stream, ticket, signal: stop })
      winner ??= socket
      if (winner !== socket) socket.destroy()
      return { address, socket }
    })
    const outcome = await firstOf(attempts, limit.signal)
    if ('won' in outcome) {
      this.#successes.set(peer, { address: outcome.won.address, atMs: clock.monotonicMs() })
      return outcome.won.socket
    }
    signal?.throwIfAborted()
    const reasons = new Set(outcome.errors.map(error => (error === undefined ? 'no address of it is known' : messageOf(error))))
    const error = unreachablePeer(peer, `its port for peers cannot be dialled from here: ${[...reasons].join('; ')}`)
    // One lost handshake among successful ones is no reason to give up the member.
    const wasReachedLately = clock.monotonicMs() - (this.#successes.get(peer)?.atMs ?? Number.NEGATIVE_INFINITY) < unreachableMs
    throw wasReachedLately ? error : this.#remember(peer, error)
  }

  async #connect(
    address: string,
    { stream, ticket, signal }: { stream: CarrierStream; ticket: Ticket; signal: AbortSignal }
  ): Promise<TLSSocket> {
    const target = socketAddressOf(address.replace(/\/(p2p|ipfs)\/[^/]+$/, ''))
    // No certificate is trusted: only the key proves who answers. Node checks none if the key was used.
    this.#clientContext ??= tls().createSecureContext({ ...tlsOptions, ca: [] })
    const socket = tls().connect({
      ...{ ...target, onread: readsInto(bytes => stream.receive(bytes)) },
      secureContext: this.#clientContext,
      pskCallback: () => ({ identity: ticket.id, psk: ticket.key }),
      rejectUnauthorized: true,
      checkServerIdentity: () => new Error('it does not know the key')
    })
    using _abort = addAbortListener(signal, () => socket.destroy(signal.reason))
    return await new Promise((resolve, reject) => socket.on('error', reject).once('secureConnect', () => resolve(socket)))
  }

  #remember(peer: PeerId, error: ClusterError): ClusterError {
    this.#failures.set(peer, { error, atMs: this.#parts.clock.monotonicMs() })
    return error
  }

  // ---- serving ----

  async #issueTicket(service: string, { from, signal }: { from: PeerId; signal: AbortSignal }): Promise<Ticket> {
    const accept = this.#services.get(service)
    if (accept === undefined) throw refused(`the peer does not serve ${service} streams: it is still starting, or runs another release`)
    const ofPeer = [...this.#inbound].filter(({ peer }) => peer === from).length
    if (ofPeer >= carrierStreamsMax.perPeer || this.#inbound.size >= carrierStreamsMax.total)
      throw new ClusterError({ code: 'overloaded', retryAfterMs: 1_000 }, 'the peer has too many streams open')
    const stream = track(new CarrierStream(from), this.#inbound)
    try {
      await accept(stream, { from, signal })
      signal.throwIfAborted()
      if (stream.destroyed) throw refused(`the ${service} stream was closed before it began`)
    } catch (error) {
      stream.destroy()
      throw error
    }
    return this.#expect(stream)
  }

  #expect(stream: CarrierStream): Ticket {
    this.#server ??= this.#createServer()
    const ticket = { id: randomBytes(16).toString('hex'), key: randomBytes(32) }
    const waiting = new AbortController()
    const forget = () => {
      this.#expected.delete(ticket.id)
      waiting.abort(null)
    }
    this.#expected.set(ticket.id, { key: ticket.key, stream, onDialled: forget })
    stream.once('close', forget)
    this.#parts.clock.sleep(ticketMs, { signal: waiting.signal }).then(
      () => stream.destroy(unreachablePeer(stream.peer, 'it did not dial the stream that it asked for')),
      () => {}
    )
    return ticket
  }

  /** It does not listen, and has no certificate: without a known key, a handshake fails. */
  #createServer(): Server {
    const pskCallback = (socket: TLSSocket, id: string) => {
      // The id is sent in the clear, so the ticket is used up only when the handshake has proven the key.
      const key = this.#expected.get(id)?.key ?? null
      if (key !== null) this.#claimedTickets.set(socket, id)
      return key
    }
    return tls()
      .createServer({ ...tlsOptions, pskCallback }, socket => {
        const expected = this.#expected.get(this.#claimedTickets.get(socket) ?? '')
        if (expected === undefined || expected.stream.destroyed) return void socket.destroy()
        this.#slots.get(endsOf(socket))?.free()
        expected.onDialled()
        expected.stream.attach(socket)
      })
      .on('tlsClientError', (_error, socket) => socket.destroy())
  }
}

/** Loaded on first use, because many peers never carry content. */
function tls() {
  return process.getBuiltinModule('node:tls')
}

function track(stream: CarrierStream, streams: Set<CarrierStream>): CarrierStream {
  streams.add(stream)
  return stream.once('close', () => streams.delete(stream))
}

function endsOf({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`
}
