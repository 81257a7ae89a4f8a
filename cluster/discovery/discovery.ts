/**
 * Discovery for a peer that belongs to a cluster. It dials missing members at the addresses that they announce, and probes for other clusters
 * with the same secret: operators take such peers for one cluster, but neither cluster copies the pins of the other.
 * The network remembers each refused probe for a while (`net/other-clusters.ts`).
 */

import { isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { clusterProbe } from '../net/endpoint.ts'
import type { Network } from '../net/network.ts'
import type { Mdns } from './mdns.ts'

export interface DiscoveryParts {
  readonly network: Pick<Network, 'self' | 'dialAny' | 'call' | 'resolve' | 'isConnected'>
  readonly nearby: Pick<Mdns, 'neighbours'>
  readonly members: () => readonly PeerId[]
  readonly clusterId: () => string | null
  readonly clock: Clock
  readonly log: Log
}

type ProbeResult = keyof typeof nextProbeMs

const intervalMs = 2_000
const probeMs = 5_000
/** When a target is probed again, by the result: another cluster, nothing to report, or no answer. */
const nextProbeMs = { other: 20_000, nothing: 600_000, silent: 20_000 } as const
/** Addresses of one target that are tried until one answers. */
const triesMax = 4
/** Dials in one interval. */
const dialsMax = 16

export class Discovery {
  readonly worker: Worker = { name: 'discovery', intervalMs, isDelayed: true, work: signal => this.#search(signal) }
  readonly #parts: DiscoveryParts
  readonly #names: readonly Multiaddr[]
  /** When each target is probed again, on the monotonic clock. */
  #dueMs: ReadonlyMap<string, number> = new Map()

  /** @param names addresses of other peers without `/p2p/<id>`, behind which another cluster may be */
  constructor(parts: DiscoveryParts, names: readonly Multiaddr[]) {
    this.#parts = parts
    this.#names = names
  }

  async #search(signal: AbortSignal): Promise<void> {
    await Promise.all([this.#findMembers(signal), this.#findClusters(signal)])
  }

  /** Dialling is enough: the network reopens the link to a member as soon as there is a connection. */
  async #findMembers(signal: AbortSignal): Promise<void> {
    const { network, nearby, members, log } = this.#parts
    const missing = new Set(members().filter(peer => peer !== network.self && !network.isConnected(peer)))
    const addresses = nearby.neighbours.filter(({ peer }) => missing.has(peer)).flatMap(({ addresses }) => addresses)
    const dial = async (address: Multiaddr) => {
      await network.dialAny(address, { signal }).catch(error => log.debug({ address, reason: messageOf(error) }, 'member not found'))
    }
    await Promise.all(addresses.slice(0, dialsMax).map(dial))
  }

  async #findClusters(signal: AbortSignal): Promise<void> {
    const targets = await this.#targets(signal)
    const nowMs = this.#parts.clock.monotonicMs()
    const due = [...targets].filter(([target]) => (this.#dueMs.get(target) ?? 0) <= nowMs).slice(0, dialsMax)
    const probed = await Promise.all(
      due.map(async ([target, addresses]) => [target, nowMs + nextProbeMs[await this.#probeAny(addresses, signal)]] as const)
    )
    this.#dueMs = new Map([...this.#dueMs, ...probed].filter(([target]) => targets.has(target)))
  }

  /** The targets to probe: each other cluster that was announced, with its addresses, and each address that a DNS name resolves to. */
  async #targets(signal: AbortSignal): Promise<ReadonlyMap<string, readonly Multiaddr[]>> {
    const { network, nearby, clusterId } = this.#parts
    const own = clusterId()
    const targets = new Map<string, readonly Multiaddr[]>()
    for (const { clusterId, addresses } of nearby.neighbours)
      if (clusterId !== null && clusterId !== own) targets.set(clusterId, [...(targets.get(clusterId) ?? []), ...addresses])
    // A name that cannot be resolved now is skipped.
    const named = await Promise.all(this.#names.map(name => network.resolve(name, { signal }).catch(() => [])))
    for (const address of named.flat()) targets.set(address, [address])
    return targets
  }

  async #probeAny(addresses: readonly Multiaddr[], signal: AbortSignal): Promise<ProbeResult> {
    for (const address of addresses.slice(0, triesMax)) {
      const result = await this.#probe(address, { signal })
      if (result !== 'silent') return result
    }
    return 'silent'
  }

  async #probe(address: Multiaddr, { signal }: Abortable): Promise<ProbeResult> {
    const { network, members } = this.#parts
    const limit = deadline(probeMs, signal)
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
