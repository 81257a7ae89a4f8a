/**
 * Looks around while this peer belongs to a cluster. Members that have moved are found again where they are heard, and other clusters with
 * the same secret are named: people believe that such peers are one cluster, but none copies the pins of the other.
 */

import { isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { clusterProbe } from '../net/endpoint.ts'
import type { Network } from '../net/network.ts'
import type { Neighbourhood } from './neighbourhood.ts'

export interface DiscoveryParts {
  readonly network: Pick<Network, 'self' | 'dialAny' | 'call' | 'behind' | 'isConnected'>
  readonly nearby: Pick<Neighbourhood, 'heard'>
  readonly members: () => readonly PeerId[]
  readonly clusterId: () => string | null
  readonly clock: Clock
  readonly log: Log
}

/** What is known of a place where another cluster may be. */
interface Seen {
  readonly address: Multiaddr
  readonly isOther: boolean
  readonly againMs: number
}

type Found = keyof typeof againMs

const roundMs = 2_000
const askMs = 5_000
/** When a place is looked at again: one with another cluster, one with nothing to name, and one where nobody answered. */
const againMs = { other: 60_000, nothing: 600_000, silent: 20_000 } as const
/** Peers of one place that are asked until one answers. */
const triesMax = 4
/** Dials of one round. */
const atOnceMax = 16

export class Discovery {
  readonly #parts: DiscoveryParts
  readonly #names: readonly Multiaddr[]
  #seen: ReadonlyMap<string, Seen> = new Map()

  /** @param names addresses of other peers without `/p2p/<id>`, behind which another cluster may be */
  constructor(parts: DiscoveryParts, names: readonly Multiaddr[]) {
    this.#parts = parts
    this.#names = names
  }

  /** An address of each other cluster with the secret of this one. */
  get otherClusters(): readonly Multiaddr[] {
    return [...this.#seen.values()].flatMap(({ address, isOther }) => (isOther ? [address] : []))
  }

  async run(signal: AbortSignal): Promise<void> {
    for (;;) {
      await this.#parts.clock.sleep(roundMs, { signal })
      await Promise.all([this.#findMembers(signal), this.#findClusters(signal)])
    }
  }

  /** A new connection has the link to its peer made at once. */
  async #findMembers(signal: AbortSignal): Promise<void> {
    const { network, nearby, members, log } = this.#parts
    const missing = new Set(members().filter(peer => peer !== network.self && !network.isConnected(peer)))
    const found = nearby.heard.filter(({ peer }) => missing.has(peer)).flatMap(({ addresses }) => addresses)
    const dial = async (address: Multiaddr) => {
      await network.dialAny(address, { signal }).catch(error => log.debug({ address, reason: messageOf(error) }, 'member not found'))
    }
    await Promise.all(found.slice(0, atOnceMax).map(dial))
  }

  async #findClusters(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#parts
    const places = await this.#places(signal)
    const nowMs = clock.monotonicMs()
    const due = [...places].filter(([place]) => (this.#seen.get(place)?.againMs ?? 0) <= nowMs).slice(0, atOnceMax)
    const looked = await Promise.all(
      due.map(async ([place, addresses]): Promise<[string, Seen]> => {
        const { found, address } = await this.#lookAt(addresses, signal)
        const isOther = found === 'other'
        if (isOther && !this.#seen.get(place)?.isOther)
          log.warn({ address }, 'another cluster with the same secret is on the network: neither copies the pins of the other')
        return [place, { address, isOther, againMs: nowMs + againMs[found] }]
      })
    )
    this.#seen = new Map([...this.#seen, ...looked].filter(([place]) => places.has(place)))
  }

  /** The addresses of each cluster that was heard of, and each that is behind a name. */
  async #places(signal: AbortSignal): Promise<ReadonlyMap<string, readonly Multiaddr[]>> {
    const { network, nearby, clusterId } = this.#parts
    const own = clusterId()
    const places = new Map<string, readonly Multiaddr[]>()
    for (const { clusterId, addresses } of nearby.heard)
      if (clusterId !== null && clusterId !== own) places.set(clusterId, [...(places.get(clusterId) ?? []), ...addresses])
    // A name that cannot be resolved now leads nowhere.
    const named = await Promise.all(this.#names.map(name => network.behind(name, { signal }).catch(() => [])))
    for (const address of named.flat()) places.set(address, [address])
    return places
  }

  async #lookAt(addresses: readonly Multiaddr[], signal: AbortSignal): Promise<{ readonly found: Found; readonly address: Multiaddr }> {
    const tried = addresses.slice(0, triesMax)
    for (const address of tried) {
      const found = await this.#what(address, { signal })
      if (found !== 'silent') return { found, address }
    }
    return { found: 'silent', address: tried[0] as Multiaddr } // a place has an address at least
  }

  async #what(address: Multiaddr, { signal }: Abortable): Promise<Found> {
    const { network, members } = this.#parts
    const limit = deadline(askMs, signal)
    try {
      const peer = await network.dialAny(address, { signal: limit })
      if (!members().includes(peer)) await clusterProbe.call(network, peer, null, { signal: limit })
      return 'nothing'
    } catch (error) {
      if (isFault(error, 'wrong_cluster')) return 'other'
      const isItself = isFault(error, 'peer_unreachable') && error.fault.peer === network.self
      return isItself || isFault(error, 'refused') || isFault(error, 'not_a_member') ? 'nothing' : 'silent'
    }
  }
}
