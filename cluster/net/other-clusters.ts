/** The peers of other clusters that this one has met lately. Both ends of a refused link see the other's hello, so both know. */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'

export interface ForeignPeer {
  readonly peer: PeerId
  readonly clusterId: string
  /** Without a port if only that peer has dialled. */
  readonly address: string
  /** The member of this cluster that was expected there. */
  readonly member?: PeerId | undefined
}

/** Missing members and the targets of discovery are dialled about twice in this time, or more often. */
const keptMs = 45_000
const peersMax = 16

export class OtherClusters {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #log: Pick<Log, 'warn'>
  readonly #met = new Map<PeerId, { readonly foreign: ForeignPeer; readonly atMs: number }>()

  constructor({ clock, log }: { readonly clock: Pick<Clock, 'monotonicMs'>; readonly log: Pick<Log, 'warn'> }) {
    this.#clock = clock
    this.#log = log
  }

  get peers(): readonly ForeignPeer[] {
    for (const [peer, { atMs }] of this.#met) if (this.#clock.monotonicMs() - atMs > keptMs) this.#met.delete(peer)
    return [...this.#met.values()].map(({ foreign }) => foreign)
  }

  /** @param options.isInbound that peer has dialled, so it does not listen at the port in the address */
  note({ peer, clusterId, address: remote }: ForeignPeer, { isInbound }: { readonly isInbound: boolean }): void {
    const { peers } = this
    const known = peers.find(other => other.peer === peer)
    if (known === undefined && peers.length >= peersMax) return
    const address = isInbound ? (known?.address ?? remote.replace(/\/tcp\/\d+/, '')) : remote
    if (!peers.some(other => other.clusterId === clusterId))
      this.#log.warn({ address }, 'another cluster with the same secret is on the network: neither copies the pins of the other')
    this.#met.set(peer, { foreign: { peer, clusterId, address }, atMs: this.#clock.monotonicMs() })
  }

  /** The peer belongs to this cluster now, or to none. */
  forget(peer: PeerId): void {
    this.#met.delete(peer)
  }
}
