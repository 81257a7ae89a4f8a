/**
 * As much of a cluster as a backup and a restore use, with the habits of Kubo that matter to them: it pins only what is whole, a pin that
 * waits is not woken by written blocks, and a collection takes whatever has no pin.
 */

import { precedes } from '../../cli/backup/repository/root-pairs.ts'
import { emptied, type SavedState, savedPages, stateUnder } from '../../src/api/backup.ts'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { blockCid } from '../../src/blocks/cids.ts'
import { linksOf } from '../../src/blocks/links.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Cid, Overview, PeerId, PeerStatus, Pin, PinStatus, Status } from '../../src/types.ts'
import { MemoryBlocks } from './memory-blocks.ts'
import { streamOf } from './stream.ts'

type Call = 'readBlocks' | 'writeBlocks' | 'importPins' | 'statuses' | 'restoreState'

export class ContentCluster {
  readonly peers = ['a', 'b'] as PeerId[]
  readonly pins = new Map<Cid, Pin>()
  /** Pins without a copy count as lost, except these. */
  readonly arriving = new Set<Cid>()
  readonly denied = new Set<Cid>()
  readonly blocks = new MemoryBlocks(cid => this.denied.has(cid))
  /** By `${peer} ${cid}`. */
  readonly copies = new Map<string, Status>()
  readonly read: Cid[] = []
  readonly written: Cid[] = []
  /** Pins that a Kubo has begun without their content. */
  readonly searched: Cid[] = []
  state: SavedState = emptied({ origins: ['cluster'], takenAt: 0, prefix: '' })
  /** Of each Kubo. */
  freeBytes = 1e9
  refusesRules = false
  /** Called before these calls. It may throw. */
  before: (call: Call, peer?: PeerId) => void = () => {}

  readonly api: Pick<
    ClusterApi,
    | Call
    | 'overview'
    | 'saveState'
    | 'exportState'
    | 'allocation'
    | 'findBlocks'
    | 'cancel'
    | 'recover'
    | 'denyRules'
    | 'findPins'
    | 'shortage'
  > = {
    overview: async () => {
      const peers = this.peers.map(id => ({ id, name: id, role: 'follower', kuboError: '', freeBytes: this.freeBytes }))
      return { clusterId: 'cluster', peers } as unknown as Overview // the rest is not read
    },
    saveState: ({ prefix = '' } = {}) => streamOf(savedPages(stateUnder(this.state, prefix))),
    restoreState: async ({ denyRules, lists }, { isTrial = false } = {}) => {
      this.before('restoreState')
      if (isTrial) return denyRules.map(({ cid }) => ({ kind: 'deny_rule', name: cid, status: 'restored', detail: '' }))
      this.state = { ...this.state, lists: [...this.state.lists, ...lists] }
      if (this.refusesRules)
        return denyRules.map(({ cid }) => ({ kind: 'deny_rule', name: cid, status: 'conflict', detail: 'was left out' }))
      for (const { cid } of denyRules) this.denied.add(cid)
      return []
    },
    denyRules: () => streamOf([...this.denied].map(cid => ({ cid, reason: '', createdAt: 0, createdBy: '', state: 'removed', peers: [] }))),
    exportState: async () => ({
      index: 1,
      pins: streamOf(this.#sortedPins())
    }),
    shortage: async () => null,
    findPins: async ({ shortage, cursor = '' } = {}) => {
      const isListed = ({ cid }: Pin) => !this.isPinned(cid) && shortage === (this.arriving.has(cid) ? 'arriving' : 'unreachable')
      const lost = this.#sortedPins().filter(pin => isListed(pin) && (cursor === '' || precedes(cursor as Cid, pin.cid)))
      const pins = lost.slice(0, 2).map(pin => ({ ...pin, size: null, copies: new Map() }))
      return { pins, total: lost.length, isTotalExact: true, next: pins[1]?.cid ?? null }
    },
    allocation: async cid => this.pins.get(cid) ?? Promise.reject(new ClusterError({ code: 'not_pinned', cid }, 'not pinned')),
    importPins: (pins, { isTrial = false } = {}) => this.#import(pins, isTrial),
    statuses: ({ cids = [] } = {}) => {
      this.before('statuses')
      return streamOf(cids.map(cid => this.#statusOf(cid)))
    },
    cancel: async cid => {
      for (const peer of this.#holders(cid))
        if (this.copies.get(`${peer} ${cid}`) === 'pinning') this.copies.set(`${peer} ${cid}`, 'pin_error')
      return this.#statusOf(cid)
    },
    recover: async cid => {
      for (const peer of this.#holders(cid)) if (this.copies.get(`${peer} ${cid}`) === 'pin_error') this.#attempt(peer, cid)
      return this.#statusOf(cid)
    },
    readBlocks: wanted => {
      this.before('readBlocks')
      const items = this.blocks.read(wanted)
      this.read.push(...items.flatMap(item => ('bytes' in item ? item.cid : [])))
      return streamOf(items)
    },
    findBlocks: (cids, { peer } = {}) => streamOf(this.blocks.find(peer as PeerId, cids)),
    writeBlocks: async (blocks, { peer } = {}) => {
      this.before('writeBlocks', peer)
      this.written.push(...blocks.map(({ cid }) => cid))
      return this.blocks.write(peer as PeerId, blocks)
    }
  }

  /** Agrees on a pin, whose holders begin at once. */
  add(pin: Pin): void {
    this.pins.set(pin.cid, pin)
    for (const peer of this.#holders(pin.cid)) this.#attempt(peer, pin.cid)
  }

  collect(): void {
    for (const peer of this.peers) {
      const pinned = [...this.pins.values()].filter(({ cid }) => this.copies.get(`${peer} ${cid}`) === 'pinned')
      const kept = new Set(pinned.flatMap(pin => this.#blocksOf(peer, pin)))
      for (const cid of this.blocks.of(peer).keys()) if (!kept.has(cid)) this.blocks.of(peer).delete(cid)
    }
  }

  isPinned(cid: Cid): boolean {
    return this.peers.some(peer => this.copies.get(`${peer} ${cid}`) === 'pinned')
  }

  #sortedPins(): readonly Pin[] {
    return [...this.pins.values()].sort((one, other) => (precedes(one.cid, other.cid) ? -1 : 1))
  }

  async *#import(pins: AsyncIterable<Pin>, isTrial: boolean) {
    this.before('importPins')
    const fresh = (await Array.fromAsync(pins)).filter(({ cid }) => !this.pins.has(cid))
    if (!isTrial) for (const pin of fresh) this.add(pin)
    yield { pins: fresh.length, added: fresh.length, replaced: 0, unchanged: 0, done: true }
  }

  #attempt(peer: PeerId, cid: Cid): void {
    const isWhole = this.#blocksOf(peer, this.pins.get(cid) as Pin).every(block => this.blocks.of(peer).has(block))
    if (!isWhole) this.searched.push(cid)
    this.copies.set(`${peer} ${cid}`, isWhole ? 'pinned' : 'pinning')
  }

  #blocksOf(peer: PeerId, { cid: root, mode }: Pin): readonly Cid[] {
    const cids = [blockCid(root)]
    for (const cid of mode === 'direct' ? [] : cids) {
      const bytes = this.blocks.of(peer).get(cid)
      if (bytes !== undefined) cids.push(...linksOf({ cid, bytes }))
    }
    return cids
  }

  #holders(cid: Cid): readonly PeerId[] {
    const pin = this.pins.get(cid)
    if (pin === undefined || pin.type === 'meta-pin') return []
    return this.peers.filter(peer => pin.allocations.length === 0 || pin.allocations.includes(peer))
  }

  #statusOf(cid: Cid): PinStatus {
    const copyOf = (peer: PeerId) => {
      const status = this.copies.get(`${peer} ${cid}`) ?? 'remote'
      return { peerName: peer, status: this.pins.has(cid) ? status : 'unpinned', error: '', progress: null } as unknown as PeerStatus // the rest is not read
    }
    return {
      cid,
      name: '',
      allocations: [],
      origins: [],
      created: 0,
      metadata: {},
      peers: new Map(this.peers.map(peer => [peer, copyOf(peer)]))
    }
  }
}
