/**
 * The mass removals that are problems at present. `removal-rates.ts` detects them on every peer. Peers keep them in a file and exchange them
 * in their reports, so a restart or a new leader changes nothing. Each peer ends one when its own trash and pins show that it is undone.
 */

import { z } from 'zod'
import { requestsOf } from '../../../src/pin-requests.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Pause, Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { DetectedProblem } from '../../health/problem.ts'
import { StateFile, type StateFileParts } from '../../health/state-file.ts'
import { reportSection } from '../../reports/report-section.ts'
import type { PinChange } from '../../state/draft.ts'
import type { Pinset } from '../../state/pinset.ts'
import { pinOfRow, removedAt, type TrashChange, type TrashRow } from '../../state/tables/trash.ts'
import { authorsOfNew, type Burst, RemovalRates, type RemovalRatesParts, windowMs } from './removal-rates.ts'
import { massRemovalProblem } from './removal-texts.ts'

export interface MassRemovalsParts extends StateFileParts, Pick<RemovalRatesParts, 'isTrashOff' | 'nowMs'> {
  readonly pinset: Pick<Pinset, 'onChange' | 'onTrashChange' | 'onReplaced' | 'trash' | 'get' | 'count'>
  /** A problem has begun or ended. */
  readonly onChange: () => void
  readonly clock: Clock
}

/** The report and the file have the same format. */
const massRemovalRows = z.array(
  z.object({
    by: z.string().nullable(),
    key: z.number(),
    since: z.number(),
    last: z.number(),
    requests: z.number(),
    held: z.number(),
    /**
     * The requests with which the author has passed the threshold, minus those that it has replaced since: a removal that follows a new
     * pin counts. STORED(0.6.0): the mass removals that it detected lack this field.
     */
    unreplaced: z.number().optional()
  })
)

export const massRemovalsSection = reportSection('massRemovals', massRemovalRows)

export type Row = z.infer<typeof massRemovalRows>[number]

/** Whether a garbage collection would delete content that may have been removed by mistake, and not in an application's routine work. */
export function isContentAtRisk({ requests, held, unreplaced }: Row): boolean {
  return held < requests && unreplaced !== 0
}

/**
 * A mass removal covers its author's removals from `since` until one window after `last`, the time at which the threshold was last passed.
 */
interface MassRemoval extends Row {
  /** When the mass removal was undone, if it was. It is kept, so that the report of a slower peer does not bring it back. */
  endedAt?: number
  /** The author's new requests since `last` that no removal has followed yet. */
  added?: number
  /** When its requests are counted again, on the monotonic clock; absent if nothing has changed. */
  recountMs?: number | undefined
}

/** A problem ends this long after the removals. One without rows in the trash ends after one window, because nothing else can end it. */
export const massRemovalMs = 86_400_000
/** This limit bounds the size of reports. The smallest mass removals are dropped. */
const massRemovalsMax = 20
const tickMs = 1_000
/** New pins may be the removed ones, from a backup. Recounting for them takes at most this share of the time. */
const dutyCycle = 0.02
const recountMsMin = 5_000
/** Once this many requests are known to be missing, the others are counted without a look at their pins. */
const lookupsMax = 10_000
const batchMax = 100

export class MassRemovals {
  readonly #parts: MassRemovalsParts
  readonly #file: StateFile
  /** `undefined` if detection is switched off. */
  readonly #rates: RemovalRates | undefined
  readonly #wakeup = new Wakeup()
  #all: MassRemoval[] = []
  #pauseMs = recountMsMin
  #written = '[]'

  /** @param settings.threshold requests in an hour; 0 for a share of the pins, -1 for no detection */
  constructor(parts: MassRemovalsParts, { threshold }: { readonly threshold: number }) {
    this.#parts = parts
    this.#file = new StateFile(parts, 'mass-removals.json')
    const counted = { ...parts, pins: () => parts.pinset.count, onMass: (burst: Burst) => this.#raise(burst) }
    this.#rates = threshold < 0 ? undefined : new RemovalRates(counted, { threshold })
  }

  get reportSection(): Row[] {
    return this.#open.map(({ endedAt: _endedAt, added: _added, recountMs: _recountMs, ...row }) => row)
  }

  get problems(): readonly DetectedProblem[] {
    return this.#open.map(one => {
      const until = one.last + windowMs
      return massRemovalProblem({ ...one, until: until < this.#parts.nowMs() ? until : undefined })
    })
  }

  /** Reads the file, and watches the changes until the result is disposed. Call it before anything is applied. */
  async start(): Promise<Disposable> {
    const { pinset } = this.#parts
    const subscriptions = new DisposableStack()
    if (this.#rates === undefined) return subscriptions
    await this.#read()
    let pending: readonly PinChange[] = []
    const count = (trash: readonly TrashChange[] = []) => {
      const changes = pending
      pending = []
      if (changes.length + trash.length > 0) this.#count(changes, trash)
    }
    subscriptions.use(
      pinset.onChange(changes => {
        count()
        pending = changes
        // The changes of the trash follow in the same turn, if there are any.
        queueMicrotask(count)
      })
    )
    subscriptions.use(pinset.onTrashChange(count))
    subscriptions.use(pinset.onReplaced(() => this.#recountIn(0, this.#open)))
    return subscriptions
  }

  /**
   * Adopts those of a peer that has applied no more than this one.
   * @param options.isLeader its keys win, so that a problem has the same id on all peers
   */
  merge(rows: readonly Row[], { isLeader }: { readonly isLeader: boolean }): void {
    for (const row of this.#rates === undefined ? [] : rows) {
      if (this.#hasLapsed(row) || this.#all.some(({ by, endedAt = 0 }) => by === row.by && row.since <= endedAt)) continue
      const own = this.#overlapping(row)
      if (own === undefined) {
        this.#add({ ...row })
        continue
      }
      if (isLeader) own.key = row.key
      if (row.by === null) own.requests = Math.max(own.requests, row.requests)
      if (own.unreplaced === undefined || row.last > own.last) adoptUnreplaced(own, row)
      if (row.since < own.since || row.last > own.last) this.#widen(own, row)
    }
  }

  readonly worker: Worker = {
    name: 'mass removals',
    intervalMs: windowMs,
    wakeup: this.#wakeup,
    work: stop => this.#saveAndRecount(stop),
    tearDown: () => this.#write()
  }

  async #saveAndRecount(stop: AbortSignal): Promise<Pause | undefined> {
    const { clock } = this.#parts
    this.#rates?.forget()
    this.#all = this.#all.filter(one => !this.#hasLapsed(one))
    await this.#write()
    for (const one of this.#open) if ((one.recountMs ?? Number.POSITIVE_INFINITY) <= clock.monotonicMs()) await this.#recount(one, stop)
    return this.#open.length > 0 || this.#written !== '[]' ? tickMs : undefined
  }

  get #open(): readonly MassRemoval[] {
    return this.#all.filter(one => one.endedAt === undefined && !this.#hasLapsed(one))
  }

  #hasLapsed({ by, last }: Row): boolean {
    return this.#parts.nowMs() - last >= (by === null ? windowMs : massRemovalMs)
  }

  #overlapping({ by, since, last }: Pick<Row, 'by' | 'since' | 'last'>): MassRemoval | undefined {
    return this.#open.find(one => one.by === by && since <= one.last + windowMs && one.since <= last + windowMs)
  }

  #count(changes: readonly PinChange[], trash: readonly TrashChange[]): void {
    const known = new Set(this.#all)
    for (const one of this.#all) if (one.unreplaced) countReplaced(one, changes, trash)
    this.#rates?.count(changes, trash)
    for (const one of this.#all) {
      if (one.endedAt !== undefined) continue
      const covered = trash.flatMap(({ before, after }) => (before === undefined && after && covers(one, after) ? [after] : []))
      const requests = covered.reduce((sum, { count }) => sum + count, 0)
      const held = covered.reduce((sum, { count, heldUntil }) => sum + (heldUntil === null ? 0 : count), 0)
      // A new mass removal has counted a part of these rows already. The recount corrects it.
      one.requests = known.has(one) ? one.requests + requests : Math.max(one.requests, requests)
      one.held = known.has(one) ? one.held + held : Math.max(one.held, held)
      // While the trash changes, the recount waits: it would slow a large removal or restore down.
      if (trash.some(({ before }) => before && covers(one, before))) this.#recountIn(tickMs, [one])
      else if (covered.length > 0) this.#recountAfterRemoval(one)
      else if (one.recountMs === undefined && changes.some(({ after }) => after !== undefined)) this.#recountIn(this.#pauseMs, [one])
    }
  }

  /** A further removal is counted as it arrives, so it only postpones a planned recount, and never brings one forward. */
  #recountAfterRemoval(one: MassRemoval): void {
    if (one.recountMs === undefined) this.#recountIn(this.#pauseMs, [one])
    else one.recountMs = Math.max(one.recountMs, this.#parts.clock.monotonicMs() + tickMs)
  }

  #raise({ isDrift, ...burst }: Burst): void {
    const unreplaced = isDrift ? 0 : burst.requests
    const own = this.#overlapping(burst)
    if (own !== undefined && burst.by === null) own.requests += burst.requests
    if (own === undefined) return this.#add({ ...burst, key: burst.since, unreplaced })
    if (own.unreplaced !== undefined) own.unreplaced += unreplaced
    own.added = 0
    this.#widen(own, burst)
  }

  #add(one: MassRemoval): void {
    this.#all = [...this.#all, one].sort((a, b) => b.requests - a.requests || b.last - a.last).slice(0, massRemovalsMax)
    if (!this.#all.includes(one)) return
    this.#recountIn(tickMs, [one])
    this.#wakeup.wake()
    this.#parts.onChange()
  }

  #widen(own: MassRemoval, { since, last }: Pick<Row, 'since' | 'last'>): void {
    own.since = Math.min(own.since, since)
    own.last = Math.max(own.last, last)
    this.#recountIn(tickMs, [own])
  }

  #recountIn(ms: number, some: readonly MassRemoval[]): void {
    for (const one of some) if (one.by !== null) one.recountMs = this.#parts.clock.monotonicMs() + ms
  }

  async #recount(one: MassRemoval, stop: AbortSignal): Promise<void> {
    const { pinset, clock, nowMs, onChange } = this.#parts
    const startMs = clock.monotonicMs()
    const before = { ...one }
    const counts = { requests: 0, held: 0 }
    one.recountMs = undefined
    for await (const batch of batches(pinset.trash.list({ since: one.since, until: one.last + windowMs }), batchMax)) {
      stop.throwIfAborted()
      const rows = batch.filter(row => covers(one, row))
      const isLookedUp = counts.requests < lookupsMax
      const missing = await Promise.all(rows.map(row => (isLookedUp ? this.#missingOf(row) : row.count - row.taken.length)))
      for (const [at, count] of missing.entries()) {
        counts.requests += count
        if (rows[at]?.heldUntil !== null) counts.held += count
      }
    }
    this.#pauseMs = Math.max(recountMsMin, (clock.monotonicMs() - startMs) / dutyCycle)
    // What was removed during the count is not in its snapshot.
    one.requests += counts.requests - before.requests
    one.held += counts.held - before.held
    if (one.requests > 0) return
    one.endedAt = nowMs()
    this.#rates?.forget(one.by)
    onChange()
  }

  /** The requests of a row that a restore would bring back: not those that have expired, or that were made again. */
  async #missingOf(row: TrashRow): Promise<number> {
    const removed = pinOfRow(row)
    const pin = await this.#parts.pinset.get(removed.cid)
    const present = pin ? requestsOf(pin) : []
    const keys = new Set([...row.taken, ...present.map(({ key }) => key)])
    const users = new Set(present.map(({ user }) => user))
    const nowMs = this.#parts.nowMs()
    return requestsOf(removed).filter(
      request => !keys.has(request.key) && !users.has(request.user) && (request.expireAt ?? Number.POSITIVE_INFINITY) > nowMs
    ).length
  }

  async #read(): Promise<void> {
    const rows = await this.#file.read(massRemovalRows, 'recent mass removals cannot be read')
    // A damaged file gives `null`, which differs from any list, so the next write replaces it.
    if (rows !== undefined) this.#written = JSON.stringify(rows)
    this.#all = rows ?? []
    this.#recountIn(0, this.#all)
  }

  async #write(): Promise<void> {
    const text = JSON.stringify(this.reportSection)
    if (text === this.#written) return
    this.#written = text
    // A failed write is not repeated, because the other members have the same list.
    await this.#file.write(this.reportSection)
  }
}

/** New pins alone replace nothing, because they may be the first of a restore. */
function countReplaced(one: MassRemoval, changes: readonly PinChange[], trash: readonly TrashChange[]): void {
  const { by, added = 0, unreplaced = 0 } = one
  const removed =
    by === null
      ? changes.filter(({ after }) => after === undefined)
      : trash.filter(({ before, after }) => before === undefined && after?.reason === 'removed' && after.by === by)
  const authors = changes.flatMap(({ before, after }) => (after ? authorsOfNew(before, after) : []))
  const replaced = Math.min(added, removed.length, unreplaced)
  one.unreplaced = unreplaced - replaced
  one.added = added - replaced + authors.filter(author => by === null || author === by).length
}

function adoptUnreplaced(own: MassRemoval, { unreplaced }: Row): void {
  if (unreplaced === undefined) delete own.unreplaced
  else own.unreplaced = unreplaced
}

export function covers({ by, since, last }: Row, row: TrashRow): boolean {
  return row.by === by && row.reason === 'removed' && removedAt(row) >= since && removedAt(row) <= last + windowMs
}
