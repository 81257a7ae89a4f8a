/**
 * Keeps this peer's Kubo connected to the Kubos of the other members. Without a DHT or mDNS they would not find each other, and no copy
 * could be fetched.
 *
 * `swarm/connect` makes the connections, because only this peer knows the addresses that the members report now. The other Kubos also become
 * peerings, because otherwise Kubo would not ask those with public addresses for blocks.
 */

import { isFault, messageOf } from '../../src/errors.ts'
import { backoffAfter, jittered } from '../../src/runtime/backoff.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { deadline, logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { isLoopback } from '../../src/text/address.ts'
import type { KuboIdentity, PeerId } from '../../src/types.ts'
import { isRelayed, type Swarm } from './swarm.ts'

/** Another member, with what it last reported of its Kubo. */
export interface MemberKubo {
  readonly peer: PeerId
  readonly ipfsId: string | null
  readonly ipfsAddresses: readonly string[]
  readonly isKuboUp: boolean
}

export interface NeighboursParts {
  readonly swarm: Swarm
  /** This peer, which owns the peerings. */
  readonly self: string
  readonly clock: Clock
  readonly log: Log
  /** An address of the Kubo of `peer` that leads there through the links of the peers. */
  readonly addressThroughPeers: (peer: PeerId) => Promise<string>
  /** This peer's Kubo. */
  readonly own: () => KuboIdentity
  readonly others: () => readonly MemberKubo[]
  /** Called when a connection is made or lost, when a handshake fails, and when this peer's Kubo answers again. */
  readonly onChange: () => void
}

interface Neighbour {
  readonly id: string
  member: MemberKubo
  addresses: readonly string[]
  isConnected: boolean
  /** Whether `swarm/connect` has succeeded for this connection, which protects it from Kubo's connection manager. */
  isProtected: boolean
  isDialling: boolean
  /** The connection is a tunnel through the peers, because no direct dial succeeded. */
  isThroughPeers: boolean
  /** The address of the tunnel, once Kubo was given it. */
  tunnel?: string
  /** The addresses of the last direct dial. */
  dialled?: readonly string[]
  hasHandshakeFailed?: boolean
  /** Dials since a connection last stayed up for `steadyMs`. */
  dials: number
  /** Direct dials in a row that have failed. */
  failures: number
  /** When the connection was made or lost, or when the member reported a change of its Kubo. */
  changedMs: number
  retryAtMs: number
}

/** Time between two checks of what members report. Changes are acted on at once. */
const tickMs = 1_000
/** Interval at which Kubo's connections are listed. A public node has hundreds. */
const pollMs = 5_000
/** The same while Kubo does not answer. */
const probeMs = 2_000
/** Every n-th poll checks the peerings instead: Kubo forgets them if it restarts, which may happen between two polls. */
const peeringCheckEvery = 6
/**
 * Kubo closes no connection to a peering, whatever its own limit is. In a larger cluster, each Kubo is a peering of this many others,
 * and is connected to the rest as long as its connection limit allows.
 */
const peeringsMax = 128
const disposeMs = 2_000
/** Parallel dials. Kubo limits its own, and a cluster of hundreds would use them all up. */
const dialsMax = 8
const headStartMs = 2_000
/** After this many failed dials, a tunnel through the peers is tried. */
const directDials = 2
/** From this dial on, some 15 s after the first, a relayed connection is closed. Until then Kubo may use it for hole punching. */
const relayedDials = 3
const retryMinMs = 5_000
const retryMaxMs = 300_000
/**
 * A connection that breaks sooner counts as a failed dial, because Kubo's connection manager closes connections above
 * `Swarm.ConnMgr.HighWater`.
 */
const steadyMs = 60_000
/** A missing connection is reported only after this time, because a restart of Kubo takes less. */
const reportAfterMs = 60_000
/** The most members named in a report. */
const namedMax = 16

const noAddress = 'that Kubo names no address that can lead to it from here'

export class Neighbours implements AsyncDisposable {
  readonly #parts: NeighboursParts
  readonly #tasks: Tasks
  /** The other Kubos by peer id. Several members may share one. */
  readonly #known = new Map<string, Neighbour>()
  #pollAtMs = 0
  #polls = 0
  #isKuboUp = false
  /** Kubo has the peerings that it needs, as far as this peer knows. */
  #isPeered = false
  #hasRefusedPeerings = false

  constructor(parts: NeighboursParts) {
    this.#parts = parts
    this.#tasks = new Tasks(logFailures(parts.log))
  }

  start(): void {
    this.#tasks.spawn(this.#parts.clock, { name: 'neighbours', intervalMs: tickMs, work: signal => this.#tick(signal) })
  }

  async #tick(stop: AbortSignal): Promise<void> {
    const hasChanged = this.#readReports()
    if (this.#known.size > 0 && (hasChanged || this.#nowMs >= this.#pollAtMs)) await this.#poll(stop)
    // A connection that is made later gets all requests for blocks that are open.
    if (this.#isKuboUp && !this.#isPeered) await this.#updatePeerings(stop)
    if (this.#isKuboUp) this.#dial()
  }

  /** Members whose Kubos answer, but have had no connection to this one for `reportAfterMs`. */
  get missed(): PeerId[] {
    const nowMs = this.#nowMs
    const missed = [...this.#known.values()].filter(
      ({ isConnected, member, changedMs }) => !isConnected && member.isKuboUp && nowMs - changedMs >= reportAfterMs
    )
    return missed.slice(0, namedMax).map(({ member }) => member.peer)
  }

  /** Members whose Kubos accepted the last dial, but did not agree on encryption. That is how another `swarm.key` shows. */
  get failedHandshakes(): PeerId[] {
    return [...this.#known.values()].filter(({ hasHandshakeFailed }) => hasHandshakeFailed).map(({ member }) => member.peer)
  }

  /** Peer ids of the other members' Kubos that were connected to this one at the last check. */
  get connected(): string[] {
    return [...this.#known.values()].filter(({ isConnected }) => isConnected).map(({ id }) => id)
  }

  /** Members whose Kubos are connected to this one only through the peers. */
  get throughPeers(): PeerId[] {
    const tunnelled = [...this.#known.values()].filter(({ isConnected, isThroughPeers }) => isConnected && isThroughPeers)
    return tunnelled.slice(0, namedMax).map(({ member }) => member.peer)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#tasks[Symbol.asyncDispose]()
    if (this.#isKuboUp)
      await this.#parts.swarm.setPeerings(this.#parts.self, () => new Set(), { signal: deadline(disposeMs) }).catch(() => {})
  }

  get #nowMs(): number {
    return this.#parts.clock.monotonicMs()
  }

  /** Reads what the members report. @returns whether a Kubo is new, has changed its addresses, or answers again */
  #readReports(): boolean {
    const own = this.#parts.own()
    // As long as our own Kubo is unknown, another member could have the same one.
    if (own.id === null) return false
    const gone = new Set(this.#known.keys())
    let hasChanged = false
    for (const member of this.#parts.others()) {
      const { ipfsId: id } = member
      if (id === null || id === own.id) continue
      const known = this.#known.get(id)
      // An earlier member in the list has the same Kubo.
      if (known !== undefined && !gone.delete(id)) continue
      const addresses = dialable(member, own)
      const neighbour = known ?? {
        id,
        member,
        addresses,
        isConnected: false,
        isProtected: false,
        isDialling: false,
        isThroughPeers: false,
        ...this.#resetDials(id)
      }
      const isBack = !neighbour.member.isKuboUp && member.isKuboUp
      if (known === undefined || isBack || neighbour.addresses.join() !== addresses.join()) {
        hasChanged = true
        if (addresses.length === 0) this.#parts.log.info({ peer: member.peer, kubo: id, reason: noAddress }, 'kubos not connected')
        Object.assign(neighbour, this.#resetDials(id))
        if (known === undefined) this.#isPeered = false
        this.#known.set(id, neighbour)
      }
      neighbour.member = member
      neighbour.addresses = addresses
    }
    for (const id of gone) this.#known.delete(id)
    if (gone.size > 0) this.#isPeered = false
    return hasChanged
  }

  #resetDials(id: string): Pick<Neighbour, 'dials' | 'failures' | 'retryAtMs' | 'changedMs'> {
    const nowMs = this.#nowMs
    return { dials: 0, failures: 0, retryAtMs: this.#dialsSecond(id) ? nowMs + headStartMs : 0, changedMs: nowMs }
  }

  /** If two Kubos dial each other at the same time, they keep two connections. So the one with the smaller peer id dials first. */
  #dialsSecond(id: string): boolean {
    return id < (this.#parts.own().id ?? '')
  }

  async #poll(stop: AbortSignal): Promise<void> {
    if (this.#isKuboUp && this.#isPeered && ++this.#polls % peeringCheckEvery === 0) {
      this.#isPeered = false
      this.#pollAtMs = this.#nowMs + jittered(pollMs)
      return
    }
    try {
      const connected = await this.#parts.swarm.remoteAddresses({ signal: stop })
      if (!this.#isKuboUp) this.#parts.onChange()
      this.#isKuboUp = true
      for (const neighbour of this.#known.values()) {
        const addresses = connected.get(neighbour.id)
        this.#setConnected(neighbour, addresses !== undefined)
        // The Kubos also reconnect by themselves. The far end of a tunnel has another address, and is reported by the other peer.
        if (addresses) neighbour.isThroughPeers = addresses.some(address => address === neighbour.tunnel)
        if (addresses && hasNeedlessTunnel(neighbour, addresses)) await this.#closeTunnel(neighbour, stop)
      }
    } catch {
      stop.throwIfAborted()
      this.#isKuboUp = false
      this.#isPeered = false
      // Kubo has not answered. Once it does again, it has no connections, and earlier dials do not count.
      for (const neighbour of this.#known.values()) {
        Object.assign(neighbour, this.#resetDials(neighbour.id), { isConnected: false, isProtected: false })
      }
    }
    this.#pollAtMs = this.#nowMs + jittered(this.#isKuboUp ? pollMs : probeMs)
  }

  /** After a failure, the next poll tries again. */
  async #closeTunnel(neighbour: Neighbour, signal: AbortSignal): Promise<void> {
    neighbour.isThroughPeers = false
    await this.#parts.swarm.disconnect(`${neighbour.tunnel}/p2p/${neighbour.id}`, { signal }).catch(() => {})
  }

  async #updatePeerings(stop: AbortSignal): Promise<void> {
    const { swarm, self, log } = this.#parts
    // A failure is retried at the next periodic check. Without peerings, Kubo still asks nodes on private networks and those in the DHT.
    this.#isPeered = true
    try {
      await swarm.setPeerings(self, () => this.#peeringIds, { signal: stop })
    } catch (error) {
      stop.throwIfAborted()
      if (this.#hasRefusedPeerings || !isFault(error, 'kubo_error')) return
      this.#hasRefusedPeerings = true
      log.info({ reason: messageOf(error) }, 'kubo takes no peerings')
    }
  }

  /** The successors of this peer's Kubo in the ring of all peer ids. */
  get #peeringIds(): ReadonlySet<string> {
    const ids = [...this.#known.keys()].sort()
    const own = this.#parts.own().id ?? ''
    return new Set([...ids.filter(id => id > own), ...ids.filter(id => id < own)].slice(0, peeringsMax))
  }

  #setConnected(neighbour: Neighbour, isConnected: boolean): void {
    const nowMs = this.#nowMs
    if (isConnected !== neighbour.isConnected) {
      neighbour.changedMs = nowMs
      this.#parts.onChange()
      // Perhaps Kubo has restarted.
      if (!isConnected) this.#isPeered = false
      if (!isConnected && this.#dialsSecond(neighbour.id)) neighbour.retryAtMs = Math.max(neighbour.retryAtMs, nowMs + headStartMs)
    }
    neighbour.isConnected = isConnected
    if (isConnected) neighbour.hasHandshakeFailed = false
    if (!isConnected) neighbour.isProtected = false
    else if (nowMs - neighbour.changedMs >= steadyMs) Object.assign(neighbour, { dials: 0, retryAtMs: 0 })
  }

  #dial(): void {
    const all = [...this.#known.values()]
    const free = dialsMax - all.filter(({ isDialling }) => isDialling).length
    const nowMs = this.#nowMs
    const due = all
      .filter(neighbour => !neighbour.isProtected || hasOutdatedTunnel(neighbour))
      .filter(({ isDialling, member, retryAtMs }) => !isDialling && member.isKuboUp && retryAtMs <= nowMs)
    // Dial those with the fewest dials first, so that unreachable ones do not delay the others.
    due.sort((a, b) => a.dials - b.dials)
    for (const neighbour of due.slice(0, free)) this.#tasks.run('connect kubos', stop => this.#connect(neighbour, stop))
  }

  /** Dials a Kubo directly, and falls back to a tunnel through the peers. @returns whether the connection is a tunnel */
  async #reach(neighbour: Neighbour, signal: AbortSignal): Promise<boolean> {
    const { id, addresses, member, dials } = neighbour
    const { swarm, addressThroughPeers } = this.#parts
    const options = { replacesRelayed: dials >= relayedDials, signal }
    const isOutdated = hasOutdatedTunnel(neighbour)
    neighbour.dialled = addresses
    try {
      // Kubo dials no address of a node to which it is connected.
      if (isOutdated) await swarm.disconnect(`${neighbour.tunnel}/p2p/${id}`, { signal })
      if (addresses.length === 0) throw new Error(noAddress)
      const connections = await swarm.connectDirectly(id, addresses, options)
      neighbour.failures = 0
      return connections.filter(address => !isRelayed(address)).every(address => address === neighbour.tunnel)
    } catch (error) {
      // Kubo's errors differ only in their text. A tunnel says nothing, because it accepts a dial even if no Kubo is behind it.
      neighbour.hasHandshakeFailed = messageOf(error).includes('failed to negotiate security protocol')
      if (neighbour.hasHandshakeFailed) this.#parts.onChange()
      // One failure may be that of a Kubo that restarts. Given the tunnel's address, Kubo could reconnect there by itself, and stay.
      if (++neighbour.failures < directDials || signal.aborted) throw error
      try {
        neighbour.tunnel = await addressThroughPeers(member.peer)
        await swarm.connectDirectly(id, [`${neighbour.tunnel}/p2p/${id}`], options)
        return true
      } catch (tunnelError) {
        throw new Error(`${messageOf(error)}; through the peers: ${messageOf(tunnelError)}`, { cause: error })
      }
    }
  }

  /** Dials a Kubo. If it is already connected, because the other side has dialled, this only marks the connection as one to keep. */
  async #connect(neighbour: Neighbour, stop: AbortSignal): Promise<void> {
    const { log } = this.#parts
    const { id, member } = neighbour
    neighbour.isDialling = true
    neighbour.dials++
    try {
      const isThroughPeers = await this.#reach(neighbour, stop)
      if (!neighbour.isConnected) log[isThroughPeers ? 'info' : 'debug']({ peer: member.peer, kubo: id, isThroughPeers }, 'kubos connected')
      neighbour.isThroughPeers = isThroughPeers
      this.#setConnected(neighbour, true)
      neighbour.isProtected = true
    } catch (error) {
      stop.throwIfAborted()
      log.warn({ peer: member.peer, kubo: id, dials: neighbour.dials, reason: messageOf(error) }, 'kubos not connected')
    } finally {
      neighbour.isDialling = false
      neighbour.retryAtMs = this.#nowMs + jittered(backoffAfter(neighbour.dials, { firstMs: retryMinMs, maxMs: retryMaxMs }))
    }
  }
}

/**
 * Whether the tunnel was made for want of addresses that the Kubo has since left. A restarted pod has a new address, and its peer may answer
 * before it has reported that. A Kubo behind NAT changes only some of its addresses, and keeps its tunnel.
 */
function hasOutdatedTunnel({ isConnected, isThroughPeers, addresses, dialled = [] }: Neighbour): boolean {
  return isConnected && isThroughPeers && addresses.length > 0 && !addresses.some(address => dialled.includes(address))
}

/**
 * Whether there is a direct connection beside the tunnel, as when the other Kubo has dialled at the same moment. It comes from a host of that
 * Kubo, whereas both ends of a tunnel are at the host of this peer.
 */
function hasNeedlessTunnel({ tunnel, addresses }: Neighbour, connections: readonly string[]): boolean {
  if (tunnel === undefined || !connections.includes(tunnel)) return false
  const hostOf = (address: string): string | undefined => address.split('/')[2]
  return connections.map(hostOf).some(host => host !== hostOf(tunnel) && addresses.map(hostOf).includes(host))
}

/**
 * Those addresses of another Kubo at which ours can reach it. A loopback address is used only if both Kubos have nothing else, as with
 * `flotilla up`: otherwise at least one of them has an address that the other can dial. An address that our own Kubo also has, such as the
 * bridge of every Docker host, leads back to ours.
 */
export function dialable({ ipfsId, ipfsAddresses }: MemberKubo, own: Pick<KuboIdentity, 'addresses'>): string[] {
  const suffix = `/p2p/${ipfsId}`
  const ours = new Set(own.addresses.map(address => address.replace(/\/p2p\/[^/]+$/, '')))
  const isLocal = own.addresses.length > 0 && own.addresses.every(isLoopback)
  const foreign = ipfsAddresses.filter(address => address.endsWith(suffix) && !ours.has(address.slice(0, -suffix.length)))
  const remote = foreign.filter(address => !isLoopback(address))
  return remote.length > 0 || !isLocal ? remote : foreign
}
