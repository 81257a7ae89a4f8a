/**
 * The copy of the cluster that this peer has on disk. It follows etcd by a watch, from the revision that it has. It reads everything anew if the
 * history behind that revision is gone, or is another one: then etcd was restored from a backup, and gets back first what the backup lacks. Until the
 * new state is whole, the old one serves. A watch that has lost events begins again, at the revision before the loss.
 *
 * The copy never follows the loss of the whole cluster: without the key `cluster`, or with that of another one, it stays as it is, and says so.
 */
import { isFault, messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Spaces } from '../../state/spaces.ts'
import type { RowMachine } from '../../state/state-machine.ts'
import type { Store } from '../../state/store.ts'
import { IndexWaiters } from '../index-waiters.ts'
import { after, decodeCluster, readSeen, type Seen, seenWrites, unseen } from './cluster-metadata.ts'
import type { EtcdConnection } from './connection.ts'
import { EtcdError } from './etcd-error.ts'
import type { Keys } from './keys.ts'
import { rangeRequest, readRange, readWatch, type WatchAnswer, type WatchEvent, watchRequest } from './messages.ts'
import { type KeyRange, nextRange } from './page-ranges.ts'
import { putBack } from './putting-back.ts'
import { transact } from './transactions.ts'
import { requireNoGap, StallDetector, WatchGapError } from './watch-gaps.ts'

export const rangeMethod = '/etcdserverpb.KV/Range'
const watchMethod = '/etcdserverpb.Watch/Watch'

export interface CopyParts {
  readonly store: Store
  /** In the same store. */
  readonly state: Spaces
  readonly machine: RowMachine
  readonly etcd: Pick<EtcdConnection, 'call' | 'watch'>
  readonly keys: Keys
  readonly clock: Clock
  readonly log: Log
  /** Called after members, leader or cluster changed. */
  readonly onChange: () => void
  /** Called with each message of etcd that was taken over. */
  readonly onFollowing: () => void
}

/** The keys in etcd are not those of this cluster, or cannot be read. Waiting alone does not help. */
export class UnfitError extends Error {}

/** Rows of a page of a list, which grows and shrinks to keep its size within these bytes. */
const pageRows = { first: 1_000, most: 20_000 }
const pageBytes = 4 << 20
const pageMs = 60_000
/** Peers that have to read everything anew wait up to this long first, so that not all read at the same time. */
const listWaitMs = 3_000

export class Copy {
  readonly #parts: CopyParts
  readonly #waiters = new IndexWaiters()
  readonly #stalls = new StallDetector()
  /** Ends the watch. Set only while the copy waits for its next message. */
  #idleWatch: AbortController | undefined
  /** Revision of the copy when a watch last had a gap. */
  #gapAt: number | undefined
  #seen: Seen = unseen
  #receivedBytes: number | undefined
  /** An event could not be taken over. It would come again, so the state has to be read anew once that is mended. */
  #isStuck = false
  /** Remembered until the pins are back, because other peers that put some back hide the signs of it. */
  #isRestored = false
  /** Ends when the spare space is empty, or the store is closed. Never rejects. */
  #clearing: Promise<void> = Promise.resolve()

  constructor(parts: CopyParts) {
    this.#parts = parts
  }

  get seen(): Seen {
    return this.#seen
  }

  /** Bytes of a whole state that is being read. `undefined` if none is. */
  get receivedBytes(): number | undefined {
    return this.#receivedBytes
  }

  /** @param clusterId of this folder; `null` if it is empty @throws Error for a damaged row */
  async load(clusterId: string | null): Promise<void> {
    this.#seen = await readSeen(this.#parts.state, clusterId)
    this.#clearSpare()
  }

  /** Takes over the id of the cluster that an empty folder joins. */
  joins(clusterId: string): void {
    this.#seen = { ...this.#seen, clusterId }
  }

  /** Returns once everything up to `index` is here. @throws `signal.reason` */
  async reached(index: number, options: Abortable): Promise<void> {
    if (this.#seen.index < index) await this.#waiters.wait(index, options)
  }

  /** Call it with each read of etcd. @param options.isBehind the read has found a change that the copy lacks */
  checkWatch({ isBehind }: { readonly isBehind: boolean }): void {
    if (this.#idleWatch === undefined || !this.#stalls.isStalled({ isBehind, nowMs: this.#parts.clock.monotonicMs() })) return
    this.#idleWatch.abort(new WatchGapError(`the watch is silent, although etcd has changes after revision ${this.#seen.index}`))
  }

  /**
   * Follows etcd until the connection fails.
   *
   * @throws EtcdError; WatchGapError; UnfitError; ClusterError `storage_failed`
   */
  async follow({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const history = await this.#history(signal)
    if (history === 'other') this.#isRestored = true
    if (this.#isRestored || this.#isStuck || (history === 'gone' && !(await this.#skipIfUnchanged(signal)))) await this.#list(signal)
    const { etcd, keys, onFollowing } = this.#parts
    const stalled = new AbortController()
    // From the revision that the copy has, not the next one: if that is compacted, etcd has to refuse the watch, and not leave out its deletions.
    const request = watchRequest({ ...keys.watched, from: this.#seen.index })
    let answers: WatchAnswer[] = []
    try {
      this.#stalls.reset()
      this.#idleWatch = stalled
      // All messages that have come meanwhile are taken over at once, because a write of each would cost more than everything else.
      for await (const messages of etcd.watch(watchMethod, request, { signal: AbortSignal.any([signal, stalled.signal]) })) {
        this.#stalls.reset()
        answers = answers.concat(messages.map(readWatch))
        const canceled = answers.find(({ isCanceled }) => isCanceled)
        if (canceled) throw new EtcdError(canceled.reason || 'etcd has ended the watch', { endpoint: '' })
        // Several messages may have parts of one revision: only after the last one is there a place from which to go on.
        if (answers.at(-1)?.isPart !== false) continue
        this.#idleWatch = undefined
        await this.#takeAnswers(answers, signal)
        this.#idleWatch = stalled
        answers = []
        onFollowing()
      }
    } finally {
      this.#idleWatch = undefined
    }
  }

  /** The revision of the copy moves only with events. That of a message without any would hide those that were lost before it. */
  async #takeAnswers(answers: readonly WatchAnswer[], signal: AbortSignal): Promise<void> {
    const { etcd, keys } = this.#parts
    const { index } = this.#seen
    const events = answers.flatMap(answer => answer.events).filter(({ changedAt }) => changedAt > index)
    const last = events.at(-1)
    if (last === undefined) return
    // A watch that lags is served from the history. That was whole if the revision of the copy is still in it; if not, this read fails.
    if (answers.some(({ revision, events: [first] }) => first !== undefined && first.changedAt < revision))
      await etcd.call(rangeMethod, rangeRequest({ key: keys.head, revision: index }), { signal })
    try {
      requireNoGap(this.#seen, events, keys)
    } catch (error) {
      // If another watch has the same gap, only a list gets past it.
      this.#isStuck = this.#gapAt === index
      this.#gapAt = index
      throw error instanceof WatchGapError ? error : unfit(error)
    }
    this.#isStuck = true
    await this.#take(events, last.changedAt)
    this.#isStuck = false
  }

  /** What etcd has of the revision of this copy: the same one, nothing any more, or another one. */
  async #history(signal: AbortSignal): Promise<'same' | 'gone' | 'other'> {
    const { index, head, heads, clusterId } = this.#seen
    const { etcd, keys } = this.#parts
    const ask = async (request: Parameters<typeof rangeRequest>[0]) =>
      readRange(await etcd.call(rangeMethod, rangeRequest(request), { signal })).rows[0]
    this.#requireCluster((await ask({ key: keys.cluster }))?.value, clusterId)
    if (index === 0) return 'gone'
    // A restore may raise the revision and forget the earlier ones, which looks like a compaction.
    const now = await ask({ key: keys.head })
    if (now !== undefined && now.writes <= heads && Buffer.compare(now.value, head) !== 0) return 'other'
    try {
      const then = await ask({ key: keys.head, revision: index })
      return then !== undefined && Buffer.compare(then.value, head) === 0 ? 'same' : 'other'
    } catch (error) {
      if (error instanceof EtcdError && error.isOutOfHistory) return error.isAheadOfHistory ? 'other' : 'gone'
      throw error
    }
  }

  /**
   * Moves the copy to the present revision if the cluster has changed nothing since its own. Revisions also grow by other keys, so etcd
   * compacts that of an idle cluster, and each failover would cost a list of all pins.
   */
  async #skipIfUnchanged(signal: AbortSignal): Promise<boolean> {
    const { etcd, keys } = this.#parts
    const { index, head, spare, leader } = this.#seen
    if (index === 0 || spare === null) return false
    // Removals in a full etcd write no head. They delete the lowest spare key, and a restore may bring earlier ones back.
    const asked = [keys.head, keys.leader, keys.spare(spare), ...(spare > 0 ? [keys.spare(spare - 1)] : [])]
    const { revision, ranges } = await transact(etcd, { when: [], steps: asked.map(key => ({ type: 'range', key })) }, { signal })
    const [headNow, leaderNow, lowestSpare, earlierSpare] = ranges.map(({ rows }) => rows[0])
    if (headNow === undefined || Buffer.compare(headNow.value, head) !== 0 || !lowestSpare || earlierSpare) return false
    // The key of the leader ends with its lease, which writes no head either.
    this.#reach({ ...this.#seen, index: revision, leader: leaderNow ? leader : null })
    return true
  }

  #requireCluster(found: Uint8Array | undefined, known: string | null): void {
    if (found === undefined)
      throw new UnfitError(
        'the keys of this cluster are gone from etcd. This peer keeps its pins as they were: restore etcd from a backup, or correct consensus.etcd.prefix'
      )
    const id = readable(() => decodeCluster(found))
    if (known !== null && id !== known)
      throw new UnfitError(
        `etcd has another cluster (${id}) than the data folder (${known}): correct consensus.etcd.endpoints or consensus.etcd.prefix, or start with an empty data folder`
      )
  }

  async #take(events: readonly WatchEvent[], index: number): Promise<void> {
    const { store, state, machine, keys } = this.#parts
    const before = this.#seen
    const { seen, rows } = readable(() => after(before, events, { keys, index }))
    // Whoever deletes all keys wants to get rid of them, or has made a mistake. Neither is a reason to unpin everything.
    if (seen.clusterId !== before.clusterId) this.#requireCluster(undefined, null)
    const step = await machine.follow(rows).catch(error => unfit(error))
    await store.write(state.current.writes([...step.writes, ...seenWrites(before, seen)]), { sync: false })
    step.committed()
    this.#reach(seen)
  }

  #reach(seen: Seen): void {
    const before = this.#seen
    this.#seen = seen
    this.#waiters.settle(seen.index)
    if (before.members !== seen.members || before.leader !== seen.leader || before.clusterId !== seen.clusterId) this.#parts.onChange()
  }

  /** Reads everything, as of one revision, into the spare space, and then replaces the state by it. */
  async #list(signal: AbortSignal): Promise<void> {
    const { store, state, machine, etcd, keys, clock, log } = this.#parts
    if (this.#seen.index > 0) await clock.sleep(Math.random() * listWaitMs, { signal })
    log.info({ from: this.#seen.index }, 'all of the state is read from etcd')
    this.#receivedBytes = 0
    try {
      await this.#clearing
      await state.spare.clear()
      const builder = machine.within(state.spare)
      let limit = pageRows.first
      let revision: number | undefined
      let seen: Seen = unseen
      for (let asked: KeyRange | undefined = keys.watched; asked !== undefined; ) {
        const request = rangeRequest({ ...asked, limit, ...(revision !== undefined && { revision }) })
        const message = await etcd.call(rangeMethod, request, { timeoutMs: pageMs, signal })
        const answer = readRange(message)
        revision ??= answer.revision
        const events = answer.rows.map(row => ({ ...row, isDeletion: false }))
        const { seen: next, rows } = readable(() => after(seen, events, { keys, index: revision ?? 0 }))
        const step = await builder.follow(rows).catch(error => unfit(error))
        await store.write(state.spare.writes(step.writes), { sync: false })
        step.committed()
        seen = next
        this.#receivedBytes += message.length
        if (message.length < pageBytes / 2) limit = Math.min(2 * limit, pageRows.most)
        else if (message.length > pageBytes) limit = Math.max(1, limit >> 1)
        asked = nextRange(keys.watched, { asked, page: answer, limit })
      }
      if (seen.clusterId === null || seen.clusterId !== this.#seen.clusterId) this.#requireCluster(undefined, null)
      if (this.#isRestored) {
        const pins = await putBack(machine.missingIn(state.spare), { etcd, keys, signal })
        log.warn({ pins }, 'etcd was restored from a backup: this peer has put back the pins that it lacked')
        // What is missing from now on was removed by somebody.
        this.#isRestored = false
        return await this.#list(signal)
      }
      const adopt = await machine.adopt(state.spare)
      await store.write([...state.spare.writes(seenWrites(null, seen)), state.choice()], { sync: true })
      // No `await` from here on, so that nobody sees parts of two states.
      state.exchange()
      adopt()
      this.#reach(seen)
      this.#isStuck = false
      log.info({ index: seen.index, bytes: this.#receivedBytes }, 'state read from etcd')
    } finally {
      this.#receivedBytes = undefined
    }
    this.#clearSpare()
  }

  /** Runs in the background, because deleting many pins takes long and the copy has to follow etcd meanwhile. A store that fails tells its owner. */
  #clearSpare(): void {
    this.#clearing = this.#parts.state.spare.clear().catch(() => {})
  }
}

function readable<T>(read: () => T): T {
  try {
    return read()
  } catch (error) {
    return unfit(error)
  }
}

/** What etcd has cannot be read by this version. The copy stays as it is until somebody has seen to it. */
function unfit(error: unknown): never {
  if (error instanceof UnfitError || isFault(error, 'storage_failed')) throw error
  throw new UnfitError(`what etcd has cannot be read: ${messageOf(error)}`, { cause: error })
}
