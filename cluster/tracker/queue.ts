/**
 * Orders the operations that wait for Kubo, and limits how many run.
 *
 * Running pins are in three lanes, so that neither pins without a provider nor large ones delay the others. Each pin begins in `first`. If
 * no block arrives it moves to `still`, and after fetching for a while to `long`. Operations that fetch nothing have the lane `quick`.
 *
 * In `first`, pins that somebody waits for start first, then young pins, then the rest. Since there may always be new ones, every fourth
 * start is for a pin that would otherwise wait. A CID has one job at a time.
 */
import type { Cid } from '../../src/types.ts'

export type Lane = 'first' | 'still' | 'long' | 'quick'

export interface Job {
  readonly cid: Cid
  /** The lane in which it starts: `quick` if it fetches nothing, `still` or `long` if it has already been in `first`. */
  readonly lane: Lane
  /** In `first` it starts before jobs without priority. */
  readonly isPriority: boolean
  /** Somebody waits for it. */
  readonly isAwaited: boolean
  /** Resolves once the job has ended, also if it failed. Never rejects. */
  readonly run: () => Promise<void>
}

/** For each lane, how many jobs may run at the same time. */
export type QueueLimits = Readonly<Record<Lane, number>>

/** One of this many starts is for a pin with lower priority. */
const fairShare = 4

export class Queue {
  #limits: QueueLimits
  readonly #waiting = {
    awaited: new Map<Cid, Job>(),
    young: new Map<Cid, Job>(),
    pins: new Map<Cid, Job>(),
    still: new Map<Cid, Job>(),
    long: new Map<Cid, Job>(),
    quick: new Map<Cid, Job>()
  }
  readonly #running = new Map<Cid, Lane>()
  readonly #counts: Record<Lane, number> = { first: 0, still: 0, long: 0, quick: 0 }
  readonly #ends = new Set<Promise<void>>()
  #starts = 0
  #isPaused = false
  #isStopped = false

  constructor(limits: QueueLimits) {
    this.#limits = limits
  }

  /** Adds a job. It replaces a waiting job of the same CID. */
  add(job: Job): void {
    this.remove(job.cid)
    const { awaited, young, pins, still, long, quick } = this.#waiting
    const first = job.isAwaited ? awaited : job.isPriority ? young : pins
    const line = { first, still, long, quick }[job.lane]
    line.set(job.cid, job)
    this.#next()
  }

  /** Call it if somebody begins to wait for the pin. */
  hurry(cid: Cid): void {
    const { awaited, young, pins, still } = this.#waiting
    const job = young.get(cid) ?? pins.get(cid) ?? still.get(cid)
    if (job === undefined) return
    this.remove(cid)
    awaited.set(cid, job)
    this.#next()
  }

  remove(cid: Cid): void {
    for (const line of Object.values(this.#waiting)) line.delete(cid)
  }

  /** Changes how many pins may run in `first`. */
  limit(first: number): void {
    this.#limits = { ...this.#limits, first }
    this.#next()
  }

  /** The lane in which the job of `cid` runs. `undefined` if none runs. */
  laneOf(cid: Cid): Lane | undefined {
    return this.#running.get(cid)
  }

  isFull(lane: Lane): boolean {
    return this.#counts[lane] >= this.#limits[lane]
  }

  /** The number of running jobs in `lane`. */
  count(lane: Lane): number {
    return this.#counts[lane]
  }

  /** Whether a pin waits for a place in `lane`. */
  isAwaited(lane: 'first' | 'still' | 'long'): boolean {
    const { awaited, young, pins, still, long } = this.#waiting
    if (lane !== 'first') return { still, long }[lane].size > 0
    return awaited.size + young.size + pins.size > 0
  }

  /** Moves a running pin to another lane, even if that is full. */
  move(cid: Cid, lane: Lane): void {
    const before = this.#running.get(cid)
    if (before === undefined || before === lane) return
    this.#running.set(cid, lane)
    this.#counts[before]--
    this.#counts[lane]++
    this.#next()
  }

  /** Starts no jobs until `resume` is called. */
  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#next()
  }

  /** Starts no more jobs, and waits for the running ones. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#ends)
  }

  #next(): void {
    if (this.#isPaused || this.#isStopped) return
    while (!this.isFull('first')) {
      const job = this.#nextPin()
      if (job === undefined) break
      this.#starts++
      this.#start(job, 'first')
    }
    this.#fill('still')
    this.#fill('long')
    this.#fill('quick')
  }

  #fill(lane: 'still' | 'long' | 'quick'): void {
    // A pin that has left `still` for a full `first` may stall again, so no waiting one gets its place.
    const kept = lane === 'still' ? Math.max(0, this.#counts.first - this.#limits.first) : 0
    while (this.#counts[lane] + kept < this.#limits[lane]) {
      const job = this.#take(this.#waiting[lane])
      if (job === undefined) return
      this.#start(job, lane)
    }
  }

  #nextPin(): Job | undefined {
    const { awaited, young, pins } = this.#waiting
    const turn = this.#starts % (2 * fairShare)
    const order =
      turn === fairShare - 1 ? [pins, young, awaited] : turn === 2 * fairShare - 1 ? [young, pins, awaited] : [awaited, young, pins]
    for (const line of order) {
      const job = this.#take(line)
      if (job !== undefined) return job
    }
    return undefined
  }

  /** Takes the oldest job whose CID has no running job. */
  #take(line: Map<Cid, Job>): Job | undefined {
    for (const [cid, job] of line) {
      if (this.#running.has(cid)) continue
      line.delete(cid)
      return job
    }
    return undefined
  }

  #start(job: Job, lane: Lane): void {
    this.#running.set(job.cid, lane)
    this.#counts[lane]++
    const end = job.run().finally(() => {
      this.#ends.delete(end)
      this.#counts[this.#running.get(job.cid) ?? lane]--
      this.#running.delete(job.cid)
      this.#next()
    })
    this.#ends.add(end)
  }
}
