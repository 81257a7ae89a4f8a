/**
 * Exports and imports all pins. An import writes many pins into each log entry, and several entries are in flight at a time. If it is
 * unknown whether an entry was committed, it is proposed again: importing is idempotent.
 *
 * How an import changes an existing pin is decided here, before the entry is proposed. The entry contains the result, so every version
 * applies it alike.
 */

import type { ReadOptions } from '../../src/api.ts'
import { ClusterError, isFault } from '../../src/errors.ts'
import { storedForm, withoutBaseRequest } from '../../src/pin-requests.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, ImportOptions, ImportProgress, PeerId, Pin, StateExport } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import { allocate, type Candidate, relocate } from '../placement/allocator.ts'
import { type Factors, factorsOf } from '../placement/replication.ts'
import { decodeOperation, decodeResult, encodeOperation, type Merged, type OperationResult } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import { recordOf } from '../state/record.ts'
import type { PinsParts } from './pins.ts'

export interface ExportImportParts extends Pick<PinsParts, 'clock' | 'candidates' | 'requireState'> {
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

  async export({ consistency, signal }: ReadOptions = {}): Promise<StateExport> {
    const { consensus, pinset, requireState } = this.#parts
    requireState()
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
    const tally = { added: 0, replaced: 0, unchanged: 0 }
    const expired: Expired = { count: 0, first: [] }
    const progress = (done: boolean): ImportProgress => ({
      pins: tally.added + tally.replaced + tally.unchanged,
      ...tally,
      ...(expired.count > 0 && { expired: expired.count, expiredFirst: [...expired.first] }),
      done
    })
    let outcome: { readonly error?: unknown } | undefined
    const { existing = 'replace', isTrial = false } = options
    const work = this.#merge(pins, { existing, isTrial, factors, tally, expired, signal: ended }).then(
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

  async #merge(pins: AsyncIterable<Pin>, { isTrial, tally, expired, ...options }: Merge): Promise<void> {
    const { signal } = options
    const { clock } = this.#parts
    const running = new Set<Promise<void>>()
    let batch: Pin[] = []
    let bytes = 0
    let failure: { readonly error: unknown } | undefined
    const send = () => {
      // Keep only the bytes of an entry while it is in flight. The pins of sixteen entries would fill V8's young generation, and be
      // promoted to the old one.
      const entry = this.#composed(batch, options)
        .then(operation => (isTrial ? this.#dryRun(operation) : this.#propose(operation, options)))
        .then(merged => {
          for (const key of ['added', 'replaced', 'unchanged'] as const) tally[key] += merged[key]
        })
        .catch(error => (failure ??= { error }))
        .then(() => void running.delete(entry))
      running.add(entry)
      batch = []
      bytes = 0
    }
    try {
      for await (const read of pins) {
        signal.throwIfAborted()
        if (failure) throw failure.error
        const given = storedForm(read)
        const nowMs = clock.wallMs()
        const pin = given.expireAt !== null && given.expireAt <= nowMs ? withoutBaseRequest(given, nowMs) : given
        if (pin === undefined) {
          if (++expired.count <= expiredNamedMax) expired.first.push(given.cid)
          continue
        }
        batch.push(pin)
        bytes += sizeOf(pin)
        if (batch.length >= entryPinsMax || bytes >= entryBytesMax) send()
        while (running.size >= entriesMax) await Promise.race(running)
      }
      if (batch.length > 0) send()
    } finally {
      await Promise.all(running)
    }
    if (failure) throw failure.error
  }

  #composed(batch: readonly Pin[], options: MergeOptions): Promise<Uint8Array> {
    return this.#withRetry(() => this.#compose(batch, options), options.signal)
  }

  async #compose(batch: readonly Pin[], { existing, factors, signal }: MergeOptions): Promise<Uint8Array> {
    const candidates = this.#parts.candidates()
    const wanted = batch.map(pin => this.#withFactors(pin, factors))
    const dependent = wanted.filter(pin => isPlaced(pin) || (pin.expireAt !== null && existing === 'replace'))
    const present = await this.#present(dependent, signal)
    const records = wanted.map(pin => {
      const before = present.get(pin.cid)
      const extended = before !== undefined && existing === 'replace' ? endingNoEarlier(pin, before) : pin
      return recordOf(isPlaced(extended) ? placed(extended, { before, candidates }) : extended)
    })
    return encodeOperation({ type: 'merge', records, existing: existing === 'keep' ? 'keep' : 'replace' })
  }

  /** Those of `pins` that exist. Includes every change that was committed before the call, also by other peers. */
  async #present(pins: readonly Pin[], signal: AbortSignal): Promise<ReadonlyMap<Cid, Pin>> {
    const { consensus, pinset } = this.#parts
    if (pins.length === 0) return new Map()
    await consensus.readBarrier({ signal })
    const found = await Promise.all(pins.map(({ cid }) => pinset.get(cid)))
    return new Map(found.filter(pin => pin !== undefined).map(pin => [pin.cid, pin]))
  }

  /** A dry run: what the operation would change now. */
  async #dryRun(operation: Uint8Array): Promise<Merged> {
    return mergedOf(await this.#parts.pinset.dryRun(operation))
  }

  #propose(operation: Uint8Array, options: MergeOptions): Promise<Merged> {
    const { signal } = options
    let next = operation
    let isRetry = false
    return this.#withRetry(async () => {
      // Compose the entry again for another attempt, because pins may have changed since.
      if (isRetry) next = await this.#compose(pinsOf(next), options)
      isRetry = true
      return mergedOf(decodeResult((await this.#parts.consensus.propose(next, { signal })).result))
    }, signal)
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
    const allocations = min === -1 ? [] : pin.allocations
    const isSettled = pin.replicationMin === min && pin.replicationMax === max && pin.allocations.length === allocations.length
    return isSettled ? pin : { ...pin, replicationMin: min, replicationMax: max, allocations }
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

/** Whether the pin needs allocations, because it is not on every peer. */
function isPlaced({ type, replicationMin, allocations }: Pin): boolean {
  return type === 'pin' ? replicationMin !== -1 : allocations.length > 0
}

/**
 * Keeps the expiry of the existing pin if it is later. The imported file is older: the pin may have been renewed or made permanent since.
 */
function endingNoEarlier(pin: Pin, { expireAt }: Pin): Pin {
  const isEarlier = pin.expireAt !== null && (expireAt === null || expireAt > pin.expireAt)
  return isEarlier ? { ...pin, expireAt } : pin
}

/**
 * Chooses the holders of an imported pin. Its present holders stay. If they are too few, those named in the import are added, and if these
 * are too few as well, others as for a new pin. Only members count.
 */
function placed(pin: Pin, { before, candidates }: { readonly before: Pin | undefined; readonly candidates: readonly Candidate[] }): Pin {
  const { cid, replicationMin: min, replicationMax: max } = pin
  const members = (holders: readonly PeerId[] = []) =>
    holders.filter(id => candidates.some(candidate => candidate.id === id && !candidate.isLeaving)).toSorted()
  const present = members(before?.allocations)
  if (pin.type !== 'pin') {
    const current = present.length > 0 ? present : pin.allocations
    return { ...pin, allocations: relocate({ cid, replicationMin: min, replicationMax: max, current, preferred: [], candidates }) }
  }
  const known = present.length >= min ? present : [...new Set([...present, ...members(pin.allocations)])]
  const isEnough = known.length >= min && known.length <= max
  return { ...pin, allocations: isEnough ? known.toSorted() : chosen(known, { cid, min, max, candidates }) }
}

function mergedOf(outcome: OperationResult): Merged {
  if (outcome.status !== 'merged') throw new Error('an import was answered as another operation')
  return outcome
}

function pinsOf(operation: Uint8Array): readonly Pin[] {
  const decoded = decodeOperation(operation)
  if (decoded.type !== 'merge') throw new Error('an import was written as another operation')
  return decoded.records.map(({ pin }) => pin)
}

interface MergeOptions {
  readonly existing: NonNullable<ImportOptions['existing']>
  /** Replication factors for all pins, instead of their own. */
  readonly factors: Factors | undefined
  readonly signal: AbortSignal
}

interface Expired {
  count: number
  readonly first: Cid[]
}

interface Merge extends MergeOptions {
  readonly isTrial: boolean
  readonly tally: { added: number; replaced: number; unchanged: number }
  readonly expired: Expired
}

/**
 * Chooses new holders: fewer than the minimum if there are no more, so that a backup can be restored before the cluster has grown. Never
 * none, because that would mean every peer.
 */
function chosen(
  current: readonly PeerId[],
  { cid, min, max, candidates }: Factors & { readonly cid: Cid; readonly candidates: readonly Candidate[] }
): readonly PeerId[] {
  const holders = allocate({
    cid,
    replicationMin: 0,
    replicationMax: max,
    current,
    isUnchanged: false,
    preferred: current,
    // Also use peers whose free space is still unknown, so that a cluster can be filled right after its start.
    candidates: candidates.map(candidate => ({ ...candidate, freeBytes: candidate.freeBytes ?? 1 }))
  })
  if (holders.length > 0) return holders
  throw new ClusterError(
    { code: 'not_enough_peers', wanted: min, available: 0 },
    'no member can take a pin now: all are full, or not reached'
  )
}

async function* stoppedBy<T>(items: AsyncIterable<T>, signal: AbortSignal | undefined): AsyncIterable<T> {
  for await (const item of items) {
    signal?.throwIfAborted()
    yield item
  }
}

/** The approximate size of its record in bytes. */
function sizeOf({ name, allocations, metadata, origins }: Pin): number {
  const texts = [name, ...allocations, ...origins, ...Object.entries(metadata).flat()]
  return texts.reduce((bytes, text) => bytes + 3 + text.length, 100)
}
