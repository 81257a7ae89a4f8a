/**
 * Emits events that say who removed how many requests through which port. The leader reports what arrives in the trash, so the counts cover
 * all peers, and calls whose clients went away. What the trash could not take is reported by the peer that had the call.
 *
 * Removals are summed up, and the number of events is limited, so that they do not push all other events out of the history.
 */
import { nextBackoff } from '../../../src/runtime/backoff.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { Author } from '../../../src/types.ts'
import type { EmitEvent } from '../../events/events.ts'
import type { Pinset } from '../../state/pinset.ts'
import { authorOfRemoval, removedAt } from '../../state/tables/trash.ts'
import { otherRemovalsText, removalText } from './removal-texts.ts'

export interface RemovalEventsParts {
  readonly pinset: Pick<Pinset, 'onTrashChange'>
  readonly isLeader: () => boolean
  readonly emit: EmitEvent
  readonly clock: Clock
}

/** The removals of one author through one port that no event has reported yet. */
interface Group {
  author: Author
  readonly isInTrash: boolean
  count: number
  /** The times of the first and the last removal, in Unix milliseconds. */
  since: number
  until: number
  /** The earliest time for its next event, on the monotonic clock. */
  dueMs: number
  pauseMs: number
}

const topic = 'pins removed'
const tickMs = 1_000
/** The pause after an author's first event. It doubles while the removals go on. */
const pauseMsMin = 5_000
const pauseMsMax = 600_000
/** Events that may come at once. After those there is one in each `refillMs`, for the largest group. */
const burstMax = 15
const refillMs = 60_000
const groupsMax = 1_000
const idleMs = 3_600_000

export class RemovalEvents {
  readonly #parts: RemovalEventsParts
  readonly #groups = new Map<string, Group>()
  readonly #wakeup = new Wakeup()
  /** Removals whose authors get no event of their own. */
  #others = { count: 0, lost: 0, dueMs: 0 }
  #allowance = { events: burstMax, atMs: 0 }

  constructor(parts: RemovalEventsParts) {
    this.#parts = parts
  }

  /** Counts requests that were removed through this peer, and that the trash did not take. */
  addUntrashed(count: number, author: Author = { name: '', address: '' }): void {
    this.#add(author, { count, at: 0, isInTrash: false })
  }

  /** Emits the events. When it stops, it emits those that are still pending. */
  readonly worker: Worker<Disposable> = {
    name: 'removal events',
    intervalMs: idleMs,
    wakeup: this.#wakeup,
    setUp: () => this.#watchTrash(),
    work: stop => this.#flushUntilEmpty(stop),
    tearDown: subscription => {
      subscription[Symbol.dispose]()
      this.#flush({ isLast: true })
    }
  }

  #watchTrash(): Disposable {
    const { pinset, isLeader } = this.#parts
    return pinset.onTrashChange(changes => {
      if (!isLeader()) return
      for (const { before, after: row } of changes) {
        // Expiry has its own event.
        if (before !== undefined || row?.reason !== 'removed') continue
        this.#add(authorOfRemoval(row), { count: row.count, at: removedAt(row), isInTrash: true })
      }
    })
  }

  async #flushUntilEmpty(stop: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    while (this.#groups.size > 0 || this.#others.count > 0) {
      await clock.sleep(tickMs, { signal: stop })
      this.#flush()
    }
  }

  #add(author: Author, { count, at, isInTrash }: { readonly count: number; readonly at: number; readonly isInTrash: boolean }): void {
    const key = `${isInTrash} ${author.port} ${author.name}`
    const group = this.#groups.get(key)
    if (group === undefined) {
      const added = { author, isInTrash, count, since: at, until: at, dueMs: this.#parts.clock.monotonicMs(), pauseMs: pauseMsMin }
      this.#groups.set(key, added)
      if (this.#groups.size > 2 * groupsMax) for (const [smaller] of this.#bySize().slice(groupsMax)) this.#fold(smaller)
      this.#wakeup.wake()
    } else if (group.count === 0) {
      Object.assign(group, { author, count, since: at, until: at })
    } else {
      if (group.author.address !== author.address) group.author = { ...author, address: '' }
      group.count += count
      group.since = Math.min(group.since, at)
      group.until = Math.max(group.until, at)
    }
  }

  #flush({ isLast = false } = {}): void {
    const { emit, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    let events = Math.min(burstMax, this.#allowance.events + (nowMs - this.#allowance.atMs) / refillMs)
    for (const [rank, [key, group]] of this.#bySize().entries()) {
      if (nowMs < group.dueMs && !isLast) continue
      const { author, count, pauseMs } = group
      // The largest group keeps waiting for an event of its own: it may have been small when the last one was emitted.
      const isOverdue = rank > 0 && nowMs - group.dueMs >= refillMs
      if (count > 0 && events >= 1) {
        events--
        emit(topic, removalText({ ...group, by: author.name, port: author.port }), { author })
        Object.assign(group, { count: 0, dueMs: nowMs + pauseMs, pauseMs: nextBackoff(pauseMs, pauseMsMax) })
      } else if (count === 0 || isLast || isOverdue) this.#fold(key)
    }
    this.#allowance = { events, atMs: nowMs }
    if (this.#others.count === 0 || (nowMs < this.#others.dueMs && !isLast)) return
    emit(topic, otherRemovalsText(this.#others))
    this.#others = { count: 0, lost: 0, dueMs: nowMs + pauseMsMax }
  }

  #bySize(): readonly (readonly [string, Group])[] {
    return [...this.#groups].sort(([, one], [, other]) => other.count - one.count)
  }

  #fold(key: string): void {
    const { count = 0, isInTrash = true } = this.#groups.get(key) ?? {}
    this.#groups.delete(key)
    this.#others.count += count
    if (!isInTrash) this.#others.lost += count
  }
}
