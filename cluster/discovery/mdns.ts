/**
 * Announces this peer on its local networks by multicast DNS, and collects the announcements of others. They are not authenticated, so each
 * is only an address to try: the handshake of the private network shows who knows the secret.
 */
import { BlockList } from 'node:net'
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os'
import multicastDns, { type MulticastDNS } from 'multicast-dns'
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import { isLoopback } from '../../src/text/address.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { type Announcement, announcementsIn, isQuery, service, toRecords } from './announcement.ts'

export interface Neighbour {
  readonly peer: PeerId
  /** Each with `/p2p/<id>`. */
  readonly addresses: readonly Multiaddr[]
  /** The cluster that the peer said it belongs to, or `null`. */
  readonly clusterId: string | null
}

export interface MdnsParts {
  readonly self: PeerId
  /** Addresses that this peer listens on, without names and wildcards. */
  readonly listened: () => readonly Multiaddr[]
  readonly clusterId: () => string | null
  readonly clock: Clock
  readonly log: Log
}

export interface MdnsSettings {
  /** How often this peer announces itself. 0 switches multicast DNS off. */
  readonly intervalMs: number
  /** The addresses that are given to other peers instead of those listened on. */
  readonly announce: readonly Multiaddr[]
}

/** A network that this peer can be reached on. */
interface LocalNetwork {
  readonly address: string
  readonly port: number
  /** Whether another address is on the same network. */
  readonly has: (address: string) => boolean
}

/** Peers that are remembered. Further ones are ignored until an older one expires. */
const neighboursMax = 128
/** Peers of one host that are remembered, so that a host that invents peers cannot crowd out the others. */
const perHostMax = 16
const addressesMax = 4
/** The time to live of an announcement: this many intervals, but within the limits below, which also cap those of other peers. */
const ttlIntervals = 3
const ttlSeconds = { min: 10, max: 120 } as const
/** Queries are answered at most once a second (RFC 6762, 6). */
const responseGapMs = 1_000

/** Only interfaces with private addresses send multicast. On a public network, hosting companies take such packets for an attack. */
const privateAddresses = new BlockList()
privateAddresses.addSubnet('10.0.0.0', 8)
privateAddresses.addSubnet('172.16.0.0', 12)
privateAddresses.addSubnet('192.168.0.0', 16)
privateAddresses.addSubnet('169.254.0.0', 16)

export class Mdns implements AsyncDisposable {
  readonly #parts: MdnsParts
  readonly #settings: MdnsSettings
  readonly #sockets = new Map<string, { readonly socket: MulticastDNS; readonly local: LocalNetwork; announcedMs: number }>()
  readonly #cache = new AnnouncementCache()
  readonly #resources = new DisposableStack()
  readonly #refused = new Set<string>()

  constructor(parts: MdnsParts, settings: MdnsSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** Whether there is a network on which peers can find each other. */
  get isActive(): boolean {
    return this.#sockets.size > 0
  }

  /** Peers whose announcements have not expired, without this one. */
  get neighbours(): readonly Neighbour[] {
    return this.#cache.at(this.#parts.clock.monotonicMs())
  }

  /** Call it once this peer listens. */
  start(): void {
    const { intervalMs } = this.#settings
    if (intervalMs === 0) return
    this.#syncInterfaces()
    const again = this.#parts.clock.every(intervalMs, () => {
      this.#syncInterfaces()
      this.announce()
    })
    this.#resources.use(again)
  }

  /** Asks all peers on the networks to announce themselves. */
  query(): void {
    for (const { socket } of this.#sockets.values()) socket.query([{ name: service, type: 'PTR' }])
  }

  /** Announces this peer. Call it when its address or its cluster has changed. */
  announce(): void {
    for (const address of this.#sockets.keys()) void this.#announceOn(address)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#resources.dispose()
    const open = [...this.#sockets]
    await Promise.all(open.map(([address]) => this.#announceOn(address, { isLeaving: true })))
    for (const [address] of open) this.#close(address)
  }

  /** Opens and closes sockets as network interfaces come and go: a cable, a VPN, the bridge of a container. */
  #syncInterfaces(): void {
    const networks = new Map(localNetworks(this.#parts.listened(), this.#settings.announce).map(local => [local.address, local]))
    for (const address of this.#sockets.keys()) if (!networks.has(address)) this.#close(address)
    for (const [address, local] of networks) if (!this.#sockets.has(address)) this.#open(local)
  }

  #open(local: LocalNetwork): void {
    const { log } = this.#parts
    const { address } = local
    // Bound to the wildcard: a socket that is bound to the address of an interface gets no multicast.
    const socket = multicastDns({ interface: address, bind: '0.0.0.0' })
    this.#sockets.set(address, { socket, local, announcedMs: Number.NEGATIVE_INFINITY })
    socket.on('error', error => {
      if (!this.#refused.has(address)) log.warn({ address, reason: messageOf(error) }, 'peers on this network are not looked for')
      this.#refused.add(address)
      this.#close(address)
    })
    // Malformed packets of other programs, and interfaces that have just gone.
    socket.on('warning', error => log.debug({ address, reason: messageOf(error) }, 'multicast'))
    socket.on('response', (packet, { address: from }) => {
      if (!local.has(from)) return
      const nowMs = this.#parts.clock.monotonicMs()
      for (const announcement of announcementsIn(packet))
        if (announcement.peer !== this.#parts.self) this.#cache.add(announcement, { from, nowMs })
    })
    socket.on('query', (packet, { address: from }) => {
      const own = this.#sockets.get(address)
      const mayRespond = own !== undefined && this.#parts.clock.monotonicMs() - own.announcedMs >= responseGapMs
      if (mayRespond && local.has(from) && isQuery(packet)) void this.#announceOn(address)
    })
    socket.on('ready', () => {
      log.info({ address }, 'peers on this network can find this one')
      void this.#announceOn(address)
      socket.query([{ name: service, type: 'PTR' }])
    })
  }

  #close(address: string): void {
    const own = this.#sockets.get(address)
    this.#sockets.delete(address)
    own?.socket.destroy()
  }

  /** Resolves when the packet is sent, or has failed. */
  async #announceOn(address: string, { isLeaving = false } = {}): Promise<void> {
    const own = this.#sockets.get(address)
    if (own === undefined) return
    const { self, clusterId, clock } = this.#parts
    own.announcedMs = clock.monotonicMs()
    const ttl = (ttlIntervals * this.#settings.intervalMs) / 1_000
    const seconds = isLeaving ? 0 : Math.min(ttlSeconds.max, Math.max(ttlSeconds.min, Math.ceil(ttl)))
    const answers = [...toRecords({ peer: self, port: own.local.port, clusterId: clusterId(), seconds }, address)]
    await new Promise<void>(done => own.socket.respond({ answers }, () => done()))
  }
}

/** The announcements of other peers, until they expire. */
export class AnnouncementCache {
  readonly #heard = new Map<PeerId, { readonly clusterId: string | null; readonly untilMs: ReadonlyMap<Multiaddr, number> }>()

  at(nowMs: number): readonly Neighbour[] {
    return [...this.#heard].flatMap(([peer, { clusterId, untilMs }]) => {
      const addresses = [...untilMs].flatMap(([address, until]) => (until > nowMs ? [address] : []))
      return addresses.length === 0 ? [] : [{ peer, addresses, clusterId }]
    })
  }

  /** @param options.from the host that sent it. Only that host is dialled, so an announcement cannot direct this peer elsewhere */
  add({ peer, port, clusterId, seconds }: Announcement, { from, nowMs }: { readonly from: string; readonly nowMs: number }): void {
    const address = `/ip4/${from}/tcp/${port}/p2p/${peer}` as Multiaddr // both numbers are from the system
    const isThere = (other: Multiaddr) => other.startsWith(`/ip4/${from}/`)
    // A peer has one port at each host.
    const untilMs = new Map([...(this.#heard.get(peer)?.untilMs ?? [])].filter(([other, until]) => !isThere(other) && until > nowMs))
    const ofHost = this.at(nowMs).filter(other => other.peer !== peer && other.addresses.some(isThere))
    if (seconds > 0 && untilMs.size < addressesMax && ofHost.length < perHostMax)
      untilMs.set(address, nowMs + 1_000 * Math.min(seconds, ttlSeconds.max))
    if (untilMs.size === 0) {
      this.#heard.delete(peer)
      return
    }
    if (this.#heard.size >= neighboursMax && !this.#heard.has(peer)) this.#dropExpired(nowMs)
    if (this.#heard.size < neighboursMax || this.#heard.has(peer)) this.#heard.set(peer, { clusterId, untilMs })
  }

  #dropExpired(nowMs: number): void {
    for (const [peer, { untilMs }] of this.#heard) if ([...untilMs.values()].every(until => until <= nowMs)) this.#heard.delete(peer)
  }
}

/**
 * The networks on which this peer announces itself: those where others can reach it. A peer that listens on or announces only loopback
 * addresses has none, so a cluster on one machine sends no multicast.
 */
export function localNetworks(
  listened: readonly Multiaddr[],
  announce: readonly Multiaddr[],
  interfaces: ReturnType<typeof networkInterfaces> = networkInterfaces()
): readonly LocalNetwork[] {
  if (announce.length > 0 && announce.every(isLoopback)) return []
  const ports = new Map<string, number>()
  for (const address of listened) {
    const [, host, port] = /^\/ip4\/([^/]+)\/tcp\/(\d+)/.exec(address) ?? []
    if (host !== undefined) ports.set(host, Number(port))
  }
  return Object.values(interfaces)
    .flatMap(addresses => addresses ?? [])
    .flatMap(entry => {
      const port = ports.get(entry.address)
      if (entry.family !== 'IPv4' || entry.internal || port === undefined || !privateAddresses.check(entry.address)) return []
      return [{ address: entry.address, port, has: subnetOf(entry) }]
    })
}

function subnetOf({ address, netmask }: NetworkInterfaceInfo): (other: string) => boolean {
  const network = new BlockList()
  const bits = netmask.split('.').reduce((sum, byte) => sum + Number(byte).toString(2).replaceAll('0', '').length, 0)
  network.addSubnet(address, bits)
  return other => network.check(other)
}
