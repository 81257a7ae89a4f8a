/**
 * Orders the attempts that wait for Kubo, and limits how many run. A CID has one job at a time.
 *
 * Running pins are in four lanes, so that neither pins without a provider nor large ones delay the others. Each pin begins in `main`. If
 * no block arrives it moves to `stalled`, and after fetching for a while to `long`. `lookup` is for those that search for providers
 * (`provider-lookups.ts`). Operations that fetch nothing use the lane `quick`.
 *
 * In `main`, pins that a client waits for start first, then those with priority, then the rest. To prevent starvation, every fourth start
 * goes to a lower class. Last of all come postponed pins, whose root was asked for in vain: each would hold a slot as long as dozens of others.
 */
import type { Cid } from '../../src/types.ts'

export type Lane = 'main' | 'stalled' | 'lookup' | 'long' | 'quick'

export interface Job {
  readonly cid: Cid
  readonly lane: Lane
  readonly isPriority: boolean
  /** A client waits for it. */
  readonly isAwaited: boolean
  /** When its operation was first scheduled. */
  readonly sinceMs: number
  /** Resolves once the job has ended, also if it failed. Never rejects. */
  readonly run: () => Promise<void>
}

const fairShare = 4
/** A postponed pin may only be slow to find, so one in so many starts is its turn. */
const postponedShare = 128
/** How far `upcoming` looks into each class of waiting jobs. */
const upcomingMax = 1_000
/** Kubo is overloaded if a lookup takes longer than this on average. Usually it takes some milliseconds. */
const slowMs = 500
/** Weight of the newest lookup in that moving average. */
const latencyWeight = 0.2
/** The least time between two changes of the limit. */
const adaptMs = 1_000

export class Queue {
  readonly #limits: Record<Lane, number>
  readonly #mainMax: number
  /** The first four wait for the lane `main`. */
  readonly #waiting = {
    awaited: new Map<Cid, Job>(),
    priority: new Map<Cid, Job>(),
    normal: new Map<Cid, Job>(),
    postponed: new Map<Cid, Job>(),
    stalled: new Map<Cid, Job>(),
    lookup: new Map<Cid, Job>(),
    awaitedLong: new Map<Cid, Job>(),
    long: new Map<Cid, Job>(),
    quick: new Map<Cid, Job>()
  }
  readonly #running = new Map<Cid, Lane>()
  /** The jobs that have returned to `main` from another lane. They can exceed its limit many times, and stay for hours. */
  readonly #returned = new Set<Cid>()
  /** The running jobs that had been postponed. */
  readonly #startedLate = new Set<Cid>()
  readonly #counts: Record<Lane, number> = { main: 0, stalled: 0, lookup: 0, long: 0, quick: 0 }
  /** Waiting jobs that {@link upcoming} has returned. */
  readonly #announced = new WeakSet<Job>()
  readonly #ends = new Set<Promise<void>>()
  #starts = 0
  #latencyMs = 0
  #adaptedMs = Number.NEGATIVE_INFINITY
  #isLingering = false
  #isPaused = false
  #suspensions = 0
  #isStopped = false

  /** @param limits how many jobs may run at a time in each lane */
  constructor(limits: Readonly<Record<Lane, number>>) {
    this.#limits = { ...limits }
    this.#mainMax = limits.main
  }

  /** Adds a job. It replaces a waiting job of the same CID. */
  add(job: Job): void {
    this.remove(job.cid)
    const { lane, isAwaited, isPriority } = job
    if (lane === 'main') this.#waiting[isAwaited ? 'awaited' : isPriority ? 'priority' : 'normal'].set(job.cid, job)
    else this.#waiting[lane === 'long' && isAwaited ? 'awaitedLong' : lane].set(job.cid, job)
    this.#startJobs()
  }

  /** A client begins to wait for the pin. */
  prioritize(cid: Cid): void {
    const { priority, normal, postponed, stalled, lookup } = this.#waiting
    const job = priority.get(cid) ?? normal.get(cid) ?? postponed.get(cid) ?? stalled.get(cid) ?? lookup.get(cid)
    if (job) this.add({ ...job, lane: 'main', isAwaited: true })
    const large = this.#waiting.long.get(cid)
    if (large) this.add({ ...large, isAwaited: true })
  }

  /** Lets the other jobs of `main` go first, unless this one runs already, or a client waits for it. */
  postpone(cid: Cid): void {
    const { priority, normal, postponed } = this.#waiting
    const job = priority.get(cid) ?? normal.get(cid)
    if (job === undefined) return
    this.remove(cid)
    postponed.set(cid, job)
  }

  /** Whether the running job of `cid` had been postponed. */
  wasPostponed(cid: Cid): boolean {
    return this.#startedLate.has(cid)
  }

  remove(cid: Cid): void {
    for (const jobs of Object.values(this.#waiting)) jobs.delete(cid)
  }

  /** Adapts the limit of `main` to the latency of a lookup in Kubo: multiplicative decrease while it is slow, additive increase after. */
  adaptTo(latencyMs: number, nowMs: number): void {
    this.#latencyMs += latencyWeight * (latencyMs - this.#latencyMs)
    if (nowMs - this.#adaptedMs < adaptMs) return
    const before = this.#limits.main
    if (this.#latencyMs > slowMs) this.#limits.main = Math.max(1, Math.floor((before * 2) / 3))
    else if (this.#latencyMs < slowMs / 2) this.#limits.main = Math.min(this.#mainMax, before + 1)
    if (this.#limits.main === before) return
    this.#adaptedMs = nowMs
    this.#startJobs()
  }

  get waitingForLookup(): number {
    return this.#waiting.lookup.size
  }

  limitLookups(slots: number): void {
    this.#limits.lookup = slots
    this.#startJobs()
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

  /** Whether a job waits for a slot in `lane`. */
  hasWaiting(lane: 'main' | 'stalled'): boolean {
    if (lane === 'main' && this.#isLingering) return false
    const { awaited, priority, normal, postponed, stalled } = this.#waiting
    return (lane === 'main' ? awaited.size + priority.size + normal.size + postponed.size : stalled.size) > 0
  }

  /** Up to `count` of the CIDs that start next in `main`, each only once. None if fewer than `least` are new, or no job may start. */
  upcoming({ least, count }: { readonly least: number; readonly count: number }): readonly Cid[] {
    const { priority, normal } = this.#waiting
    if (this.#isHalted || priority.size + normal.size < least) return []
    const isNew = (job: Job) => !this.#announced.has(job)
    const jobs = [priority, normal].flatMap(jobs => jobs.values().take(upcomingMax).filter(isNew).take(count).toArray()).slice(0, count)
    if (jobs.length < least) return []
    for (const job of jobs) this.#announced.add(job)
    return jobs.map(({ cid }) => cid)
  }

  /** Moves a running job to another lane, even if that is full. */
  move(cid: Cid, lane: Lane): void {
    const before = this.#running.get(cid)
    if (before === undefined || before === lane) return
    this.#running.set(cid, lane)
    if (lane === 'main') this.#returned.add(cid)
    else this.#returned.delete(cid)
    this.#counts[before]--
    this.#counts[lane]++
    this.#startJobs()
  }

  /**
   * Starts no job of `main` until {@link endLinger} is called, a client waits for one, or there are enough to fill the lane. Jobs that
   * already wait for a slot are not delayed further, so it does nothing then.
   */
  linger(): void {
    this.#isLingering ||= !this.hasWaiting('main')
  }

  endLinger(): void {
    this.#isLingering = false
    this.#startJobs()
  }

  /** Starts no jobs until `resume` is called. */
  pause(): void {
    this.#isPaused = true
  }

  resume(): void {
    this.#isPaused = false
    this.#startJobs()
  }

  /** Like {@link pause}, but independent of it, and until the result is disposed. */
  suspend(): Disposable {
    this.#suspensions++
    const stack = new DisposableStack()
    stack.defer(() => {
      this.#suspensions--
      this.#startJobs()
    })
    return stack
  }

  /** Resolves once the jobs that run now have ended. */
  async drained(): Promise<void> {
    await Promise.all(this.#ends)
  }

  /** Starts no more jobs, and waits for the running ones. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await Promise.all(this.#ends)
  }

  get #isHalted(): boolean {
    return this.#isPaused || this.#suspensions > 0 || this.#isStopped
  }

  #startJobs(): void {
    if (this.#isHalted) return
    const { awaited, priority, normal } = this.#waiting
    if (awaited.size > 0 || priority.size + normal.size >= this.#limits.main) this.#isLingering = false
    for (const lane of ['main', 'stalled', 'lookup', 'long', 'quick'] as const) {
      if (lane === 'main' && this.#isLingering) continue
      // A pin that has left `stalled` for a full `main` may stall again, so its slot stays reserved.
      const reserved = lane === 'stalled' ? Math.max(0, this.#counts.main - this.#limits.main) : 0
      while (this.#counts[lane] + reserved < this.#limits[lane]) {
        const job = this.#take(lane)
        if (job === undefined) break
        this.#start(job, lane)
      }
    }
    // A job that a client or a repair waits for does not wait for those that have returned.
    while (awaited.size > 0 && this.#counts.main - this.#returned.size < this.#limits.main) {
      const job = this.#take('main', [awaited])
      if (job === undefined) break
      this.#start(job, 'main')
    }
  }

  /** Takes the next job for `lane` whose CID has no running job. */
  #take(lane: Lane, classes = this.#classesOf(lane)): Job | undefined {
    // The newest gets the next lookup, or a new pin would wait for all the dead ones of a list.
    for (const jobs of classes)
      for (const job of lane === 'lookup' ? [...jobs.values()].sort((a, b) => b.sinceMs - a.sinceMs) : jobs.values()) {
        const { cid } = job
        if (this.#running.has(cid)) continue
        jobs.delete(cid)
        if (jobs === this.#waiting.postponed) this.#startedLate.add(cid)
        return job
      }
    return undefined
  }

  #classesOf(lane: Lane): readonly Map<Cid, Job>[] {
    if (lane === 'main') return this.#mainOrder()
    return lane === 'long' ? [this.#waiting.awaitedLong, this.#waiting.long] : [this.#waiting[lane]]
  }

  #mainOrder(): readonly Map<Cid, Job>[] {
    const { postponed } = this.#waiting
    const others = this.#orderOfClasses()
    // While `stalled` is full, a pin without a provider stays in `main` for seconds.
    if (this.#starts % postponedShare === 0 && !this.isFull('stalled')) return [postponed, ...others]
    const leavesSlot = this.#counts.main < Math.max(1, this.#limits.main - 1)
    return leavesSlot ? [...others, postponed] : others
  }

  #orderOfClasses(): readonly Map<Cid, Job>[] {
    const { awaited, priority, normal } = this.#waiting
    const position = this.#starts % (2 * fairShare)
    if (position === fairShare - 1) return [normal, priority, awaited]
    return position === 2 * fairShare - 1 ? [priority, normal, awaited] : [awaited, priority, normal]
  }

  #start(job: Job, lane: Lane): void {
    if (lane === 'main') this.#starts++
    this.#running.set(job.cid, lane)
    this.#counts[lane]++
    const end = job.run().finally(() => {
      this.#ends.delete(end)
      this.#counts[this.#running.get(job.cid) ?? lane]--
      this.#running.delete(job.cid)
      this.#startedLate.delete(job.cid)
      this.#returned.delete(job.cid)
      this.#startJobs()
    })
    this.#ends.add(end)
  }
}
