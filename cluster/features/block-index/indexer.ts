/**
 * Keeps the rows of the index equal to the tracker's records. Each change of a record queues its CID. A *pass* compares all records with
 * the index, and finds what the queues have missed: after a start, an overflow, or an error.
 *
 * Every job does the same: it reads the record and the entry of one CID, and removes the difference. So a job may be repeated, or be late.
 */

import { isRaw } from '../../../src/blocks/cids.ts'
import { ClusterError, isFault, messageOf } from '../../../src/errors.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import { nextBackoff } from '../../../src/runtime/backoff.ts'
import { type Clock, sleepUnlessWoken } from '../../../src/runtime/clock.ts'
import { type Abortable, AbortScope, Tasks, unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { Wakeup } from '../../../src/runtime/worker.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid, PinMode } from '../../../src/types.ts'
import type { Blocks } from '../../kubo/blocks.ts'
import { keyText } from '../../state/store/keys.ts'
import { type CopyRecord, isHeldCopy, type RecordChange, type Records } from '../../tracker/records.ts'
import { cidBytesMax, type Entry, type IndexRows, type Label, type Phase } from './index-rows.ts'
import { Pace } from './pace.ts'

export interface IndexerParts {
  readonly rows: IndexRows
  readonly records: Pick<Records, 'get' | 'all' | 'onChange'>
  readonly blocks: Pick<Blocks, 'below'>
  /** Has the tracker check a copy that Kubo cannot read, and repair it. */
  readonly check: (cid: Cid) => Promise<unknown>
  /** The index must not fill the disk, because that would stop the peer. */
  readonly isDiskFull: () => boolean
  readonly onIndexed: (root: Cid, cids: readonly Uint8Array[]) => void
  readonly clock: Clock
  readonly log: Log
}

export interface IndexerSettings {
  /** CIDs that wait in each queue. For tests. */
  readonly queueMax?: number
}

/** What the index needs to know of a record. */
interface Copy {
  readonly mode: PinMode
  readonly label: Label
  /** Whether the copy may lack blocks: it is known to, or it is held, and so is neither scrubbed nor repaired. */
  readonly mayBeDamaged: boolean
}

interface Job {
  /** When the oldest change that it stands for was made, on the monotonic clock. */
  readonly sinceMs: number
  /** Reads see the record once this has resolved. */
  readonly written?: Promise<void>
}

interface Lane {
  readonly queue: Map<Cid, Job>
  readonly slots: number
  running: number
}

interface RunningJob extends Job {
  readonly lane: Lane
  readonly limit: AbortScope
  /** The lane whose slot it takes. */
  slot: Lane
}

export const blocksPerSecondMax = 20_000
/** Blocks in one write, which takes the main thread about a millisecond. */
const chunkBlocks = 256
/** A new copy that takes longer gives up its slot, so that a terabyte delays no upload. */
const longMs = 1_000
/** Records that a pass reads at once. No iterator stays open between pages, because it would keep the old files of its store. */
const pageRows = 500
/** The rest after a job of the backlog is as long as the job, but no longer than this. */
const restMsMax = 10_000
/** Pause after an error that any copy would meet. */
const errorMs = 5_000
/** Time until failed copies are read again. It doubles while there are some. */
const retryMs = 60_000
const retryMsMax = 6 * 3_600_000
const diskFull = new ClusterError({ code: 'not_ready' }, 'the disk of its data folder is nearly full')
const superseded = new Error('superseded')

export class Indexer {
  readonly #parts: IndexerParts
  readonly #queueMax: number
  readonly #fresh = lane(4)
  /** Jobs move here from {@link #fresh}, so nothing is queued. */
  readonly #long = lane(2)
  /** Copies that were removed, or moved to the trash. Lookups are right without these jobs, because the pinset decides. */
  readonly #cleanup = lane(1)
  readonly #backlog = lane(2)
  readonly #running = new Map<Cid, RunningJob>()
  readonly #failure = Promise.withResolvers<never>()
  readonly #tasks = new Tasks((_, error) => this.#failure.reject(error))
  readonly #passWakeup = new Wakeup()
  readonly #jobEnded = new Wakeup()
  readonly #blockPace: Pace
  readonly #backlogPace: Pace
  /** How often blocks were left to a pass, and how often that had happened when the last complete pass began. */
  #gaps = 1
  #closedGaps = 0
  #needsPass = true
  #error = ''

  constructor(parts: IndexerParts, { queueMax = 10_000 }: IndexerSettings = {}) {
    this.#parts = parts
    this.#queueMax = queueMax
    this.#blockPace = new Pace(parts.clock)
    this.#backlogPace = new Pace(parts.clock)
  }

  /** Every copy that was recorded more than this long ago has been read. 0 if all have. `null` until a pass has found the missing ones. */
  get lagMs(): number | null {
    if (this.#closedGaps < this.#gaps) return null
    const jobs = [...this.#fresh.queue.values().take(1), ...this.#running.values().filter(job => job.lane === this.#fresh)]
    return jobs.length === 0 ? 0 : Math.max(1, this.#parts.clock.monotonicMs() - Math.min(...jobs.map(job => job.sinceMs)))
  }

  /** New copies that are queued or being read. */
  get queued(): number {
    return this.#fresh.queue.size + this.#fresh.running + this.#long.running
  }

  /** Why the indexer makes no progress. Empty if it does. */
  get error(): string {
    return this.#closedGaps < this.#gaps && this.#parts.isDiskFull() ? diskFull.message : this.#error
  }

  /** Call it once. @throws the first error of a store, or the signal's reason. All jobs have ended by then */
  async run(signal: AbortSignal): Promise<never> {
    await using tasks = this.#tasks
    using _subscription = this.#parts.records.onChange((changes, written) => this.#onChange(changes, written))
    tasks.run('passes', stop => this.#runPasses(stop))
    return await unlessAborted(this.#failure.promise, signal)
  }

  #onChange(changes: readonly RecordChange[], written: Promise<void>): void {
    for (const { cid, before, after } of changes) {
      const [was, is] = [copyOf(before), copyOf(after)]
      if (was?.mode === is?.mode && was?.label === is?.label && was?.mayBeDamaged === is?.mayBeDamaged) continue
      if (was && !is) this.#running.get(cid)?.limit.abort(superseded)
      const isCleanup = is === undefined || (is.label === 'held' && was?.mode === is.mode)
      const { queue } = isCleanup ? this.#cleanup : this.#fresh
      const sinceMs = queue.get(cid)?.sinceMs
      if (sinceMs !== undefined || queue.size < this.#queueMax)
        queue.set(cid, { sinceMs: sinceMs ?? this.#parts.clock.monotonicMs(), written })
      else this.#requestPass({ isGap: !isCleanup })
    }
    this.#startJobs()
  }

  #requestPass({ isGap }: { readonly isGap: boolean }): void {
    if (isGap) this.#gaps++
    this.#needsPass = true
    this.#passWakeup.wake()
  }

  #startJobs(): void {
    for (const lane of [this.#fresh, this.#cleanup, this.#backlog]) {
      for (const [cid, queued] of lane.queue) {
        if (lane.running === lane.slots || this.#tasks.signal.aborted) break
        if (this.#running.has(cid)) continue
        const job = { ...queued, lane, slot: lane, limit: new AbortScope([this.#tasks.signal]) }
        lane.queue.delete(cid)
        lane.running++
        this.#running.set(cid, job)
        this.#tasks.run('job', stop => this.#runJob(cid, job, stop))
      }
    }
  }

  async #runJob(cid: Cid, job: RunningJob, stop: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    const startMs = clock.monotonicMs()
    using limit = job.limit
    try {
      await job.written
      using _timer = job.lane === this.#fresh ? clock.every(longMs, () => this.#onLong(job)) : null
      await this.#update(cid, limit)
    } catch (error) {
      stop.throwIfAborted()
      if (!limit.signal.aborted) {
        if (!(error instanceof ClusterError) || isFault(error, 'storage_failed')) throw error
        if (error !== diskFull) this.#error = error.message
        this.#requestPass({ isGap: true })
        if (job.lane === this.#backlog) await clock.sleep(errorMs, { signal: stop })
      }
    }
    this.#running.delete(cid)
    if (job.lane === this.#backlog) {
      // A change of this copy need not wait for the rest.
      this.#startJobs()
      await this.#backlogPace.pay(Math.min(clock.monotonicMs() - startMs, restMsMax), { signal: stop })
    }
    job.slot.running--
    this.#startJobs()
    this.#jobEnded.wake()
  }

  #onLong(job: RunningJob): void {
    if (job.slot === this.#long || job.limit.signal.aborted) return
    if (this.#long.running < this.#long.slots) {
      job.slot.running--
      job.slot = this.#long
      job.slot.running++
      this.#startJobs()
    } else if (this.#fresh.queue.size > 0) {
      job.limit.abort(superseded)
      this.#requestPass({ isGap: true })
    }
  }

  async #update(root: Cid, { signal }: Abortable): Promise<void> {
    const { rows, records, onIndexed } = this.#parts
    const copy = copyOf(await records.get(root))
    let entry = await rows.entry(root)
    if (entry && entry.mode !== copy?.mode) {
      for await (const blocks of rows.remove(root, entry)) await this.#pay(blocks, { signal })
      entry = undefined
    }
    if (copy === undefined || cidBytes(root).length > cidBytesMax) return
    if (entry && entry.label !== copy.label) {
      for await (const cids of rows.relabel(root, entry, copy.label)) {
        if (copy.label === 'wanted') onIndexed(root, cids)
        await this.#pay(2 * cids.length, { signal })
      }
      entry = { ...entry, label: copy.label }
    }
    if (needsWalk(copy, entry)) await this.#walk(root, { copy, entry }, { signal })
  }

  /** @throws ClusterError if the error is not about this copy */
  async #walk(root: Cid, { copy, entry }: { copy: Copy; entry: Entry | undefined }, { signal }: Abortable): Promise<void> {
    const { rows, blocks, check, isDiskFull, onIndexed, log } = this.#parts
    const requireSpace = () => {
      if (isDiskFull()) throw diskFull
    }
    let before = entry
    let chunk = { number: 0, cids: [cidBytes(root)] }
    const write = async (phase: Phase) => {
      const after = { phase, label: copy.label, mode: copy.mode }
      await rows.add(root, { before, after }, chunk)
      before = after
      if (chunk.cids.length > 0) onIndexed(root, chunk.cids)
    }
    let phase: Phase = 'indexed'
    requireSpace()
    try {
      if (copy.mode === 'recursive' && !isRaw(root)) {
        for await (const cid of blocks.below(root, { signal })) {
          if (cid.length > cidBytesMax || chunk.cids.push(cid) < chunkBlocks) continue
          await write(entry?.phase ?? 'partial')
          chunk = { number: chunk.number + 1, cids: [] }
          this.#error = ''
          await this.#pay(chunkBlocks, { signal })
          requireSpace()
        }
        this.#error = ''
      }
    } catch (error) {
      signal?.throwIfAborted()
      if (!isAboutCopy(error)) throw error
      phase = copy.mayBeDamaged ? 'damaged' : 'failed'
      log[phase === 'failed' ? 'warn' : 'debug']({ cid: root, reason: messageOf(error) }, 'pin is only partly indexed')
    }
    await write(phase)
    await this.#pay(chunk.cids.length, { signal })
    if (phase !== 'failed') return
    this.#passWakeup.wake()
    await unlessAborted(check(root), signal)
  }

  async #pay(blocks: number, { signal }: Abortable): Promise<void> {
    signal?.throwIfAborted()
    await this.#blockPace.pay((1_000 * blocks) / blocksPerSecondMax, { signal })
  }

  async #runPasses(signal: AbortSignal): Promise<void> {
    const { rows, clock } = this.#parts
    let backoffMs = retryMs
    let retryAtMs: number | null = Number.NEGATIVE_INFINITY
    for (;;) {
      const woken = this.#passWakeup.reset()
      const retriesFailed = retryAtMs !== null && clock.monotonicMs() >= retryAtMs
      if (retriesFailed) retryAtMs = null
      if (this.#needsPass || (retriesFailed && rows.counts.failed > 0)) {
        await this.#pass({ retriesFailed, signal })
        if (this.#needsPass) await clock.sleep(longMs, { signal })
      } else if (rows.counts.failed === 0) {
        backoffMs = retryMs
        retryAtMs = null
        await unlessAborted(woken, signal)
      } else {
        if (retryAtMs === null) {
          retryAtMs = clock.monotonicMs() + backoffMs
          backoffMs = nextBackoff(backoffMs, retryMsMax)
        }
        await sleepUnlessWoken(clock, retryAtMs - clock.monotonicMs(), { woken, signal })
      }
    }
  }

  async #pass({ retriesFailed, signal }: { readonly retriesFailed: boolean; readonly signal: AbortSignal }): Promise<void> {
    const { clock } = this.#parts
    const backlog = this.#backlog
    const gaps = this.#gaps
    const pace = new Pace(clock)
    this.#needsPass = false
    let after: Uint8Array | undefined
    do {
      const sinceMs = clock.monotonicMs()
      const page = await this.#differences(after, { retriesFailed })
      await pace.pay(2 * (clock.monotonicMs() - sinceMs), { signal })
      for (const cid of page.cids) backlog.queue.set(cid, { sinceMs })
      this.#startJobs()
      // A CID whose copy is being read stays queued for that long.
      while (backlog.queue.size > this.#running.size) await unlessAborted(this.#jobEnded.reset(), signal)
      signal.throwIfAborted()
      after = page.next
    } while (after !== undefined)
    while (backlog.queue.size + backlog.running > 0) await unlessAborted(this.#jobEnded.reset(), signal)
    this.#closedGaps = gaps
    if (gaps === this.#gaps) this.#error = ''
  }

  /** The CIDs that need a job, in one page of the records and the entries. */
  async #differences(after: Uint8Array | undefined, { retriesFailed }: { readonly retriesFailed: boolean }) {
    const { records, rows } = this.#parts
    const copies: (readonly [Uint8Array, Copy | undefined])[] = []
    for await (const [root, record] of records.all({ after })) if (copies.push([root, copyOf(record)]) === pageRows) break
    const entries = await rows.entries(after, pageRows)
    // Both lists are complete up to the first end of a full page.
    const [next] = [copies[pageRows - 1]?.[0], entries[pageRows - 1]?.[0]].filter(end => end !== undefined).sort(Buffer.compare)
    const isInPage = ([root]: readonly [Uint8Array, unknown]) => next === undefined || Buffer.compare(root, next) <= 0
    const unmatched = new Map(entries.filter(isInPage).map(([root, entry]) => [keyText(root), entry]))
    const cids: Cid[] = []
    for (const [root, copy] of copies.filter(isInPage)) {
      if (copy === undefined) continue
      const entry = unmatched.get(keyText(root))
      unmatched.delete(keyText(root))
      const isPostponed = entry?.phase === 'failed' && !copy.mayBeDamaged && !retriesFailed
      if (entry?.mode !== copy.mode || entry.label !== copy.label || (needsWalk(copy, entry) && !isPostponed)) cids.push(cidFromBytes(root))
    }
    for (const root of unmatched.keys()) cids.push(cidFromBytes(Buffer.from(root, 'latin1')))
    return { cids, next }
  }
}

function lane(slots: number): Lane {
  return { queue: new Map(), slots, running: 0 }
}

/** `undefined` unless Kubo has this pin for the cluster. A manual pin counts only while the cluster wants it too. */
function copyOf(record: CopyRecord | null | undefined): Copy | undefined {
  if (!record?.isPinned || !(record.isOurs || record.version > 0)) return undefined
  const isHeld = isHeldCopy(record)
  return { mode: record.mode, label: isHeld ? 'held' : 'wanted', mayBeDamaged: record.isDamaged || isHeld }
}

function needsWalk({ mayBeDamaged }: Copy, entry: Entry | undefined): boolean {
  return entry?.phase !== 'indexed' && !(entry?.phase === 'damaged' && mayBeDamaged)
}

/** Kubo has tried to read the copy, and has failed or hung. A Kubo that shuts down cancels its commands. */
function isAboutCopy(error: unknown): boolean {
  return isFault(error, 'timeout') || (error instanceof KuboError && error.hasCommandFailed && !/context canceled$/.test(error.message))
}
