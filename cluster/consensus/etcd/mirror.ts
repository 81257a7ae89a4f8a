/**
 * This peer's copy of the cluster's keys, on disk. It is kept current by a watch from its revision. It lists all keys again if that revision
 * is compacted, or belongs to another history: then etcd was restored from a backup, and first gets back what the backup lacks. The old state
 * serves until the new one is complete. A watch that has lost events is restarted at the revision before the loss.
 *
 * The loss of the whole cluster is never mirrored: if the key `cluster` is missing or has another id, the mirror stays and reports that.
 */
import { isFault, messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { RowMachine } from '../../state/state-machine.ts'
import type { KeySpaces } from '../../state/store/key-spaces.ts'
import type { Store } from '../../state/store/store.ts'
import { IndexWaiters } from '../index-waiters.ts'
import { applyEvents, type ClusterMetadata, decodeCluster, emptyMetadata, metadataWrites, readMetadata } from './cluster-metadata.ts'
import type { EtcdConnection } from './connection.ts'
import { EtcdError } from './etcd-error.ts'
import type { Keys } from './keys.ts'
import { rangeRequest, readRange, readWatch, type WatchEvent, type WatchResponse, watchRequest } from './messages.ts'
import { type KeyRange, nextRange } from './page-ranges.ts'
import { restoreMissing, writeGuarded } from './restore-missing.ts'
import { SupersededRows } from './superseded-rows.ts'
import { newHead, transact } from './transactions.ts'
import { requireNoGap, StallDetector, WatchGapError } from './watch-gaps.ts'

export const rangeMethod = '/etcdserverpb.KV/Range'
const watchMethod = '/etcdserverpb.Watch/Watch'

export interface MirrorParts {
  readonly store: Store
  /** In the same store. */
  readonly state: KeySpaces
  readonly machine: RowMachine
  readonly etcd: Pick<EtcdConnection, 'call' | 'watch'>
  readonly keys: Keys
  readonly clock: Clock
  readonly log: Log
  /** Called after members, leader or cluster changed. */
  readonly onChange: () => void
  /** Called after each message of the watch was applied. */
  readonly onWatchApplied: () => void
}

/** What every part needs that reads from the mirror and writes to etcd. */
export interface MirrorContext {
  readonly etcd: Pick<EtcdConnection, 'call'>
  readonly mirror: Mirror
  readonly keys: Keys
  readonly clock: Clock
}

/** The keys in etcd are not those of this cluster, or cannot be read. Waiting alone does not help. */
export class IncompatibleStateError extends Error {}

/** Rows in a page of a listing. The number adapts to keep a page within `pageBytes`. */
const pageRows = { first: 1_000, most: 20_000 }
const pageBytes = 4 << 20
const pageMs = 60_000
/** Jitter before a listing, so that not all peers list at the same time. */
const listWaitMs = 3_000

export class Mirror {
  readonly #parts: MirrorParts
  readonly #superseded: SupersededRows
  readonly #waiters = new IndexWaiters()
  readonly #stalls = new StallDetector()
  /** Aborts the watch. Set only while the mirror waits for its next message. */
  #idleWatch: AbortController | undefined
  /** Revision of the mirror when a watch last had a gap. */
  #gapAt: number | undefined
  #metadata: ClusterMetadata = emptyMetadata
  #receivedBytes: number | undefined
  /** An event could not be applied. It would come again, so all keys have to be listed once the cause is repaired. */
  #isStuck = false
  /** Remembered until the pins are back, because other peers that restore some hide the evidence. */
  #isRestored = false
  /** Resolves when the spare space is empty, or the store is closed. Never rejects. */
  #clearing: Promise<void> = Promise.resolve()

  constructor(parts: MirrorParts) {
    this.#parts = parts
    this.#superseded = new SupersededRows(parts)
  }

  get metadata(): ClusterMetadata {
    return this.#metadata
  }

  /** Bytes received so far of a listing of the whole state. `undefined` if none is running. */
  get receivedBytes(): number | undefined {
    return this.#receivedBytes
  }

  /** @param clusterId of this folder; `null` if it is empty @throws Error for a damaged row */
  async load(clusterId: string | null): Promise<void> {
    this.#metadata = await readMetadata(this.#parts.state, clusterId)
    this.#clearSpare()
  }

  /** Sets the id of the cluster that an empty folder joins. */
  setClusterId(clusterId: string): void {
    this.#metadata = { ...this.#metadata, clusterId }
  }

  /** Returns once everything up to `index` is here. @throws `signal.reason` */
  async reached(index: number, options: Abortable): Promise<void> {
    if (this.#metadata.index < index) await this.#waiters.wait(index, options)
  }

  /** Call it with each read of etcd. @param options.isBehind the read has found a change that the mirror lacks */
  checkWatch({ isBehind }: { readonly isBehind: boolean }): void {
    if (this.#idleWatch === undefined || !this.#stalls.isStalled({ isBehind, nowMs: this.#parts.clock.monotonicMs() })) return
    this.#idleWatch.abort(new WatchGapError(`the watch is silent, although etcd has changes after revision ${this.#metadata.index}`))
  }

  /** Mirrors etcd until the connection fails. @throws EtcdError; WatchGapError; IncompatibleStateError; ClusterError `storage_failed` */
  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const history = await this.#history(signal)
    if (history === 'other') this.#isRestored = true
    if (this.#isRestored || this.#isStuck || (history === 'gone' && !(await this.#skipIfUnchanged(signal)))) await this.#list(signal)
    const { etcd, keys, onWatchApplied } = this.#parts
    const stalled = new AbortController()
    // From the mirror's revision, not the next one: if that is compacted, etcd has to refuse the watch instead of omitting its deletions.
    const request = watchRequest({ ...keys.watched, from: this.#metadata.index })
    let answers: WatchResponse[] = []
    try {
      this.#stalls.reset()
      this.#idleWatch = stalled
      // All buffered messages are applied together, because a write for each would cost more than everything else.
      for await (const messages of etcd.watch(watchMethod, request, { signal: AbortSignal.any([signal, stalled.signal]) })) {
        this.#stalls.reset()
        answers = answers.concat(messages.map(readWatch))
        const canceled = answers.find(({ isCanceled }) => isCanceled)
        if (canceled) throw new EtcdError(canceled.reason || 'etcd has ended the watch', { endpoint: '' })
        // One revision may be fragmented over several messages, and the watch can only resume after the last one.
        if (answers.at(-1)?.isFragment !== false) continue
        this.#idleWatch = undefined
        await this.#applyResponses(answers, signal)
        this.#idleWatch = stalled
        answers = []
        onWatchApplied()
      }
    } finally {
      this.#idleWatch = undefined
    }
  }

  /** The mirror's revision advances only with events. The revision of a message without any would hide events that were lost before it. */
  async #applyResponses(answers: readonly WatchResponse[], signal: AbortSignal): Promise<void> {
    const { etcd, keys } = this.#parts
    const { index } = this.#metadata
    const events = answers.flatMap(answer => answer.events).filter(({ changedAt }) => changedAt > index)
    const last = events.at(-1)
    if (last === undefined) return
    // A lagging watch is served from the history. That was complete if the mirror's revision is still in it; if not, this read fails.
    if (answers.some(({ revision, events: [first] }) => first !== undefined && first.changedAt < revision))
      await etcd.call(rangeMethod, rangeRequest({ key: keys.head, revision: index }), { signal })
    try {
      requireNoGap(this.#metadata, events, keys)
    } catch (error) {
      // If another watch has the same gap, only a listing gets past it.
      this.#isStuck = this.#gapAt === index
      this.#gapAt = index
      throw error instanceof WatchGapError ? error : incompatible(error)
    }
    this.#isStuck = true
    await this.#apply(events, last.changedAt)
    this.#isStuck = false
  }

  /** Whether etcd's history has the mirror's revision unchanged, has compacted it, or has diverged from it. */
  async #history(signal: AbortSignal): Promise<'same' | 'gone' | 'other'> {
    const { index, head, headVersion, clusterId } = this.#metadata
    const { etcd, keys } = this.#parts
    const ask = async (request: Parameters<typeof rangeRequest>[0]) =>
      readRange(await etcd.call(rangeMethod, rangeRequest(request), { signal })).rows[0]
    this.#requireCluster((await ask({ key: keys.cluster }))?.value, clusterId)
    if (index === 0) return 'gone'
    // A restore may raise the revision and forget the earlier ones, which looks like a compaction.
    const now = await ask({ key: keys.head })
    if (now !== undefined && now.writes <= headVersion && Buffer.compare(now.value, head) !== 0) return 'other'
    try {
      const then = await ask({ key: keys.head, revision: index })
      return then !== undefined && Buffer.compare(then.value, head) === 0 ? 'same' : 'other'
    } catch (error) {
      if (error instanceof EtcdError && error.isOutOfHistory) return error.isAheadOfHistory ? 'other' : 'gone'
      throw error
    }
  }

  /**
   * Advances the mirror to the current revision if the cluster has changed nothing since. Revisions also grow by unrelated keys, so etcd
   * compacts that of an idle cluster, and each failover would otherwise cost a listing of all pins.
   */
  async #skipIfUnchanged(signal: AbortSignal): Promise<boolean> {
    const { etcd, keys } = this.#parts
    const { index, head, spare, leader } = this.#metadata
    if (index === 0 || spare === null) return false
    // Removals in a full etcd write no head. They delete the lowest spare key, and a restore may bring earlier ones back.
    const asked = [keys.head, keys.leader, keys.spare(spare), ...(spare > 0 ? [keys.spare(spare - 1)] : [])]
    const { revision, ranges } = await transact(etcd, { when: [], steps: asked.map(key => ({ type: 'range', key })) }, { signal })
    const [headNow, leaderNow, lowestSpare, earlierSpare] = ranges.map(({ rows }) => rows[0])
    if (headNow === undefined || Buffer.compare(headNow.value, head) !== 0 || !lowestSpare || earlierSpare) return false
    // The key of the leader ends with its lease, which writes no head either.
    this.#advanceTo({ ...this.#metadata, index: revision, leader: leaderNow ? leader : null })
    return true
  }

  #requireCluster(found: Uint8Array | undefined, known: string | null): void {
    if (found === undefined)
      throw new IncompatibleStateError(
        'the keys of this cluster are gone from etcd. This peer keeps its pins as they were: restore etcd from a backup, or correct consensus.etcd.prefix'
      )
    const id = readable(() => decodeCluster(found))
    if (known !== null && id !== known)
      throw new IncompatibleStateError(
        `etcd has another cluster (${id}) than the data folder (${known}): correct consensus.etcd.endpoints or consensus.etcd.prefix, or start with an empty data folder`
      )
  }

  async #apply(events: readonly WatchEvent[], index: number): Promise<void> {
    const { store, state, machine, keys } = this.#parts
    const before = this.#metadata
    const { metadata, rows } = readable(() => applyEvents(before, events, { keys, index }))
    // Deleting all keys is a cleanup of etcd or a mistake. Neither is a reason to unpin everything.
    if (metadata.clusterId !== before.clusterId) this.#requireCluster(undefined, null)
    const step = await machine.applyRows(rows).catch(error => incompatible(error))
    const writes = [...step.writes, ...metadataWrites(before, metadata)]
    writes.push(await machine.checksumWrite(writes, index))
    const superseded = await this.#superseded.writesForEvents(this.#superseded.select(events))
    await store.write([...state.current.writes(writes), ...superseded], { sync: false })
    step.committed()
    this.#advanceTo(metadata)
  }

  #advanceTo(metadata: ClusterMetadata): void {
    const before = this.#metadata
    this.#metadata = metadata
    this.#waiters.settle(metadata.index)
    if (before.members !== metadata.members || before.leader !== metadata.leader || before.clusterId !== metadata.clusterId)
      this.#parts.onChange()
  }

  /** Reads everything, as of one revision, into the spare space, and then replaces the state by it. */
  async #list(signal: AbortSignal): Promise<void> {
    const { store, state, machine, etcd, keys, clock, log } = this.#parts
    if (this.#metadata.index > 0) await clock.sleep(Math.random() * listWaitMs, { signal })
    log.info({ from: this.#metadata.index }, 'all of the state is read from etcd')
    this.#receivedBytes = 0
    try {
      await this.#clearing
      await state.spare.clear()
      const builder = machine.within(state.spare)
      let limit = pageRows.first
      let revision: number | undefined
      let metadata: ClusterMetadata = emptyMetadata
      let access: readonly WatchEvent[] = []
      for (let asked: KeyRange | undefined = keys.watched; asked !== undefined;) {
        const request = rangeRequest({ ...asked, limit, ...(revision !== undefined && { revision }) })
        const message = await etcd.call(rangeMethod, request, { timeoutMs: pageMs, signal })
        const answer = readRange(message)
        revision ??= answer.revision
        const events = answer.rows.map(row => ({ ...row, isDeletion: false }))
        const { metadata: next, rows } = readable(() => applyEvents(metadata, events, { keys, index: revision ?? 0 }))
        const step = await builder.applyRows(rows).catch(error => incompatible(error))
        await store.write(state.spare.writes(step.writes), { sync: false })
        step.committed()
        metadata = next
        access = access.concat(this.#superseded.select(events))
        this.#receivedBytes += message.length
        if (message.length < pageBytes / 2) limit = Math.min(2 * limit, pageRows.most)
        else if (message.length > pageBytes) limit = Math.max(1, limit >> 1)
        asked = nextRange(keys.watched, { asked, page: answer, limit })
      }
      if (metadata.clusterId === null || metadata.clusterId !== this.#metadata.clusterId) this.#requireCluster(undefined, null)
      if (this.#isRestored) {
        await this.#revokeAgain(metadata, access, signal)
        const pins = await restoreMissing(machine.missingIn(state.spare), { etcd, keys, signal })
        log.warn({ pins }, 'etcd was restored from a backup: this peer has put back the pins that it lacked')
        // What is missing from now on was removed on purpose.
        this.#isRestored = false
        return await this.#list(signal)
      }
      const adopt = await machine.adopt(state.spare)
      const superseded = await this.#superseded.writesForListing(access)
      await store.write([...state.spare.writes(metadataWrites(null, metadata)), ...superseded, state.choice()], { sync: true })
      // No `await` from here on, so that no reader sees parts of two states.
      state.exchange()
      adopt()
      this.#advanceTo(metadata)
      this.#isStuck = false
      log.info({ index: metadata.index, bytes: this.#receivedBytes }, 'state read from etcd')
    } finally {
      this.#receivedBytes = undefined
    }
    this.#clearSpare()
  }

  /** Repeats in a restored etcd, whose state is in the spare space, what has taken access away since its backup. */
  async #revokeAgain(restored: ClusterMetadata, access: readonly WatchEvent[], signal: AbortSignal): Promise<void> {
    const { state, machine, etcd, keys } = this.#parts
    await writeGuarded(await this.#superseded.repairsOf(access, this.#metadata.index), { etcd, keys, signal })
    const { rows, removed } = await machine.restrictionsFor(state.spare, restored.index)
    await restoreMissing([rows], { etcd, keys, signal })
    for (const { id } of restored.members) {
      // A removal is noted before it is carried out, and may have failed in between.
      if (!removed.has(id) || this.#metadata.members.some(member => member.id === id)) continue
      const key = keys.member(id)
      await transact(etcd, { when: [{ key, isThere: true }], steps: [{ type: 'delete', key }, newHead(keys)] }, { signal })
    }
  }

  /** In the background, because deleting many pins takes long, and the watch has to continue. A store that fails reports that itself. */
  #clearSpare(): void {
    this.#clearing = this.#parts.state.spare.clear().catch(() => {})
  }
}

function readable<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    return incompatible(error)
  }
}

/** This version cannot read what etcd has. The mirror stays as it is until an operator has acted. */
function incompatible(error: unknown): never {
  if (error instanceof IncompatibleStateError || isFault(error, 'storage_failed')) throw error
  throw new IncompatibleStateError(`what etcd has cannot be read: ${messageOf(error)}`, { cause: error })
}
