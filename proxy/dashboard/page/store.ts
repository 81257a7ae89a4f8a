/**
 * All that the dashboard knows of the cluster. Each value is the answer to one query, and is only ever replaced by a newer answer: after a
 * change, the queries are read again. The store also knows which answers are too old to be shown as current.
 */
import { messageOf } from '../../../src/errors.ts'

type Read<Value> = (signal: AbortSignal) => Promise<Value>

interface QueryOptions<Value> {
  readonly read: Read<Value>
  /** The time from an answer to the next reading. With `Infinity`, only {@link Query.refresh} reads again. */
  readonly intervalMs: number | ((value: Value) => number)
  /** The query is read again when this changes. */
  readonly key?: () => unknown
  /** While this is false, the query is not read and has no value. */
  readonly isWanted?: () => boolean
  /** The query outlasts the page that is open. */
  readonly isShared?: boolean
}

const tickMs = 250
/** A burst of changes causes at most one reading in this time. */
const pauseMs = 500
const retryMs = { first: 500, later: 3_000 }
/** An answer that is this late counts as missing. It leaves the client the six seconds in which it gives up a frozen peer. */
const lateMs = 8_000

export class Query<Value> {
  value: Value | undefined
  /** When `value` arrived. */
  readAtMs = 0
  /** The error of the last reading; empty after a success. */
  failure = ''
  /** Readings in a row that have failed. */
  failures = 0
  readonly #options: QueryOptions<Value>
  #reading: AbortController | undefined
  #beganAtMs = 0
  #endedAtMs = 0
  /** Since when a change may be missing from `value`. */
  #staleAtMs = Number.POSITIVE_INFINITY
  /** The interval when `value` arrived. If the interval shrinks, the value is not late for that. */
  #firstIntervalMs = 0
  #key: unknown

  constructor(options: QueryOptions<Value>) {
    this.#options = options
    queries.add(this as Query<unknown>) // the store does not look at values
    queueMicrotask(store.tick)
  }

  get isShared(): boolean {
    return this.#options.isShared === true
  }

  /** Whether the value must not be taken for current. */
  get isOld(): boolean {
    const dueAtMs = Math.min(this.#staleAtMs, this.readAtMs + Math.max(this.#firstIntervalMs, this.#intervalMs))
    return this.hasFailed || (this.value !== undefined && (this.isHanging || Date.now() > dueAtMs + lateMs))
  }

  /** One failure is no reason for an alarm: a load balancer may have picked a peer that has just died. The next attempt follows at once. */
  get hasFailed(): boolean {
    return this.failures > 1
  }

  /** Whether a reading has waited too long for its answer. */
  get isHanging(): boolean {
    return this.#reading !== undefined && Date.now() > this.#beganAtMs + lateMs
  }

  get #intervalMs(): number {
    const { intervalMs } = this.#options
    return this.value === undefined ? 0 : typeof intervalMs === 'number' ? intervalMs : intervalMs(this.value)
  }

  /** Has it read again soon. A reading that is under way is completed first, so that constant changes cannot keep every answer away. */
  invalidate(): void {
    if (this.#intervalMs !== Number.POSITIVE_INFINITY) this.#staleAtMs = Math.min(this.#staleAtMs, Date.now())
  }

  readIfDue(): void {
    const { isWanted, key } = this.#options
    if (isWanted?.() === false) return this.clear()
    if (key?.() !== this.#key) this.invalidate()
    const waitMs = this.failures > 0 ? retryMs[this.hasFailed ? 'later' : 'first'] : this.#intervalMs
    const dueAtMs = Math.max(this.#beganAtMs + pauseMs, Math.min(this.#endedAtMs + waitMs, this.#staleAtMs))
    if (this.#reading === undefined && Date.now() >= dueAtMs) void this.refresh()
  }

  /** Reads at once, and drops a reading that is under way. Never rejects. @param read replaces the usual reading this one time */
  async refresh(read: Read<Value> = this.#options.read): Promise<void> {
    this.#reading?.abort(new Error('a newer reading has begun'))
    this.#reading = new AbortController()
    const { signal } = this.#reading
    this.#beganAtMs = Date.now()
    this.#staleAtMs = Number.POSITIVE_INFINITY
    this.#key = this.#options.key?.()
    const outcome = await read(signal).then(
      value => ({ value, readAtMs: Date.now(), failure: '', failures: 0 }),
      error => ({ failure: messageOf(error), failures: this.failures + 1 })
    )
    if (signal.aborted) return
    Object.assign(this, outcome)
    this.#reading = undefined
    this.#endedAtMs = Date.now()
    this.#firstIntervalMs = this.#intervalMs
    store.onChange()
    store.tick()
  }

  /** Forgets the answer, because the question has changed or is no longer asked. */
  clear(): void {
    this.#reading?.abort(new Error('the answer is no longer needed'))
    this.#reading = this.value = undefined
    this.failure = ''
    this.failures = 0
  }
}

const queries = new Set<Query<unknown>>()

export const store = {
  /** Redraws the page. */
  onChange: (): void => {},
  /** Whether a query may be read now. */
  mayRead: (_query: object): boolean => false,

  start(): void {
    let shown = ''
    setInterval(() => {
      store.tick()
      // An answer also grows old while nothing happens.
      const ages = [...queries].map(({ isOld, isHanging }) => [isOld, isHanging]).join()
      if (ages !== shown) store.onChange()
      shown = ages
    }, tickMs)
  },

  tick(): void {
    for (const query of queries) if (store.mayRead(query)) query.readIfDue()
  },

  /** Has all queries read again, after a change of the cluster. */
  invalidate(): void {
    for (const query of queries) query.invalidate()
    store.tick()
  },

  /** Ends the queries of the page that was open. */
  closePage(): void {
    for (const query of queries) {
      if (query.isShared) continue
      query.clear()
      queries.delete(query)
    }
  },

  /** The queries whose values must not be taken for current, the oldest first. */
  get old(): readonly Query<unknown>[] {
    return [...queries].filter(({ isOld }) => isOld).sort((one, other) => one.readAtMs - other.readAtMs)
  }
}
