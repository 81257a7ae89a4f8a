/**
 * Maintains the link to one peer: over an open connection, or else by dialling, or else relayed through another member. A lost link is
 * reopened with exponential backoff. A relayed link moves to a direct connection as soon as there is one.
 */

import type { Connection, Libp2p, PeerId as Libp2pPeerId } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { ClusterError, messageOf } from '../../src/errors.ts'
import { backoffAfter } from '../../src/runtime/backoff.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { dialPeer } from './dial.ts'
import { type Hello, unreachablePeer } from './link.ts'
import { OutboundLink } from './outbound-link.ts'
import { bestConnection } from './relay.ts'
import { relayIn } from './relayed-connection.ts'

/** The protocols of the two streams of a link. The version of the frames is in the hello. */
export const protocols = { calls: '/flotilla/calls', messages: '/flotilla/messages' } as const

const linkMs = 4_500
/** Additional time for a relayed connection, if there is no direct one. */
const relayMs = 2_000
/** Timeout for opening the streams on an open connection, which takes two round trips. After that the connection counts as dead. */
const streamsMs = 2_000
/**
 * Timeout of the TCP connect, after which the peer is dialled again at once. The operating system would retransmit its SYN only after 1, 3
 * and 7 seconds, and a link should be up about a second after the end of a network failure.
 */
const connectMs = 1_000
/** Times from the beginning of one attempt to the next. */
const retryMinMs = 100
const retryMaxMs = 1_000
/**
 * In a large cluster, the backoff grows by this much for each missing member. Otherwise a dozen absent ones would keep a peer busy, and
 * peers that lost their links under load would add to it until no handshake ends in time. A member that restarts dials by itself.
 */
const backoffPerMissingMs = 1_000
const missingBackoffMsMax = 20_000
/** Time for which a newcomer is expected to dial first. */
const newcomerMs = 3_000
/** A link that broke sooner than this counts as a failure, so two peers that refuse each other back off. */
const stableMs = 1_000
/** Pause between two attempts to reach a peer directly while the link is relayed. */
const directMs = 10_000
/** Ticks for which a replaced link waits for the responses to its calls. */
const retiredTicksMax = 60
/** Ticks after which a link may move to the connection that the other peer uses for its own link. */
const mergeTicks = 20
/** For this time after a failed attempt, calls fail with its reason and do not dial again. */
const failureCacheMs = 250

export interface LinkKeeperParts {
  readonly peer: PeerId
  readonly node: Libp2p
  readonly clock: Clock
  readonly log: Log
  readonly hello: () => Hello
  readonly addresses: () => readonly Multiaddr[]
  /** See `Network.refusalOf`. */
  readonly refusal: () => ClusterError | undefined
  /** Connects through a relay, to a peer that does not answer directly. @throws ClusterError `peer_unreachable` */
  readonly dialThroughRelay: (peer: PeerId, signal: AbortSignal) => Promise<Connection>
  /** How many members have no link, if the cluster is large; otherwise 0. */
  readonly missingMembers: () => number
  readonly onChange: (isUp: boolean) => void
  readonly onHello: (hello: Hello, connection: Connection) => void
  /** Called whenever another identity answers at an address of the peer. */
  readonly onOtherPeer: (other: PeerId) => void
}

export class LinkKeeper {
  readonly #parts: LinkKeeperParts
  /** Kept because the object caches its string form, which is expensive to compute. */
  readonly #peerId: Libp2pPeerId
  readonly #stop = new AbortController()
  #link: OutboundLink | undefined
  /** The connection that carries the link. */
  #connection: Connection | undefined
  /** The member that relays the link. */
  #relay: PeerId | undefined
  /** A different connection, on which the peer sends. */
  #theirConnection: Connection | undefined
  /** The connection that the link has moved away from. It is closed once it has no streams. */
  #oldConnection: Connection | undefined
  /** Ticks since the link was opened, or last tried to move. */
  #ticks = 0
  /** Replaced links, with their remaining ticks. */
  readonly #retired = new Map<OutboundLink, number>()
  #attempt: Promise<OutboundLink> | undefined
  #failure: { readonly error: unknown; readonly atMs: number } | undefined
  #loggedReason = ''
  #otherPeer: PeerId | undefined
  #retryNow = new AbortController()

  constructor(parts: LinkKeeperParts) {
    this.#parts = parts
    this.#peerId = peerIdFromString(parts.peer)
  }

  get link(): OutboundLink | undefined {
    return this.#link
  }

  /** The member that relays the link. `undefined` if the link is direct, or down. */
  get relay(): PeerId | undefined {
    return this.#link && this.#relay
  }

  /** The connection that carries the link. `undefined` if the link is down. */
  get connection(): Connection | undefined {
    return this.#link && this.#connection
  }

  /** The last other identity that has answered at an address of the peer. */
  get otherPeer(): PeerId | undefined {
    return this.#otherPeer
  }

  /** Returns the link, and opens it if there is none. @throws ClusterError with the reason why it cannot be opened; `signal.reason` */
  async ready({ signal }: Abortable): Promise<OutboundLink> {
    if (this.#link !== undefined) return this.#link
    const { clock } = this.#parts
    if (this.#attempt === undefined && this.#failure !== undefined && clock.monotonicMs() - this.#failure.atMs < failureCacheMs)
      throw this.#failure.error
    // The abort of one caller does not stop the attempt, because others may wait for it too.
    return unlessAborted(this.#attemptOnce(), signal)
  }

  /**
   * Keeps the link up, and returns after {@link end}.
   *
   * @param options.isExpected the peer is about to dial this one, so a second connection can be saved
   */
  async maintain({ isExpected = false } = {}): Promise<void> {
    const { clock, log, node, peer } = this.#parts
    let failures = 0
    if (isExpected && bestConnection(node, peer) === undefined) await this.#wait(newcomerMs)
    while (!this.#stop.signal.aborted) {
      const beganMs = clock.monotonicMs()
      try {
        const link = this.#link ?? (await this.#attemptOnce())
        if (this.#relay === undefined) await link.closed
        else await this.#upgradeToDirect(link)
        failures = clock.monotonicMs() - beganMs > stableMs ? 0 : failures + 1
      } catch (error) {
        if (this.#stop.signal.aborted) return
        failures++
        const reason = messageOf(error)
        log[reason === this.#loggedReason ? 'debug' : 'warn']({ peer, reason }, 'peer not reached')
        this.#loggedReason = reason
      }
      if (failures > 0) await this.#backOff(failures, clock.monotonicMs() - beganMs)
    }
  }

  /** Makes the next attempt at once, because there is a connection now, or another address. */
  retryNow(): void {
    if (this.#link === undefined || this.#relay !== undefined) this.#retryNow.abort()
  }

  /** The peer has sent something unprompted. If that came on another connection, it does not prove that this one works. */
  noteActivity(connection: Connection): void {
    if (connection === this.#connection) this.#link?.noteUnprompted()
    else this.#theirConnection = connection
  }

  /** The peer has not answered a ping in time. */
  get isSuspected(): boolean {
    return this.#link?.isSuspected === true
  }

  /** Aborts all connections to a peer that was silent for too many ticks. */
  tick(silentTicksMax: number): void {
    if (this.#link?.tick(silentTicksMax) !== false) return
    // Inbound connections too: they use the same route, and an attempt on a dead one costs seconds. A graceful close would wait for the peer.
    for (const connection of this.#parts.node.getConnections(this.#peerId)) connection.abort(new Error('the peer is silent'))
  }

  /** Closes the link gracefully, and opens no new one. */
  end(reason: string): void {
    this.#stop.abort(unreachablePeer(this.#parts.peer, reason))
    this.#link?.end(reason)
    for (const link of this.#retired.keys()) link.end(reason)
  }

  /** Tries to move a relayed link to a direct connection, until that succeeds or the link is lost. */
  async #upgradeToDirect(link: OutboundLink): Promise<void> {
    const { node, peer, addresses } = this.#parts
    void link.closed.then(() => this.#retryNow.abort())
    while (this.#link === link && !this.#stop.signal.aborted) {
      await this.#wait(directMs)
      if (this.#link !== link || this.#stop.signal.aborted) return
      try {
        const limit = deadline(linkMs, this.#stop.signal)
        const existing = bestConnection(node, peer)
        const isDirect = existing !== undefined && relayIn(existing.remoteAddr) === undefined
        const connection = isDirect ? existing : await dialPeer(node, peer, addresses(), { signal: limit, connectMs })
        const direct = await this.#handshake(connection, this.#parts.hello(), limit)
        if (!this.#replace(link, direct, connection)) return
      } catch {
        // Still not reachable directly. The relayed link stays.
      }
    }
  }

  /** Closes replaced links and connections that are no longer used. Called at every tick. */
  cleanUp(): void {
    for (const [link, ticks] of this.#retired) {
      if (!link.isIdle && ticks > 0) this.#retired.set(link, ticks - 1)
      else {
        this.#retired.delete(link)
        link.end('a direct link has replaced it')
      }
    }
    if (this.#link === undefined || this.#relay !== undefined) return
    if (++this.#ticks >= mergeTicks) this.#moveToTheirConnection(this.#link)
    if (this.#oldConnection?.streams.length === 0) {
      closeSoon(this.#oldConnection)
      this.#oldConnection = undefined
    }
    for (const connection of this.#parts.node.getConnections(this.#peerId)) {
      // Streams between Kubos, and those of links relayed further, end by themselves.
      if (relayIn(connection.remoteAddr) !== undefined && connection.streams.length === 0 && connection.status === 'open')
        closeSoon(connection)
    }
  }

  /**
   * Two peers that dialled each other at the same time have two connections, and would ping on both. The one with the greater id moves its
   * link to the connection of the other.
   */
  #moveToTheirConnection(link: OutboundLink): void {
    const { node, peer, hello } = this.#parts
    const [theirs, left] = [this.#theirConnection, this.#connection]
    this.#theirConnection = undefined
    this.#ticks = 0
    if (theirs?.status !== 'open' || relayIn(theirs.remoteAddr) !== undefined || node.peerId.toString() < peer) return
    this.#handshake(theirs, hello(), deadline(streamsMs, this.#stop.signal)).then(
      joined => {
        if (this.#replace(link, joined, theirs)) this.#oldConnection = left
      },
      () => {} // the link stays where it is
    )
  }

  /** Running calls are still answered on the old link. @returns false if that is not the current link any more */
  #replace(link: OutboundLink, next: OutboundLink, connection: Connection): boolean {
    if (this.#link !== link || this.#stop.signal.aborted) {
      next.end('not wanted any more')
      return false
    }
    this.#retired.set(link, retiredTicksMax)
    this.#useLink(next, connection)
    return true
  }

  async #backOff(failures: number, spentMs: number): Promise<void> {
    const longestMs = Math.max(retryMinMs, backoffAfter(failures, { firstMs: retryMinMs, maxMs: retryMaxMs }) - spentMs)
    const { node, peer, missingMembers } = this.#parts
    // The peer may have dialled during the attempt that has failed.
    const isConnected = bestConnection(node, peer) !== undefined
    await this.#wait(longestMs + (isConnected ? 0 : Math.min(missingMembers() * backoffPerMissingMs, missingBackoffMsMax)))
  }

  async #wait(longestMs: number): Promise<void> {
    this.#retryNow = new AbortController()
    const signal = AbortSignal.any([this.#stop.signal, this.#retryNow.signal])
    // With jitter, so that two peers that lost each other do not keep dialling each other at the same moment.
    await this.#parts.clock.sleep(longestMs * (0.5 + Math.random() / 2), { signal }).catch(() => {})
  }

  #attemptOnce(): Promise<OutboundLink> {
    this.#attempt ??= this.#open()
      .then(
        ({ link, connection }) => this.#useLink(link, connection),
        error => {
          this.#failure = { error, atMs: this.#parts.clock.monotonicMs() }
          throw error
        }
      )
      .finally(() => {
        this.#attempt = undefined
      })
    // The callers that wait handle its failure. There may be none.
    this.#attempt.catch(() => {})
    return this.#attempt
  }

  async #open(): Promise<{ readonly link: OutboundLink; readonly connection: Connection }> {
    const { peer, node, hello } = this.#parts
    const signal = deadline(linkMs, this.#stop.signal)
    signal.throwIfAborted()
    const connection = bestConnection(node, peer) ?? (await this.#connect(signal))
    // A refused peer is dialled all the same, because a new connection ends the refusal.
    const refusal = this.#parts.refusal()
    if (refusal !== undefined) throw refusal
    try {
      return { link: await this.#handshake(connection, hello(), deadline(streamsMs, this.#stop.signal)), connection }
    } catch (error) {
      this.#stop.signal.throwIfAborted()
      // A peer that refuses us has answered. After any other failure on an open connection, the next attempt dials a new one.
      const hasAnswered = error instanceof ClusterError && error.code !== 'peer_unreachable'
      if (!hasAnswered && !isUnsupported(error)) connection.abort(error instanceof Error ? error : new Error('no link'))
      if (error instanceof ClusterError) throw error
      throw unreachablePeer(peer, explain(error), error)
    }
  }

  /** @throws ClusterError with the reason why the peer cannot be reached directly, if it cannot be reached through others either */
  async #connect(signal: AbortSignal): Promise<Connection> {
    const { peer, node, addresses, dialThroughRelay } = this.#parts
    const onOtherPeer = (other: PeerId): void => {
      this.#otherPeer = other
      this.#parts.onOtherPeer(other)
    }
    try {
      return await dialPeer(node, peer, addresses(), { signal, connectMs, onOtherPeer })
    } catch (error) {
      this.#stop.signal.throwIfAborted()
      return await dialThroughRelay(peer, deadline(relayMs, this.#stop.signal)).catch(() => {
        throw error
      })
    }
  }

  async #handshake(connection: Connection, hello: Hello, signal: AbortSignal): Promise<OutboundLink> {
    const opening = [protocols.calls, protocols.messages].map(protocol => connection.newStream(protocol, { signal }))
    try {
      const [calls, messages] = await Promise.all(opening)
      if (calls === undefined || messages === undefined) throw new Error('two protocols, two streams')
      const onHello = (theirs: Hello): void => this.#parts.onHello(theirs, connection)
      const link = await OutboundLink.open({ peer: this.#parts.peer, calls, messages, onHello }, hello, signal)
      // A refusal closes only the links that are open, so one that came during this handshake has missed this link.
      const refusal = this.#parts.refusal()
      if (refusal !== undefined) throw refusal
      return link
    } catch (error) {
      for (const one of await Promise.allSettled(opening)) if (one.status === 'fulfilled') one.value.abort(new Error('no link'))
      throw error
    }
  }

  #useLink(link: OutboundLink, connection: Connection): OutboundLink {
    const { peer, log, onChange } = this.#parts
    if (this.#stop.signal.aborted) {
      link.end('not wanted any more')
      throw this.#stop.signal.reason
    }
    const isNew = this.#link === undefined
    this.#link = link
    this.#connection = connection
    this.#ticks = 0
    this.#relay = relayIn(connection.remoteAddr)
    this.#failure = undefined
    this.#loggedReason = ''
    this.#retryNow.abort()
    log.info({ peer, name: link.hello?.name, ...(this.#relay && { through: this.#relay }) }, 'peer linked')
    void link.closed.then(reason => {
      if (this.#link !== link) return
      this.#link = undefined
      log.info({ peer, name: link.hello?.name, reason }, 'peer lost')
      onChange(false)
    })
    if (isNew) onChange(true)
    return link
  }
}

function closeSoon(connection: Connection): void {
  void connection.close().catch(error => connection.abort(error))
}

function isUnsupported(error: unknown): boolean {
  return error instanceof Error && error.name === 'UnsupportedProtocolError'
}

function explain(error: unknown): string {
  if (isUnsupported(error)) return 'it knows the secret, but is not a flotilla peer: it does not speak the peer protocol'
  const isLate = error instanceof Error && (error.name === 'TimeoutError' || error.name === 'AbortError')
  if (isLate) return 'it accepts connections, but does not talk'
  // libp2p also throws events, which hold no reason.
  return error instanceof Error ? `the connection broke (${messageOf(error)})` : 'the connection broke'
}
