/**
 * Exports and imports all pins. An import writes many pins into each log entry, and several entries are in flight at a time. If it is
 * unknown whether an entry was committed, it is proposed again: importing is idempotent.
 *
 * An entry adds the pins that do not exist. Those that do are then merged request by request, by compare-and-set, so that an import undoes
 * no change that was made meanwhile.
 */

import type { ReadOptions } from '../../src/api/call-options.ts'
import { ClusterError, isFault } from '../../src/errors.ts'
import { hasRequests, requestsOf, storedForm, withRequests } from '../../src/pin-requests.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, ImportOptions, ImportProgress, Pin, StateExport } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import { canTake, isLowered } from '../placement/allocator.ts'
import { type Factors, factorsOf } from '../placement/replication.ts'
import { decodeOperation, decodeResult, encodeOperation, type PinOperation, type SingleChange } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import { recordOf } from '../state/record.ts'
import { isSameBytes } from '../state/store/keys.ts'
import { agreeSeveral } from './bulk-changes.ts'
import { approximateBytes, inEntries } from './entries.ts'
import { placed } from './holders.ts'
import { type ExistingRule, importedPin } from './imported-pin.ts'
import type { PinHooks } from './pin-hooks.ts'
import type { PinsParts, Prepared } from './pins.ts'
import { expired as withoutExpired } from './request-edits.ts'

export interface ExportImportParts extends Pick<PinsParts, 'clock' | 'candidates' | 'completeHolders' | 'requireState' | 'prefixOf'> {
  readonly time: Pick<PinsParts['time'], 'passedMs'>
  readonly hooks: () => Pick<PinHooks, 'denials'>
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier'>
  readonly pinset: Pick<Pinset, 'get' | 'exportSnapshot' | 'dryRun'>
}

/** The limits of one entry. Applying a larger one could delay heartbeats, and its objects would reach V8's old generation. */
const entryPinsMax = 125
const entryBytesMax = 192 << 10
/** Entries in flight at a time, so that the leader always has some to write. */
const entriesMax = 16
const progressMs = 500
/** An entry is retried for this long while there is no leader, or the leader is overloaded. */
const retryForMs = 60_000
const retryMs = 200
/** Number of expired pins that are named in the result. */
const expiredNamedMax = 3

export class ExportImport {
  readonly #parts: ExportImportParts
  readonly #defaults: Factors

  constructor(parts: ExportImportParts, defaults: Factors) {
    this.#parts = parts
    this.#defaults = defaults
  }

  /** The caller checks that this peer has a state. */
  async export({ consistency, signal }: ReadOptions = {}): Promise<StateExport> {
    const { consensus, pinset } = this.#parts
    if (consistency === 'linearizable') await consensus.readBarrier({ signal })
    signal?.throwIfAborted()
    const { index, pins } = await pinset.exportSnapshot()
    return { index, pins: stoppedBy(pins, signal) }
  }

  async *import(pins: AsyncIterable<Pin>, { signal, ...options }: ImportOptions & Abortable = {}): AsyncIterable<ImportProgress> {
    const { clock, requireState } = this.#parts
    requireState()
    const factors = options.replicationMin === undefined ? undefined : factorsOf(options, this.#defaults)
    const stop = new AbortController()
    const ended = signal === undefined ? stop.signal : AbortSignal.any([stop.signal, signal])
    const tally = { added: 0, replaced: 0, unchanged: 0, extended: 0, keptExpiry: 0 }
    const expired: Expired = { count: 0, first: [] }
    const progress = (done: boolean): ImportProgress => ({
      pins: tally.added + tally.replaced + tally.unchanged,
      added: tally.added,
      replaced: tally.replaced,
      unchanged: tally.unchanged,
      ...(tally.extended > 0 && { extended: tally.extended }),
      ...(tally.keptExpiry > 0 && { keptExpiry: tally.keptExpiry }),
      ...(expired.count > 0 && { expired: expired.count, expiredFirst: [...expired.first] }),
      done
    })
    let outcome: { readonly error?: unknown } | undefined
    const { isTrial = false, isFilling = false } = options
    const existing = options.existing === 'keep' && options.setsFactors && factors ? 'factors' : (options.existing ?? 'replace')
    const work = this.#merge(pins, { existing, isTrial, isFilling, factors, tally, expired, signal: ended }).then(
      () => (outcome = {}),
      error => (outcome = { error })
    )
    try {
      for (;;) {
        await Promise.race([work, clock.sleep(progressMs, { signal: ended }).catch(() => {})])
        if (outcome !== undefined && 'error' in outcome) throw outcome.error
        signal?.throwIfAborted()
        yield progress(outcome !== undefined)
        if (outcome !== undefined) return
      }
    } finally {
      stop.abort(new Error('the caller has left the import'))
      await work
    }
  }

  async #merge(pins: AsyncIterable<Pin>, { tally, expired, ...options }: Merge): Promise<void> {
    const { signal } = options
    const { time, hooks } = this.#parts
    const { denials } = hooks()
    const denied = { count: 0, first: '' }
    const running = new Set<Promise<void>>()
    let batch: Pin[] = []
    let unstated: Pin['unstated'][] = []
    let bytes = 0
    let failure: { readonly error: unknown } | undefined
    const send = () => {
      const entry = this.#importBatch(batch, unstated, options)
        .then(merged => {
          for (const key of ['added', 'replaced', 'unchanged', 'extended', 'keptExpiry'] as const) tally[key] += merged[key]
        })
        .catch(error => (failure ??= { error }))
        .then(() => void running.delete(entry))
      running.add(entry)
      batch = []
      unstated = []
      bytes = 0
    }
    try {
      for await (const read of pins) {
        signal.throwIfAborted()
        if (failure) throw failure.error
        const given = storedForm(read)
        const pin = unexpired(given, time.passedMs())
        if (pin === undefined) {
          if (++expired.count <= expiredNamedMax) expired.first.push(given.cid)
          continue
        }
        const refusal = denials.hasRules ? await denials.refusalOf(pin) : undefined
        if (refusal !== undefined) {
          if (denied.count++ === 0) denied.first = refusal.message
          continue
        }
        batch.push(pin)
        unstated.push(options.factors ? read.unstated?.filter(field => field !== 'replication') : read.unstated)
        bytes += approximateBytes(pin)
        if (batch.length >= entryPinsMax || bytes >= entryBytesMax) send()
        while (running.size >= entriesMax) await Promise.race(running)
      }
      if (batch.length > 0) send()
    } finally {
      await Promise.all(running)
    }
    if (failure) throw failure.error
    if (denied.count === 0) return
    // Only now, so that one takedown does not keep a whole backup from being restored.
    const others = denied.count === 1 ? 'this pin' : `this pin and ${denied.count - 1} more that were taken down`
    const outcome = options.isTrial ? 'would leave out only' : 'is complete, except for'
    throw new ClusterError({ code: 'refused', isDenied: true }, `${denied.first}: the import ${outcome} ${others}`)
  }

  /** @param unstated for each pin, the fields that neither its line nor an option states */
  async #importBatch(batch: readonly Pin[], unstated: readonly Pin['unstated'][], options: MergeOptions): Promise<Tally> {
    const candidates = this.#parts.candidates()
    // Without a time, a new pin would count as the oldest version of its name.
    const timestamp = this.#parts.clock.wallMs()
    const dated = batch.map((pin, at) => (unstated[at]?.includes('timestamp') ? { ...pin, timestamp } : pin))
    const pins = dated.map(pin => this.#withFactors(pin, options.factors))
    // A full cluster has no place for a new pin, but existing ones keep their holders.
    const existing = ({ cid, replicationMax }: Pin) => (replicationMax === -1 ? undefined : this.#parts.pinset.get(cid))
    const present = candidates.some(canTake) ? [] : await Promise.all(pins.map(existing))
    const records = pins.map((pin, at) => recordOf(placed(pin, { before: present[at], candidates, isFilling: options.isFilling })))
    const named = records.map((record, at) => (record.pin.allocations === pins[at]?.allocations ? undefined : pins[at]?.allocations))
    // Keep only the bytes of an entry while it is in flight. The pins of sixteen entries would fill V8's young generation, and be
    // promoted to the old one.
    return this.#importEntry(encodeOperation({ type: 'merge', records, existing: 'keep' }), { named, unstated }, options)
  }

  async #importEntry(entry: Uint8Array, { named, unstated }: BesideEntry, options: MergeOptions): Promise<Tally> {
    const { consensus, pinset } = this.#parts
    const { isTrial, signal } = options
    const result = await this.#withRetry(async () => {
      if (!isTrial) return decodeResult((await consensus.propose(entry, { signal })).result)
      await consensus.readBarrier({ signal })
      return pinset.dryRun(entry)
    }, signal)
    if (result.status !== 'merged') throw new Error('an import was answered as another operation')
    if (result.unchanged === 0) return { ...result, extended: 0, keptExpiry: 0 }
    const decoded = decodeOperation(entry)
    const records = decoded.type === 'merge' ? decoded.records : []
    const pins = records.map(({ pin }, at) => ({ ...pin, allocations: named[at] ?? pin.allocations, unstated: unstated[at] ?? [] }))
    const changed = await this.#withRetry(() => this.#mergeExisting(pins, options), signal)
    return { ...changed, added: result.added, unchanged: Math.max(0, result.unchanged - changed.replaced) }
  }

  /** This peer has applied the entry of these pins, so it knows every change before it. @returns how many pins were changed */
  async #mergeExisting(pins: readonly Pin[], options: MergeOptions): Promise<Omit<Tally, 'added' | 'unchanged'>> {
    const { pinset, candidates, completeHolders, prefixOf } = this.#parts
    const changed = { replaced: 0, extended: 0, keptExpiry: 0 }
    for (let open = pins; open.length > 0;) {
      options.signal.throwIfAborted()
      const present = await Promise.all(open.map(({ cid }) => pinset.get(cid)))
      const merges = open.map((given, at) => present[at] && importedPin(present[at], given, { existing: options.existing, prefixOf }))
      if (open === pins) changed.keptExpiry = merges.filter(merge => merge?.keepsExpiry).length
      const complete = await Promise.all(
        present.map((before, at) => {
          const max = merges[at]?.pin.replicationMax ?? -1
          return before && isLowered(before.replicationMax, max) ? completeHolders(before) : undefined
        })
      )
      const peers = candidates()
      const changes = open.flatMap((given, at): (Prepared & { readonly given: Pin; readonly isExtended: boolean })[] => {
        const before = present[at]
        const wanted = merges[at]
        const pin = wanted && placed(wanted.pin, { before, candidates: peers, complete: complete[at] })
        if (before === undefined || pin === undefined || isSameBytes(recordOf(pin).bytes, recordOf(before).bytes)) return []
        const isExtended = wanted?.isExtended ?? false
        return [{ given, before, isExtended, operation: { type: 'pin', pin: { ...pin, version: 0 }, basedOn: before.version } }]
      })
      const again: Pin[] = []
      for (const entry of inEntries(changes)) {
        const operations = entry.map(({ operation }) => operation)
        const areDone = options.isTrial ? entry.map(() => true) : await this.#propose(operations, options)
        for (const [at, { given, isExtended }] of entry.entries()) {
          areDone[at] ? changed.replaced++ : again.push(given)
          if (areDone[at] && isExtended) changed.extended++
        }
      }
      open = again
    }
    return changed
  }

  /** @returns for each change whether it was applied */
  async #propose(operations: readonly SingleChange[], { signal }: Abortable): Promise<readonly boolean[]> {
    const { consensus } = this.#parts
    const agree = async (operation: PinOperation) => decodeResult((await consensus.propose(encodeOperation(operation), { signal })).result)
    const outcomes = await agreeSeveral({ type: 'several', operations, call: null }, agree)
    return outcomes.map(outcome => outcome === 'done')
  }

  /** Retries `work` while there is no leader or it is overloaded, for at most `retryForMs`. */
  async #withRetry<T>(work: () => Promise<T>, signal: AbortSignal): Promise<T> {
    const { clock } = this.#parts
    const sinceMs = clock.monotonicMs()
    for (;;) {
      try {
        return await work()
      } catch (error) {
        const isTemporary = (['no_leader', 'outcome_unknown', 'overloaded', 'timeout'] as const).some(code => isFault(error, code))
        if (!isTemporary || clock.monotonicMs() - sinceMs > retryForMs) throw error
        await clock.sleep(retryMs, { signal })
      }
    }
  }

  /** Sets the replication factors of a pin. Most pins have their own already, and are returned as they are. */
  #withFactors(pin: Pin, given: Factors | undefined): Pin {
    if (pin.type !== 'pin') return pin
    const { min, max } = given ?? this.#factorsOf(pin)
    const replication = { replicationMin: min, replicationMax: max }
    const isMinimumInRequests = max === -1 && min > 0
    const overridden =
      (isMinimumInRequests || (given && hasRequests(pin))) && requestsOf(pin).map(request => ({ ...request, ...replication }))
    if (overridden) return withRequests(pin, overridden)
    return pin.replicationMin === min && pin.replicationMax === max ? pin : { ...pin, ...replication }
  }

  #factorsOf(pin: Pin): Factors {
    try {
      return factorsOf(pin, this.#defaults)
    } catch (error) {
      if (!isFault(error, 'invalid')) throw error
      throw new ClusterError(error.fault, `pin ${pin.cid}: ${error.message}`, { cause: error })
    }
  }
}

/** `undefined` if all requests of the pin have expired. */
function unexpired(pin: Pin, nowMs: number): Pin | undefined {
  if (!hasRequests(pin)) return pin.expireAt === null || pin.expireAt > nowMs ? pin : undefined
  const { requests, removed } = withoutExpired(pin, nowMs)
  return removed.length === 0 ? pin : requests.length === 0 ? undefined : withRequests(pin, requests)
}

interface MergeOptions {
  readonly existing: ExistingRule
  /** Replication factors for all pins, instead of their own. */
  readonly factors: Factors | undefined
  readonly isTrial: boolean
  readonly isFilling: boolean
  readonly signal: AbortSignal
}

/** What the import knows of each pin of an entry, and the entry does not hold. */
interface BesideEntry {
  /** The holders that the import names, if the entry has others. */
  readonly named: readonly (Pin['allocations'] | undefined)[]
  readonly unstated: readonly Pin['unstated'][]
}

/** See `ImportProgress`. */
type Tally = Record<'added' | 'replaced' | 'unchanged' | 'extended' | 'keptExpiry', number>

interface Expired {
  count: number
  readonly first: Cid[]
}

interface Merge extends MergeOptions {
  readonly tally: Tally
  readonly expired: Expired
}

async function* stoppedBy<T>(items: AsyncIterable<T>, signal: AbortSignal | undefined): AsyncIterable<T> {
  for await (const item of items) {
    signal?.throwIfAborted()
    yield item
  }
}
