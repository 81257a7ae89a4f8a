/**
 * An index of the pins by their allocation. Without it, each question about one member would read all pins: after a machine had died,
 * a leader with a million pins searched for minutes before it replaced the first copy.
 *
 * Whether a pin is short of copies, or has to move, depends only on its holders, its factors and its chosen peers. Few combinations of them
 * exist: 24 members have 2,024 sets of three.
 *
 * The pins of one combination are a *group*. The groups and their sizes are in memory, so a count reads
 * no pin, and each group has its CIDs in a range of the store, so a list reads only the pins that it returns.
 *
 * The index is derived and local. Its rows are written in the batch that changes the pins, with a *stamp* that names the hash of all pins.
 * If the stamp does not match, because an earlier release or a snapshot has changed them, the index is built again in the background:
 *
 * | state | what a change of a pin writes | readers |
 * |---|---|---|
 * | being built | its rows, if the build has passed its CID; no stamp | lists scan all pins; counts wait |
 * | ready | its rows, the totals of its groups, and the stamp | use the index |
 *
 * A step of the build and a batch of changes never overlap. So a pin is counted either by the build or as a change, and never by both.
 */

import { ClusterError, tryParse } from '../../../src/errors.ts'
import { placedMarkOf } from '../../../src/pin-requests.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { type Pause, Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { PinChange } from '../draft.ts'
import { pins } from '../pin-rows.ts'
import { decodePin } from '../record.ts'
import type { Step } from '../state-machine.ts'
import { isSameBytes, keyText, prefixRange } from '../store/keys.ts'
import type { Rows, Store, WriteOp } from '../store/store.ts'
import type { Summary } from '../summary.ts'
import { GroupMerge } from './group-merge.ts'
import {
  type Allocation,
  allRows,
  type Entry,
  entryOfRow,
  groupIdOfPinRow,
  groupOfRow,
  groupRows,
  groupWrite,
  type IndexedPin,
  pinRow,
  pinRows,
  type StoredGroup,
  stampKey,
  stampOf,
  type Totals,
  withRow
} from './group-rows.ts'

export interface PinGroupsParts {
  readonly store: Store
  readonly state: Pick<Rows, 'pages'>
  /** Of the pins that are committed. */
  readonly summary: () => Summary
  readonly log?: Log | undefined
}

/** The same object stands for a group for as long as it has pins. */
export interface PinGroup extends Allocation {
  readonly id: number
  readonly count: number
}

/** Selects pins. It is called with groups and with pins, and must give the same answer for both. */
export type Where = (allocation: Allocation) => boolean

export interface Selection {
  readonly where: Where
  /** Only the pins after this CID, to continue a list. */
  readonly after?: Cid | undefined
}

type Group = Omit<StoredGroup, keyof Totals> & { count: number; sum: number }

interface Build {
  /** The key of the last pin that was added, or empty. `null` while rows of an earlier index may be in the store. */
  at: string | null
  readonly done: PromiseWithResolvers<void>
}

/** A change of the index for one pin. */
type Change = Pick<PinChange, 'cidBytes' | 'before' | 'after'>

/** Pins in one step of a build. Changes wait for that long, which is about 15 ms. */
const stepPins = 1_000
/** Opening a group costs as much as reading this many pins in a scan. */
const pinsPerGroupRead = 20
/** Up to this many groups are merged whatever a scan would cost. */
const mergedGroupsMin = 64
/** If more pins change their groups ahead of a list, it continues as a scan. */
const movedMax = 10_000
const noTotals: Totals = { count: 0, sum: 0 }

export class PinGroups {
  /** Changes whenever a group appears or disappears. */
  revision = 0
  readonly #parts: PinGroupsParts
  readonly #wakeup = new Wakeup()
  /** The lists that are being read. */
  readonly #lists = new Map<GroupMerge, Where>()
  /** By {@link groupNameOf}. Each build has a map of its own, so a batch that was prepared before it changes nothing in it. */
  #groups = new Map<string, Group>()
  #nextId = 0
  /** `undefined` while the index is ready. */
  #build: Build | undefined = { at: null, done: Promise.withResolvers() }
  /** The step of the build that runs. It never rejects. */
  #building: Promise<void> | undefined
  /** The batch that was prepared and is not committed yet. */
  #pending: { readonly changes: readonly Change[]; readonly ended: PromiseWithResolvers<void> } | undefined

  constructor(parts: PinGroupsParts) {
    this.#parts = parts
  }

  /** Takes the stored index if it is that of the present pins. Call it once, before anything is applied. */
  async load(): Promise<void> {
    const { store, summary } = this.#parts
    const stamp = await store.get(stampKey)
    if (stamp === undefined || !isSameBytes(stamp, stampOf(summary()))) return
    const rows = await Array.fromAsync(store.rows(groupRows))
    const groups: readonly Group[] | undefined = tryParse(() => rows.map(groupOfRow))
    if (groups?.reduce((sum, { count }) => sum + count, 0) !== summary().count) return
    this.#groups = new Map(groups.map(group => [groupNameOf(group), group]))
    this.#nextId = (groups.at(-1)?.id ?? -1) + 1
    this.#build = undefined
  }

  /** Builds the index without pauses, if it is missing. {@link worker} must not run beside it. */
  async build(): Promise<void> {
    while (!this.isReady) await this.#step({})
  }

  /** Until then {@link all} and {@link count} say nothing about the pins. */
  get isReady(): boolean {
    return this.#build === undefined
  }

  async ready({ signal }: Abortable = {}): Promise<void> {
    while (this.#build) await unlessAborted(this.#build.done.promise, signal)
  }

  get all(): IteratorObject<PinGroup> {
    return this.#groups.values()
  }

  count(where: Where): number {
    return this.all.reduce((sum, group) => (where(group) ? sum + group.count : sum), 0)
  }

  /** The next CIDs of one group, in the order of their bytes. They may have left it since. */
  async page({ id }: PinGroup, { after, limit }: { readonly after?: Cid | undefined; readonly limit: number }): Promise<readonly Cid[]> {
    const rows = await Array.fromAsync(this.#parts.store.rows(pinRows(id, after && keyText(cidBytes(after))), { limit }))
    return rows.map(row => indexedPinOf(entryOfRow(row)).cid)
  }

  /**
   * The selected pins, in the order of CID bytes. It is no snapshot: a pin that is selected all the time is listed, and one that changes
   * meanwhile may be listed as it was before.
   */
  async *select({ where, after }: Selection): AsyncIterable<IndexedPin> {
    const { store, summary } = this.#parts
    const ids = [...this.all.filter(where).map(({ id }) => id)]
    let last = after
    if (this.isReady && ids.length <= Math.max(mergedGroupsMin, summary().count / pinsPerGroupRead)) {
      const merge = new GroupMerge(store, ids, after && keyText(cidBytes(after)))
      this.#lists.set(merge, where)
      this.#tellLists(this.#pending?.changes ?? [])
      try {
        while (this.#lists.has(merge)) {
          if (merge.isAtEnd) return
          const entry = merge.take()
          if (entry === undefined) await merge.read()
          else {
            const pin = indexedPinOf(entry)
            last = pin.cid
            yield pin
          }
        }
      } finally {
        this.#lists.delete(merge)
      }
    }
    yield* scanPins(this.#parts.state, { where, after: last })
  }

  /** The rows to store with a batch of changes. One call at a time. @param summary of the pins after them */
  async prepare(changes: readonly Change[], summary: Summary): Promise<Step> {
    // An earlier batch that is still pending was given up.
    this.#pending?.ended.resolve()
    while (this.#building) await this.#building
    const pending = { changes, ended: Promise.withResolvers<void>() }
    this.#pending = pending
    this.#tellLists(changes)
    const build = this.#build
    const covered = build ? changes.filter(({ cidBytes }) => build.at !== null && keyText(cidBytes) <= build.at) : changes
    const { writes, committed } = this.#stepFor(covered)
    return {
      writes: build ? writes : [...writes, stampWrite(summary)],
      committed: () => {
        committed()
        this.#pending = undefined
        pending.ended.resolve()
      }
    }
  }

  /** Call it if the pins have changed without {@link prepare}. */
  invalidate(): void {
    this.#build = { at: null, done: this.#build?.done ?? Promise.withResolvers() }
    this.#groups = new Map()
    this.#lists.clear()
    this.revision++
    this.#wakeup.wake()
  }

  /** Compares the rows of each group with its totals. A damaged index is built again, because the pins have all that it knows. */
  async verify(): Promise<void> {
    const groups = this.#groups
    if (!this.isReady || (await this.#isIntact()) || groups !== this.#groups) return
    this.#parts.log?.warn('the index of pins is damaged, and is built again')
    this.invalidate()
  }

  worker(clock: Pick<Clock, 'monotonicMs'>): Worker {
    return {
      name: 'index of pins',
      intervalMs: 3_600_000,
      wakeup: this.#wakeup,
      work: async (signal): Promise<Pause | undefined> => {
        if (this.isReady) return undefined
        const startMs = clock.monotonicMs()
        await this.#step({ signal })
        // Changes get at least half of the time.
        return clock.monotonicMs() - startMs
      }
    }
  }

  async #step({ signal }: Abortable): Promise<void> {
    const { store, log, summary } = this.#parts
    const build = this.#build
    if (build === undefined) return
    if (build.at !== null) return this.#betweenBatches(() => this.#addPins(build), { signal })
    const { count } = summary()
    if (count >= stepPins) log?.info({ pins: count }, 'pins are being indexed')
    // The stamp goes first, so that a build which is interrupted leaves no index.
    await this.#betweenBatches(() => store.write([{ type: 'delete', key: stampKey }], { sync: false }), { signal })
    await store.clear(allRows)
    build.at = ''
  }

  async #betweenBatches(work: () => Promise<void>, { signal }: Abortable): Promise<void> {
    const ended = Promise.withResolvers<void>()
    this.#building = ended.promise
    try {
      if (this.#pending) await unlessAborted(this.#pending.ended.promise, signal)
      await work()
    } finally {
      this.#building = undefined
      ended.resolve()
    }
  }

  async #addPins(build: Build): Promise<void> {
    const { store, state, summary, log } = this.#parts
    const range = prefixRange(pins, build.at ? Buffer.from(build.at, 'latin1') : undefined)
    const rows = (await Array.fromAsync(state.pages(range, { limit: stepPins }))).flat()
    // A snapshot has replaced the pins meanwhile.
    if (build !== this.#build) return
    const changes = rows.map(([row, value]): Change => {
      const bytes = row.subarray(pins.length)
      return { cidBytes: bytes, before: undefined, after: decodePin(cidFromBytes(bytes), value) }
    })
    const { writes, committed } = this.#stepFor(changes)
    const isDone = rows.length < stepPins
    await store.write(isDone ? [...writes, stampWrite(summary())] : writes, { sync: false })
    if (build !== this.#build) return
    committed()
    build.at = keyText(changes.at(-1)?.cidBytes ?? new Uint8Array())
    if (!isDone) return
    this.#build = undefined
    this.revision++
    build.done.resolve()
    if (summary().count >= stepPins) log?.info({ groups: this.#groups.size }, 'pins indexed')
  }

  #stepFor(changes: readonly Change[]): Step {
    const groups = this.#groups
    const touched = new Map<string, { readonly group: Group; totals: Totals }>()
    const writes: WriteOp[] = []
    const count = (pin: Pin, cid: Uint8Array, step: 1 | -1): void => {
      const name = groupNameOf(pin)
      const changed = touched.getOrInsertComputed(name, () => {
        const group = groups.get(name) ?? this.#newGroup(pin)
        return { group, totals: group }
      })
      const row = pinRow(changed.group.id, cid, pin)
      changed.totals = withRow(changed.totals, row, step)
      writes.push(step === 1 ? { type: 'put', key: row[0], value: row[1], isLocal: true } : { type: 'delete', key: row[0], isLocal: true })
    }
    for (const { cidBytes, before, after } of changes) {
      if (before) count(before, cidBytes, -1)
      if (after) count(after, cidBytes, 1)
    }
    for (const { group, totals } of touched.values()) writes.push(groupWrite(group, totals))
    const committed = (): void => {
      for (const [name, { group, totals }] of touched) {
        if (group.count === 0 || totals.count === 0) this.revision++
        Object.assign(group, totals)
        if (group.count === 0) groups.delete(name)
        else groups.set(name, group)
      }
    }
    return { writes, committed }
  }

  #newGroup({ type, allocations, replicationMin, replicationMax, metadata }: Allocation): Group {
    return { id: this.#nextId++, type, allocations, replicationMin, replicationMax, metadata: placedMarkOf({ metadata }), ...noTotals }
  }

  /** This comes before the rows change, because a list may read them at once. */
  #tellLists(changes: readonly Change[]): void {
    for (const [merge, where] of this.#lists) {
      for (const { cidBytes, before, after } of changes)
        if (before && after && where(after)) merge.add({ key: keyText(cidBytes), mode: after.mode, version: after.version })
      if (merge.sources > this.#groups.size + movedMax) this.#lists.delete(merge)
    }
  }

  async #isIntact(): Promise<boolean> {
    const expected = new Map<number, Totals>()
    try {
      // One iterator reads the totals and the rows from the same snapshot.
      for await (const page of this.#parts.store.pages({ gte: allRows.gte, lt: stampKey }))
        for (const row of page) {
          const id = groupIdOfPinRow(row)
          if (id !== undefined) expected.set(id, withRow(expected.get(id) ?? noTotals, row, -1))
          else {
            const group = groupOfRow(row)
            expected.set(group.id, group)
          }
        }
    } catch (error) {
      if (error instanceof ClusterError) throw error
      return false
    }
    return expected.values().every(({ count, sum }) => count === 0 && sum === 0)
  }
}

/** The selected pins from one snapshot, in the order of CID bytes. It reads all pins. */
export async function* scanPins(state: Pick<Rows, 'pages'>, { where, after }: Partial<Selection>): AsyncIterable<Pin> {
  for await (const rows of state.pages(prefixRange(pins, after && cidBytes(after))))
    for (const [row, value] of rows) {
      const pin = decodePin(cidFromBytes(row.subarray(pins.length)), value)
      if (where === undefined || where(pin)) yield pin
    }
}

/** The same for a group and for its pins. */
export function groupNameOf({ type, replicationMin, replicationMax, allocations, metadata }: Allocation): string {
  return `${type} ${replicationMin} ${replicationMax} ${allocations.join()} ${Object.values(placedMarkOf({ metadata }))}`
}

function stampWrite(summary: Summary): WriteOp {
  return { type: 'put', key: stampKey, value: stampOf(summary), isLocal: true }
}

function indexedPinOf({ key, mode, version }: Entry): IndexedPin {
  return { cid: cidFromBytes(Buffer.from(key, 'latin1')), mode, version }
}
