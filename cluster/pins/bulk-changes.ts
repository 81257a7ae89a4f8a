/**
 * Pins and unpins many CIDs in one call. About a hundred changes go into each log entry, and several entries are in flight. An entry is
 * applied change by change: one whose pin was changed meanwhile is retried, and the others stay applied.
 *
 * A call with an idempotency key first buffers all its changes, to compare their hash with that of an earlier call with the same key.
 * Changes that the earlier call has applied are not repeated.
 */
import { createHash } from 'node:crypto'
import type { OfOwner, Scoped, Signed } from '../../src/api/call-options.ts'
import { ClusterError, invalid, isFault, messageOf } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { ChangeOutcome, Cid, WishedChange } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import { encodeOperation, type PinOperation, type SingleChange, type SingleOutcome } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import { type CallPart, callChangesMax, hashBytes, isMarkedDone } from '../state/tables/calls.ts'
import type { Quota } from '../state/tables/tokens.ts'
import { attemptsMax, entryMax, inEntries, isFull } from './entries.ts'
import { hasQuota } from './pin-hooks.ts'
import type { Pins, PinsParts, Prepared } from './pins.ts'

export interface BulkChangesParts extends Pick<PinsParts, 'agreedTimeMs' | 'time' | 'clock' | 'requireState' | 'hooks'> {
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier'>
  readonly pinset: Pick<Pinset, 'call' | 'callsBefore'>
  readonly pins: Pick<Pins, 'prepare' | 'agree'>
  readonly isLeader: () => boolean
  /** Rows that one entry may write. */
  readonly rowsMax: number
}

/** One change of a batch. */
export interface BulkItem {
  /** `null` if the input could not be parsed. */
  readonly cid: Cid | null
  readonly isRemoval: boolean
  /** Called again after each conflict. @throws ClusterError if the change is not possible */
  prepare(): Promise<Prepared>
}

export interface BulkOutcome<Item> {
  readonly item: Item
  readonly outcome: ChangeOutcome
}

const entriesMax = 16
/** A proposal to an overloaded leader is retried for this long. */
const retryForMs = 60_000
const retryMs = 100
/** A key is remembered for a day, plus an hour in which a call that began just before its expiry can finish. */
const keyLifetimeMs = 25 * 3_600_000
const forgetMs = 3_600_000
const forgottenMax = 1_000

interface Numbered<Item extends BulkItem = BulkItem> {
  readonly item: Item
  readonly number: number
}

interface Ready extends Prepared {
  readonly one: Numbered
}

type Call = Omit<CallPart, 'numbers'>

interface Context extends Scoped, Abortable {
  /** Absent without a key. */
  readonly call?: Call
}

export class BulkChanges {
  readonly worker: Worker = { name: 'old idempotency keys', intervalMs: forgetMs, isDelayed: true, work: signal => this.#forget(signal) }
  readonly #parts: BulkChangesParts

  constructor(parts: BulkChangesParts) {
    this.#parts = parts
  }

  async *change(
    changes: AsyncIterable<WishedChange>,
    { key, author, scope, owner, signal }: { readonly key?: string | undefined } & OfOwner & Signed = {}
  ): AsyncIterable<ChangeOutcome> {
    const { pins, consensus, requireState } = this.#parts
    requireState()
    let caughtUp: Promise<void> | undefined
    // As in `Pins.unpin`: this peer may lag. One barrier covers all that was acknowledged before the call.
    const prepare = async (change: WishedChange) => {
      const options = { author, scope, owner, signal }
      try {
        return await pins.prepare(change, options)
      } catch (error) {
        if (!isFault(error, 'not_pinned')) throw error
        await (caughtUp ??= consensus.readBarrier({ signal }))
        return pins.prepare(change, options)
      }
    }
    async function* itemsOf(given: AsyncIterable<WishedChange> | Iterable<WishedChange>): AsyncIterable<BulkItem> {
      for await (const change of given) yield { cid: change.cid, isRemoval: change.options === null, prepare: () => prepare(change) }
    }
    if (key === undefined) {
      for await (const { outcome } of this.run(itemsOf(changes), { scope, signal })) yield outcome
      return
    }
    const all: WishedChange[] = []
    for await (const change of changes) {
      if (all.push(change) > callChangesMax) throw invalid(`with an idempotency key, a call has at most ${callChangesMax} changes`)
    }
    // Each owner has keys of its own. A header cannot contain the separator.
    const call = await this.#callOf(scope === undefined ? key : `${scope.prefix}\0${key}`, all, { signal })
    for await (const { outcome } of this.run(itemsOf(all), { call, scope, signal })) yield outcome
  }

  async #callOf(key: string, changes: readonly WishedChange[], options: Abortable): Promise<Call> {
    const { consensus, pinset, time } = this.#parts
    await time.awaitClocks(options)
    const hashed = (text: string) => createHash('sha256').update(text).digest().subarray(0, hashBytes)
    const call = { id: hashed(key), body: hashed(JSON.stringify(changes)), at: time.latestMs() }
    // The barrier makes visible what a call through another peer has done with this key.
    await consensus.readBarrier(options)
    const before = await pinset.call(call.id)
    if (before !== undefined && Buffer.compare(before.body, call.body) !== 0) throw idempotencyKeyReused()
    return call
  }

  /** The outcomes in the order of the items. */
  async *run<Item extends BulkItem>(items: AsyncIterable<Item> | Iterable<Item>, context: Context): AsyncIterable<BulkOutcome<Item>> {
    const { scope, signal } = context
    const isLimited = scope !== undefined && hasQuota(scope)
    const inFlight: Promise<readonly BulkOutcome<Item>[]>[] = []
    const busy = new Set<Cid>()
    let group: Numbered<Item>[] = []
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
      for (const { item } of outcomes) if (item.cid !== null) busy.delete(item.cid)
      return outcomes
    }
    let number = 0
    let wasRemoval = false
    for await (const item of items) {
      signal?.throwIfAborted()
      // Two changes of one pin must be applied in order. So must pins and removals under a quota, because removals make room.
      if ((item.cid !== null && busy.has(item.cid)) || (isLimited && item.isRemoval !== wasRemoval)) {
        send()
        while (inFlight.length > 0) yield* await take()
      }
      wasRemoval = item.isRemoval
      if (item.cid !== null) busy.add(item.cid)
      group.push({ item, number: number++ })
      if (group.length === entryMax) send()
      // Entries under a quota wait for each other anyway, and the earlier changes get what is left of it.
      if (inFlight.length >= (isLimited ? 1 : entriesMax)) yield* await take()
    }
    send()
    while (inFlight.length > 0) yield* await take()
  }

  async #agree<Item extends BulkItem>(group: readonly Numbered<Item>[], context: Context): Promise<readonly BulkOutcome<Item>[]> {
    const { pinset, rowsMax } = this.#parts
    const { call, signal } = context
    const outcomes = new Map<number, ChangeOutcome>()
    const end = ({ item: { cid, isRemoval }, number }: Numbered, outcome: Pick<ChangeOutcome, 'isDone'> & Partial<ChangeOutcome>) =>
      outcomes.set(number, { cid, change: isRemoval ? 'unpin' : 'pin', isRepeated: false, fault: null, error: '', ...outcome })
    const fail = async (one: Numbered, error: unknown) => {
      signal?.throwIfAborted()
      if (!(error instanceof ClusterError)) throw error
      // An earlier call with this key may still be running, and may just have applied it.
      const now = call && (await pinset.call(call.id))
      if (now && isMarkedDone(now, one.number)) end(one, { isDone: true, isRepeated: true })
      else end(one, { isDone: false, fault: error.fault.code, error: messageOf(error) })
    }
    let open: readonly Numbered[] = group
    for (let attempt = 1; open.length > 0; attempt++) {
      const before = call && (await pinset.call(call.id))
      const prepared = await Promise.all(
        open.map(async one => {
          try {
            if (!(before && isMarkedDone(before, one.number))) return { one, ...(await one.item.prepare()) }
            end(one, { isDone: true, isRepeated: true })
          } catch (error) {
            await fail(one, error)
          }
          return []
        })
      )
      const again: Numbered[] = []
      for (const entry of inEntries(prepared.flat(), { rowsMax })) {
        const results = await this.#outcomesOf(entry, context)
        for (const [at, ready] of entry.entries()) {
          const { one } = ready
          const result = results[at] ?? 'conflict'
          if (typeof result !== 'string') await fail(one, result.error)
          else if (result !== 'conflict') end(one, { isDone: true, isRepeated: result === 'repeated' })
          else if (attempt < attemptsMax) again.push(one)
          else
            await fail(one, new ClusterError({ code: 'conflict' }, `pin ${one.item.cid} was changed by others ${attempt} times meanwhile`))
        }
      }
      open = again
    }
    return group.map(({ item, number }) => ({ item, outcome: outcomes.get(number) as ChangeOutcome })) // each has ended
  }

  async #outcomesOf(entry: readonly Ready[], context: Context): Promise<readonly (SingleOutcome | { error: unknown })[]> {
    try {
      return await this.#agreeEntry(entry, context)
    } catch (error) {
      if (!isFull(error) || entry.length === 1 || context.call) return entry.map(() => ({ error }))
      // A full etcd takes only deletions, so one other change must not fail them all.
      return (await Promise.all(entry.map(one => this.#outcomesOf([one], context)))).flat()
    }
  }

  /** Proposes the changes that the quota allows. */
  async #agreeEntry(entry: readonly Ready[], { call, scope, signal }: Context): Promise<readonly (SingleOutcome | { error: unknown })[]> {
    const adding = entry.filter(({ addition }) => addition !== undefined)
    const additions = adding.flatMap(({ addition }) => addition ?? [])
    using permit = scope && (await this.#parts.hooks().quotas.enter(scope, additions, { signal }))
    const refusals = new Map(adding.map((ready, at) => [ready, permit?.refusals[at]]))
    const allowed = entry.filter(ready => refusals.get(ready) === undefined)
    const part = call ? { ...call, numbers: allowed.map(({ one }) => one.number) } : null
    const operations = allowed.map(({ operation }) => operation)
    const results = operations.length === 0 ? [] : await this.#propose(operations, { call: part, quota: permit?.quota, signal })
    let at = 0
    return entry.map(ready => (refusals.get(ready) === undefined ? (results[at++] ?? 'conflict') : { error: refusals.get(ready) }))
  }

  async #propose(
    operations: readonly SingleChange[],
    { call, quota, signal }: { readonly call: CallPart | null; readonly quota: Quota | undefined } & Abortable
  ): Promise<readonly SingleOutcome[]> {
    return agreeSeveral({ type: 'several', operations, call, ...(quota && { quota }) }, several =>
      this.#proposeWithRetry(several, { signal })
    )
  }

  /** Retries only on `overloaded`, which guarantees that nothing was changed. After any other error the outcome is unknown. */
  async #proposeWithRetry(operation: PinOperation, { signal }: Abortable): Promise<Result> {
    const { pins, clock } = this.#parts
    const bytes = encodeOperation(operation)
    for (const sinceMs = clock.monotonicMs(); ;) {
      try {
        return (await pins.agree(operation, { signal, bytes })).result
      } catch (error) {
        if (!isFault(error, 'overloaded') || isFull(error) || clock.monotonicMs() - sinceMs > retryForMs) throw error
        await clock.sleep(retryMs, { signal })
      }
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

type Result = Awaited<ReturnType<Pins['agree']>>['result']

/** Has changes agreed in one entry. */
export async function agreeSeveral(
  several: Extract<PinOperation, { readonly type: 'several' }>,
  agree: (operation: PinOperation) => Promise<Result>
): Promise<readonly SingleOutcome[]> {
  const result = await agree(several)
  if (result.status === 'other_body') throw idempotencyKeyReused()
  if (result.status !== 'several') throw new Error('several changes were answered as another operation')
  return result.outcomes
}

function idempotencyKeyReused(): ClusterError {
  return new ClusterError({ code: 'refused' }, 'this idempotency key belongs to a call with other changes: use a new key for each call')
}
