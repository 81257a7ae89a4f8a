/**
 * Decides when the scrub reads which pins. A pass takes them in groups, in the order of CID bytes. Each group is one run in the queue.
 * Its cursor and its marks are stored, so a restart continues there.
 */
import { z } from 'zod'
import type { Clock } from '../../../src/runtime/clock.ts'
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import { cidBytes, parseCid } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { key } from '../../state/store/keys.ts'
import type { Store } from '../../state/store/store.ts'
import type { ReconcilerParts } from '../reconciler.ts'
import type { CheckContext, CheckQueue } from './check-queue.ts'
import { deleteMarksBefore, ScrubMarks } from './scrub-marks.ts'

export interface ScrubPassesParts extends Pick<ReconcilerParts, 'wanted'> {
  readonly store: Store
  /** Time between the starts of two passes. It may change at any time. */
  readonly scrubIntervalMs: () => number
  /** Checks copies, and deletes each CID from `open` when it is done with it. */
  readonly scrub: (open: Set<Cid>, options: ScrubOptions) => Promise<void>
  readonly onStart: () => void
  readonly checks: Pick<CheckQueue, 'add' | 'wake' | 'count'>
  readonly clock: Clock
}

export interface ScrubOptions {
  readonly marks?: ScrubMarks
  /** Called for each copy with a bad block. */
  readonly onDamage?: (() => void) | undefined
  /** Awaited after each round of reads, also after one that has failed. */
  readonly afterRound: (round: { readonly bytes: number; readonly workedMs: number }) => Promise<void>
  readonly signal: AbortSignal
}

/** Times are in Unix milliseconds. */
const progressSchema = z.object({
  /** The number of the latest pass. */
  pass: z.number(),
  isRunning: z.boolean(),
  startMs: z.number(),
  /** Whether `requestThrottled` has started the latest pass. */
  wasAskedFor: z.boolean().optional(),
  /** The last pin of the last group that was checked. */
  cursor: z.string().transform(parseCid).nullable(),
  pins: z.number(),
  bytes: z.number(),
  marks: z.number(),
  /** The last complete pass. */
  last: z.object({ startMs: z.number(), endMs: z.number() }).nullable()
})
type Progress = Readonly<z.infer<typeof progressSchema>>

const progressKey = key('p/scrub')
const nothingRead = { cursor: null, pins: 0, bytes: 0, marks: 0 } as const
const groupPins = { usual: 128, max: 256 } as const
/** A changed interval applies within this time. */
const intervalPollMs = 60_000
/** After a throttled pass that was asked for, further requests for one are ignored for this long. */
const askedRestMs = 86_400_000

export class ScrubPasses {
  readonly #parts: ScrubPassesParts
  #progress: Progress = { ...nothingRead, pass: 0, isRunning: false, startMs: 0, last: null }
  /** The group that is being checked. */
  #group: { readonly size: number; readonly open: ReadonlySet<Cid> } | undefined
  /** A request aborts the running step. */
  #stepLimit: AbortScope | undefined
  #isLoaded = false
  #mayHaveOldMarks = true
  #isRequested = false
  /** Whether this pass was requested, and so runs without rests. */
  #isUnthrottled = false
  #isAskedFor = false

  constructor(parts: ScrubPassesParts) {
    this.#parts = parts
  }

  get last(): Progress['last'] {
    return this.#progress.last
  }

  /** What the running pass has done. */
  get running(): { readonly pins: number; readonly bytes: number } | undefined {
    const { isRunning, pins, bytes } = this.#progress
    return isRunning ? { pins: pins + (this.#group ? this.#group.size - this.#group.open.size : 0), bytes } : undefined
  }

  /** Whether a requested pass has yet to end. */
  get isRequested(): boolean {
    return this.#isRequested || this.#isUnthrottled
  }

  /** Starts a pass at once that runs without rests, unless such a pass is running. */
  request(): void {
    if (!this.isRequested) this.restart()
  }

  /**
   * Starts a throttled pass before it is due. Jobs ask for this every few minutes, so it does nothing while a pass runs, and for a day after
   * the end of a pass that it has started.
   */
  requestThrottled(): void {
    const { isRunning, wasAskedFor, last } = this.#progress
    const isResting = wasAskedFor === true && last !== null && Math.abs(this.#parts.clock.wallMs() - last.endMs) < askedRestMs
    if (isRunning || isResting) return
    this.#isAskedFor = true
    this.#parts.checks.wake()
  }

  /** Starts a pass at once that runs without rests, and trusts nothing that was read before. */
  restart(): void {
    this.#isRequested = true
    this.#stepLimit?.abort(new Error('a new scrub was requested'))
    this.#parts.checks.wake()
  }

  /** Keeps the next step in the queue for good. */
  start(): void {
    this.#parts.checks.add({
      cause: 'scrubber',
      dueInMs: () => this.#dueInMs(),
      run: context => this.#run(context),
      isRepeated: () => true
    })
  }

  #dueInMs(): number {
    const { clock, scrubIntervalMs } = this.#parts
    const { isRunning, last } = this.#progress
    if (isRunning || last === null || this.#isRequested || this.#isAskedFor || this.#mayHaveOldMarks) return 0
    // A start far in the future comes from a clock that was wrong, and must not hold off the next pass.
    return Math.min(intervalPollMs, scrubIntervalMs() - Math.abs(clock.wallMs() - last.startMs))
  }

  async #run({ rest, signal: stop }: CheckContext): Promise<void> {
    using limit = new AbortScope([stop])
    this.#stepLimit = limit
    try {
      await this.#step({ rest: this.isRequested ? skipRest : rest, signal: limit.signal })
    } catch (error) {
      if (!limit.signal.aborted) throw error
    }
  }

  async #step(context: CheckContext): Promise<void> {
    if (!this.#isLoaded) return this.#load()
    if (this.#mayHaveOldMarks) return this.#deleteOldMarks(context)
    if (this.#isRequested || !this.#progress.isRunning) return this.#beginPass()
    const cids = await this.#nextGroup()
    return cids.length > 0 ? this.#scrubGroup(cids, context) : this.#endPass()
  }

  async #load(): Promise<void> {
    const stored = await this.#parts.store.get(progressKey)
    if (stored !== undefined) this.#progress = progressSchema.parse(JSON.parse(Buffer.from(stored).toString()))
    this.#isLoaded = true
    // A request right after the start could not be judged yet.
    if (!this.#isAskedFor) return
    this.#isAskedFor = false
    this.requestThrottled()
  }

  async #beginPass(): Promise<void> {
    this.#isUnthrottled = this.#isRequested
    this.#isRequested = false
    const wasAskedFor = this.#isAskedFor
    this.#isAskedFor = false
    this.#mayHaveOldMarks = this.#progress.isRunning
    this.#parts.onStart()
    await this.#save({ ...nothingRead, pass: this.#progress.pass + 1, isRunning: true, startMs: this.#parts.clock.wallMs(), wasAskedFor })
  }

  async #endPass(): Promise<void> {
    this.#isUnthrottled = false
    this.#mayHaveOldMarks = true
    await this.#save({ isRunning: false, last: { startMs: this.#progress.startMs, endMs: this.#parts.clock.wallMs() } })
  }

  /**
   * The CIDs decide where a group ends, so that a new pin changes no other group. Batched reads leave lists of blocks in Kubo until its
   * next garbage collection, and an unchanged group makes the same lists in each pass.
   */
  async #nextGroup(): Promise<readonly Cid[]> {
    const cids: Cid[] = []
    for await (const { cid } of this.#parts.wanted({ after: this.#progress.cursor ?? undefined }))
      if (cids.push(cid) === groupPins.max || (cidBytes(cid).at(-1) ?? 0) % groupPins.usual === 0) break
    return cids
  }

  async #scrubGroup(cids: readonly Cid[], { rest, signal }: CheckContext): Promise<void> {
    signal.throwIfAborted()
    const marks = new ScrubMarks(this.#parts.store, { pass: this.#progress.pass, count: this.#progress.marks })
    const open = new Set(cids)
    const afterRound: ScrubOptions['afterRound'] = async ({ bytes, workedMs }) => {
      await this.#save({ bytes: this.#progress.bytes + bytes, marks: marks.count })
      await rest(workedMs, signal)
    }
    this.#group = { size: cids.length, open }
    try {
      await this.#parts.scrub(open, { marks, afterRound, signal })
    } finally {
      this.#group = undefined
    }
    await this.#save({ cursor: cids.at(-1) ?? null, pins: this.#progress.pins + cids.length })
  }

  async #deleteOldMarks({ rest, signal }: CheckContext): Promise<void> {
    const { store, clock } = this.#parts
    const { pass, isRunning } = this.#progress
    let startMs = clock.monotonicMs()
    await deleteMarksBefore(store, isRunning ? pass : pass + 1, async () => {
      await rest(clock.monotonicMs() - startMs, signal)
      startMs = clock.monotonicMs()
    })
    this.#mayHaveOldMarks = false
  }

  async #save(change: Partial<Progress>): Promise<void> {
    this.#progress = { ...this.#progress, ...change }
    const value = Buffer.from(JSON.stringify(this.#progress))
    await this.#parts.store.write([{ type: 'put', key: progressKey, value }], { sync: false, canWait: true })
  }
}

async function skipRest(_workedMs: number, signal: AbortSignal): Promise<void> {
  signal.throwIfAborted()
}
