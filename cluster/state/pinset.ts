/**
 * The agreed set of pins. It changes only by applying committed operations, in order, each once. Applying is deterministic: no clock, no
 * randomness, no network. An operation that only a later version knows is an error; one that no version can read is skipped by every peer
 * (`unreadable.ts`).
 *
 * The pins are on disk, so the memory for reading, listing and counting does not grow with their number. In memory are only recently used
 * pins, and the names of the last list if they fit.
 */

import type { PinPage } from '../../src/api/pin-page.ts'
import { ClusterError, tryParse } from '../../src/errors.ts'
import type { Requested, RequestFilter } from '../../src/pin-requests.ts'
import { batches } from '../../src/runtime/batches.ts'
import { Listeners } from '../../src/runtime/listeners.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, Pin, PinFilter, StateExport } from '../../src/types.ts'
import { accessRowsOf, isAccessRow, restrictionsFor } from './access-rows.ts'
import { changesOf, classifyRows, rowsAfter, rowsMissing, trashChangesOf } from './agreed-rows.ts'
import { checksumWrite, StateTally } from './checksum.ts'
import { Draft, type Loaded, type PinChange, type Registry } from './draft.ts'
import { entriesUnder, isOrdered, type ListingOptions, listed, type NameIndexEntry, requestedUnder } from './indexes/listing.ts'
import { PinGroups, type Selection, scanPins } from './indexes/pin-groups.ts'
import { PinPages } from './indexes/pin-pages.ts'
import { requestExpiries, requested, requestWrites } from './indexes/request-rows.ts'
import { coreTypes, decodeOperation, encodeResult, type OperationResult, type PinOperation } from './operations.ts'
import { cidOfTimeKey, expiries, pinKey, pins, writesFor } from './pin-rows.ts'
import { agreedWrites, guardsOf } from './plan.ts'
import { decodePin } from './record.ts'
import type { AgreedRow, Applied, Operation, Plan, RowMachine, StateMachine, Step } from './state-machine.ts'
import { StoreDamage } from './store/damage.ts'
import type { KeySpaces, Space } from './store/key-spaces.ts'
import { allKeys, isSameBytes, key, keyText, numberKey, numberOf, prefixRange } from './store/keys.ts'
import type { Rows, Store, WriteOp } from './store/store.ts'
import {
  changed,
  countKey,
  decodeSummary,
  emptySummary,
  HashHistory,
  hashKey,
  hashText,
  readSummary,
  requestRowsVersion,
  type Summary,
  SummaryTally,
  writeSummary
} from './summary.ts'
import { type CallRecord, callKey, callsBefore, decodeCall } from './tables/calls.ts'
import { emptyPeerAdmission, type PeerAdmission, readPeerAdmission } from './tables/invitations.ts'
import { type Machines, readMachines } from './tables/machines.ts'
import { writeNote } from './tables/notes.ts'
import { describeSkipped, readSkipped, type SkippedEntry, skippedAfter, writeSkipped } from './tables/skipped.ts'
import type { Table, TableRow } from './tables/table.ts'
import { requireDistinct } from './tables/table-list.ts'
import { storedTableWrite, TableViews, type WrittenRow } from './tables/table-rows.ts'
import { noTokens, readTokens, type Tokens, withLastPinRows } from './tables/tokens.ts'
import { readTrashCounts, type TrashChange, type TrashCounts, type TrashRow, TrashRows, trashWrites } from './tables/trash.ts'
import type { Unreadable } from './unreadable.ts'
import { Watchers } from './watchers.ts'

/** Size of the cache of recently read pins: a change is applied soon after its proposer has read the same pin. */
const recentMax = 512
/** Looking up a pin by its CID costs as much as reading this many in a scan. */
const scannedPerLookup = 4
/** Below this number of pins, both ways cost next to nothing. */
const lookupsMin = 1_000
const lookupsAtOnce = 200

export interface PinsetParts {
  readonly state: Rows & Pick<KeySpaces, 'prefixedPages'>
  /** For the index of groups. */
  readonly store: Store
  /** All tables that this version knows. An operation or a row of any other one is an error. */
  readonly tables: readonly Table[]
  /** Called if an export finds that the pins are damaged. */
  readonly onDamage?: (damage: StoreDamage) => void
  readonly log?: Log
}

/** What some operations, or some rows of etcd, change in the state. */
interface Batch {
  readonly changes: readonly PinChange[]
  readonly trashChanges: readonly TrashChange[]
  readonly tableRows: readonly WrittenRow[]
  readonly otherWrites: readonly WriteOp[]
}

export class Pinset implements StateMachine, RowMachine {
  readonly groups: PinGroups
  readonly trash: TrashRows
  readonly tables: readonly Table[]
  readonly #state: Rows
  readonly #store: Store
  readonly #onDamage: PinsetParts['onDamage']
  readonly #trashListeners = new Listeners<[changes: readonly TrashChange[]]>()
  readonly #tableListeners = new Listeners<[written: readonly WrittenRow[]]>()
  readonly #listeners = new Listeners<[changes: readonly PinChange[]]>()
  /** Pins as they are stored. `null`: there is none. A promise: it is being read. */
  #recent = new Recent<Cid, Pin | null | Promise<Pin | undefined>>(recentMax)
  readonly #replacedListeners = new Listeners()
  readonly #expectedListeners = new Listeners<[pin: Pin]>()
  readonly #watchers = new Watchers<Cid>()
  readonly #hashHistory = new HashHistory()
  readonly #pages: PinPages
  #summary = emptySummary
  #trashCounts: TrashCounts = { rows: 0, held: 0 }
  #views: TableViews
  #skipped: readonly SkippedEntry[] = []
  #registry: Registry = {
    admission: emptyPeerAdmission,
    admissionStamp: null,
    machines: new Map(),
    tokens: noTokens
  }
  /** Index of the latest skipped entry that was in the state when this peer started. */
  #lastSkippedAtStart = 0

  constructor({ state, store, tables, onDamage, log }: PinsetParts) {
    requireDistinct(tables, coreTypes)
    this.tables = tables
    this.#views = new TableViews(tables)
    this.#state = state
    this.#store = store
    this.groups = new PinGroups({ state, store, summary: () => this.#summary, log })
    this.#onDamage = onDamage
    this.#pages = new PinPages({ state })
    this.trash = new TrashRows(state)
  }

  /** Loads the in-memory parts of the state. Call it once, before anything is applied. */
  async start(): Promise<void> {
    this.#setCached(await readCachedState(this.#state, this.tables))
  }

  /** Number of agreed pins. */
  get count(): number {
    return this.#summary.count
  }

  /** Log index of the last change of a pin; 0 before the first. */
  get index(): number {
    return this.#summary.index
  }

  /** Hash of all pins. Peers with the same pins have the same hash. */
  get hash(): string {
    return hashText(this.#summary.hash)
  }

  /** The hash after everything up to `index` was applied; `undefined` if that is too long ago. This peer must have applied `index`. */
  hashAt(index: number): string | undefined {
    const hash = this.#hashHistory.at(index)
    return hash === undefined ? undefined : hashText(hash)
  }

  /** The peers that may become members. */
  get admission(): PeerAdmission {
    return this.#registry.admission
  }

  /** Cordoned and drained members, and those in maintenance. Others are not in the map. */
  get machines(): Machines {
    return this.#registry.machines
  }

  get tokens(): Tokens {
    return this.#registry.tokens
  }

  /** The rows of a table, as far as this peer has applied the log. A change or a snapshot may replace the view, so do not keep it. */
  table<View>(table: Table<View>): View {
    return this.#views.of(table)
  }

  get trashCounts(): TrashCounts {
    return this.#trashCounts
  }

  /** What a call with an idempotency key has done. `undefined` if there was none in the last day. */
  async call(id: Uint8Array): Promise<CallRecord | undefined> {
    const value = await this.#state.get(callKey(id))
    return value && decodeCall(value)
  }

  /** Ids of calls that began before `at`, in Unix milliseconds. */
  callsBefore(at: number): AsyncIterable<Uint8Array> {
    return callsBefore(this.#state, at)
  }

  /** Skipped entries that are not resolved, the oldest first. */
  get skipped(): readonly SkippedEntry[] {
    return this.#skipped
  }

  get problems(): readonly string[] {
    // An entry that names no pin cannot be resolved. It is reported until the next start.
    return this.#skipped.filter(({ index, cids }) => cids.size > 0 || index > this.#lastSkippedAtStart).map(describeSkipped)
  }

  async get(cid: Cid): Promise<Pin | undefined> {
    const known = this.#recent.get(cid)
    if (known !== undefined) return (await known) ?? undefined
    const reading = this.#read(cid)
    this.#recent.set(cid, reading)
    try {
      const pin = await reading
      // If the pin was changed during the read, the map has a newer value.
      if (this.#recent.get(cid) === reading) this.#recent.set(cid, pin ?? null)
      return pin
    } catch (error) {
      if (this.#recent.get(cid) === reading) this.#recent.delete(cid)
      throw error
    }
  }

  /** The pins in the order of CID bytes. Without `where` they are from one snapshot; with it, see {@link PinGroups.select}. */
  list(selection: Partial<Selection> = {}): AsyncIterable<Pin> {
    const { where, after } = selection
    const { groups } = this
    const isFew = where !== undefined && groups.isReady && groups.count(where) * scannedPerLookup <= Math.max(this.count, lookupsMin)
    return isFew ? this.#lookUp({ where, after }) : scanPins(this.#state, selection)
  }

  async *#lookUp(selection: Selection): AsyncIterable<Pin> {
    for await (const selected of batches(this.groups.select(selection), lookupsAtOnce)) {
      const found = await this.#load(selected)
      for (const pin of found.values()) if (pin && selection.where(pin)) yield pin
    }
  }

  /** As {@link list}, but packed into pages, with only CID, kind and name. */
  pages(): AsyncIterable<PinPage> {
    return this.#pages.read()
  }

  /** As {@link list}, with the index of the last change that is included. If the pins do not match their hash, it ends in an error. */
  async exportSnapshot(): Promise<StateExport> {
    // The summary sorts before the pins, so one iterator reads both from the same snapshot.
    const rows = this.#state.rows({ gte: countKey, lt: prefixRange(pins).lt })[Symbol.asyncIterator]()
    let count: Uint8Array | undefined
    let hash: Uint8Array | undefined
    let next = await rows.next()
    for (; !next.done && !startsWith(next.value[0], pins); next = await rows.next()) {
      if (isSameBytes(next.value[0], countKey)) count = next.value[1]
      else if (isSameBytes(next.value[0], hashKey)) hash = next.value[1]
    }
    const summary = decodeSummary(count, hash)
    const onDamage = this.#onDamage
    const listed = async function* (): AsyncIterable<Pin> {
      const tally = new SummaryTally()
      try {
        for (; !next.done; next = await rows.next()) {
          const [cid, record] = [next.value[0].subarray(pins.length), next.value[1]]
          tally.add(cid, record)
          yield decodePin(cidFromBytes(cid), record)
        }
      } finally {
        await rows.return?.()
      }
      const flaw = tally.flaw(summary)
      if (flaw === undefined) return
      const damage = new StoreDamage(flaw)
      onDamage?.(damage)
      throw damage
    }
    return { index: summary.index, pins: listed() }
  }

  /**
   * By CID, or in the order that the filter asks for. Its `owner` is not read: the caller resolves it to a view.
   * @throws ClusterError `invalid` if the filter contradicts itself; `not_ready` with a view, as {@link requested}
   */
  async *find(filter: PinFilter, options: ListingOptions = {}): AsyncIterable<Pin> {
    const { types, limit = Number.POSITIVE_INFINITY } = filter
    if (options.view) this.requireRequestRows()
    let left = limit
    if (left <= 0) return
    // Without the rows of its requests, a pin is listed at any key, as if it had changed.
    const index = this.#summary.requestRows > 0 ? this.index : -1
    for await (const pin of options.view || isOrdered(filter) ? listed(this.#state, filter, { ...options, index }) : this.list()) {
      if (types?.includes(pin.type) === false) continue
      yield pin
      if (--left <= 0) return
    }
  }

  /**
   * Requests of the pinning service, the latest first. With `prefix`: all requests under it, whoever made them.
   * @throws ClusterError `not_ready` until their index is complete
   */
  async *requested({ prefix, ...filter }: RequestFilter & { readonly prefix?: string | undefined }): AsyncIterable<Requested> {
    this.requireRequestRows()
    const { user: _, ...ofAll } = filter
    yield* prefix === undefined ? requested(this.#state, filter) : requestedUnder(this.#state, { ...ofAll, prefix })
  }

  /**
   * Index entries of the pins and requests whose names begin with `prefix`. An entry is a hint: the pin may have changed. A CID comes once for each of them.
   * @throws ClusterError `not_ready` as {@link requested}
   */
  async *under(prefix: string): AsyncIterable<NameIndexEntry> {
    this.requireRequestRows()
    yield* entriesUnder(this.#state, prefix)
  }

  /** @throws ClusterError `not_ready` until the index of requests is complete */
  requireRequestRows(): void {
    if (this.#summary.requestRows > 0) return
    throw new ClusterError(
      { code: 'not_ready' },
      'this peer prepares the requests of the pinning service after an upgrade: try again in a few seconds'
    )
  }

  /** Whether an older version has left the request index incomplete. Call {@link addedRequestRows} after the backfill. */
  get lacksRequestRows(): boolean {
    return this.#summary.requestRows < requestRowsVersion
  }

  /** Marks the request index as complete: in memory now, and in the store with the next change. */
  addedRequestRows(): void {
    this.#summary = { ...this.#summary, requestRows: requestRowsVersion }
  }

  /** Pins with a request that has expired at `nowMs`. A CID may come twice, and is only a hint. */
  async *expired(nowMs: number): AsyncIterable<Cid> {
    for (const prefix of [expiries, requestExpiries])
      for await (const [row] of this.#state.rows({ gte: key(prefix), lt: numberKey(prefix, nowMs + 1) })) yield cidOfTimeKey(row)
  }

  /** Called with every batch of changes, in order, after it is stored. Must neither throw nor wait. */
  onChange(listener: (changes: readonly PinChange[]) => void): Disposable {
    return this.#listeners.add(listener)
  }

  /** As {@link onChange}, for the trash. Called after the listeners for the pins of the same batch. */
  onTrashChange(listener: (changes: readonly TrashChange[]) => void): Disposable {
    return this.#trashListeners.add(listener)
  }

  /** As {@link onChange}, for a table. It is called after the listeners for the pins of the same batch; see also {@link onReplaced}. */
  onTableChange<Value>(table: Table<unknown, Value>, onRows: (rows: readonly TableRow<Value>[]) => void): Disposable {
    return this.#tableListeners.add(written => {
      const rows = written.filter(row => row.table === table)
      if (rows.length > 0) onRows(rows as readonly TableRow<Value>[]) // the rows of a table have its values
    })
  }

  /** Called with a pin that was proposed. It may never be committed. Must neither throw nor wait. */
  onExpected(listener: (pin: Pin) => void): Disposable {
    return this.#expectedListeners.add(listener)
  }

  /** Called when a snapshot has replaced the state: every pin may have changed. Must neither throw nor wait. */
  onReplaced(listener: () => void): Disposable {
    return this.#replacedListeners.add(listener)
  }

  /** Called after every change of one pin. Must neither throw nor wait. */
  watch(cid: Cid, watcher: () => void): Disposable {
    return this.#watchers.watch(cid, watcher)
  }

  /** A dry run: the result that an operation would have now. */
  async dryRun(data: Uint8Array): Promise<OperationResult> {
    const operation = decodeOperation(data, this.tables)
    return new Draft(await this.#loadAll([operation]), this.#registry, this.#views).apply(operation, 0)
  }

  expect(data: Uint8Array): void {
    if (this.#expectedListeners.isEmpty) return
    // Only a later version may know the operation. That matters once it is agreed, and `apply` says so.
    const operation = tryParse(() => decodeOperation(data, this.tables))
    if (operation?.type === 'pin') this.#expectedListeners.notify(operation.pin)
  }

  async apply(operations: readonly Operation[]): Promise<Applied> {
    const decoded = operations.map(({ index, data }) => ({ index, operation: decodeOperation(data, this.tables) }))
    const draft = new Draft(await this.#loadAll(decoded.map(({ operation }) => operation)), this.#registry, this.#views)
    const results = decoded.map(({ index, operation }) => encodeResult(draft.apply(operation, index)))
    const { changes, trashChanges, notes } = draft
    const skipped = skippedAfter(this.#skipped, draft.skipped, changes)
    const otherWrites = [...notes.map(writeNote), ...draft.admissionWrites, ...draft.otherWrites, ...writeSkipped(this.#skipped, skipped)]
    const step = await this.#stepFor({ changes, trashChanges, tableRows: draft.tables.written, otherWrites }, () => {
      this.#skipped = skipped
      this.#registry = draft.registry
    })
    return { ...step, results, skipped: draft.skipped }
  }

  async plan(data: Uint8Array, index: number): Promise<Plan> {
    const operation = decodeOperation(data, this.tables)
    if (operation.type === 'unreadable') throw new Error(`a change that was made here cannot be read: ${operation.cause}`)
    const loaded = await this.#loadAll([operation])
    // No `await` from here on: the guards must describe the in-memory state that the draft reads.
    const pins = new Map([...loaded.pins].map(([cid, pin]) => [cid, { bytes: cidBytes(cid), pin }]))
    const trash = trashIdsOf(operation).map(id => ({ id, version: loaded.trash.get(keyText(id))?.version ?? 0 }))
    const basis = { pins, trash, registry: this.#registry, views: this.#views, calls: new Map(loaded.calls) }
    const draft = new Draft(loaded, this.#registry, this.#views)
    const result = encodeResult(draft.apply(operation, index))
    return { guards: guardsOf(operation, basis), writes: agreedWrites(draft, index), result }
  }

  async applyRows(rows: readonly AgreedRow[]): Promise<Step> {
    const { pins, trash: trashRows, calls, tableRows, registryRows } = classifyRows(rows, this.tables)
    const trashChanges = trashChangesOf(trashRows, await this.#loadTrash(trashRows.map(({ id }) => id)))
    const changes = changesOf(pins, await this.#load(pins.map(({ cid, cidBytes }) => ({ cid, bytes: cidBytes }))))
    const tokens = withLastPinRows(this.#registry.tokens, registryRows)
    const registry = tokens ? { ...this.#registry, tokens } : await readRegistry(rowsAfter(this.#state, registryRows))
    return this.#stepFor({ changes, trashChanges, tableRows, otherWrites: [...calls, ...registryRows] }, () => {
      if (registryRows.length > 0) this.#registry = registry
    })
  }

  checksumWrite(writes: readonly WriteOp[], index: number): Promise<WriteOp> {
    return checksumWrite(this.#state, writes, index)
  }

  tally(): StateTally {
    return new StateTally()
  }

  /** The result is never started, so it has no index of groups, and leaves that of this pinset alone. */
  within(space: Space): Pinset {
    return new Pinset({ state: space, store: this.#store, tables: this.tables })
  }

  /** @throws StoreDamage before the first row, because a damaged key would look like a row that the other state lacks */
  async *missingIn(state: Pick<Rows, 'getMany' | 'rows'>): ReturnType<typeof rowsMissing> {
    const tally = this.tally()
    for await (const page of this.#state.pages(allKeys)) tally.add(page)
    const flaw = tally.flaw()
    if (flaw !== undefined) throw new StoreDamage(flaw)
    yield* rowsMissing(this.#state, state, this.tables)
  }

  isAccessRow(key: Uint8Array): boolean {
    return isAccessRow(key, this.tables)
  }

  accessRows(): ReturnType<RowMachine['accessRows']> {
    return accessRowsOf(this.#state, this.tables)
  }

  restrictionsFor(state: Pick<Rows, 'rows'>, index: number): ReturnType<RowMachine['restrictionsFor']> {
    return restrictionsFor(this.admission, state, index)
  }

  async adopt(state: Rows): Promise<() => void> {
    const cached = await readCachedState(state, this.tables)
    return () => {
      this.#setCached(cached)
      // A new map, so that reads in flight do not cache outdated pins.
      this.#recent = new Recent(recentMax)
      this.#pages.forget()
      this.groups.invalidate()
      this.#replacedListeners.notify()
      this.#watchers.notifyAll()
    }
  }

  #setCached({ summary, skipped, registry, trashCounts, views }: CachedState): void {
    this.#views = views
    this.#trashCounts = trashCounts
    this.#registry = registry
    this.#skipped = skipped
    this.#lastSkippedAtStart = skipped.at(-1)?.index ?? 0
    this.#summary = summary
    this.#hashHistory.reset(summary)
  }

  async #read(cid: Cid): Promise<Pin | undefined> {
    const value = await this.#state.get(pinKey(cidBytes(cid)))
    return value && decodePin(cid, value)
  }

  /** @param updateCached sets what the caller keeps in memory, before any listener learns of the batch */
  async #stepFor({ changes, trashChanges, tableRows, otherWrites }: Batch, updateCached: () => void): Promise<Step> {
    const trash = trashWrites(trashChanges, this.#trashCounts)
    const writes = [...pinWrites(changes), ...trash.writes, ...otherWrites, ...tableRows.map(storedTableWrite)]
    const summaries = summariesAfter(this.#summary, changes)
    const last = summaries.at(-1)
    const indexed = last && (await this.groups.prepare(changes, last))
    return {
      writes: writes.concat(last ? writeSummary(last) : [], indexed?.writes ?? []),
      committed: () => {
        indexed?.committed()
        updateCached()
        this.#trashCounts = trash.counts
        // The views come first, because the listeners for pins read them.
        for (const row of tableRows) this.#views.apply(row)
        this.#pinsCommitted(changes, summaries)
        if (tableRows.length > 0) this.#tableListeners.notify(tableRows)
        if (trashChanges.length > 0) this.#trashListeners.notify(trashChanges)
      }
    }
  }

  #pinsCommitted(changes: readonly PinChange[], summaries: readonly Summary[]): void {
    for (const summary of summaries) this.#hashHistory.add(summary)
    // The backfill of the request index may have finished since the summaries were computed.
    const { requestRows } = this.#summary
    this.#summary = { ...(summaries.at(-1) ?? this.#summary), requestRows }
    // Only cached pins are updated. Otherwise an import, or changes from other peers, would evict the recently read ones.
    for (const { cid, after } of changes) if (this.#recent.get(cid) !== undefined) this.#recent.set(cid, after ?? null)
    if (changes.length === 0) return
    this.#pages.apply(changes)
    this.#listeners.notify(changes)
    for (const { cid } of changes) this.#watchers.notify(cid)
  }

  async #loadAll(operations: readonly (PinOperation | Unreadable)[]): Promise<Loaded> {
    const calls = await this.#loadCalls(operations)
    const ids = operations.flatMap(trashIdsOf)
    const trash = ids.length === 0 ? new Map() : await this.#loadTrash(ids)
    return { calls, trash, pins: await this.#load(operations.flatMap(pinRefsOf)) }
  }

  async #loadTrash(ids: readonly Uint8Array[]): Promise<Map<string, TrashRow | undefined>> {
    const rows = await this.trash.get(ids)
    return new Map(ids.map((id, at) => [keyText(id), rows[at]]))
  }

  async #loadCalls(operations: readonly (PinOperation | Unreadable)[]): Promise<Map<string, CallRecord>> {
    const calls = new Map<string, CallRecord>()
    for (const operation of operations) {
      const id = operation.type === 'several' ? operation.call?.id : undefined
      const record = id && !calls.has(keyText(id)) ? await this.call(id) : undefined
      if (id && record) calls.set(keyText(id), record)
    }
    return calls
  }

  /** The current pins that operations refer to, in a map that a draft may change. */
  async #load(refs: readonly PinRef[]): Promise<Map<Cid, Pin | undefined>> {
    const present = new Map<Cid, Pin | undefined>()
    const unknown: PinRef[] = []
    for (const one of refs) {
      const known = this.#recent.get(one.cid)
      if (known === undefined) unknown.push(one)
      present.set(one.cid, (known instanceof Promise ? await known : known) ?? undefined)
    }
    const rows = await this.#state.getMany(unknown.map(({ cid, bytes = cidBytes(cid) }) => pinKey(bytes)))
    for (const [at, { cid }] of unknown.entries()) {
      const row = rows[at]
      if (row) present.set(cid, decodePin(cid, row))
    }
    return present
  }
}

/** The parts of the state that are kept in memory. */
interface CachedState {
  readonly registry: Registry
  readonly summary: Summary
  readonly skipped: readonly SkippedEntry[]
  readonly trashCounts: TrashCounts
  readonly views: TableViews
}

async function readCachedState(state: Rows, tables: readonly Table[]): Promise<CachedState> {
  return {
    summary: await readSummary(state),
    skipped: await readSkipped(state),
    trashCounts: await readTrashCounts(state),
    views: await TableViews.read(tables, state),
    registry: await readRegistry(state)
  }
}

async function readRegistry(state: Pick<Rows, 'rows'>): Promise<Registry> {
  let admissionStamp: number | null = null
  for await (const [, value] of state.rows(prefixRange('f/'))) admissionStamp = numberOf('', value)
  return {
    admission: await readPeerAdmission(state),
    admissionStamp,
    machines: await readMachines(state),
    tokens: await readTokens(state)
  }
}

/** A CID, with its bytes if they are already known. */
interface PinRef {
  readonly cid: Cid
  readonly bytes?: Uint8Array | undefined
}

function pinRefsOf(operation: PinOperation | Unreadable): readonly PinRef[] {
  switch (operation.type) {
    case 'pin':
      return [{ cid: operation.pin.cid, bytes: operation.record?.cid }]
    case 'unpin':
      return [{ cid: operation.cid }]
    case 'merge':
      return operation.records.map(({ pin, cid }) => ({ cid: pin.cid, bytes: cid }))
    case 'several':
    case 'table':
      return operation.operations.flatMap(pinRefsOf)
    case 'forget':
    case 'trash':
    case 'note':
    case 'admission':
    case 'machine':
    case 'token':
    case 'unreadable':
      return []
  }
}

/** The existing rows of the trash that an operation changes. */
function trashIdsOf(operation: PinOperation | Unreadable): readonly Uint8Array[] {
  if (operation.type === 'trash') return operation.edits.map(({ id }) => id)
  if (operation.type === 'several' || operation.type === 'table') return operation.operations.flatMap(trashIdsOf)
  return 'restored' in operation && operation.restored ? [operation.restored.id] : []
}

/** The rows of the changed pins, and of their indexes. */
function pinWrites(changes: readonly PinChange[]): readonly WriteOp[] {
  return [...changes.flatMap(writesFor), ...changes.flatMap(requestWrites)]
}

/** The summary after the changes. @returns one for each index that changed something */
function summariesAfter(before: Summary, changes: readonly PinChange[]): Summary[] {
  const summaries: Summary[] = []
  let summary = before
  for (const change of changes) {
    summary = changed(summary, change)
    if (summaries.at(-1)?.index === summary.index) summaries.pop()
    summaries.push(summary)
  }
  return summaries
}

function startsWith(row: Uint8Array, prefix: string): boolean {
  return isSameBytes(row.subarray(0, prefix.length), key(prefix))
}
