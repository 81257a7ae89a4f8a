/** Lists, restores and purges the requests in the trash. `removals.ts` puts them there, and `state/tables/trash.ts` has the rows. */
import type { OfOwner, Scoped, Signed } from '../../../src/api/call-options.ts'
import type { ContentState, RestoreOptions, RestoreOutcome, TrashedRequest, TrashFilter, TrashQuery } from '../../../src/api/trash.ts'
import { ClusterError, invalid } from '../../../src/errors.ts'
import { ownRequests, type PinRequest, requestId, requestsOf } from '../../../src/pin-requests.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { Consensus } from '../../consensus/consensus.ts'
import type { EmitEvent } from '../../events/events.ts'
import type { BulkChanges, BulkItem } from '../../pins/bulk-changes.ts'
import type { Owners } from '../../pins/owners.ts'
import type { Pins } from '../../pins/pins.ts'
import { hasExpired } from '../../pins/request-edits.ts'
import { encodeOperation } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
import { keyText } from '../../state/store/keys.ts'
import { authorOfRemoval, cidOfRow, pinOfRow, removedAt, stampBytes, type TrashEdit, type TrashRow } from '../../state/tables/trash.ts'
import { requestsWere } from './removal-texts.ts'
import type { LookupOptions } from './restored-content.ts'

export interface TrashParts {
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier'>
  readonly pinset: Pick<Pinset, 'trash' | 'trashCounts'>
  readonly pins: Pick<Pins, 'prepareRestore'>
  readonly changes: Pick<BulkChanges, 'run'>
  readonly owners: Pick<Owners, 'described' | 'isUnder'>
  /** Asks the Kubos of all members, without fetching anything. One result for each pin. */
  readonly contentOf: (pins: readonly Pick<Pin, 'cid' | 'mode'>[], options: LookupOptions) => Promise<readonly ContentState[]>
  readonly isLeader: () => boolean
  /** Cluster time; `null` if it is unknown. */
  readonly agreedTimeMs: () => number | null
  readonly nowMs: () => number
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly emit: EmitEvent
}

export interface TrashSettings {
  /** Time between two runs of the leader's upkeep. */
  readonly intervalMs: number
  /** Above this number of rows, the oldest that are not held are purged. */
  readonly rowsMax?: number
}

export const trashKeepMs = 30 * 86_400_000
export const trashRowsMax = 1_000_000
/** A removed pin can be restored for this time: its row stays, and automatic collections keep its content while there is room. */
export const restorableMs = 86_400_000
/** Rows stay for that time until there are this many times the limit. */
const excessMax = 10
/** Recent rows may keep the trash above its limit, and it is then read only this often. */
const surplusRestMs = 3_600_000
/** Edits in one log entry, which fits into a transaction of etcd. */
const editsMax = 120
/** Restored pins whose content is looked up in one call to each peer. */
const lookupMax = 250

/** The requests of one row that a filter selects. */
interface Selection {
  readonly row: TrashRow
  readonly pin: Pin
  readonly requests: readonly PinRequest[]
}

interface RestoreItem extends BulkItem, Selection {
  /** Keys of the requests that the last attempt has left out, because their owner has pinned the CID again. */
  existing: readonly string[]
}

export class Trash {
  /** On the leader: ends holds, and purges old rows. */
  readonly worker: Worker
  readonly #parts: TrashParts
  readonly #settings: TrashSettings
  #surplusRestsUntilMs = 0

  constructor(parts: TrashParts, settings: TrashSettings) {
    this.#parts = parts
    this.#settings = settings
    this.worker = { name: 'trash', intervalMs: settings.intervalMs, isDelayed: true, work: signal => this.upkeep({ signal }) }
  }

  /** Lists the trash, the latest removals first. @throws ClusterError `invalid` for a cursor that is none */
  async *list({
    cursor,
    limit = Number.POSITIVE_INFINITY,
    ...filter
  }: TrashQuery & Scoped & Abortable = {}): AsyncIterable<TrashedRequest> {
    const after = cursor === undefined ? undefined : parseEntry(cursor)
    let left = limit
    if (left <= 0) return
    for await (const selection of this.#select(filter, after?.stamp)) {
      const isResumed = after !== undefined && Buffer.compare(after.stamp, selection.row.id.subarray(0, stampBytes)) === 0
      for (const request of selection.requests) {
        if (isResumed && requestId(request) <= after.id) continue
        yield this.#described(selection, request, filter)
        if (--left <= 0) return
      }
    }
  }

  /** The latest removal of a request wins: earlier ones find it restored, and stay in the trash. */
  async *restore(options: RestoreOptions & Scoped & Signed = {}): AsyncIterable<RestoreOutcome> {
    const { changes, contentOf, emit, nowMs } = this.#parts
    const { scope, author, signal, withExpired = false } = options
    await this.#enter({ signal })
    const startMs = nowMs()
    const isLeftOut = (request: PinRequest) => !withExpired && hasExpired(request, startMs)
    let restored = 0
    try {
      for await (const batch of batches(changes.run(this.#restoreItems(options, isLeftOut), { scope, signal }), lookupMax)) {
        const done = batch.filter(({ outcome }) => outcome.isDone).map(({ item }) => item)
        const contents = await contentOf(
          done.map(({ pin }) => pin),
          { isOfCustomer: isByCustomer(options), signal }
        )
        const contentByItem = new Map(done.map((item, at) => [item, contents[at] ?? 'unknown']))
        for (const { item, outcome } of batch) {
          for (const one of item.requests) {
            const skipped = isLeftOut(one) ? 'expired' : item.existing.includes(one.key) ? 'exists' : undefined
            const result = skipped ?? (outcome.isDone ? 'restored' : 'failed')
            if (result === 'restored') restored++
            const content = result === 'restored' ? (contentByItem.get(item) ?? 'unknown') : null
            yield { request: this.#described(item, one, options), result, content, error: result === 'failed' ? outcome.error : '' }
          }
        }
      }
    } finally {
      if (restored > 0) emit('pins restored', `${requestsWere(restored)} restored from the trash`, { author })
    }
  }

  async *#restoreItems(
    options: RestoreOptions & Scoped & Abortable,
    isLeftOut: (request: PinRequest) => boolean
  ): AsyncIterable<RestoreItem> {
    const { pins, pinset } = this.#parts
    for await (const selection of this.#select(options)) {
      const { row, pin } = selection
      const wanted = selection.requests.filter(request => !isLeftOut(request))
      let attempts = 0
      const item: RestoreItem = {
        ...selection,
        cid: pin.cid,
        isRemoval: false,
        existing: [],
        async prepare() {
          const [latest] = attempts++ === 0 ? [row] : await pinset.trash.get([row.id])
          if (latest === undefined || wanted.some(({ key }) => latest.taken.includes(key)))
            throw new ClusterError({ code: 'conflict' }, 'another call has restored or purged it meanwhile')
          const { prepared, existing } = await pins.prepareRestore({ ...row, pin, requests: wanted }, options)
          item.existing = existing
          if (prepared === undefined) throw ClusterError.traceless({ code: 'refused' }, 'nothing to restore')
          return prepared
        }
      }
      yield item
    }
  }

  /** Purges requests for good. The Kubos then remove content that only they have held. Yields the number so far, at least once. */
  async *empty({ author, ...filter }: TrashFilter & Scoped & Signed = {}): AsyncIterable<number> {
    await this.#enter(filter)
    let purged = 0
    try {
      for await (const batch of batches(this.#select(filter), editsMax)) {
        const edits = batch.map(({ row, requests }): TrashEdit => {
          return { id: row.id, change: row.taken.length + requests.length >= row.count ? 'all' : requests.map(({ key }) => key) }
        })
        await this.#propose(edits, filter)
        purged += batch.reduce((sum, { requests }) => sum + requests.length, 0)
        yield purged
      }
      if (purged === 0) yield purged
    } finally {
      if (purged > 0) this.#parts.emit('trash emptied', `${requestsWere(purged)} purged from the trash`, { author })
    }
  }

  /** Ends the holds on `cids`, which contain a denied block. Their rows cannot be restored while that is denied. */
  async endHolds(
    cids: readonly Cid[],
    { deniedCid, containsDenied, signal }: { readonly deniedCid: Cid; readonly containsDenied: (pin: Pin) => boolean } & Abortable
  ): Promise<void> {
    const { pinset } = this.#parts
    if (pinset.trashCounts.held === 0) return
    const rows = (await Promise.all(cids.map(cid => pinset.trash.held(cid)))).flat().filter(row => containsDenied(pinOfRow(row)))
    await this.#editAll(rows, ({ id }) => ({ id, change: 'release', deniedCid }), { signal })
  }

  /** If a change cannot be agreed now, the next run tries again. */
  async upkeep({ signal }: Abortable = {}): Promise<void> {
    const { pinset, isLeader, agreedTimeMs } = this.#parts
    const nowMs = agreedTimeMs()
    if (!isLeader() || nowMs === null) return
    try {
      if (pinset.trashCounts.rows === 0) return
      await this.#purge(this.#rows({ until: nowMs - trashKeepMs }), { signal })
      await this.#editAll(pinset.trash.due(nowMs), id => ({ id, change: 'release' }), { signal })
      await this.#purge(this.#surplus(nowMs), { signal })
    } catch (error) {
      if (!(error instanceof ClusterError)) throw error
    }
  }

  /** The rows that are not held, the oldest first. */
  async *#rows(range: { readonly until?: number } = {}): AsyncIterable<TrashRow> {
    for await (const row of this.#parts.pinset.trash.list({ ...range, isOldestFirst: true })) if (row.heldUntil === null) yield row
  }

  /** The oldest rows of the authors that have the most, so that one busy author does not push out the removals of the others. */
  async *#surplus(nowMs: number): AsyncIterable<TrashRow> {
    const { rowsMax = trashRowsMax } = this.#settings
    const { rows, held } = this.#parts.pinset.trashCounts
    const sparesRecent = rows - held <= excessMax * rowsMax
    if (rows - held <= rowsMax || (sparesRecent && nowMs < this.#surplusRestsUntilMs)) return
    const counts = new Map<string, number>()
    for await (const { by } of this.#rows()) counts.set(by, (counts.get(by) ?? 0) + 1)
    // A tenth is freed at once, because each run reads the whole trash.
    const cap = capFor([...counts.values()], Math.ceil(0.9 * rowsMax))
    for await (const row of this.#rows(sparesRecent ? { until: nowMs - restorableMs } : {})) {
      const count = counts.get(row.by) ?? 0
      if (count <= cap) continue
      counts.set(row.by, count - 1)
      yield row
    }
    this.#surplusRestsUntilMs = nowMs + surplusRestMs
  }

  #purge(rows: AsyncIterable<TrashRow>, options: Abortable): Promise<void> {
    return this.#editAll(rows, ({ id }) => ({ id, change: 'all' }), options)
  }

  async #editAll<Item>(items: AsyncIterable<Item> | Iterable<Item>, editOf: (item: Item) => TrashEdit, options: Abortable): Promise<void> {
    for await (const batch of batches(items, editsMax)) await this.#propose(batch.map(editOf), options)
  }

  async #propose(edits: readonly TrashEdit[], { signal }: Abortable): Promise<void> {
    await this.#parts.consensus.propose(encodeOperation({ type: 'trash', edits }), { signal })
  }

  /** The barrier makes visible what was just removed through another peer. */
  async #enter({ signal }: Abortable): Promise<void> {
    const { requireState, consensus } = this.#parts
    requireState()
    await consensus.readBarrier({ signal })
  }

  /** Yields the selected requests, the latest removals first; within a row, by the ids of the requests. */
  async *#select(filter: TrashFilter & Scoped & Abortable, from?: Uint8Array): AsyncIterable<Selection> {
    const { scope, signal, namePrefix = '', removedBy } = filter
    const entries = filter.entries && new Set(filter.entries)
    const times = filter.entries?.map(entry => removedAt({ id: parseEntry(entry).stamp })) ?? []
    const since = Math.max(filter.since ?? 0, times.length === 0 ? 0 : times.reduce((one, other) => Math.min(one, other)))
    const until = filter.until ?? (times.length === 0 ? undefined : times.reduce((one, other) => Math.max(one, other)))
    for await (const row of this.#parts.pinset.trash.list({ since, until, from, accepts: prefilter(filter) })) {
      signal?.throwIfAborted()
      if (removedBy !== undefined && this.#authorOf(row, filter).name !== removedBy) continue
      const pin = pinOfRow(row)
      const requests = ownRequests(requestsOf(pin), scope?.prefix)
        .filter(one => !row.taken.includes(one.key) && one.name.startsWith(namePrefix) && (entries?.has(entryOf(row, one)) ?? true))
        .sort((one, other) => (requestId(one) < requestId(other) ? -1 : 1))
      if (requests.length > 0) yield { row, pin, requests }
    }
  }

  #described({ row }: Selection, request: PinRequest, view: Scoped): TrashedRequest {
    const { reason, heldUntil, deniedCid } = row
    const described = this.#parts.owners.described(cidOfRow(row), request, view)
    return {
      ...described,
      entry: entryOf(row, request),
      removedAt: removedAt(row),
      removedBy: this.#authorOf(row, view),
      reason,
      heldUntil,
      ...(deniedCid && { deniedCid })
    }
  }

  #authorOf(row: TrashRow, { scope, owner }: OfOwner): TrashedRequest['removedBy'] {
    if (scope !== undefined && owner === undefined && !this.#parts.owners.isUnder(row.by, scope.prefix)) return { name: '', address: '' }
    return authorOfRemoval(row)
  }
}

function entryOf({ id }: TrashRow, request: PinRequest): string {
  return `${Buffer.from(id.subarray(0, stampBytes)).toString('hex')}-${requestId(request)}`
}

/** @throws ClusterError `invalid` */
function parseEntry(entry: string): { readonly stamp: Uint8Array; readonly id: string } {
  const [, stamp, id] = /^(000[0-9a-f]{25})-(.+)$/s.exec(entry) ?? []
  if (stamp === undefined || id === undefined)
    throw invalid(`"${entry.slice(0, 100)}" is no entry of the trash: "flotilla trash ls" lists them`)
  return { stamp: Buffer.from(stamp, 'hex'), id }
}

/** Rules out most rows by their bytes, because decoding a million takes many seconds. A name is in a record as it is, or as JSON. */
function prefilter({ cids, namePrefix, scope }: TrashFilter & Scoped): (id: Uint8Array, value: Uint8Array) => boolean {
  const wanted = cids && new Set(cids.map(cid => keyText(cidBytes(cid))))
  const texts = [namePrefix, scope?.prefix].flatMap(text => (text && JSON.stringify(text) === `"${text}"` ? [Buffer.from(text)] : []))
  return (id, value) =>
    (wanted?.has(keyText(id.subarray(stampBytes))) ?? true) &&
    texts.every(text => Buffer.from(value.buffer, value.byteOffset, value.length).includes(text))
}

/** The largest cap on each of `counts` with which their sum is at most `total`. */
function capFor(counts: readonly number[], total: number): number {
  let left = total
  for (const [at, count] of counts.toSorted((one, other) => one - other).entries()) {
    const share = Math.floor(left / (counts.length - at))
    if (count > share) return share
    left -= count
  }
  return total
}

/** An operator who names an owner has the scope of that owner too. */
function isByCustomer({ scope, owner }: OfOwner): boolean {
  return scope !== undefined && owner === undefined
}
