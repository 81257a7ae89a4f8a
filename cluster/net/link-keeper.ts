/**
 * Keeps the link to one peer up: over an open connection, or else by dialling, or else through another member. If the link is lost, it is
 * made again, at first soon and then less often. A link through another member moves to a direct connection as soon as there is one.
 */
import type { Connection, Libp2p, PeerId as Libp2pPeerId } from '@libp2p/interface'
import { peerIdFromString } from '@libp2p/peer-id'
import { ClusterError, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { dialPeer } from './dial.ts'
import { type Hello, unreachablePeer } from './link.ts'
import { OutboundLink } from './outbound-link.ts'
import { bestConnection } from './relay.ts'
import { relayIn } from './relayed-connection.ts'

/** The protocols of the two streams of a link. The version of the frames is in the greeting. */
export const protocols = { calls: '/flotilla/calls', messages: '/flotilla/messages' } as const

const linkMs = 4_500
/** Further time for a connection through another member, if there is no direct one. */
const throughOthersMs = 2_000
/** Timeout for opening the streams on an open connection, which takes two round trips. After that the connection counts as dead. */
const streamsMs = 2_000
/**
 * Timeout until the host takes the TCP connection; after that it is dialled again at once. The operating system would repeat its question
 * only after 1, 3 and 7 seconds, and a link should be up about a second after the end of a network failure.
 */
const connectMs = 1_000
/** Times from the beginning of one attempt to the next. */
const retryMinMs = 100
const retryMaxMs = 1_000
/**
 * In a large cluster, attempts wait this much longer for each missing member. Otherwise a dozen absent ones would keep a peer busy, and peers that have lost
 * their links under load would add to it until no handshake ends in time. A member that starts again dials by itself.
 */
const crowdMs = 1_000
const crowdMsMax = 20_000
/** Time for a newcomer to dial first. */
const newcomerMs = 3_000
/** A link that broke sooner than this counts as a failure, so two peers that refuse each other try less and less often. */
const steadyMs = 1_000
/** Pause between two attempts to reach a peer directly while another member passes the link on. */
const directMs = 10_000
/** FailureDetector for which a link that was replaced waits for the answers to its calls. */
const retiredBeatsMax = 60
/** FailureDetector after which a link may move to the connection over which the peer has its own link. */
const joiningBeats = 20
/** For this time after a failed attempt, calls fail with its reason and do not dial again. */
const freshMs = 250

export interface LinkKeeperParts {
  readonly peer: PeerId
  readonly node: Libp2p
  readonly clock: Clock
  readonly log: Log
  readonly hello: () => Hello
  readonly addresses: () => readonly Multiaddr[]
  /** Connects to a peer that does not answer directly. @throws ClusterError `peer_unreachable` */
  readonly reachThroughOthers: (peer: PeerId, signal: AbortSignal) => Promise<Connection>
  /** How many members have no link, if the cluster is large; otherwise 0. */
  readonly crowd: () => number
  readonly onChange: (isUp: boolean) => void
}

export class LinkKeeper {
  readonly #parts: LinkKeeperParts
  /** The same object at every use, because it keeps its text, which is dear to make. */
  readonly #peerId: Libp2pPeerId
  readonly #stop = new AbortController()
  #link: OutboundLink | undefined
  /** What the link goes over. */
  #connection: Connection | undefined
  /** The member that passes the link on. */
  #relay: PeerId | undefined
  /** Another connection, over which the peer speaks. */
  #theirs: Connection | undefined
  /** A connection that the link has left. */
  #left: Connection | undefined
  /** FailureDetector since the link was made, or has last tried to move. */
  #beats = 0
  /** Links that were replaced, with the beats that they have left. */
  readonly #retired = new Map<OutboundLink, number>()
  #attempt: Promise<OutboundLink> | undefined
  #failure: { readonly error: unknown; readonly atMs: number } | undefined
  #shownReason = ''
  #retryNow = new AbortController()

  constructor(parts: LinkKeeperParts) {
    this.#parts = parts
    this.#peerId = peerIdFromString(parts.peer)
  }

  get link(): OutboundLink | undefined {
    return this.#link
  }

  /** The member that passes the link on. `undefined` if the link is direct, or down. */
  get relay(): PeerId | undefined {
    return this.#link && this.#relay
  }

  /**
   * Returns the link, and makes it if there is none.
   *
   * @throws ClusterError with the reason why it cannot be made; `signal.reason` when that is aborted first
   */
  async ready({ signal }: Abortable): Promise<OutboundLink> {
    if (this.#link !== undefined) return this.#link
    const { clock } = this.#parts
    if (this.#attempt === undefined && this.#failure !== undefined && clock.monotonicMs() - this.#failure.atMs < freshMs)
      throw this.#failure.error
    const attempt = this.#try()
    if (signal === undefined) return attempt
    // The abort of one caller does not stop the attempt, because others may wait for it too.
    const { promise, reject } = Promise.withResolvers<never>()
    const abort = () => reject(signal.reason)
    signal.addEventListener('abort', abort, { once: true })
    if (signal.aborted) abort()
    return Promise.race([attempt, promise]).finally(() => signal.removeEventListener('abort', abort))
  }

  /**
   * Keeps the link up, and returns after {@link end}.
   *
   * @param options.isExpected the peer is about to dial this one, so a second connection can be saved
   */
  async keep({ isExpected = false } = {}): Promise<void> {
    const { clock, log, node, peer } = this.#parts
    let failures = 0
    if (isExpected && bestConnection(node, peer) === undefined) await this.#wait(newcomerMs)
    while (!this.#stop.signal.aborted) {
      const beganMs = clock.monotonicMs()
      try {
        const link = this.#link ?? (await this.#try())
        if (this.#relay === undefined) await link.closed
        else await this.#straighten(link)
        failures = clock.monotonicMs() - beganMs > steadyMs ? 0 : failures + 1
      } catch (error) {
        if (this.#stop.signal.aborted) return
        failures++
        const reason = messageOf(error)
        log[reason === this.#shownReason ? 'debug' : 'warn']({ peer, reason }, 'peer not reached')
        this.#shownReason = reason
      }
      if (failures > 0) await this.#pause(failures, clock.monotonicMs() - beganMs)
    }
  }

  /** Makes the next attempt at once, because there is a connection now, or another address. */
  retryNow(): void {
    if (this.#link === undefined || this.#relay !== undefined) this.#retryNow.abort()
  }

  /** The peer has sent something by itself. Over another connection, that does not show that it can be reached over this one. */
  heard(connection: Connection): void {
    if (connection === this.#connection) this.#link?.spokenTo()
    else this.#theirs = connection
  }

  /** The peer is late with a sign of life. */
  get isSilent(): boolean {
    return this.#link?.isSilent === true
  }

  /** Breaks off all connections to a peer that was silent for too many beats. */
  beat(silentBeatsMax: number): void {
    if (this.#link?.beat(silentBeatsMax) !== false) return
    // Including connections that the peer made: they take the same way, and an attempt over a dead one costs seconds. Not closed in good
    // order, because that would wait for the silent peer.
    for (const connection of this.#parts.node.getConnections(this.#peerId)) connection.abort(new Error('the peer is silent'))
  }

  /** Ends the link in good order, and makes no new one. */
  end(reason: string): void {
    this.#stop.abort(unreachablePeer(this.#parts.peer, reason))
    this.#link?.end(reason)
    for (const link of this.#retired.keys()) link.end(reason)
  }

  /** Looks for a direct connection until the link has moved there, or is lost. */
  async #straighten(link: OutboundLink): Promise<void> {
    const { node, peer, addresses, clock } = this.#parts
    void link.closed.then(() => this.#retryNow.abort())
    while (this.#link === link && !this.#stop.signal.aborted) {
      this.#retryNow = new AbortController()
      const signal = AbortSignal.any([this.#stop.signal, this.#retryNow.signal])
      await clock.sleep(directMs * (0.5 + Math.random() / 2), { signal }).catch(() => {})
      if (this.#link !== link || this.#stop.signal.aborted) return
      try {
        const limit = deadline(linkMs, this.#stop.signal)
        const standing = bestConnection(node, peer)
        const isDirect = standing !== undefined && relayIn(standing.remoteAddr) === undefined
        const connection = isDirect ? standing : await dialPeer(node, peer, addresses(), { signal: limit, connectMs })
        const direct = await this.#greet(connection, this.#parts.hello(), limit)
        if (!this.#replace(link, direct, connection)) return
      } catch {
        // Still out of reach. The link that there is goes on.
      }
    }
  }

  /** Ends what a direct link has replaced. Called at intervals. */
  clearAway(): void {
    for (const [link, beats] of this.#retired) {
      if (!link.isIdle && beats > 0) this.#retired.set(link, beats - 1)
      else {
        this.#retired.delete(link)
        link.end('a direct link has taken its place')
      }
    }
    if (this.#link === undefined || this.#relay !== undefined) return
    if (++this.#beats >= joiningBeats) this.#joinTheirs(this.#link)
    if (this.#left?.streams.length === 0) {
      closeSoon(this.#left)
      this.#left = undefined
    }
    for (const connection of this.#parts.node.getConnections(this.#peerId)) {
      // Streams of Kubos, and of links to further members, end by themselves.
      if (relayIn(connection.remoteAddr) !== undefined && connection.streams.length === 0 && connection.status === 'open')
        closeSoon(connection)
    }
  }

  /**
   * Two peers that dialled each other at the same time have two connections, and would ask for signs of life on both. The one with the greater id moves its link
   * to the connection of the other.
   */
  #joinTheirs(link: OutboundLink): void {
    const { node, peer, hello } = this.#parts
    const [theirs, left] = [this.#theirs, this.#connection]
    this.#theirs = undefined
    this.#beats = 0
    if (theirs?.status !== 'open' || relayIn(theirs.remoteAddr) !== undefined || node.peerId.toString() < peer) return
    this.#greet(theirs, hello(), deadline(streamsMs, this.#stop.signal)).then(
      joined => {
        if (this.#replace(link, joined, theirs)) this.#left = left
      },
      () => {} // the link stays where it is
    )
  }

  /** Calls under way are still answered over the old link. @returns false if that is not in use any more */
  #replace(link: OutboundLink, next: OutboundLink, connection: Connection): boolean {
    if (this.#link !== link || this.#stop.signal.aborted) {
      next.end('not wanted any more')
      return false
    }
    this.#retired.set(link, retiredBeatsMax)
    this.#up(next, connection)
    return true
  }

  async #pause(failures: number, spentMs: number): Promise<void> {
    const longestMs = Math.max(retryMinMs, Math.min(retryMaxMs, retryMinMs * 2 ** (failures - 1)) - spentMs)
    const { node, peer, crowd } = this.#parts
    // The peer may have dialled during the attempt that has failed.
    const isThere = bestConnection(node, peer) !== undefined
    await this.#wait(longestMs + (isThere ? 0 : Math.min(crowd() * crowdMs, crowdMsMax)))
  }

  async #wait(longestMs: number): Promise<void> {
    this.#retryNow = new AbortController()
    const signal = AbortSignal.any([this.#stop.signal, this.#retryNow.signal])
    // With a random share: two peers that lost each other at the same time should not dial each other at the same time for ever.
    await this.#parts.clock.sleep(longestMs * (0.5 + Math.random() / 2), { signal }).catch(() => {})
  }

  #try(): Promise<OutboundLink> {
    this.#attempt ??= this.#open()
      .then(
        ({ link, connection }) => this.#up(link, connection),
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
    try {
      return { link: await this.#greet(connection, hello(), deadline(streamsMs, this.#stop.signal)), connection }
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
    const { peer, node, addresses, reachThroughOthers } = this.#parts
    try {
      return await dialPeer(node, peer, addresses(), { signal, connectMs })
    } catch (error) {
      this.#stop.signal.throwIfAborted()
      return await reachThroughOthers(peer, deadline(throughOthersMs, this.#stop.signal)).catch(() => {
        throw error
      })
    }
  }

  async #greet(connection: Connection, hello: Hello, signal: AbortSignal): Promise<OutboundLink> {
    const opening = [protocols.calls, protocols.messages].map(protocol => connection.newStream(protocol, { signal }))
    try {
      const [calls, messages] = await Promise.all(opening)
      if (calls === undefined || messages === undefined) throw new Error('two protocols, two streams')
      return await OutboundLink.open({ peer: this.#parts.peer, calls, messages }, hello, signal)
    } catch (error) {
      for (const one of await Promise.allSettled(opening)) if (one.status === 'fulfilled') one.value.abort(new Error('no link'))
      throw error
    }
  }

  #up(link: OutboundLink, connection: Connection): OutboundLink {
    const { peer, log, onChange } = this.#parts
    if (this.#stop.signal.aborted) {
      link.end('not wanted any more')
      throw this.#stop.signal.reason
    }
    const isNew = this.#link === undefined
    this.#link = link
    this.#connection = connection
    this.#beats = 0
    this.#relay = relayIn(connection.remoteAddr)
    this.#failure = undefined
    this.#shownReason = ''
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
  if (isUnsupported(error)) return 'it knows the secret, but is no flotilla peer: it does not speak the peer protocol'
  const isLate = error instanceof Error && (error.name === 'TimeoutError' || error.name === 'AbortError')
  if (isLate) return 'it accepts connections, but does not talk'
  // libp2p also throws events, which hold no reason.
  return error instanceof Error ? `the connection broke (${messageOf(error)})` : 'the connection broke'
}
