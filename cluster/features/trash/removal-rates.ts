/**
 * Tells a mass removal from routine work, by what each author has removed in the last hour and not replaced. A new request cancels one
 * earlier removal of its author, but none that comes later: an author who pins a lot and then removes it all is noticed.
 *
 * Every peer counts the same agreed changes in the order of the log, so all come to the same result.
 */
import { authorOf, hasRequests, requestIn, requestsOf } from '../../../src/pin-requests.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { PinChange } from '../../state/draft.ts'
import { cidOfRow, removedAt, type TrashChange } from '../../state/tables/trash.ts'

export interface RemovalRatesParts {
  readonly pins: () => number
  /** Whether removals skip the trash at present. */
  readonly isTrashOff: () => boolean
  /** Cluster time, in Unix milliseconds. */
  readonly nowMs: () => number
  /** Called each time that an author passes the threshold. */
  readonly onMass: (removal: Burst) => void
}

export interface Burst {
  /** `null` for all removals that skip the trash. */
  readonly by: string | null
  /** The times of the first and the last removal, in Unix milliseconds. */
  readonly since: number
  readonly last: number
  readonly requests: number
  readonly held: number
  /** The author has passed the threshold bit by bit, while it replaced many more pins, as an application with steady traffic does. */
  readonly isDrift: boolean
}

/** Removals of about one minute. */
interface Slot {
  readonly startAt: number
  since: number
  count: number
}

interface Tally {
  readonly slots: Slot[]
  count: number
  /** The removals that new requests have cancelled, and those since the last new request. */
  cancelled: number
  inARow: number
}

export const windowMs = 3_600_000
export const thresholdMin = 10
export const thresholdMax = 10_000
const thresholdShare = 0.1
/** A drift has cancelled at least this multiple of the removals that count. */
const driftFactor = 4
const slotMs = 60_000
/** A peer that catches up may not see the additions between older removals. It learns of those mass removals from the others. */
const lateMs = 300_000
const authorsMax = 1_000
const updatesMax = 10_000

export class RemovalRates {
  readonly #parts: RemovalRatesParts
  readonly #threshold: number
  readonly #tallies = new Map<Burst['by'], Tally>()
  /** CIDs that an update has replaced. Their removal does not count, however many updates run in parallel. */
  readonly #updated = new Recent<Cid, true>(updatesMax)

  /** @param settings.threshold requests in an hour; 0 for a share of the pins */
  constructor(parts: RemovalRatesParts, { threshold }: { readonly threshold: number }) {
    this.#parts = parts
    this.#threshold = threshold
  }

  /** Takes the changes of pins and of the trash that were applied together. */
  count(changes: readonly PinChange[], trash: readonly TrashChange[]): void {
    const nowMs = this.#parts.nowMs()
    const isTrashOff = trash.length === 0 && changes.some(({ before }) => before !== undefined) && this.#parts.isTrashOff()
    const rows = trash.flatMap(({ before, after }) => (before === undefined && after?.reason === 'removed' ? [after] : []))
    let at = 0
    const countRows = (index: number) => {
      for (let row = rows[at]; row !== undefined && row.version < index; row = rows[++at]) {
        const time = removedAt(row)
        if (nowMs - time > lateMs || this.#wasUpdated(cidOfRow(row))) continue
        this.#remove(row.by, { count: row.count, at: time, isHeld: row.heldUntil !== null })
      }
    }
    for (const { cid, before, after, index } of changes) {
      countRows(index)
      if (after?.pinUpdate && after.pinUpdate !== before?.pinUpdate) this.#updated.set(after.pinUpdate, true)
      else if (after !== undefined && this.#tallies.size > 0) for (const by of authorsOfNew(before, after)) this.#add(by)
      const count = isTrashOff && before !== undefined ? removedCount(before, after, nowMs) : 0
      if (count > 0 && !this.#wasUpdated(cid)) this.#remove(null, { count, at: nowMs, isHeld: false })
    }
    countRows(Number.POSITIVE_INFINITY)
  }

  /** Forgets removals that are older than the window, and those of an author whose mass removal is over. */
  forget(by?: Burst['by']): void {
    if (by !== undefined) this.#tallies.delete(by)
    for (const [author, tally] of this.#tallies) if (trim(tally, this.#parts.nowMs()) === 0) this.#tallies.delete(author)
  }

  #wasUpdated(cid: Cid): boolean {
    if (!this.#updated.get(cid)) return false
    this.#updated.delete(cid)
    return true
  }

  #remove(by: Burst['by'], { count, at, isHeld }: { readonly count: number; readonly at: number; readonly isHeld: boolean }): void {
    const tally = this.#tallies.get(by) ?? this.#open(by)
    const slot = tally.slots.at(-1)
    if (slot === undefined || at - slot.startAt >= slotMs) tally.slots.push({ startAt: at, since: at, count })
    else {
      slot.since = Math.min(slot.since, at)
      slot.count += count
    }
    tally.count += count
    tally.inARow += count
    const requests = trim(tally, at)
    const share = Math.ceil(thresholdShare * (this.#parts.pins() + requests))
    if (requests < (this.#threshold || Math.min(Math.max(share, thresholdMin), thresholdMax))) return
    this.#tallies.delete(by)
    const since = Math.min(...tally.slots.map(slot => slot.since))
    const isDrift = tally.cancelled >= driftFactor * requests && tally.inARow < requests / 2
    this.#parts.onMass({ by, since, last: at, requests, held: isHeld ? requests : 0, isDrift })
  }

  #open(by: Burst['by']): Tally {
    if (this.#tallies.size >= 2 * authorsMax) {
      const bySize = [...this.#tallies].sort(([, one], [, other]) => other.count - one.count)
      for (const [smaller] of bySize.slice(authorsMax)) this.#tallies.delete(smaller)
    }
    const tally = { slots: [], count: 0, cancelled: 0, inARow: 0 }
    this.#tallies.set(by, tally)
    return tally
  }

  /** Cancels the latest removal, so that the time of the first one stays. */
  #add(by: string): void {
    for (const author of [by, null]) {
      const tally = this.#tallies.get(author)
      const slot = tally?.slots.at(-1)
      if (tally === undefined || slot === undefined) continue
      tally.cancelled++
      tally.inARow = 0
      if (--slot.count === 0) tally.slots.pop()
      if (--tally.count === 0) this.#tallies.delete(author)
    }
  }
}

/** Drops the slots that have left the window. @returns the count of the others */
function trim(tally: Tally, nowMs: number): number {
  while ((tally.slots[0]?.startAt ?? nowMs) < nowMs - windowMs) tally.count -= tally.slots.shift()?.count ?? 0
  return tally.count
}

/** The author of each request that a change adds. It parses only new entries, because a pin may have thousands. */
export function authorsOfNew(before: Pin | undefined, after: Pin): readonly string[] {
  if (before === undefined) return hasRequests(after) ? requestsOf(after).map(({ user }) => user) : [authorOf(after)]
  return Object.entries(after.metadata).flatMap(([key, value]) =>
    key in before.metadata ? [] : (requestIn(key, value, after)?.user ?? [])
  )
}

/** Requests that a change removes before their expiry. */
function removedCount(before: Pin, after: Pin | undefined, nowMs: number): number {
  if (after !== undefined && !hasRequests(before)) return 0
  const kept = new Set(after && requestsOf(after).map(({ key }) => key))
  return requestsOf(before).filter(({ key, expireAt = Number.POSITIVE_INFINITY }) => !kept.has(key) && expireAt > nowMs).length
}
