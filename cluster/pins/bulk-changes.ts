/**
 * Pins and unpins many CIDs in one call. About a hundred changes go into each log entry, and several entries are in flight. An entry is
 * applied change by change: one whose pin was changed meanwhile is retried, and the others stay applied.
 *
 * A call with an idempotency key first buffers all its changes, to compare their hash with that of an earlier call with the same key.
 * Changes that the earlier call has applied are not repeated.
 */
import { createHash } from 'node:crypto'
import type { Signed } from '../../src/api.ts'
import { ClusterError, invalid, isFault, messageOf } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Author, ChangeOutcome, Cid, WishedChange } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import { type CallPart, callChangesMax, hashBytes, isDone } from '../state/calls.ts'
import { decodeResult, encodeOperation, type SingleChange, type SingleOutcome } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Pins, PinsParts } from './pins.ts'

export interface BulkChangesParts extends Pick<PinsParts, 'agreedTimeMs' | 'clock' | 'requireState'> {
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier'>
  readonly pinset: Pick<Pinset, 'call' | 'callsBefore'>
  readonly pins: Pick<Pins, 'prepared'>
  /** @throws ClusterError `older_peers` while a member does not know the feature */
  readonly features: { require(feature: 'changes', what: string): void }
  readonly isLeader: () => boolean
}

/** Changes in one log entry. */
const entryMax = 125
const entryBytesMax = 192 << 10
const entriesMax = 16
/** Another call may change a pin after it was read. The change is then tried again, at most this often in all. */
const attemptsMax = 8
/** A proposal to an overloaded leader is retried for this long. */
const retryForMs = 60_000
const retryMs = 100
/** A key is remembered for a day, plus an hour in which a call that began just before its expiry can finish. */
const keyLifetimeMs = 25 * 3_600_000
const forgetMs = 3_600_000
const forgottenMax = 1_000

interface NumberedChange {
  readonly change: WishedChange
  readonly number: number
}

type Call = Omit<CallPart, 'numbers'>

interface Context extends Abortable {
  /** `null` without a key. */
  readonly call: Call | null
  readonly author: Author | undefined
}

export class BulkChanges {
  readonly worker: Worker = { name: 'old idempotency keys', intervalMs: forgetMs, isDelayed: true, work: signal => this.#forget(signal) }
  readonly #parts: BulkChangesParts

  constructor(parts: BulkChangesParts) {
    this.#parts = parts
  }

  async *change(
    changes: AsyncIterable<WishedChange>,
    { key, author, signal }: { readonly key?: string | undefined } & Signed = {}
  ): AsyncIterable<ChangeOutcome> {
    this.#parts.requireState()
    if (key === undefined) {
      yield* this.#inGroups(changes, { call: null, author, signal })
      return
    }
    this.#parts.features.require('changes', 'an idempotency key can be used')
    const all: WishedChange[] = []
    for await (const change of changes) {
      if (all.push(change) > callChangesMax) throw invalid(`with an idempotency key, a call has at most ${callChangesMax} changes`)
    }
    yield* this.#inGroups(all, { call: await this.#callOf(key, all, { signal }), author, signal })
  }

  async #callOf(key: string, changes: readonly WishedChange[], options: Abortable): Promise<Call> {
    const { consensus, pinset, agreedTimeMs, clock } = this.#parts
    const hashed = (text: string) => createHash('sha256').update(text).digest().subarray(0, hashBytes)
    const call = { id: hashed(key), body: hashed(JSON.stringify(changes)), at: Math.round(agreedTimeMs() ?? clock.wallMs()) }
    // The barrier makes visible what a call through another peer has done with this key.
    await consensus.readBarrier(options)
    const before = await pinset.call(call.id)
    if (before !== undefined && Buffer.compare(before.body, call.body) !== 0) throw idempotencyKeyReused()
    return call
  }

  /** The outcomes in the order of the changes. */
  async *#inGroups(changes: Iterable<WishedChange> | AsyncIterable<WishedChange>, context: Context): AsyncIterable<ChangeOutcome> {
    const { signal } = context
    const inFlight: Promise<readonly ChangeOutcome[]>[] = []
    const busy = new Set<Cid>()
    let group: NumberedChange[] = []
    const send = () => {
      if (group.length === 0) return
      const outcomes = this.#agree(group, context)
      // The error is thrown later, when this group is awaited.
      outcomes.catch(() => {})
      inFlight.push(outcomes)
      group = []
    }
    const take = async () => {
      const outcomes = (await inFlight.shift()) ?? []
      for (const { cid } of outcomes) if (cid !== null) busy.delete(cid)
      return outcomes
    }
    let number = 0
    for await (const change of changes) {
      signal?.throwIfAborted()
      // Two changes of one pin must be applied in order.
      if (change.cid !== null && busy.has(change.cid)) {
        send()
        while (inFlight.length > 0) yield* await take()
      }
      if (change.cid !== null) busy.add(change.cid)
      group.push({ change, number: number++ })
      if (group.length === entryMax) send()
      if (inFlight.length >= entriesMax) yield* await take()
    }
    send()
    while (inFlight.length > 0) yield* await take()
  }

  async #agree(group: readonly NumberedChange[], { call, author, signal }: Context): Promise<readonly ChangeOutcome[]> {
    const outcomes = new Map<number, ChangeOutcome>()
    const end = ({ change, number }: NumberedChange, outcome: Pick<ChangeOutcome, 'isDone'> & Partial<ChangeOutcome>) =>
      outcomes.set(number, { cid: change.cid, change: kindOf(change), isRepeated: false, fault: null, error: '', ...outcome })
    const fail = (one: NumberedChange, error: unknown) => {
      signal?.throwIfAborted()
      if (!(error instanceof ClusterError)) throw error
      end(one, { isDone: false, fault: error.fault.code, error: messageOf(error) })
    }
    let open = group
    for (let attempt = 1; open.length > 0; attempt++) {
      const before = call && (await this.#parts.pinset.call(call.id))
      const prepared: { readonly one: NumberedChange; readonly operation: SingleChange }[] = []
      for (const one of open) {
        if (before && isDone(before, one.number)) end(one, { isDone: true, isRepeated: true })
        else {
          try {
            if (attempt > attemptsMax)
              throw new ClusterError({ code: 'conflict' }, `pin ${one.change.cid} was changed by others ${attemptsMax} times meanwhile`)
            prepared.push({ one, operation: await this.#parts.pins.prepared(one.change, author) })
          } catch (error) {
            // The earlier call may still be running, and may just have applied it.
            const now = call && (await this.#parts.pinset.call(call.id))
            if (now && isDone(now, one.number)) end(one, { isDone: true, isRepeated: true })
            else fail(one, error)
          }
        }
      }
      const again: NumberedChange[] = []
      for (const some of inEntries(prepared)) {
        try {
          const numbers = some.map(({ one }) => one.number)
          const operations = some.map(({ operation }) => operation)
          const results = await this.#propose(operations, call && { ...call, numbers }, { signal })
          for (const [at, { one }] of some.entries()) {
            if (results[at] === 'conflict') again.push(one)
            else end(one, { isDone: true, isRepeated: results[at] === 'repeated' })
          }
        } catch (error) {
          for (const { one } of some) fail(one, error)
        }
      }
      open = again
    }
    return group.map(({ number }) => outcomes.get(number) as ChangeOutcome) // each has ended
  }

  async #propose(operations: readonly SingleChange[], call: CallPart | null, options: Abortable): Promise<readonly SingleOutcome[]> {
    if (call === null && !this.#isKnownToAll()) return Promise.all(operations.map(operation => this.#proposeOne(operation, options)))
    const result = await this.#proposeWithRetry(encodeOperation({ type: 'several', operations, call }), options)
    if (result.status === 'other_body') throw idempotencyKeyReused()
    if (result.status !== 'several') throw new Error('several changes were answered as another operation')
    return result.outcomes
  }

  async #proposeOne(operation: SingleChange, options: Abortable): Promise<SingleOutcome> {
    return (await this.#proposeWithRetry(encodeOperation(operation), options)).status === 'conflict' ? 'conflict' : 'done'
  }

  /** Retries only on `overloaded`, which guarantees that nothing was changed. After any other error the outcome is unknown. */
  async #proposeWithRetry(operation: Uint8Array, { signal }: Abortable): Promise<ReturnType<typeof decodeResult>> {
    const { consensus, clock } = this.#parts
    for (const sinceMs = clock.monotonicMs(); ; ) {
      try {
        return decodeResult((await consensus.propose(operation, { signal })).result)
      } catch (error) {
        if (!isFault(error, 'overloaded') || clock.monotonicMs() - sinceMs > retryForMs) throw error
        await clock.sleep(retryMs, { signal })
      }
    }
  }

  /** COMPAT(0.2.0): members before 0.2.0 need an entry for each change. This check and `#proposeOne` go after the next release. */
  #isKnownToAll(): boolean {
    try {
      this.#parts.features.require('changes', 'many changes can be agreed at once')
      return true
    } catch {
      return false
    }
  }

  /** On the leader, removes expired idempotency keys every hour. */
  async #forget(signal: AbortSignal): Promise<void> {
    const { pinset, consensus, isLeader, agreedTimeMs } = this.#parts
    const nowMs = agreedTimeMs()
    if (!isLeader() || nowMs === null) return
    const ids: Uint8Array[] = []
    for await (const id of pinset.callsBefore(nowMs - keyLifetimeMs)) if (ids.push(id) === forgottenMax) break
    // If it fails, the next run finds them.
    if (ids.length > 0) await consensus.propose(encodeOperation({ type: 'forget', ids }), { signal }).catch(() => {})
  }
}

function kindOf({ options }: WishedChange): ChangeOutcome['change'] {
  return options === null ? 'unpin' : 'pin'
}

function idempotencyKeyReused(): ClusterError {
  return new ClusterError({ code: 'refused' }, 'this idempotency key belongs to a call with other changes: use a new key for each call')
}

/** Parts that are small enough for one entry. */
function* inEntries<T extends { readonly operation: SingleChange }>(prepared: readonly T[]): Iterable<readonly T[]> {
  let entry: T[] = []
  let bytes = 0
  for (const one of prepared) {
    const size = encodeOperation(one.operation).length
    if (entry.length > 0 && bytes + size > entryBytesMax) {
      yield entry
      entry = []
      bytes = 0
    }
    entry.push(one)
    bytes += size
  }
  if (entry.length > 0) yield entry
}
