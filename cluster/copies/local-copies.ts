/** Serves the copies of this peer to the view of every peer, including its own. */

import { slices } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import type { BlockBatches } from '../kubo/block-batches.ts'
import { covers, type Kubo } from '../kubo/kubo.ts'
import type { Rpc } from '../net/rpc.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import { statusFromRecord } from '../tracker/local-status.ts'
import { type CopyRecord, isLostCopy, type Records } from '../tracker/records.ts'
import type { KuboTracker } from '../tracker/tracker.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'
import { notStarted, plainCopy } from './copy.ts'
import {
  confirmManual,
  copyReplaced,
  copyStatus,
  copyStatuses,
  type Exception,
  type Exceptions,
  type ExceptionsQuery,
  estimateCopies,
  listCopies,
  listExceptions,
  listManual,
  listRecorded,
  measureCopies,
  queryPinsMax,
  statedSizes
} from './endpoints.ts'
import { pollCopies } from './local-polls.ts'
import { ExceptionPacker } from './packed-exceptions.ts'
import type { Sizes } from './sizes.ts'

export interface LocalCopiesParts {
  readonly rpc: Pick<Rpc, 'self' | 'handle'>
  readonly pinset: Pick<Pinset, 'get' | 'watch'>
  readonly tracker: Pick<KuboTracker, 'status' | 'confirmed' | 'prioritize' | 'kuboError' | 'onReplaced'> &
    Pick<KuboTracker, 'operations' | 'isPartial' | 'failures' | 'hasBacklog'>
  readonly kubo: Pick<Kubo, 'hasPin'> & { readonly batches: Pick<BlockBatches, 'isPinnedList'> }
  readonly records: Pick<Records, 'get' | 'all'>
  readonly sizes: Pick<Sizes, 'of' | 'measured' | 'stated'>
  /** Log index up to which this peer has applied. */
  readonly applied: () => number
  readonly clock: Clock
}

/** The most operations in a response that is not packed. */
const operationsMax = 2_000
/** Exceptions that are looked up in one turn of the event loop. */
const sliceMax = 500

export function serveLocalCopies(parts: LocalCopiesParts): void {
  const { rpc, pinset, tracker, clock } = parts
  const wanted = async (cid: Cid) => {
    const pin = await pinset.get(cid)
    return pin && holds(rpc.self, pin) ? pin : null
  }

  copyStatus.serve(rpc, async (query, { signal }) => (await pollCopies(parts, [query], query, signal))[0] ?? 'not_applied')
  copyStatuses.serve(rpc, ({ pins, waitMs }, { signal }) =>
    pollCopies(parts, pins, { known: notStarted, waitMs, ignoresProgress: true }, signal)
  )

  listExceptions.serve(rpc, async (query): Promise<Exceptions> => {
    const [applied, { kuboError }] = [parts.applied(), tracker]
    if (query.limit !== undefined && !query.pins) return { applied, kuboError, entries: [], ...(await everyException(query, query.limit)) }
    const { isComplete, entries } = query.pins ? await recorded(query.pins, applied, query) : operations(query)
    if (query.detail === 'size') return { applied, kuboError, isComplete, entries: await withSizes(entries) }
    if (query.detail === undefined) return { applied, kuboError, isComplete, entries }
    // Each lack costs a read from the store, and an incomplete list of them is of no use.
    return { applied, kuboError, isComplete, entries: isComplete ? await Promise.all(entries.map(withLack)) : [] }
  })

  listManual.serve(rpc, async cids => {
    const records = await Promise.all(cids.map(cid => parts.records.get(cid)))
    return cids.filter((_, at) => records[at]?.isPinned && !records[at].isOurs)
  })

  confirmManual.serve(rpc, async (cid, { signal }) => {
    if (tracker.kuboError !== '' || parts.kubo.batches.isPinnedList(cid) || (await parts.records.get(cid))?.isOurs) return false
    // A recursive pin covers a direct one, so this finds both.
    return covers(parts.kubo, { cid, mode: 'direct' }, { signal })
  })

  listRecorded.serve(rpc, async pins => {
    const records = await Promise.all(pins.map(({ cid }) => parts.records.get(cid)))
    return pins.filter(({ mode }, at) => isIntact(records[at], mode)).map(({ cid }) => cid)
  })

  listCopies.serve(rpc, async after => {
    const cids: Cid[] = []
    let read = 0
    for await (const [key, { isPinned }] of parts.records.all({ after: after === null ? undefined : cidBytes(after) })) {
      if (isPinned) cids.push(cidFromBytes(key))
      if (++read === queryPinsMax) return { cids, next: cidFromBytes(key) }
    }
    return { cids, next: null }
  })

  copyReplaced.serve(rpc, error => tracker.onReplaced(error).then(() => null))
  measureCopies.serve(rpc, pins => parts.sizes.measured(pins))
  estimateCopies.serve(rpc, pins => parts.sizes.measured(pins, { isExact: false }))
  statedSizes.serve(rpc, (pins, options) => parts.sizes.stated(pins, options))

  async function everyException({ statuses, detail }: ExceptionsQuery, limit: number): Promise<Pick<Exceptions, 'isComplete' | 'packed'>> {
    const isForCount = detail === 'lack'
    const hadBacklog = tracker.hasBacklog
    // An incomplete list is of no use for a count.
    if (hadBacklog && isForCount) return { isComplete: false, packed: [] }
    const packer = new ExceptionPacker({ isForCount })
    const seen = new Set<Cid>()
    const add = (entry: Exception): void => {
      seen.add(entry.cid)
      if (statuses?.includes(entry.status.status) ?? true) packer.add(entry)
    }
    const addInMemory = async (): Promise<void> => {
      const unseen = [...tracker.operations()].filter(([cid]) => !seen.has(cid))
      for await (const slice of slices(unseen, sliceMax)) {
        const entries = slice.map(([cid, status]): Exception => ({ cid, status, lack: null, size: null }))
        for (const entry of isForCount ? await Promise.all(entries.map(withLack)) : entries) add(entry)
      }
    }
    // The records are read between two readings of the operations, so a retry that begins or is evicted meanwhile is in one of them.
    const first = addInMemory()
    const failures: (readonly [Cid, CopyRecord])[] = []
    const listFailures = async (): Promise<void> => {
      for await (const failure of tracker.failures()) if (failures.push(failure) > limit) break
    }
    await Promise.all([first, listFailures()])
    await addInMemory()
    for await (const slice of slices(failures, sliceMax))
      for (const [cid, record] of slice) if (!seen.has(cid)) add(await ofFailure(cid, record))
    const fits = failures.length <= limit && packer.size <= limit
    return { isComplete: fits && !hadBacklog && !tracker.hasBacklog, packed: fits ? packer.finish() : [] }
  }

  /** The pin of a failed fetch is not read, because there may be 100,000. The caller knows whether this peer should still hold it. */
  async function ofFailure(cid: Cid, record: CopyRecord): Promise<Exception> {
    if (record.isPinned) return withLack({ cid, status: await tracker.status(cid, await wanted(cid)), lack: null, size: null })
    const status = statusFromRecord(record, record, { isBehind: true, wallMs: record.timestamp, fetched: null, kuboError: '' })
    return { cid, status, lack: isLostCopy(record) ? 'lost' : 'missing', size: null }
  }

  function operations({ statuses }: ExceptionsQuery) {
    const entries: Exception[] = []
    for (const [cid, status] of tracker.operations()) {
      if (statuses && !statuses.includes(status.status)) continue
      if (entries.length === operationsMax) return { isComplete: false, entries }
      entries.push({ cid, status, lack: null, size: null })
    }
    return { isComplete: !tracker.isPartial, entries }
  }

  async function recorded(pins: NonNullable<ExceptionsQuery['pins']>, applied: number, { detail }: ExceptionsQuery) {
    const statusOf = async (cid: Cid, version: number): Promise<LocalStatus> => {
      if (version > applied) return plainCopy('pin_queued', clock.wallMs())
      const status = await tracker.status(cid, { version })
      // The caller may be reading an old pinset, from which this pin has since been removed.
      return status.status === 'unexpectedly_unpinned' ? tracker.status(cid, await wanted(cid)) : status
    }
    const all = await Promise.all(
      pins.map(async ({ cid, version }) => ({ cid, status: await statusOf(cid, version), lack: null, size: null }))
    )
    return { isComplete: true, entries: detail === 'size' ? all : all.filter(({ status }) => status.status !== 'pinned') }
  }

  async function withLack(entry: Exception): Promise<Exception> {
    const [pin, record] = await Promise.all([wanted(entry.cid), parts.records.get(entry.cid)])
    if (pin === null || isIntact(record, pin.mode)) return entry
    return { ...entry, lack: record && isLostCopy(record) ? 'lost' : 'missing' }
  }

  async function withSizes(entries: readonly Exception[]): Promise<readonly Exception[]> {
    const pins = await Promise.all(entries.map(({ cid, status }) => (status.status === 'pinned' ? wanted(cid) : null)))
    const held = pins.flatMap(pin => pin ?? [])
    const sizes = new Map((await parts.sizes.of(held)).map((size, at) => [held[at]?.cid, size]))
    return entries.map(entry => ({ ...entry, size: sizes.get(entry.cid) ?? null }))
  }
}

function isIntact(record: CopyRecord | undefined, mode: PinMode): boolean {
  return record?.isPinned === true && !record.isDamaged && (record.mode === 'recursive' || mode === 'direct')
}
