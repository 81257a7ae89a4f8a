/** The store and the network of a real peer, in memory. */
import type { Duplex } from 'node:stream'
import type { NetworkSettings, PeerNetwork } from '../../cluster/net/network.ts'
import { signaturesOf } from '../../cluster/net/signatures.ts'
import type { Store } from '../../cluster/state/store/store.ts'
import type { PeerIo } from '../../cluster/wiring/settings.ts'
import { ClusterError } from '../../src/errors.ts'
import { parseMultiaddr, parsePeerId } from '../../src/text/codec.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { ModelCarrier } from '../sim-copies/carrier.ts'
import { MemoryNetwork, type MemoryRpc } from './memory-rpc.ts'
import { MemoryDisk } from './memory-store.ts'

/** Peers that share one of these reach each other, whatever their secrets are. Each gets an empty store, unless it restarts. */
export class MemoryIo implements PeerIo {
  readonly #links = new MemoryNetwork()
  readonly #rpcs: MemoryRpc[] = []
  readonly #carriers = new Map<PeerId, { readonly carrier: ModelCarrier; readonly lost: AbortSignal }>()
  readonly #clusterIds = new Map<PeerId, string>()
  #reopened: Store | undefined

  /** In the order in which they were opened. */
  readonly stores: Store[] = []

  readonly openStore: PeerIo['openStore'] = async () => {
    const store = this.#reopened ?? new MemoryDisk().open({ isOver: false })
    if (this.#reopened === undefined) this.stores.push(store)
    this.#reopened = undefined
    return store
  }

  /** Gives `store` to the next peer that starts. */
  reopen(store: Store): void {
    this.#reopened = store
  }

  /** Tells each peer that its links have come up. */
  announceLinks(): void {
    for (const { self, members, connectionListeners } of this.#rpcs)
      for (const { id } of members) if (id !== self) for (const listener of connectionListeners) listener(id, true)
  }

  createNetwork(_parts: unknown, { identity, listen }: NetworkSettings): PeerNetwork {
    const { id } = identity
    const stopped = new AbortController()
    const carrier = new ModelCarrier(id, async peer => this.#carriers.get(peer) ?? Promise.reject(unreachable(peer)))
    this.#carriers.set(id, { carrier, lost: stopped.signal })
    const rpc = this.#links.open(id)
    this.#rpcs.push(rpc)
    return Object.assign(rpc, {
      signatures: signaturesOf(identity),
      carrier: carrier as unknown as PeerNetwork['carrier'], // it carries blocks, and lacks what gateways need to reach each other
      addresses: listen.map(address => parseMultiaddr(`${address}/p2p/${id}`)),
      listened: listen,
      relayed: [],
      foreignPeers: [],
      start: async () => {},
      setClusterId: (clusterId: string) => void this.#clusterIds.set(id, clusterId),
      clusterOf: (peer: PeerId) => this.#clusterIds.get(peer) ?? null,
      useSecrets: () => {},
      refuse: () => {},
      refusalOf: () => undefined,
      resolve: async (address: Multiaddr) => [address],
      dialAny: async (address: Multiaddr) => parsePeerId(address.replace(/.*\/p2p\//, '')),
      serveSockets: async () => new AsyncDisposableStack(),
      openSocket: (peer: PeerId): Promise<Duplex> => Promise.reject(unreachable(peer)),
      [Symbol.asyncDispose]: async () => {
        stopped.abort(unreachable(id))
        this.#links.close(id)
      }
    })
  }
}

function unreachable(peer: PeerId): ClusterError {
  return new ClusterError({ code: 'peer_unreachable', peer }, `${peer} does not answer`)
}
