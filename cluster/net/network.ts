/**
 * Calls and messages between peers over libp2p. It maintains a link to every member, and serves inbound links: members may call every
 * method, other peers only the open ones. Without the secret of the network, no peer gets a link.
 */

import assert from 'node:assert/strict'
import type { Duplex } from 'node:stream'
import type { Connection, Stream } from '@libp2p/interface'
import { multiaddr } from '@multiformats/multiaddr'
import { type ClusterError, messageOf, tryParse } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import { Listeners } from '../../src/runtime/listeners.ts'
import type { Log } from '../../src/runtime/log.ts'
import { PacedReader } from '../../src/runtime/paced-reader.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import { parsePeerId } from '../../src/text/codec.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { Carrier } from './carrier.ts'
import { dial, resolveAll } from './dial.ts'
import { FailureDetector, smallClusterMax } from './failure-detector.ts'
import { type Host, type HostSettings, hasId, openHost } from './host.ts'
import { InboundLink, type Services } from './inbound-link.ts'
import { type Hello, isEndpointName, protocolVersion, unreachablePeer } from './link.ts'
import { LinkKeeper, protocols } from './link-keeper.ts'
import { type ForeignPeer, OtherClusters } from './other-clusters.ts'
import { bestConnection, Relay } from './relay.ts'
import type { CallHandler, MessageHandler, Rpc } from './rpc.ts'
import { type Signatures, signaturesOf } from './signatures.ts'
import { addressOf } from './slots.ts'
import { StreamSocket } from './stream-socket.ts'

/** Interval at which addresses without an id are tried while a member is missing. */
const searchMs = 2_000
/** Resolved addresses of one name that are dialled at the same time. */
const searchDialsMax = 64
/** Refused peers whose reason is remembered. */
const refusalsMax = 1_000
/** Streams of each protocol on one connection: one in use, and some that are ending. */
const streamsMax = { maxInboundStreams: 16, maxOutboundStreams: 16 } as const
/** Limits on sockets over streams: per connection, and in total. */
export const socketsMax = { perConnection: 32, total: 256 } as const

export type NetworkSettings = HostSettings & {
  /** The peer's name, for display; at most 1,000 characters. */
  readonly name: string
  /** Further addresses of members, in case those that the cluster knows are out of date. `/p2p/<id>` may be missing. */
  readonly bootstrap: readonly Multiaddr[]
}

interface Member {
  readonly id: PeerId
  readonly addresses: readonly string[]
}

/** What the parts of a peer use of its network. */
export interface PeerNetwork extends Omit<Network, 'carrier' | 'relayedCount'> {
  readonly carrier: Pick<Carrier, 'open' | 'serve'>
}

export class Network implements Rpc, AsyncDisposable {
  readonly signatures: Signatures
  /** Streams for content, beside the links. */
  readonly carrier: Carrier
  readonly #clock: Clock
  readonly #log: Log
  readonly #settings: NetworkSettings
  readonly #tasks: Tasks
  readonly #resources = new DisposableStack()
  readonly #methods = new Map<string, { readonly handler: CallHandler; readonly isOpen: boolean }>()
  readonly #channels = new Map<string, MessageHandler>()
  readonly #listeners = new Listeners<[peer: PeerId, isUp: boolean]>()
  /** Links to members, kept up as long as they are members, and links to other peers, kept until they end. */
  readonly #keepers = new Map<PeerId, LinkKeeper>()
  readonly #inbound = new Map<PeerId, Set<InboundLink>>()
  /** The last reason for which each peer was refused. */
  readonly #refusals = new Map<PeerId, string>()
  /** The members that {@link refuse} has shut out. */
  readonly #shutOut = new Map<PeerId, ClusterError>()
  readonly #otherClusters: OtherClusters
  readonly #services: Services
  #members: ReadonlyMap<PeerId, Member> = new Map()
  /** Hosts of the members, in the form of `addressOf`. */
  #memberHosts: ReadonlySet<string> = new Set()
  #clusterId: string | null = null
  #host: Host | undefined
  #relay: Relay | undefined

  constructor({ clock, log }: { clock: Clock; log: Log }, settings: NetworkSettings) {
    this.#clock = clock
    this.#log = log
    this.#settings = settings
    this.signatures = signaturesOf(settings.identity)
    this.#tasks = new Tasks(logFailures(log))
    this.carrier = this.#resources.use(new Carrier({ rpc: this, clock, addressesOf: peer => this.#directAddressesOf(peer) }))
    this.#otherClusters = new OtherClusters({ clock, log })
    this.#services = {
      hello: () => this.#hello(),
      isMember: peer => this.#members.has(peer),
      method: name => this.#methods.get(name),
      channel: name => this.#channels.get(name),
      refusalOf: peer => this.refusalOf(peer),
      refused: (peer, reason) => this.#refused(peer, reason),
      closed: link => this.#forget(link)
    }
  }

  get self(): PeerId {
    return this.#settings.identity.id
  }

  /** Where this peer can be dialled, each with `/p2p/<id>`; empty before the start. */
  get addresses(): readonly Multiaddr[] {
    return this.#host?.addresses() ?? []
  }

  /** Where this peer listens, without wildcards and `/p2p/<id>`; empty before the start. */
  get listened(): readonly Multiaddr[] {
    return this.#host?.listened() ?? []
  }

  /** @throws ClusterError `cannot_start` if an address cannot be listened on */
  async start(): Promise<void> {
    const accept = (stream: Stream, connection: Connection) => this.#accept(stream, connection)
    this.carrier.start()
    const host = await openHost(this.#settings, {
      log: this.#log,
      prepare: async (node, upgrader) => {
        await node.handle([protocols.calls, protocols.messages], accept, streamsMax)
        const isMember = (peer: PeerId) => this.#members.has(peer)
        const linked = () => [...this.#members.keys()].filter(peer => this.isConnected(peer))
        this.#relay = new Relay({ node, upgrader, log: this.#log, isMember, linked, signal: this.#tasks.signal })
        await this.#relay.serve()
      },
      isMember: address => this.#memberHosts.has(address),
      acceptTls: (socket, slot) => this.carrier.acceptTls(socket, slot)
    })
    const { node } = host
    if (this.#tasks.signal.aborted) {
      await node.stop()
      throw unreachablePeer(null, 'this peer was stopped while it started')
    }
    this.#host = host
    node.addEventListener('connection:open', ({ detail }) => {
      const peer = parsePeerId(detail.remotePeer.toString())
      this.#shutOut.delete(peer)
      this.#keepers.get(peer)?.retryNow()
    })
    const served = () => [...this.#inbound.values()].flatMap(links => [...links])
    this.#resources.use(new FailureDetector(this.#clock, { keepers: () => [...this.#keepers.values()], served }))
    const unnamed = this.#settings.bootstrap.filter(address => !hasId(address))
    if (unnamed.length > 0) this.#tasks.spawn(this.#clock, this.#memberSearch(unnamed))
  }

  /** Sets the cluster that this peer belongs to. Peers of other clusters are refused from now on, and their links end. */
  setClusterId(id: string): void {
    if (this.#clusterId === id) return
    this.#clusterId = id
    for (const { link } of this.#keepers.values()) link?.sendHello(this.#hello())
    for (const links of this.#inbound.values()) for (const link of [...links]) link.checkCluster()
  }

  /**
   * Ends the links with a member in both directions, and opens no others. The connection stays open. The next new connection with that
   * member ends the refusal, because the member may have been restarted with another version.
   */
  refuse(peer: PeerId, refusal: ClusterError): void {
    this.#shutOut.set(peer, refusal)
    this.#refused(peer, refusal.message)
    this.#keepers.get(peer)?.link?.close(refusal.message)
    for (const link of [...(this.#inbound.get(peer) ?? [])]) link.close(refusal.message)
  }

  /** The error with which {@link refuse} has shut the member out, while that lasts. */
  refusalOf(peer: PeerId): ClusterError | undefined {
    return this.#shutOut.get(peer)
  }

  /**
   * Changes the secrets of the network: the first is used for dialling, and all are accepted. Links between members stay, even those that
   * were made with another secret. Other peers have to reconnect.
   */
  useSecrets(secrets: readonly Uint8Array[]): void {
    this.#running().useSecrets(secrets, peer => this.#members.has(peer))
  }

  /**
   * Passes streams of another protocol to `accept` as sockets, until the result is disposed of. Members may open them or, if `isOpen`, every
   * peer that knows the secret. An open protocol is not served in a network without a secret, because it would be public.
   */
  async serveSockets(
    protocol: string,
    accept: (socket: Duplex) => void,
    { isOpen = false }: { isOpen?: boolean } = {}
  ): Promise<AsyncDisposable> {
    const { node } = this.#running()
    const open = new Set<StreamSocket>()
    const onStream = (stream: Stream, connection: Connection) => {
      if (open.size >= socketsMax.total) return stream.abort(new Error('too many streams are open'))
      if (!isOpen && !this.#members.has(parsePeerId(connection.remotePeer.toString())))
        return stream.abort(new Error('only members may open these'))
      const socket = new StreamSocket(stream, { remoteAddress: /^\/ip[46]\/([^/]+)/.exec(connection.remoteAddr.toString())?.[1] })
      open.add(socket)
      socket.on('error', () => {}).once('close', () => open.delete(socket))
      accept(socket)
    }
    const isServed = !isOpen || this.#settings.secret !== null
    const limits = { maxInboundStreams: socketsMax.perConnection, maxOutboundStreams: socketsMax.perConnection }
    if (isServed) await node.handle(protocol, onStream, limits)
    return {
      async [Symbol.asyncDispose]() {
        if (isServed) await node.unhandle(protocol)
      }
    }
  }

  /**
   * Opens a stream that the other member hands to its `serveSockets`.
   *
   * @throws ClusterError `peer_unreachable`; Error if the member does not serve the protocol
   */
  async openSocket(peer: PeerId, protocol: string, { signal = this.#tasks.signal }: Abortable = {}): Promise<Duplex> {
    const connection = bestConnection(this.#running().node, peer)
    if (connection === undefined) throw unreachablePeer(peer, 'it is not connected')
    return new StreamSocket(await connection.newStream(protocol, { signal }), { remoteAddress: undefined })
  }

  /**
   * Finds out which peer is at an address, which may lack `/p2p/<id>`. That peer can be called afterwards, which is how a newcomer joins.
   *
   * @throws ClusterError `refused` if waiting will not help: another secret, or another peer than the address says; `peer_unreachable`
   *   otherwise, within five seconds; both with the reason in one sentence
   */
  async dialAny(address: Multiaddr, { signal }: Abortable = {}): Promise<PeerId> {
    const stop = signal === undefined ? this.#tasks.signal : AbortSignal.any([this.#tasks.signal, signal])
    const { remotePeer } = await dial(this.#running().node, address, { signal: stop })
    return parsePeerId(remotePeer.toString())
  }

  /** Resolves a DNS address without a peer id, as {@link resolveAll}. */
  resolve(address: Multiaddr, options: Abortable = {}): Promise<readonly Multiaddr[]> {
    return resolveAll(address, options)
  }

  /** The cluster of a peer that was called lately. `null` if it has none, `undefined` if that is not known. */
  clusterOf(peer: PeerId): string | null | undefined {
    return this.#keepers.get(peer)?.link?.hello?.clusterId
  }

  /** The peers of other clusters that have refused a link of this one lately, or were refused. */
  get foreignPeers(): readonly ForeignPeer[] {
    return this.#otherClusters.peers.map(foreign => {
      const member = this.#members.keys().find(id => id === foreign.peer || this.#keepers.get(id)?.otherPeer === foreign.peer)
      return { ...foreign, ...(member && { member }) }
    })
  }

  // ---- Rpc ----

  async call(to: PeerId, method: string, payload: Uint8Array, { signal }: Abortable = {}): Promise<Uint8Array> {
    assert(to !== this.self, 'a peer never calls itself')
    signal?.throwIfAborted()
    const keeper = this.#keepers.get(to) ?? this.#linkToNonMember(to)
    const link = keeper.link ?? (await keeper.ready({ signal }))
    return link.call(method, payload, signal)
  }

  send(to: PeerId, channel: string, payload: Uint8Array): boolean {
    PacedReader.giveWay()
    return this.#keepers.get(to)?.link?.message(channel, payload) ?? false
  }

  handle(method: string, handler: CallHandler, { open = false }: { open?: boolean } = {}): void {
    assert(isEndpointName(method) && !this.#methods.has(method), `method ${method} is no name, or has a handler already`)
    this.#methods.set(method, { handler, isOpen: open })
  }

  receive(channel: string, handler: MessageHandler): void {
    assert(isEndpointName(channel) && !this.#channels.has(channel), `channel ${channel} is no name, or has a handler already`)
    this.#channels.set(channel, (from, payload) => {
      PacedReader.giveWay()
      handler(from, payload)
    })
  }

  isConnected(peer: PeerId): boolean {
    return this.#keepers.get(peer)?.link !== undefined
  }

  /** Members that this peer reaches only through a relay, each with its relay. */
  get relayed(): readonly (readonly [PeerId, PeerId])[] {
    return [...this.#members.keys()].flatMap(peer => {
      const relay = this.#keepers.get(peer)?.relay
      return relay === undefined ? [] : [[peer, relay]]
    })
  }

  /** Connections between other members that this peer relays. */
  get relayedCount(): number {
    return this.#relay?.relayedCount ?? 0
  }

  onConnection(listener: (peer: PeerId, isUp: boolean) => void): Disposable {
    return this.#listeners.add(listener)
  }

  setMembers(members: readonly Member[]): void {
    const before = this.#members
    this.#members = new Map(members.filter(({ id }) => id !== this.self).map(member => [member.id, member]))
    this.#memberHosts = hostsOf([...this.#members.values()])
    for (const id of before.keys()) if (!this.#members.has(id)) this.#drop(id)
    for (const { id, addresses } of this.#members.values()) {
      const known = before.get(id)
      if (known === undefined) this.#maintain(id, { isExpected: before.size >= smallClusterMax })
      else if (known.addresses.join() !== addresses.join()) this.#keepers.get(id)?.retryNow()
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#resources.dispose()
    const tasks = this.#tasks[Symbol.asyncDispose]()
    for (const keeper of this.#keepers.values()) keeper.end('this peer stops')
    for (const links of this.#inbound.values()) for (const link of [...links]) link.end('this peer stops')
    await tasks
    const host = this.#host
    this.#host = undefined
    await host?.node.stop()
  }

  // ---- links to others ----

  #hello(): Hello {
    return { version: protocolVersion, clusterId: this.#clusterId, name: this.#settings.name.slice(0, 1_000) }
  }

  /** Maintains the link to a member. */
  #maintain(peer: PeerId, options: { readonly isExpected: boolean }): void {
    // There may be a link from before the peer was a member. It is reused.
    const keeper = this.#keepers.getOrInsertComputed(peer, () => this.#keeper(peer))
    this.#tasks.run('link', () => keeper.maintain(options))
    if (keeper.link !== undefined) this.#announce(peer, true)
  }

  /** A link to a peer that is not a member, over the open connection and only as long as that lasts. A newcomer joins by it. */
  #linkToNonMember(peer: PeerId): LinkKeeper {
    const keeper = this.#keeper(peer)
    this.#keepers.set(peer, keeper)
    void keeper
      .ready({})
      .then(link => link.closed)
      .catch(() => {})
      .then(() => {
        if (this.#keepers.get(peer) === keeper && !this.#members.has(peer)) this.#keepers.delete(peer)
      })
    return keeper
  }

  #keeper(peer: PeerId): LinkKeeper {
    return new LinkKeeper({
      peer,
      node: this.#running().node,
      clock: this.#clock,
      log: this.#log,
      hello: () => this.#hello(),
      addresses: () => this.#addressesOf(peer),
      refusal: () => this.refusalOf(peer),
      dialThroughRelay: async (peer, signal) => {
        if (this.#relay === undefined || !this.#members.has(peer)) throw unreachablePeer(peer, 'it is not a member')
        return this.#relay.reach(peer, signal)
      },
      missingMembers: () =>
        this.#members.size > smallClusterMax ? [...this.#members.keys()].filter(peer => !this.isConnected(peer)).length : 0,
      onChange: isUp => this.#announce(peer, isUp),
      onHello: (hello, connection) => this.#noteHello(peer, hello, connection),
      onOtherPeer: other => this.#exchangeHellos(other)
    })
  }

  /** Only its hello shows whether the peer at a member's address is a replacement, a newcomer, or part of another cluster. */
  #exchangeHellos(peer: PeerId): void {
    if (!this.#keepers.has(peer) && !this.#tasks.signal.aborted) this.#linkToNonMember(peer)
  }

  #noteHello(peer: PeerId, { clusterId }: Hello, connection: Connection): void {
    if (clusterId === null || this.#clusterId === null || clusterId === this.#clusterId) {
      this.#otherClusters.forget(peer)
      return
    }
    // Only a connection that this peer has dialled shows the port at which the other listens.
    const dialled = this.#host?.node.getConnections(connection.remotePeer).find(({ direction }) => direction === 'outbound')
    this.#otherClusters.note({ peer, clusterId, address: String((dialled ?? connection).remoteAddr) }, { isInbound: dialled === undefined })
  }

  #addressesOf(peer: PeerId): readonly Multiaddr[] {
    const known = (this.#members.get(peer)?.addresses ?? []) as readonly Multiaddr[] // dial.ts checks them
    const more = this.#settings.bootstrap.filter(address => address.endsWith(`/${peer}`))
    return [...new Set([...known, ...more])]
  }

  /** Where the carrier dials a member. If the member has dialled the link, its port is not known from that: only its host is. */
  #directAddressesOf(peer: PeerId): readonly string[] {
    const keeper = this.#members.has(peer) ? this.#keepers.get(peer) : undefined
    if (keeper?.connection === undefined) throw unreachablePeer(peer, 'it is not connected')
    if (keeper.relay !== undefined) throw unreachablePeer(peer, 'it is reached only through a relay, which carries no content')
    const linked = String(keeper.connection.remoteAddr).replace(/\/p2p\/.*/, '')
    if (keeper.connection.direction === 'outbound') return [linked]
    const isSameHost = (address: string) => Number(address.startsWith(linked.replace(/\d+$/, '')))
    return this.#addressesOf(peer).toSorted((a, b) => isSameHost(b) - isSameHost(a))
  }

  #announce(peer: PeerId, isUp: boolean): void {
    if (this.#tasks.signal.aborted || !this.#members.has(peer)) return
    this.#listeners.notify(peer, isUp)
  }

  /** Ends the link to a peer that is not a member any more, and stops serving it. */
  #drop(peer: PeerId): void {
    this.#keepers.get(peer)?.end('it is not a member any more')
    this.#keepers.delete(peer)
    this.#shutOut.delete(peer)
    this.#relay?.forget(peer)
    this.carrier.forget(peer)
    for (const link of [...(this.#inbound.get(peer) ?? [])]) link.end('it is not a member any more')
  }

  /** Dials addresses without an id while a member is missing: it may have moved to one of them. */
  #memberSearch(addresses: readonly Multiaddr[]): Worker {
    let at = 0
    return {
      name: 'seeking members',
      intervalMs: searchMs,
      isDelayed: true,
      work: signal => this.#searchMembers(addresses[at++ % addresses.length], signal)
    }
  }

  async #searchMembers(name: Multiaddr | undefined, signal: AbortSignal): Promise<void> {
    const isMissing = [...this.#members.keys()].some(peer => !this.isConnected(peer))
    if (!isMissing || name === undefined) return
    const logFailure = (address: Multiaddr) => (error: unknown) => this.#log.debug({ address, reason: messageOf(error) }, 'no peer found')
    // All members may share one DNS name, each with its own IP address.
    const resolved = (await this.resolve(name, { signal }).catch(logFailure(name))) ?? []
    const connections = this.#running().node.getConnections()
    const connected = new Set(connections.map(({ remoteAddr }) => String(remoteAddr).replace(/\/p2p\/.*/, '')))
    const fresh = resolved.filter(address => !connected.has(address)).slice(0, searchDialsMax)
    // The new connection makes the keeper of its peer try again at once.
    await Promise.all(fresh.map(address => this.dialAny(address, { signal }).catch(logFailure(address))))
  }

  #running(): Host {
    if (this.#host === undefined) throw unreachablePeer(null, 'this peer is not on the network')
    return this.#host
  }

  // ---- inbound links ----

  #accept(stream: Stream, connection: Connection): void {
    if (this.#tasks.signal.aborted) {
      stream.abort(new Error('this peer stops'))
      return
    }
    const peer = parsePeerId(connection.remotePeer.toString())
    const links = this.#inbound.getOrInsert(peer, new Set())
    const onActivity = () => this.#keepers.get(peer)?.noteActivity(connection)
    const onHello = (hello: Hello): void => this.#noteHello(peer, hello, connection)
    links.add(new InboundLink({ peer, stream, services: this.#services, log: this.#log, onActivity, onHello }))
  }

  /** Logs a refusal once for each reason, because a refused peer retries every two seconds. */
  #refused(peer: PeerId, reason: string): void {
    this.#log[this.#refusals.get(peer) === reason ? 'debug' : 'warn']({ peer, reason }, 'peer refused')
    if (this.#refusals.size >= refusalsMax) this.#refusals.clear()
    this.#refusals.set(peer, reason)
  }

  #forget(link: InboundLink): void {
    const links = this.#inbound.get(link.peer)
    links?.delete(link)
    if (links?.size === 0) this.#inbound.delete(link.peer)
  }
}

function hostsOf(members: readonly Member[]): ReadonlySet<string> {
  // An invalid address is left out here. Its dial fails with the reason.
  const hostOf = (address: string): string | [] => tryParse(() => addressOf(multiaddr(address).bytes)) ?? []
  return new Set(members.flatMap(({ addresses }) => addresses.flatMap(hostOf)))
}
