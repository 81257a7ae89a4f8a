/**
 * Remembers the work that has gone into unfinished copies, across attempts and restarts. It decides how long the cluster waits for such a
 * copy, and how long garbage collections spare its blocks, which have no pin yet.
 */
import { z } from 'zod'
import { tryParse } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, FetchProgress } from '../../src/types.ts'
import { key } from '../state/store/keys.ts'
import type { Store } from '../state/store/store.ts'

export interface PartialCopiesParts {
  readonly store: Pick<Store, 'get' | 'write'>
  /** Whether this peer should hold the pin, and does not have it. */
  readonly isUnfinished: (cid: Cid) => Promise<boolean>
  /** The longest wait for a source that has paused. */
  readonly graceMsMax: () => number
  readonly clock: Pick<Clock, 'wallMs'>
}

const partialCopy = z.object({
  cid: z.string().transform(parseCid),
  /** The most blocks that an attempt has counted. Each attempt first counts those that are there. */
  nodes: z.number(),
  /** The time in which new blocks arrived. */
  fetchedMs: z.number(),
  /** When the last of them did, in Unix milliseconds. */
  lastBlock: z.number()
})
export type PartialCopy = Readonly<z.infer<typeof partialCopy>>

const row = key('p/partial')
/** Smaller parts do not count, or the dead pins of any customer would prevent all collections. Older Kubos report only blocks. */
const partMin = { bytes: 1 << 20, nodes: 16 } as const
const copiesMax = 1_000
const reportedMax = 50
/** A longer time between two blocks was a pause. */
const gapMsMax = 10_000
/** After its last block, a part is spared for the minimum, and for a multiple of the time that it took. */
const spared = { minMs: 3_600_000, factor: 100, maxMs: 3 * 86_400_000 } as const
const saveMs = 2_000
const idleMs = 3_600_000
/** A pin that has taken less is small, and fails over at once. */
export const longFetchMs = 5_000

/** Until when garbage collections spare a part, in Unix milliseconds. */
export function sparedUntil({ fetchedMs, lastBlock }: PartialCopy): number {
  return lastBlock + Math.min(spared.maxMs, spared.minMs + spared.factor * fetchedMs)
}

export class PartialCopies {
  readonly #parts: PartialCopiesParts
  readonly #copies = new Map<Cid, PartialCopy>()
  readonly #wakeup = new Wakeup()
  #saved = '[]'
  #isIdle = false
  readonly worker: Worker = { name: 'partial copies', intervalMs: idleMs, wakeup: this.#wakeup, work: () => this.#save() }
  #loaded: Promise<void> | undefined

  constructor(parts: PartialCopiesParts) {
    this.#parts = parts
  }

  /** Those that have taken longest come first. */
  get all(): readonly PartialCopy[] {
    return [...this.#copies.values()].sort((a, b) => b.fetchedMs - a.fetchedMs)
  }

  get reportSection(): [cid: string, fetchedMs: number][] | undefined {
    const long = this.all.filter(({ fetchedMs }) => fetchedMs >= longFetchMs).slice(0, reportedMax)
    return long.length === 0 ? undefined : long.map(({ cid, fetchedMs }) => [cid, fetchedMs])
  }

  /** @param gapMs time since the attempt began, or last reported progress */
  onProgress(cid: Cid, { nodes, bytes }: FetchProgress, gapMs: number): void {
    const before = this.#copies.get(cid)
    const isSmall = bytes === null ? nodes < partMin.nodes : bytes < partMin.bytes
    if (isSmall || nodes <= (before?.nodes ?? 0)) return
    if (before === undefined && this.#copies.size >= copiesMax) this.#dropLeastSpared()
    const fetchedMs = Math.round((before?.fetchedMs ?? 0) + Math.min(gapMsMax, gapMs))
    this.#copies.set(cid, { cid, nodes, fetchedMs, lastBlock: this.#parts.clock.wallMs() })
    this.#onChange()
  }

  /** Call it if the copy is complete or no longer wanted, or if its blocks are about to be collected. */
  forget(cid: Cid): void {
    if (this.#copies.delete(cid)) this.#onChange()
  }

  /** Whether a fetch without progress should keep waiting, because a new call would read all its blocks again. */
  isWorthWaiting(cid: Cid): boolean {
    const { clock, graceMsMax } = this.#parts
    const copy = this.#copies.get(cid)
    return copy !== undefined && Math.abs(clock.wallMs() - copy.lastBlock) < Math.min(graceMsMax(), copy.fetchedMs / 2)
  }

  /** The parts that no garbage collection may take now. */
  async *spared(): AsyncIterable<PartialCopy> {
    await this.#load()
    for (const copy of this.all) if (this.#isInTime(copy) && (await this.#parts.isUnfinished(copy.cid))) yield copy
  }

  /** Call it before a garbage collection, which takes the parts that are no longer spared. */
  forgetExpired(): void {
    for (const copy of this.all) if (!this.#isInTime(copy)) this.forget(copy.cid)
  }

  #isInTime(copy: PartialCopy): boolean {
    const restMs = sparedUntil(copy) - this.#parts.clock.wallMs()
    // More than the maximum is left only after a clock was wrong.
    return restMs > 0 && restMs <= spared.maxMs
  }

  #dropLeastSpared(): void {
    const least = this.#copies.values().reduce((one, other) => (sparedUntil(other) < sparedUntil(one) ? other : one))
    this.#copies.delete(least.cid)
  }

  #onChange(): void {
    if (this.#isIdle) this.#wakeup.wake()
  }

  #load(): Promise<void> {
    return (this.#loaded ??= this.#read())
  }

  async #read(): Promise<void> {
    const value = await this.#parts.store.get(row)
    if (value === undefined) return
    this.#saved = Buffer.from(value).toString()
    for (const copy of tryParse(() => z.array(partialCopy).parse(JSON.parse(this.#saved))) ?? [])
      if (await this.#parts.isUnfinished(copy.cid)) this.#copies.set(copy.cid, copy)
  }

  async #save(): Promise<number> {
    await this.#load()
    const text = JSON.stringify([...this.#copies.values()])
    this.#isIdle = text === this.#saved
    if (this.#isIdle) return idleMs
    this.#saved = text
    await this.#parts.store.write([{ type: 'put', key: row, value: Buffer.from(text) }], { sync: false, canWait: true })
    return saveMs
  }
}
