/**
 * Keeps this peer's Kubo connected to the Kubos of the other members. Without a DHT or mDNS they would not find each other, and no copy
 * could be fetched.
 *
 * `swarm/connect` makes the connections, because only this peer knows the addresses that the members report now. The other Kubos also become
 * peerings, because otherwise Kubo would not ask those with public addresses for blocks.
 */

import { isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { deadline, logFailures, Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { isLoopback } from '../../src/text/address.ts'
import type { KuboIdentity, PeerId } from '../../src/types.ts'
import { type DialingCalls, dial } from './dialing.ts'
import { isRelayed, type Kubo } from './kubo.ts'
import type { Peerings } from './peerings.ts'
import { jittered, retryMinMs } from './retries.ts'

/** Another member, with what it last reported of its Kubo. */
export interface MemberKubo {
  readonly peer: PeerId
  readonly ipfsId: string | null
  readonly ipfsAddresses: readonly string[]
  /** Why that Kubo does not answer. Empty if it does. */
  readonly kuboError: string
}

export interface NeighboursParts {
  readonly kubo: Pick<Kubo, 'connected'> & DialingCalls
  readonly peerings: Pick<Peerings, 'keep'>
  readonly clock: Clock
  readonly log: Log
  /** An address of the Kubo of `peer` that leads there through the links of the peers. */
  readonly addressThroughPeers: (peer: PeerId) => Promise<string>
  /** This peer's Kubo. */
  readonly own: () => KuboIdentity
  readonly others: () => readonly MemberKubo[]
}

interface Neighbour {
  readonly id: string
  member: MemberKubo
  addresses: readonly string[]
  isConnected: boolean
  /** Whether Kubo was asked to keep this connection. */
  isKept: boolean
  isDialled: boolean
  /** The connection leads through the peers, because no dial succeeded. */
  isThroughPeers: boolean
  /** The address of the tunnel, once Kubo was given it. */
  tunnel?: string
  /** Dials since a connection last stayed up for `steadyMs`. */
  dials: number
  /** When the connection was made or lost, or when the member reported a change of its Kubo. */
  changedMs: number
  retryAtMs: number
}

/** Time between two checks of what members report. Changes are acted on at once. */
const tickMs = 1_000
/** Time between two questions to Kubo, which lists all its connections: a public node has hundreds. */
const lookMs = 5_000
/** The same while Kubo does not answer. */
const probeMs = 2_000
/** Every so many looks, Kubo is asked for its peerings instead: it forgets them if it restarts, which may happen between two looks. */
const peeringTurn = 6
/**
 * Kubo closes no connection to a peering, whatever its own limit is. In a larger cluster, each Kubo is a peering of as many others, and is connected to the
 * rest as long as Kubo has room.
 */
const peeringsMax = 128
const endMs = 2_000
/** Parallel dials. Kubo limits its own, and a cluster of hundreds would use them all up. */
const dialsMax = 8
const headStartMs = 2_000
/** After this many failed dials the peers are the way. */
const directDials = 2
/** From this dial on, some 15 s after the first, a relayed connection is closed. Until then Kubo may use it for hole punching. */
const relayedDials = 3
const retryMaxMs = 300_000
/**
 * A connection that breaks sooner counts as a failed dial, because Kubo's connection manager closes connections above
 * `Swarm.ConnMgr.HighWater`.
 */
const steadyMs = 60_000
/** A missing connection is reported only after this time, because a restart of Kubo takes less. */
const missedMs = 60_000
/** The most members named in a report. */
const namedMax = 16

const noAddress = 'that Kubo names no address that can lead to it from here'

export class Neighbours implements AsyncDisposable {
  readonly #parts: NeighboursParts
  readonly #tasks: Tasks
  /** The other Kubos by peer id. Several members may share one. */
  readonly #known = new Map<string, Neighbour>()
  #lookAtMs = 0
  #looks = 0
  #isAnswered = false
  /** Kubo has the peerings that it needs, as far as this peer knows. */
  #isPeered = false
  #hasRefusedPeerings = false

  constructor(parts: NeighboursParts) {
    this.#parts = parts
    this.#tasks = new Tasks(logFailures(parts.log))
  }

  start(): void {
    this.#tasks.supervise('neighbours', stop => this.#run(stop), this.#parts.clock)
  }

  async #run(stop: AbortSignal): Promise<void> {
    for (;;) {
      const hasNews = this.#learn()
      if (this.#known.size > 0 && (hasNews || this.#nowMs >= this.#lookAtMs)) await this.#look(stop)
      // A connection that is made later gets all requests for blocks that are open.
      if (this.#isAnswered && !this.#isPeered) await this.#peer(stop)
      if (this.#isAnswered) this.#dial()
      await this.#parts.clock.sleep(tickMs, { signal: stop })
    }
  }

  /** Members whose Kubos answer, but have had no connection to this one for `missedMs`. */
  get missed(): PeerId[] {
    const nowMs = this.#nowMs
    const missed = [...this.#known.values()].filter(
      ({ isConnected, member, changedMs }) => !isConnected && member.kuboError === '' && nowMs - changedMs >= missedMs
    )
    return missed.slice(0, namedMax).map(({ member }) => member.peer)
  }

  /** Peer ids of the other members' Kubos that were connected to this one at the last check. */
  get connected(): string[] {
    return [...this.#known.values()].filter(({ isConnected }) => isConnected).map(({ id }) => id)
  }

  /** Members whose Kubos are connected to this one only through the peers. */
  get throughPeers(): PeerId[] {
    const found = [...this.#known.values()].filter(({ isConnected, isThroughPeers }) => isConnected && isThroughPeers)
    return found.slice(0, namedMax).map(({ member }) => member.peer)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#tasks[Symbol.asyncDispose]()
    if (this.#isAnswered) await this.#parts.peerings.keep(() => new Set(), { signal: deadline(endMs) }).catch(() => {})
  }

  get #nowMs(): number {
    return this.#parts.clock.monotonicMs()
  }

  /** Reads what the members report. @returns whether a Kubo is new, has changed its addresses, or answers again */
  #learn(): boolean {
    const own = this.#parts.own()
    // As long as our own Kubo is unknown, another member could have the same one.
    if (own.id === null) return false
    const gone = new Set(this.#known.keys())
    let hasNews = false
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
        isKept: false,
        isDialled: false,
        isThroughPeers: false,
        ...this.#afresh(id)
      }
      const isBack = neighbour.member.kuboError !== '' && member.kuboError === ''
      if (known === undefined || isBack || neighbour.addresses.join() !== addresses.join()) {
        hasNews = true
        if (addresses.length === 0) this.#parts.log.info({ peer: member.peer, kubo: id, reason: noAddress }, 'kubos not connected')
        Object.assign(neighbour, this.#afresh(id))
        if (known === undefined) this.#isPeered = false
        this.#known.set(id, neighbour)
      }
      neighbour.member = member
      neighbour.addresses = addresses
    }
    for (const id of gone) this.#known.delete(id)
    if (gone.size > 0) this.#isPeered = false
    return hasNews
  }

  #afresh(id: string): Pick<Neighbour, 'dials' | 'retryAtMs' | 'changedMs'> {
    const nowMs = this.#nowMs
    return { dials: 0, retryAtMs: this.#yields(id) ? nowMs + headStartMs : 0, changedMs: nowMs }
  }

  /** If two Kubos dial each other at the same time, they keep two connections. So the one with the smaller peer id dials first. */
  #yields(id: string): boolean {
    return id < (this.#parts.own().id ?? '')
  }

  async #look(stop: AbortSignal): Promise<void> {
    if (this.#isAnswered && this.#isPeered && ++this.#looks % peeringTurn === 0) {
      this.#isPeered = false
      this.#lookAtMs = this.#nowMs + jittered(lookMs)
      return
    }
    try {
      const connected = await this.#parts.kubo.connected({ signal: stop })
      this.#isAnswered = true
      for (const neighbour of this.#known.values()) this.#see(neighbour, connected.has(neighbour.id))
    } catch {
      stop.throwIfAborted()
      this.#isAnswered = false
      this.#isPeered = false
      // Kubo has not answered. Once it does again, it has no connections, and earlier dials do not count.
      for (const neighbour of this.#known.values()) {
        Object.assign(neighbour, this.#afresh(neighbour.id), { isConnected: false, isKept: false })
      }
    }
    this.#lookAtMs = this.#nowMs + jittered(this.#isAnswered ? lookMs : probeMs)
  }

  async #peer(stop: AbortSignal): Promise<void> {
    const { peerings, log } = this.#parts
    // If this fails, it is the next turn that tries again: without peerings, Kubo still asks nodes on private networks, and those that a DHT names.
    this.#isPeered = true
    try {
      await peerings.keep(() => this.#chosen, { signal: stop })
    } catch (error) {
      stop.throwIfAborted()
      if (this.#hasRefusedPeerings || !isFault(error, 'kubo_error')) return
      this.#hasRefusedPeerings = true
      log.info({ reason: messageOf(error) }, 'kubo takes no peerings')
    }
  }

  /** Those that follow this peer's Kubo if all peer ids are put in a ring. */
  get #chosen(): ReadonlySet<string> {
    const ids = [...this.#known.keys()].sort()
    const own = this.#parts.own().id ?? ''
    return new Set([...ids.filter(id => id > own), ...ids.filter(id => id < own)].slice(0, peeringsMax))
  }

  #see(neighbour: Neighbour, isConnected: boolean): void {
    const nowMs = this.#nowMs
    if (isConnected !== neighbour.isConnected) {
      neighbour.changedMs = nowMs
      // Perhaps Kubo has restarted.
      if (!isConnected) this.#isPeered = false
      if (!isConnected && this.#yields(neighbour.id)) neighbour.retryAtMs = Math.max(neighbour.retryAtMs, nowMs + headStartMs)
    }
    neighbour.isConnected = isConnected
    if (!isConnected) neighbour.isKept = false
    else if (nowMs - neighbour.changedMs >= steadyMs) Object.assign(neighbour, { dials: 0, retryAtMs: 0 })
  }

  #dial(): void {
    const all = [...this.#known.values()]
    const free = dialsMax - all.filter(({ isDialled }) => isDialled).length
    const nowMs = this.#nowMs
    const due = all.filter(
      ({ isKept, isDialled, member, retryAtMs }) => !isKept && !isDialled && member.kuboError === '' && retryAtMs <= nowMs
    )
    // Dial those with the fewest dials first, so that unreachable ones do not delay the others.
    due.sort((a, b) => a.dials - b.dials)
    for (const neighbour of due.slice(0, free)) this.#tasks.run('connect kubos', stop => this.#connect(neighbour, stop))
  }

  /** Dials a Kubo, and if it does not answer, through the peers. @returns whether that was needed */
  async #reach(neighbour: Neighbour, signal: AbortSignal): Promise<boolean> {
    const { id, addresses, member, dials } = neighbour
    const { kubo, addressThroughPeers } = this.#parts
    const options = { replacesRelayed: dials >= relayedDials, signal }
    try {
      if (addresses.length === 0) throw new Error(noAddress)
      const connections = await dial(kubo, id, addresses, options)
      return connections.filter(address => !isRelayed(address)).every(address => address === neighbour.tunnel)
    } catch (error) {
      // The first dial may only have come too early, or the other side is dialling.
      if (dials < directDials || signal.aborted) throw error
      try {
        neighbour.tunnel = await addressThroughPeers(member.peer)
        await dial(kubo, id, [`${neighbour.tunnel}/p2p/${id}`], options)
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
    neighbour.isDialled = true
    neighbour.dials++
    try {
      const isThroughPeers = await this.#reach(neighbour, stop)
      if (!neighbour.isConnected) log[isThroughPeers ? 'info' : 'debug']({ peer: member.peer, kubo: id, isThroughPeers }, 'kubos connected')
      neighbour.isThroughPeers = isThroughPeers
      this.#see(neighbour, true)
      neighbour.isKept = true
    } catch (error) {
      stop.throwIfAborted()
      log.warn({ peer: member.peer, kubo: id, dials: neighbour.dials, reason: messageOf(error) }, 'kubos not connected')
    } finally {
      neighbour.isDialled = false
      neighbour.retryAtMs = this.#nowMs + jittered(Math.min(retryMaxMs, retryMinMs * 2 ** (neighbour.dials - 1)))
    }
  }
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
