/**
 * Tells the machines on the networks of this one where this peer is, by multicast DNS, and hears where others are. Anybody there can say
 * anything, so what was heard is only an address to try: the handshake of the private network shows who knows the secret.
 */
import { BlockList } from 'node:net'
import { type NetworkInterfaceInfo, networkInterfaces } from 'node:os'
import multicastDns, { type MulticastDNS } from 'multicast-dns'
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import { isLoopback } from '../../src/text/address.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { type Announcement, announcementsIn, isQuestion, service, toRecords } from './announcement.ts'

export interface Neighbour {
  readonly peer: PeerId
  /** Each with `/p2p/<id>`. */
  readonly addresses: readonly Multiaddr[]
  /** The cluster that the peer said it belongs to, or `null`. */
  readonly clusterId: string | null
}

export interface NeighbourhoodParts {
  readonly self: PeerId
  /** Addresses that this peer listens on, without names and wildcards. */
  readonly listened: () => readonly Multiaddr[]
  readonly clusterId: () => string | null
  readonly clock: Clock
  readonly log: Log
}

export interface NeighbourhoodSettings {
  /** How often this peer tells where it is. 0 switches all of it off. */
  readonly intervalMs: number
  /** The addresses that others are told instead of those listened on. */
  readonly announce: readonly Multiaddr[]
}

/** A network that this peer can be reached on. */
interface Place {
  readonly address: string
  readonly port: number
  /** Whether another address is on the same network. */
  readonly has: (address: string) => boolean
}

/** Peers and addresses that are remembered. Further ones are passed over until an older one is out of date. */
const neighboursMax = 128
/** Peers of one host that are remembered, so that one that invents them leaves room for those of others. */
const ofHostMax = 16
const addressesMax = 4
/** An announcement holds for so many intervals, at least ten seconds, and nobody is believed for longer than two minutes. */
const intervalsHeld = 3
const secondsHeld = { least: 10, most: 120 } as const
/** A question is answered once a second at most, however many ask (RFC 6762, 6). */
const restMs = 1_000

/**
 * Multicast leaves by cards with private addresses only. On a public address the neighbours are strangers, and hosting companies take
 * such packets for an attack.
 */
const privateAddresses = new BlockList()
privateAddresses.addSubnet('10.0.0.0', 8)
privateAddresses.addSubnet('172.16.0.0', 12)
privateAddresses.addSubnet('192.168.0.0', 16)
privateAddresses.addSubnet('169.254.0.0', 16)

export class Neighbourhood implements AsyncDisposable {
  readonly #parts: NeighbourhoodParts
  readonly #settings: NeighbourhoodSettings
  readonly #sockets = new Map<string, { readonly socket: MulticastDNS; readonly place: Place; saidMs: number }>()
  readonly #memory = new Memory()
  readonly #resources = new DisposableStack()
  readonly #refused = new Set<string>()

  constructor(parts: NeighbourhoodParts, settings: NeighbourhoodSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  /** Whether there is a network on which peers can find each other. */
  get isOn(): boolean {
    return this.#sockets.size > 0
  }

  /** Peers that were heard lately, without this one. */
  get heard(): readonly Neighbour[] {
    return this.#memory.at(this.#parts.clock.monotonicMs())
  }

  /** Call it once this peer listens. */
  start(): void {
    const { intervalMs } = this.#settings
    if (intervalMs === 0) return
    this.#followCards()
    const again = this.#parts.clock.every(intervalMs, () => {
      this.#followCards()
      this.tell()
    })
    this.#resources.use(again)
  }

  /** Asks all peers on the networks to say where they are. */
  ask(): void {
    for (const { socket } of this.#sockets.values()) socket.query([{ name: service, type: 'PTR' }])
  }

  /** Says where this peer is. Call it when that has changed, or its cluster. */
  tell(): void {
    for (const address of this.#sockets.keys()) void this.#tellAt(address)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#resources.dispose()
    const open = [...this.#sockets]
    await Promise.all(open.map(([address]) => this.#tellAt(address, { isLeaving: true })))
    for (const [address] of open) this.#close(address)
  }

  /** Cards come and go: a cable, a VPN, the bridge of a container. */
  #followCards(): void {
    const places = new Map(placesFor(this.#parts.listened(), this.#settings.announce).map(place => [place.address, place]))
    for (const address of this.#sockets.keys()) if (!places.has(address)) this.#close(address)
    for (const [address, place] of places) if (!this.#sockets.has(address)) this.#open(place)
  }

  #open(place: Place): void {
    const { log } = this.#parts
    const { address } = place
    // Bound to the wildcard: a socket that is bound to the address of a card gets no multicast.
    const socket = multicastDns({ interface: address, bind: '0.0.0.0' })
    this.#sockets.set(address, { socket, place, saidMs: Number.NEGATIVE_INFINITY })
    socket.on('error', error => {
      if (!this.#refused.has(address)) log.warn({ address, reason: messageOf(error) }, 'peers on this network are not looked for')
      this.#refused.add(address)
      this.#close(address)
    })
    // Packets of other programs that cannot be read, and cards that have just gone.
    socket.on('warning', error => log.debug({ address, reason: messageOf(error) }, 'multicast'))
    socket.on('response', (packet, { address: from }) => {
      if (!place.has(from)) return
      const nowMs = this.#parts.clock.monotonicMs()
      for (const announcement of announcementsIn(packet))
        if (announcement.peer !== this.#parts.self) this.#memory.hear(announcement, { from, nowMs })
    })
    socket.on('query', (packet, { address: from }) => {
      const own = this.#sockets.get(address)
      const isRested = own !== undefined && this.#parts.clock.monotonicMs() - own.saidMs >= restMs
      if (isRested && place.has(from) && isQuestion(packet)) void this.#tellAt(address)
    })
    socket.on('ready', () => {
      log.info({ address }, 'peers on this network can find this one')
      void this.#tellAt(address)
      socket.query([{ name: service, type: 'PTR' }])
    })
  }

  #close(address: string): void {
    const own = this.#sockets.get(address)
    this.#sockets.delete(address)
    own?.socket.destroy()
  }

  /** Resolves when the packet has left, or could not. */
  async #tellAt(address: string, { isLeaving = false } = {}): Promise<void> {
    const own = this.#sockets.get(address)
    if (own === undefined) return
    const { self, clusterId, clock } = this.#parts
    own.saidMs = clock.monotonicMs()
    const held = (intervalsHeld * this.#settings.intervalMs) / 1_000
    const seconds = isLeaving ? 0 : Math.min(secondsHeld.most, Math.max(secondsHeld.least, Math.ceil(held)))
    const answers = [...toRecords({ peer: self, port: own.place.port, clusterId: clusterId(), seconds }, address)]
    await new Promise<void>(done => own.socket.respond({ answers }, () => done()))
  }
}

/** What other peers said, as long as it holds. */
export class Memory {
  readonly #heard = new Map<PeerId, { readonly clusterId: string | null; readonly untilMs: ReadonlyMap<Multiaddr, number> }>()

  at(nowMs: number): readonly Neighbour[] {
    return [...this.#heard].flatMap(([peer, { clusterId, untilMs }]) => {
      const addresses = [...untilMs].flatMap(([address, until]) => (until > nowMs ? [address] : []))
      return addresses.length === 0 ? [] : [{ peer, addresses, clusterId }]
    })
  }

  /** @param options.from the host that sent it. Only that is dialled, so nobody can direct this peer elsewhere */
  hear({ peer, port, clusterId, seconds }: Announcement, { from, nowMs }: { readonly from: string; readonly nowMs: number }): void {
    const address = `/ip4/${from}/tcp/${port}/p2p/${peer}` as Multiaddr // both numbers are from the system
    const isThere = (other: Multiaddr) => other.startsWith(`/ip4/${from}/`)
    // A peer has one port at each host.
    const untilMs = new Map([...(this.#heard.get(peer)?.untilMs ?? [])].filter(([other, until]) => !isThere(other) && until > nowMs))
    const ofHost = this.at(nowMs).filter(other => other.peer !== peer && other.addresses.some(isThere))
    if (seconds > 0 && untilMs.size < addressesMax && ofHost.length < ofHostMax)
      untilMs.set(address, nowMs + 1_000 * Math.min(seconds, secondsHeld.most))
    if (untilMs.size === 0) {
      this.#heard.delete(peer)
      return
    }
    if (this.#heard.size >= neighboursMax && !this.#heard.has(peer)) this.#forgetOld(nowMs)
    if (this.#heard.size < neighboursMax || this.#heard.has(peer)) this.#heard.set(peer, { clusterId, untilMs })
  }

  #forgetOld(nowMs: number): void {
    for (const [peer, { untilMs }] of this.#heard) if ([...untilMs.values()].every(until => until <= nowMs)) this.#heard.delete(peer)
  }
}

/**
 * The networks on which this peer may be told of: those where others can reach it. A peer that listens on or announces only loopback
 * addresses has none, so everything that runs on one machine sends nothing.
 */
export function placesFor(
  listened: readonly Multiaddr[],
  announce: readonly Multiaddr[],
  cards: ReturnType<typeof networkInterfaces> = networkInterfaces()
): readonly Place[] {
  if (announce.length > 0 && announce.every(isLoopback)) return []
  const ports = new Map<string, number>()
  for (const address of listened) {
    const [, host, port] = /^\/ip4\/([^/]+)\/tcp\/(\d+)/.exec(address) ?? []
    if (host !== undefined) ports.set(host, Number(port))
  }
  return Object.values(cards)
    .flatMap(addresses => addresses ?? [])
    .flatMap(card => {
      const port = ports.get(card.address)
      if (card.family !== 'IPv4' || card.internal || port === undefined || !privateAddresses.check(card.address)) return []
      return [{ address: card.address, port, has: neighboursOf(card) }]
    })
}

function neighboursOf({ address, netmask }: NetworkInterfaceInfo): (other: string) => boolean {
  const network = new BlockList()
  const bits = netmask.split('.').reduce((sum, byte) => sum + Number(byte).toString(2).replaceAll('0', '').length, 0)
  network.addSubnet(address, bits)
  return other => network.check(other)
}
