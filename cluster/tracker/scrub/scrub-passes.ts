/**
 * Decides when the scrub reads which pins. A pass takes them in groups, in the order of CID bytes, and rests much longer than it works.
 * Its cursor and its marks are stored, so a restart continues there.
 */
import { z } from 'zod'
import { type Clock, sleepUnlessWoken } from '../../../src/runtime/clock.ts'
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import { type Pause, Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { cidBytes, parseCid } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { key } from '../../state/store/keys.ts'
import type { Store } from '../../state/store/store.ts'
import type { ReconcilerParts } from '../reconciler.ts'
import { deleteMarksBefore, ScrubMarks } from './scrub-marks.ts'

export interface ScrubPassesParts extends Pick<ReconcilerParts, 'wanted'> {
  readonly store: Store
  /** Time between the starts of two passes. It may change at any time. */
  readonly scrubIntervalMs: () => number
  /** Checks copies, and deletes each CID from `open` when it is done with it. */
  readonly scrub: (open: Set<Cid>, options: ScrubOptions) => Promise<void>
  readonly onStart: () => void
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
/** After each round, Kubo rests this many times as long as it worked. */
const restFactor = 9
/** A round in which Kubo was frozen must not stop the scrub for hours. */
const restMsMax = 600_000
const groupPins = { usual: 128, max: 256 } as const
/** A changed interval applies within this time. */
const intervalPollMs = 60_000

export class ScrubPasses {
  readonly #parts: ScrubPassesParts
  readonly #wakeup = new Wakeup()
  #progress: Progress = { ...nothingRead, pass: 0, isRunning: false, startMs: 0, last: null }
  /** The group that is being checked. */
  #group: { readonly size: number; readonly open: ReadonlySet<Cid>; readonly limit: AbortScope } | undefined
  #mayHaveOldMarks = true
  #isRequested = false
  /** Whether this pass was requested, and so runs without rests. */
  #isUnthrottled = false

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

  /** Starts a pass at once that runs without rests, unless such a pass is running. It trusts nothing that was read before. */
  request(): void {
    if (this.#isUnthrottled) return
    this.#isRequested = true
    this.#group?.limit.abort(new Error('a new scrub was requested'))
    this.#wakeup.wake()
  }

  readonly worker: Worker = {
    name: 'scrubber',
    intervalMs: 0,
    wakeup: this.#wakeup,
    setUp: async () => {
      const stored = await this.#parts.store.get(progressKey)
      if (stored !== undefined) this.#progress = progressSchema.parse(JSON.parse(Buffer.from(stored).toString()))
    },
    work: signal => this.#step(signal)
  }

  async #step(signal: AbortSignal): Promise<Pause> {
    if (this.#mayHaveOldMarks) await this.#deleteOldMarks(signal)
    if (this.#progress.isRunning && !this.#isRequested) {
      const cids = await this.#nextGroup()
      await (cids.length > 0 ? this.#scrubGroup(cids, signal) : this.#end())
      return 'none'
    }
    const waitMs = this.#msUntilDue()
    if (waitMs > 0) return Math.min(waitMs, intervalPollMs)
    await this.#start()
    return 'none'
  }

  #msUntilDue(): number {
    const { clock, scrubIntervalMs } = this.#parts
    const { last } = this.#progress
    // A start far in the future comes from a clock that was wrong, and must not hold off the next pass.
    return this.#isRequested || last === null ? 0 : scrubIntervalMs() - Math.abs(clock.wallMs() - last.startMs)
  }

  async #start(): Promise<void> {
    this.#isUnthrottled = this.#isRequested
    this.#isRequested = false
    this.#mayHaveOldMarks = this.#progress.isRunning
    this.#parts.onStart()
    await this.#save({ ...nothingRead, pass: this.#progress.pass + 1, isRunning: true, startMs: this.#parts.clock.wallMs() })
  }

  async #end(): Promise<void> {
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

  async #scrubGroup(cids: readonly Cid[], stop: AbortSignal): Promise<void> {
    if (this.#isRequested) return
    using limit = new AbortScope([stop])
    const { signal } = limit
    const marks = new ScrubMarks(this.#parts.store, { pass: this.#progress.pass, count: this.#progress.marks })
    const open = new Set(cids)
    const afterRound: ScrubOptions['afterRound'] = async ({ bytes, workedMs }) => {
      await this.#save({ bytes: this.#progress.bytes + bytes, marks: marks.count })
      await this.#rest(workedMs, signal)
    }
    this.#group = { size: cids.length, open, limit }
    try {
      await this.#parts.scrub(open, { marks, afterRound, signal })
    } catch (error) {
      if (this.#isRequested) return
      throw error
    } finally {
      this.#group = undefined
    }
    await this.#save({ cursor: cids.at(-1) ?? null, pins: this.#progress.pins + cids.length })
  }

  async #deleteOldMarks(signal: AbortSignal): Promise<void> {
    const { store, clock } = this.#parts
    const { pass, isRunning } = this.#progress
    let startMs = clock.monotonicMs()
    await deleteMarksBefore(store, isRunning ? pass : pass + 1, async () => {
      await this.#rest(clock.monotonicMs() - startMs, signal)
      startMs = clock.monotonicMs()
    })
    this.#mayHaveOldMarks = false
  }

  async #rest(workedMs: number, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    if (this.#isRequested || this.#isUnthrottled || workedMs === 0) return
    await sleepUnlessWoken(this.#parts.clock, restMsAfter(workedMs), { woken: this.#wakeup.reset(), signal })
  }

  async #save(change: Partial<Progress>): Promise<void> {
    this.#progress = { ...this.#progress, ...change }
    const value = Buffer.from(JSON.stringify(this.#progress))
    await this.#parts.store.write([{ type: 'put', key: progressKey, value }], { sync: false, canWait: true })
  }
}

export function restMsAfter(workedMs: number): number {
  return Math.min(restMsMax, workedMs * restFactor)
}
