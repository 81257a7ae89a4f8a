/**
 * Remembers when blocks in this peer's Kubo came to lie there without a pin, and why. Automatic collections keep them for a grace period.
 *
 * The entries are in memory, and bounded. What is dropped, by that bound or by a restart, leaves its time behind: something unknown was
 * stored or removed then. That is so also while automatic collections are off, because they may be on after the next restart.
 */
import { leasedBlocksMax } from '../../src/api/leases.ts'
import { blockCid } from '../../src/blocks/cids.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'
import { Listeners } from '../../src/runtime/listeners.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { PinChange } from '../state/draft.ts'
import { key } from '../state/store/keys.ts'
import type { Store } from '../state/store/store.ts'
import { cidOfRow, pinOfRow, type TrashChange } from '../state/tables/trash.ts'

export interface GracePeriodsParts {
  readonly store: Pick<Store, 'get' | 'write'>
  readonly tasks: Pick<Tasks, 'run'>
  /** The prefix of the customer whose pin it is. */
  readonly ownerOf: (pin: Pin) => string | undefined
  /** A client has pinned what it had stored without a pin. */
  readonly onPinned: (cid: Cid) => void
  /** Unix milliseconds. */
  readonly nowMs: () => number
}

/**
 * Each cause has a bound of its own, so that no customer pushes out the entries of the operator.
 *
 * - `stored`: by a client that is no customer.
 * - `provisional`: stored by a customer, an earlier version of something in MFS, or unpinned for a reason that the peer does not know.
 * - `removed`, `removed by a customer`: the copy of a pin that a client has removed.
 */
export const causes = ['stored', 'provisional', 'removed', 'removed by a customer'] as const
export type Cause = (typeof causes)[number]

export interface GraceEntry {
  readonly root: Cid
  readonly cause: Cause
  /** Unix milliseconds. */
  readonly since: number
  readonly owner?: string | undefined
  /** See `Lease.keep`. */
  readonly blocks?: readonly Cid[] | 'unknown' | undefined
  /** It was in MFS at that time. */
  readonly wasInMfs?: boolean
}

/** The roots and blocks of one cause. Each takes about 200 bytes. */
const weightMax = 100_000
const removalsMax = 50_000
/** The stored time is this far ahead, so that most uploads need no write. */
const aheadMs = 60_000
/** Kubo has read a CID in MFS at most this long before its answer names it. */
const answerMsMax = 60_000
const timeRows: ReadonlyMap<Cause, Uint8Array> = new Map([
  ['stored', key('p/unpinned')],
  ['provisional', key('p/unpinned/provisional')]
])

export class GracePeriods {
  readonly #parts: GracePeriodsParts
  readonly #tables = Object.fromEntries(causes.map(cause => [cause, new EntryTable()])) as Record<Cause, EntryTable>
  /** The owners of pins that were removed, or whose hold has ended. Empty for the operator. */
  readonly #removals = new Recent<Cid, string>(removalsMax)
  /** Stored roots that have got a pin since, by their CIDs in version 1. */
  readonly #pinned = new Map<Cid, Cid>()
  readonly #storedUntilMs = new Map<Cause, number>()
  readonly #wanted = new Listeners<[root: Cid]>()
  #mfsChangedAt = Number.NEGATIVE_INFINITY
  #provisionalAtStart: number | undefined
  #unpins = 0

  constructor(parts: GracePeriodsParts) {
    this.#parts = parts
  }

  /** Call it before any other method. */
  async load(): Promise<void> {
    const { store, nowMs } = this.#parts
    for (const [cause, row] of timeRows) {
      const value = await store.get(row)
      if (value !== undefined) this.#tables[cause].addUnknown(Math.min(Number(Buffer.from(value).toString()), nowMs()))
    }
    this.#tables.removed.addUnknown(nowMs())
    this.#provisionalAtStart = this.unknownAt('provisional')
  }

  /** The part of {@link unknownAt} that no customer can renew. */
  get provisionalAtStart(): number | undefined {
    return this.#provisionalAtStart
  }

  /** The calls of {@link onUnpinning} so far. The other unpins of Kubo are mostly of copies that have moved. */
  get unpins(): number {
    return this.#unpins
  }

  /** Those whose blocks may lack a pin and a link in MFS, the newest of each cause first. */
  get entries(): readonly GraceEntry[] {
    const all = causes.flatMap(cause => this.#tables[cause].entries.toReversed())
    return all.filter(({ wasInMfs, since }) => !wasInMfs || since - answerMsMax <= this.#mfsChangedAt)
  }

  /** The pins of stored roots. Pass one to {@link forgetPinned} once it has a complete copy. */
  get pinned(): readonly Cid[] {
    return [...this.#pinned.values()]
  }

  /** When blocks that no entry names last had this cause, in Unix milliseconds. */
  unknownAt(cause: Cause): number | undefined {
    return this.#tables[cause].unknownAt
  }

  /** An upload begins. Its time is on disk before it ends, unless it takes long. */
  onStoring(owner: string | undefined): void {
    this.#saveTime(causeOfStored(owner), this.#parts.nowMs())
  }

  onStored(root: Cid, { owner, blocks }: Pick<GraceEntry, 'owner' | 'blocks'> = {}): void {
    this.#add({ root, cause: causeOfStored(owner), owner, blocks })
  }

  onUnknownStored(owner: string | undefined): void {
    const [cause, nowMs] = [causeOfStored(owner), this.#parts.nowMs()]
    this.#tables[cause].addUnknown(nowMs)
    this.#saveTime(cause, nowMs)
  }

  /** A client has been told that these blocks are here. */
  onShown(root: Cid, { wasInMfs = false } = {}): void {
    this.#add({ root, cause: 'provisional', wasInMfs })
  }

  onMfsChanged(): void {
    this.#mfsChangedAt = this.#parts.nowMs()
    this.#saveTime('provisional', this.#mfsChangedAt)
  }

  /** Call it before Kubo unpins a CID that has no pin in the cluster. */
  onUnpinning(root: Cid): void {
    this.#unpins++
    const owner = this.#removals.get(root)
    if (owner === undefined) this.#add({ root, cause: 'provisional' })
    else this.#addRemoved(root, owner)
  }

  /** Call it with each batch of changes of the pinset. */
  onPins(changes: readonly PinChange[]): void {
    for (const { before, after } of changes) {
      if (after === undefined && before !== undefined) this.#onRemoval(before)
      // A change of holders keeps the date, and is no client's doing.
      else if (after !== undefined && after.timestamp !== before?.timestamp) this.#onPin(after, { isNew: before === undefined })
    }
  }

  /** Call it with each batch of changes of the trash. */
  onTrash(changes: readonly TrashChange[]): void {
    for (const { before, after } of changes)
      if (before?.heldUntil != null && after?.heldUntil == null)
        this.#removals.set(cidOfRow(before), this.#parts.ownerOf(pinOfRow(before)) ?? '')
  }

  /** Calls `listener` when a removed copy gets a pin again. */
  onWanted(listener: (root: Cid) => void): Disposable {
    return this.#wanted.add(listener)
  }

  forgetPinned(cid: Cid): void {
    const root = blockCid(cid)
    if (!this.#pinned.delete(root)) return
    this.#tables.stored.delete(root)
    this.#tables.provisional.delete(root)
  }

  /** Drops entries whose blocks a collection has taken, unless they were renewed since. */
  forget(entries: readonly GraceEntry[]): void {
    for (const entry of entries) if (this.#tables[entry.cause].get(entry.root) === entry) this.#tables[entry.cause].delete(entry.root)
  }

  #onPin({ cid, mode }: Pin, { isNew }: { readonly isNew: boolean }): void {
    if (isNew) this.#removals.delete(cid)
    if (causes.every(cause => this.#tables[cause].isEmpty)) return
    const root = blockCid(cid)
    const stored = this.#tables.stored.get(root) ?? this.#tables.provisional.get(root)
    if (stored !== undefined && mode === 'recursive' && !this.#pinned.has(root)) {
      if (this.#pinned.size < weightMax) this.#pinned.set(root, cid)
      if (!stored.wasInMfs) this.#parts.onPinned(cid)
    }
    const removed = this.#tables.removed.get(root) ?? this.#tables['removed by a customer'].get(root)
    if (removed === undefined || !isNew) return
    this.#add(removed)
    this.#wanted.notify(root)
  }

  #onRemoval(pin: Pin): void {
    const owner = this.#parts.ownerOf(pin) ?? ''
    this.#removals.set(pin.cid, owner)
    if (this.#pinned.size === 0 || !this.#pinned.has(blockCid(pin.cid))) return
    // This Kubo may never have had the pin, so no unpin follows.
    this.forgetPinned(pin.cid)
    this.#addRemoved(pin.cid, owner)
  }

  #addRemoved(root: Cid, owner: string): void {
    this.#add(owner === '' ? { root, cause: 'removed' } : { root, cause: 'removed by a customer', owner })
  }

  #add(entry: Omit<GraceEntry, 'since'>): void {
    const [root, since] = [blockCid(entry.root), this.#parts.nowMs()]
    this.#tables[entry.cause].add({ ...entry, root, since })
    // An earlier pin says nothing about what the client is going to do now.
    if (timeRows.has(entry.cause)) this.#pinned.delete(root)
    if (!entry.wasInMfs) this.#saveTime(entry.cause, since)
  }

  #saveTime(cause: Cause, nowMs: number): void {
    const { store, tasks } = this.#parts
    const row = timeRows.get(cause)
    if (row === undefined || nowMs < (this.#storedUntilMs.get(cause) ?? 0)) return
    this.#storedUntilMs.set(cause, nowMs + aheadMs)
    const value = Buffer.from(String(nowMs + aheadMs))
    tasks.run('note an unpinned upload', () => store.write([{ type: 'put', key: row, value }], { sync: true }))
  }
}

/** The entries of one cause, the oldest first. */
class EntryTable {
  readonly #entries = new Map<Cid, GraceEntry>()
  readonly #withUnknownBlocks = new Set<GraceEntry>()
  #weight = 0
  #droppedAt: number | undefined

  get entries(): readonly GraceEntry[] {
    return [...this.#entries.values()]
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0
  }

  get unknownAt(): number | undefined {
    return this.#withUnknownBlocks.values().reduce((latest, { since }) => Math.max(latest ?? since, since), this.#droppedAt)
  }

  get(root: Cid): GraceEntry | undefined {
    return this.#entries.get(root)
  }

  addUnknown(since: number): void {
    this.#droppedAt = Math.max(this.#droppedAt ?? since, since)
  }

  /** The parts of an archive often name the same root, so an entry takes over the blocks of the one that it replaces. */
  add(added: GraceEntry): void {
    const earlier = this.#entries.get(added.root)
    const entry = earlier === undefined ? added : merged(earlier, added)
    this.delete(entry.root)
    this.#entries.set(entry.root, entry)
    this.#weight += weightOf(entry)
    if (entry.blocks === 'unknown') this.#withUnknownBlocks.add(entry)
    if (this.#weight > weightMax) this.#dropOldest()
  }

  delete(root: Cid): void {
    const entry = this.#entries.get(root)
    if (entry === undefined) return
    this.#entries.delete(root)
    this.#withUnknownBlocks.delete(entry)
    this.#weight -= weightOf(entry)
  }

  /** Many at a time, because a `Map` gets slow at finding its first entry after deletions. */
  #dropOldest(): void {
    for (const { root, since } of this.#entries.values()) {
      if (this.#weight <= 0.9 * weightMax) return
      this.delete(root)
      this.addUnknown(since)
    }
  }
}

function causeOfStored(owner: string | undefined): Cause {
  return owner === undefined ? 'stored' : 'provisional'
}

function merged(earlier: GraceEntry, later: GraceEntry): GraceEntry {
  const wasInMfs = Boolean(earlier.wasInMfs && later.wasInMfs)
  if (earlier.blocks === 'unknown' || later.blocks === 'unknown') return { ...later, wasInMfs, blocks: 'unknown' }
  if (earlier.blocks === undefined) return { ...later, wasInMfs }
  const blocks = [...new Set([...earlier.blocks, ...(later.blocks ?? [])])]
  return { ...later, wasInMfs, blocks: blocks.length > leasedBlocksMax ? 'unknown' : blocks }
}

function weightOf({ blocks = [] }: GraceEntry): number {
  return 1 + (blocks === 'unknown' ? 0 : blocks.length)
}
