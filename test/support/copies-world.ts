/** Peers with the real view, calls and legacy calls of `cluster/copies`, over an in-memory network. Their trackers are scripted. */
import { decode } from 'cborg'
import { plainCopy } from '../../cluster/copies/copy.ts'
import type { KnownPeer } from '../../cluster/copies/enough-copies.ts'
import { serveLocalCopies } from '../../cluster/copies/local-copies.ts'
import { PinStatuses } from '../../cluster/copies/status.ts'
import { CopiesView } from '../../cluster/copies/view.ts'
import { holds } from '../../cluster/placement/allocator.ts'
import type { Selection } from '../../cluster/state/indexes/pin-groups.ts'
import type { CopyRecord } from '../../cluster/tracker/records.ts'
import type { LocalStatus } from '../../cluster/tracker/tracker-api.ts'
import { ClusterError } from '../../src/errors.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { ManualClock } from './manual-clock.ts'
import { MemoryNetwork, type MemoryRpc } from './memory-rpc.ts'
import { examplePin } from './pins.ts'
import { streamOf } from './stream.ts'

export const intact: CopyRecord = {
  isOurs: true,
  isPinned: true,
  isDamaged: false,
  mode: 'recursive',
  version: 1,
  generation: 2,
  timestamp: 1,
  error: ''
}

export function copy(status: LocalStatus['status'], error = '', errorCode?: LocalStatus['errorCode']): LocalStatus {
  return { ...plainCopy(status, 1, error), priorityPin: false, ...(errorCode && { errorCode }) }
}

/** For waits whose holders no other member can replace. */
export const noFailover = {
  failover: { hasJustChanged: () => false, replace: async () => false },
  grace: { applies: () => false },
  renewals: { earlierHolders: () => [] }
}

/** A peer that knows nothing of the past of any pin. */
export const noArrivals = { of: () => 'unknown' as const, isDue: false, sequence: 0, commit: async () => {} }

export class CopiesWorld {
  readonly clock = new ManualClock()
  readonly network = new MemoryNetwork()
  /** Shared by all peers. */
  readonly pins = new Map<Cid, Pin>()
  readonly members: KnownPeer[]
  /** Each call between peers as "callee method", followed by the number of pins if it asks about given ones. */
  readonly calls: string[] = []
  readonly listeners = new Set<() => void>()
  /** How often pins were listed, and not looked up by their CIDs. */
  scans = 0
  isReady = true
  readonly pinset
  readonly #peers: ReadonlyMap<PeerId, CopiesPeer>

  constructor(ids: readonly PeerId[]) {
    const world = this
    const unused = () => ({ [Symbol.dispose]() {} })
    this.pinset = {
      trash: { held: async () => [] },
      index: 5,
      trashCounts: { rows: 0, held: 0 },
      get: async (cid: Cid) => this.pins.get(cid),
      groups: {
        isReady: true,
        page: async ({ id }: { id: number }) => [...this.pins.keys().drop(id).take(1)],
        /** Each pin is a group of its own. */
        get all() {
          return world.pins.values().map((pin, id) => ({ ...pin, id, count: 1 }))
        }
      },
      async *list({ after, where }: Partial<Selection> = {}) {
        const start = after && cidBytes(after)
        const selected = [...world.pins.values()].filter(pin => where?.(pin) ?? true).map(pin => ({ pin, bytes: cidBytes(pin.cid) }))
        if (selected.length > 0) world.scans++
        for (const { pin, bytes } of selected.sort((a, b) => Buffer.compare(a.bytes, b.bytes)))
          if (!start || Buffer.compare(bytes, start) > 0) yield pin
      },
      get count() {
        return world.pins.size
      },
      watch: (_cid: Cid, listener: () => void) => this.listen(listener),
      onChange: unused,
      onReplaced: unused
    }
    this.members = ids.map(id => ({ id, name: id, ipfsId: null, ipfsAddresses: [], isAlive: true }))
    this.#peers = new Map(ids.map(id => [id, new CopiesPeer(id, this)]))
  }

  peer(id: PeerId): CopiesPeer {
    return this.#peers.get(id) as CopiesPeer
  }

  /** By default, every peer holds it. */
  add(cid: Cid, changes: Partial<Pin> = {}): Pin {
    const allocations = this.members.map(({ id }) => id)
    const pin = { ...examplePin, cid, replicationMin: 1, replicationMax: 3, allocations, timestamp: 1, version: 1, ...changes }
    this.pins.set(cid, pin)
    return pin
  }

  listen(listener: () => void): Disposable {
    const own = () => listener()
    this.listeners.add(own)
    return { [Symbol.dispose]: () => this.listeners.delete(own) }
  }

  /** Call it after a change of a pin or a copy. */
  notify(): void {
    for (const listener of [...this.listeners]) listener()
  }
}

export class CopiesPeer {
  readonly operations = new Map<Cid, LocalStatus>()
  /** The status of pins without an operation. */
  status = copy('pinned')
  /** Records that are not {@link intact}. */
  readonly records = new Map<Cid, CopyRecord | undefined>()
  /** The records of failed operations that are not in memory. */
  readonly evicted = new Map<Cid, CopyRecord>()
  /** It has a backlog. */
  isPartial = false
  kuboError = ''
  applied = 5
  size: number | null = null
  /** The calls that it does not serve, like a peer that is still starting. */
  unknownCalls: RegExp | undefined
  /** It never answers. */
  isFrozen = false
  /** The versions for which its tracker was asked; `null` for a pin that it should not hold. */
  readonly asked: (number | null)[] = []
  /** The pins for which its Kubo was asked. */
  readonly confirmed: Cid[] = []
  readonly rpc: MemoryRpc
  readonly view: CopiesView
  /** What `PinStatuses` and `waitForCopies` need. */
  readonly parts
  readonly statuses: PinStatuses

  constructor(self: PeerId, world: CopiesWorld) {
    const { clock, pinset } = world
    const rpc = world.network.open(self)
    rpc.setMembers(world.members)
    const call = rpc.call.bind(rpc)
    rpc.call = async (to, method, payload, options = {}) => {
      const { pins } = method === 'copies/exceptions' ? decode(payload) : { pins: undefined }
      world.calls.push([to, method, ...(pins ? [pins.length] : [])].join(' '))
      const { signal } = options
      if (world.peer(to).isFrozen) await new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))
      if (world.peer(to).unknownCalls?.test(method)) throw new ClusterError({ code: 'not_ready' }, `the peer does not serve ${method}`)
      return call(to, method, payload, options)
    }
    const peer = this
    const tracker = {
      status: async (cid: Cid, wanted: Pick<Pin, 'version'> | null) => {
        this.asked.push(wanted?.version ?? null)
        if (wanted === null) return this.operations.get(cid) ?? copy('unpinned')
        return this.operations.get(cid) ?? (this.kuboError === '' ? this.status : copy('cluster_error', this.kuboError))
      },
      confirmed: (pin: Pick<Pin, 'cid' | 'version'>) => {
        this.confirmed.push(pin.cid)
        return tracker.status(pin.cid, pin)
      },
      prioritize: pinset.watch,
      onReplaced: async () => {},
      operations: () => this.operations,
      failures: () => streamOf([...this.evicted]),
      get hasBacklog() {
        return peer.isPartial
      },
      get isPartial() {
        return peer.isPartial || peer.evicted.size > 0
      },
      get kuboError() {
        return peer.kuboError
      }
    }
    const recordOf = async (cid: Cid) => {
      if (this.records.has(cid)) return this.records.get(cid)
      const pin = world.pins.get(cid)
      return pin && !holds(self, pin) ? undefined : intact
    }
    const records = { get: recordOf, all: () => streamOf([]) }
    const sizesOf = async (pins: readonly unknown[]) => pins.map(() => this.size)
    const sizes = { of: sizesOf, measured: sizesOf, stated: sizesOf }
    serveLocalCopies({
      kubo: { hasPin: async () => false, batches: { isPinnedList: () => false } },
      rpc,
      pinset,
      tracker,
      records,
      sizes,
      applied: () => this.applied,
      clock
    })
    this.rpc = rpc
    this.view = new CopiesView({ rpc, clock })
    const requireState = () => {
      if (!world.isReady) throw new ClusterError({ code: 'not_ready' }, 'joining')
    }
    this.parts = { self, pinset, view: this.view, clock, members: () => world.members, spreadOver: () => [], requireState, ...noFailover }
    this.statuses = new PinStatuses(this.parts)
  }

  /** Nobody has sent the content, and the operation was evicted. */
  fail(cid: Cid, timestamp = 1): void {
    const record = { ...intact, isPinned: false, version: 0, error: 'no block arrived', errorCode: 'not_provided', timestamp } as const
    this.records.set(cid, record)
    this.evicted.set(cid, record)
  }

  /** Its Kubo has no intact copy, and it is fetching one. `record`: what is left of an earlier copy. */
  lack(cid: Cid, record?: CopyRecord): void {
    this.records.set(cid, record)
    this.operations.set(cid, copy('pinning'))
  }
}

export const noObserver = { isWatching: false, onCounted() {}, onCountEnd() {} }
