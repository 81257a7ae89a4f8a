/**
 * What each prefix of a token uses: the pins that have a request under it, and their bytes. A pin counts its measured size, and until a
 * holder has one, the estimate in its request. Measured sizes never change, so all peers arrive at the same totals without agreeing on them.
 *
 * Every step is the same idempotent one: compare the entry of a CID with its pin, and write the difference with the totals in one batch. So
 * changes, measurements and a full count can overlap, and memory holds only the totals.
 */

import { isFault } from '../../../src/errors.ts'
import { ownRequests, requestsOf } from '../../../src/pin-requests.ts'
import { nextBackoff } from '../../../src/runtime/backoff.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, type Tasks, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { Mutexes } from '../../../src/runtime/mutexes.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { PinChange } from '../../state/draft.ts'
import { requestsBeyond } from '../../state/indexes/request-rows.ts'
import type { Pinset } from '../../state/pinset.ts'
import { keyText } from '../../state/store/keys.ts'
import type { Store, WriteOp } from '../../state/store/store.ts'
import { type Entry, entryCids, entryWrites, readEntries, stampKey, Totals } from './usage-rows.ts'

export interface UsageParts {
  readonly pinset: Pick<Pinset, 'get' | 'under' | 'tokens' | 'index' | 'hash' | 'onChange' | 'onReplaced'>
  readonly store: Store
  /** The measured bytes of pins; `null` where no holder has them yet. */
  readonly measure: (pins: readonly Pin[], options: Abortable) => Promise<readonly (number | null)[]>
  /** Whether the Kubo of any member answers. */
  readonly canMeasure: () => boolean
  readonly clock: Clock
  readonly tasks: Pick<Tasks, 'signal'>
}

export interface Use extends Readonly<Pick<Totals, 'pins' | 'bytes' | 'unsized' | 'largestBytes'>> {
  /** Grows by the bytes of each pin that is added, and never falls. Only differences have a meaning. */
  readonly addedBytes: number
}

interface Tally {
  readonly prefix: string
  readonly totals: Totals
  /** Changes may have been missed, so all its pins must be counted. */
  isStale: boolean
  counting: Promise<void> | undefined
  /** No token has the prefix any more, so its entries are removed. */
  isDropped: boolean
  addedBytes: number
  /** Where and when measuring goes on, and the pause after the next pass over its unmeasured pins. */
  cursor: Cid | undefined
  dueMs: number
  pauseMs: number
}

interface Item {
  readonly tally: Tally
  readonly cid: Cid
  readonly measured?: Entry
  /** What the pin counts after its last change, until it is measured; `null`: nothing. Without it, the pin is read. */
  readonly estimated?: Entry | null
}

const pageMax = 500
/** Changes are collected for this long. It is also the shortest time from one round of measuring to the next. */
export const roundMs = 500
/** Pins that a round measures. While many pins change, it takes fewer, and leaves Kubo to them. */
export const roundPins = { idle: 100, busy: 10 }
const busyChanges = 100
const pauseMsMax = 60_000
/** The pause while no Kubo answers. */
const blockedMs = 5_000
const idleMs = 3_600_000
/** A larger estimate is nonsense, and would make the sums inexact. */
const estimateBytesMax = 2 ** 46

export class Usage {
  readonly #parts: UsageParts
  readonly #changedMax: number
  readonly #tallies = new Map<string, Tally>()
  /** The lengths of the prefixes in `#tallies`. */
  readonly #lengths = new Set<number>()
  readonly #changed = new Map<string, Item>()
  readonly #lock = new Mutexes<'entries'>()
  readonly #wakeup = new Wakeup()
  #changes = 0
  #stamp = ''

  /** @param settings.changedMax a prefix with a change beyond this number is counted anew */
  constructor(parts: UsageParts, { changedMax = 50_000 } = {}) {
    this.#changedMax = changedMax
    this.#parts = parts
  }

  /** Reads the totals, and subscribes to the pinset until the result is disposed of. Call it before anything is applied. */
  async start(): Promise<Disposable> {
    const { pinset, store } = this.#parts
    this.#stamp = keyText((await store.get(stampKey)) ?? new Uint8Array())
    for await (const { prefix, totals, isComplete } of Totals.stored(store))
      this.#tallyOf(prefix, totals).isStale = !isComplete || this.#stamp !== this.#presentStamp()
    const subscriptions = new DisposableStack()
    subscriptions.use(pinset.onChange(changes => this.#note(changes)))
    subscriptions.use(
      pinset.onReplaced(() => {
        for (const tally of this.#tallies.values()) tally.isStale = true
        this.#changed.clear()
        this.#wakeup.wake()
      })
    )
    return subscriptions
  }

  /** Counts and measures in the background. At its end it stores what the next start needs to trust the totals. */
  readonly worker: Worker = {
    name: 'usage',
    intervalMs: idleMs,
    wakeup: this.#wakeup,
    work: stop => this.#round(stop),
    tearDown: () => this.#settle({ isStamped: true })
  }

  /**
   * Returns what a prefix uses, including every change that was applied before the call. @throws ClusterError `not_ready` as `Pinset.under`
   */
  async of(prefix: string, { signal }: Abortable = {}): Promise<Use> {
    const tally = this.#tallyOf(prefix)
    while (tally.isStale || tally.isDropped || tally.counting) {
      tally.isStale ||= tally.isDropped
      tally.isDropped = false
      await unlessAborted(this.#count(tally), signal)
    }
    await this.#settle()
    const { pins, bytes, unsized, largestBytes } = tally.totals
    return { pins, bytes, unsized, largestBytes, addedBytes: tally.addedBytes }
  }

  /** What pins count, as of the last call of {@link of} or later. `undefined` for a CID that the prefix does not have. */
  async bytesOf(prefix: string, cids: readonly Cid[]): Promise<readonly (number | undefined)[]> {
    const items = cids.map(cid => ({ prefix, cid }))
    return (await readEntries(this.#parts.store, items)).map(entry => entry && (entry.bytes ?? 0))
  }

  /** Asks the holders now for the next `max` sizes that a prefix lacks. */
  async measure(prefix: string, { max, signal }: Abortable & { readonly max: number }): Promise<void> {
    await this.#measure([this.#tallyOf(prefix)], { max, signal })
  }

  #tallyOf(prefix: string, totals?: Totals): Tally {
    const known = this.#tallies.get(prefix)
    if (known !== undefined) return known
    const counts = { totals: totals ?? new Totals(), isStale: true, counting: undefined, isDropped: false, addedBytes: 0 }
    const tally = { prefix, ...counts, cursor: undefined, dueMs: 0, pauseMs: roundMs }
    this.#tallies.set(prefix, tally)
    this.#lengths.add(prefix.length)
    return tally
  }

  #note(changes: readonly PinChange[]): void {
    if (this.#tallies.size + this.#parts.pinset.tokens.byName.size === 0) return
    this.#changes += changes.length
    for (const change of changes)
      for (const tally of this.#talliesOf(change)) {
        const item = { tally, cid: change.cid, estimated: estimateOf(tally.prefix, change.after) }
        const name = nameOf(item)
        // An item that waits is always replaced, or it would undo what the count finds.
        if (this.#changed.size < this.#changedMax || this.#changed.has(name)) this.#changed.set(name, item)
        else tally.isStale = true
      }
    this.#wakeup.wake()
  }

  #talliesOf(change: PinChange): ReadonlySet<Tally> {
    const tallies = new Set<Tally>()
    for (const name of changedNames(change))
      for (const length of this.#lengths) {
        const tally = this.#tallies.get(name.slice(0, length))
        if (tally !== undefined) tallies.add(tally)
      }
    return tallies
  }

  /** @returns the pause until the next round */
  async #round(signal: AbortSignal): Promise<number> {
    const { pinset, clock, canMeasure } = this.#parts
    await clock.sleep(roundMs, { signal })
    const max = this.#changes > busyChanges ? roundPins.busy : roundPins.idle
    this.#changes = 0
    const { byName } = pinset.tokens
    const prefixes = new Set([...byName.values()].flatMap(({ prefix }) => prefix || []))
    for (const prefix of prefixes) this.#tallyOf(prefix)
    try {
      for (const tally of this.#tallies.values()) {
        // A token that was added during a long count must not pass for a removed one.
        if (pinset.tokens.byName !== byName) return 0
        if (tally.isDropped === prefixes.has(tally.prefix) && !tally.counting) [tally.isDropped, tally.isStale] = [!tally.isDropped, true]
        if (tally.isStale) await this.#count(tally)
        if (tally.isDropped && tally.totals.pins === 0 && !tally.counting) this.#tallies.delete(tally.prefix)
      }
    } catch (error) {
      // The index of requests is still being built.
      if (isFault(error, 'not_ready')) return roundMs
      throw error
    }
    await this.#settle()
    const open = () => [...this.#tallies.values()].filter(({ totals }) => totals.unmeasured > 0).sort((a, b) => a.dueMs - b.dueMs)
    const due = open().filter(({ dueMs }) => dueMs <= clock.monotonicMs())
    const isBlocked = due.length > 0 && !canMeasure()
    if (!isBlocked) await this.#measure(due, { max, signal })
    await this.#settle({ isStamped: true })
    if (isBlocked) return blockedMs
    const [next] = open()
    return next === undefined ? idleMs : Math.max(0, next.dueMs - clock.monotonicMs())
  }

  /** Compares all entries and all pins of a prefix. Concurrent callers share one count. */
  #count(tally: Tally): Promise<void> {
    const { pinset, store, tasks } = this.#parts
    const { prefix, totals } = tally
    async function* cids(): AsyncIterable<Cid> {
      if (totals.pins > 0) for (const isMeasured of [false, true]) yield* entryCids(store, prefix, { isMeasured })
      if (!tally.isDropped) for await (const { cid } of pinset.under(prefix)) yield cid
    }
    const count = async () => {
      tally.isStale = false
      try {
        for await (const page of batches(cids(), pageMax)) {
          tasks.signal.throwIfAborted()
          await this.#settle({ items: page.map(cid => ({ tally, cid })) })
        }
      } catch (error) {
        tally.isStale = true
        throw error
      } finally {
        tally.counting = undefined
      }
      if (totals.pins > 0) await store.write([totals.write(prefix, { isComplete: !tally.isStale })], { sync: false })
    }
    tally.counting ??= count()
    return tally.counting
  }

  /** Each prefix has its own cursor and backoff, so that content which nobody has delays no other customer. */
  async #measure(tallies: readonly Tally[], { max, signal }: Abortable & { readonly max: number }): Promise<void> {
    const { pinset, store, clock, measure } = this.#parts
    const items: Item[] = []
    for (const tally of tallies) {
      const limit = max - items.length
      if (limit === 0) break
      const cids = await Array.fromAsync(entryCids(store, tally.prefix, { isMeasured: false, after: tally.cursor, limit }))
      items.push(...cids.map(cid => ({ tally, cid })))
      tally.cursor = cids.length < limit ? undefined : cids.at(-1)
      tally.dueMs = clock.monotonicMs() + (tally.cursor ? 0 : tally.pauseMs)
      if (tally.cursor === undefined) tally.pauseMs = nextBackoff(tally.pauseMs, pauseMsMax)
    }
    const pins = (await Promise.all([...new Set(items.map(({ cid }) => cid))].map(cid => pinset.get(cid)))).flatMap(pin => pin ?? [])
    if (pins.length === 0) return
    const sizes = await measure(pins, { signal })
    const entries = new Map(pins.map(({ cid, mode }, at) => [cid, { bytes: sizes[at] ?? null, mode, isMeasured: true }]))
    const found = items.flatMap(item => {
      const measured = entries.get(item.cid)
      return measured === undefined || measured.bytes === null ? [] : [{ ...item, measured }]
    })
    await this.#settle({ items: found })
  }

  /** Brings the entries of `items` and of all changed pins up to date. */
  async #settle({ items = [], isStamped = false }: { readonly items?: readonly Item[]; readonly isStamped?: boolean } = {}): Promise<void> {
    for (let given = items, isFull = true; isFull; given = []) {
      using _lock = await this.#lock.lock('entries')
      const page = new Map<string, Item>()
      for (const [name, item] of this.#changed) {
        page.set(name, item)
        this.#changed.delete(name)
        if (page.size === pageMax) break
      }
      isFull = page.size === pageMax
      for (const item of given) page.set(nameOf(item), item)
      try {
        if (page.size > 0) await this.#compare([...page.values()])
      } catch (error) {
        for (const { tally } of page.values()) tally.isStale = true
        throw error
      }
      if (isStamped) await this.#writeStamp()
    }
  }

  async #compare(items: readonly Item[]): Promise<void> {
    const { pinset, store, clock } = this.#parts
    const read = async (cid: Cid) => [cid, await pinset.get(cid)] as const
    const unknown = new Set(items.flatMap(({ cid, estimated }) => (estimated === undefined ? [cid] : [])))
    const rows = items.map(({ tally: { prefix }, cid }) => ({ prefix, cid }))
    const [entries, ...found] = await Promise.all([readEntries(store, rows), ...[...unknown].map(read)])
    const pins = new Map(found)
    const writes: WriteOp[] = []
    const touched = new Set<Tally>()
    for (const [at, { tally, cid, measured, estimated = estimateOf(tally.prefix, pins.get(cid)) }] of items.entries()) {
      const before = entries[at]
      const known = measured ?? before
      const after =
        tally.isDropped || estimated === null ? undefined : known?.isMeasured && known.mode === estimated.mode ? known : estimated
      if (before?.bytes === after?.bytes && before?.mode === after?.mode && before?.isMeasured === after?.isMeasured) continue
      if (before) tally.totals.add(before, -1)
      if (after) tally.totals.add(after, 1)
      tally.addedBytes += Math.max(0, (after?.bytes ?? 0) - (before?.bytes ?? 0))
      writes.push(...entryWrites(tally.prefix, cid, before, after))
      touched.add(tally)
      if (after?.isMeasured !== false) continue
      tally.pauseMs = roundMs
      tally.dueMs = Math.min(tally.dueMs, clock.monotonicMs())
      this.#wakeup.wake()
    }
    if (writes.length === 0) return
    for (const tally of touched) writes.push(tally.totals.write(tally.prefix, { isComplete: isComplete(tally) }))
    const written = store.write(writes, { sync: false, canWait: true })
    // Reads see the rows at once, so a pin under a quota need not wait for the disk. A store that cannot write stops the peer.
    if (items.length < pageMax) written.catch(() => {})
    else await written
  }

  async #writeStamp(): Promise<void> {
    const stamp = this.#presentStamp()
    if (stamp === this.#stamp || this.#tallies.size === 0 || this.#changed.size > 0 || ![...this.#tallies.values()].every(isComplete))
      return
    this.#stamp = stamp
    await this.#parts.store.write([{ type: 'put', key: stampKey, value: Buffer.from(stamp) }], { sync: false })
  }

  #presentStamp(): string {
    const { index, hash } = this.#parts.pinset
    return `${index} ${hash}`
  }
}

function isComplete({ isStale, counting, isDropped }: Tally): boolean {
  return !isStale && !isDropped && counting === undefined
}

function nameOf({ tally, cid }: Item): string {
  return `${cid} ${tally.prefix}`
}

/** `null` if the pin has no request under the prefix. */
function estimateOf(prefix: string, pin: Pin | undefined): Entry | null {
  const own = pin === undefined ? [] : ownRequests(requestsOf(pin), prefix)
  if (pin === undefined || own.length === 0) return null
  const estimates = own.flatMap(({ size = -1 }) => (Number.isInteger(size) && size >= 0 && size <= estimateBytesMax ? [size] : []))
  return { bytes: estimates.length === 0 ? null : Math.max(...estimates), mode: pin.mode, isMeasured: false }
}

/** The names of the requests that a change may concern. Equal entries are not parsed, because a pin can have a thousand. */
function changedNames({ before, after }: PinChange): readonly string[] {
  const names: string[] = []
  for (const [pin, other] of [[before, after] as const, [after, before] as const]) {
    if (pin === undefined) continue
    names.push(pin.name)
    for (const { name } of requestsBeyond(pin, pin.mode === other?.mode ? other : undefined)) names.push(name)
  }
  return names
}
