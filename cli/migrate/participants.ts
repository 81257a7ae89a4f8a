/** Finds the peers that take part in a migration. One that is down is among them, because it may have changes that no other has. */
import { join } from 'node:path'
import { invalid } from '../../src/errors.ts'
import { readIfExists } from '../../src/runtime/files.ts'
import { tryPeerId } from '../../src/text/codec.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import type { MigrationState, Participant } from './journal.ts'
import type { Markers } from './markers.ts'

interface ParticipantsSettings {
  readonly state: MigrationState
  /** Addresses of other peers in the configuration. */
  readonly configured: readonly string[]
  /** If it names any, the others cannot change pins, and are left out. */
  readonly trustedPeers: readonly string[]
  /** Names or ids of peers that are gone for good. */
  readonly without: readonly string[]
}

export class Participants {
  readonly #settings: ParticipantsSettings
  /** A peer stays, because ipfs-cluster with CRDT forgets one that has been silent for half a minute. */
  readonly #known = new Map<PeerId, Participant>()

  constructor(settings: ParticipantsSettings) {
    this.#settings = settings
    for (const peer of [{ id: settings.state.self, name: '', addresses: [] }, ...settings.state.peers]) this.#add(peer)
  }

  /** Sorted by id. */
  get all(): readonly Participant[] {
    const { state, trustedPeers, without } = this.#settings
    const takesPart = ({ id, name }: Participant): boolean =>
      id === state.self || (!without.includes(id) && !without.includes(name) && (trustedPeers.length === 0 || trustedPeers.includes(id)))
    return [...this.#known.values()].filter(takesPart).sort((one, other) => (one.id < other.id ? -1 : 1))
  }

  /** Adds the peers that the files of ipfs-cluster name, and those that the daemon knows now. */
  async discover(markers: Markers | undefined): Promise<void> {
    const { state, configured, trustedPeers } = this.#settings
    const hasMembers = state.isBack || state.hasRaft
    for await (const { id, name, addresses } of markers?.client.peers(markers.call) ?? []) this.#add({ id, name, addresses })
    if (state.isBack) return
    if (!hasMembers)
      for (const { peer } of (await markers?.client.alerts(markers.call)) ?? []) this.#add({ id: peer, name: '', addresses: [] })
    const stored = (await readIfExists(join(state.ipfsCluster.folder, 'peerstore')))?.split(/\s+/) ?? []
    for (const text of [...stored, ...configured, ...trustedPeers]) {
      const id = tryPeerId(text.replace(/.*\/(p2p|ipfs)\//, ''))
      if (id === undefined || (hasMembers && markers !== undefined && !this.#known.has(id))) continue
      this.#add({ id, name: '', addresses: text.startsWith('/') ? [text.replace('/ipfs/', '/p2p/') as Multiaddr] : [] })
    }
  }

  /** @throws ClusterError `invalid` if `--without` names this machine's peer */
  requireSelf(name: string): void {
    const { state, without } = this.#settings
    if (without.includes(state.self) || without.includes(name)) throw invalid('--without names the peer of this machine')
  }

  #add({ id, name, addresses }: Participant): void {
    const before = this.#known.get(id)
    const direct = addresses.filter(address => /^\/[^/]+\/[^/]+\/tcp\/\d+\/p2p\/[^/]+$/.test(address))
    this.#known.set(id, { id, name: name || (before?.name ?? ''), addresses: [...new Set([...(before?.addresses ?? []), ...direct])] })
  }
}
