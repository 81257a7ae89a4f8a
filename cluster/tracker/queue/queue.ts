/**
 * Decides which pins and unpins Kubo works on, and how many at a time.
 *
 * **The fault.** Kubo can take only some fetches at once, and nothing tells in advance whether one takes 10 ms, ten hours, or for ever
 * because no node has the content. In a single queue with ten slots, ten dead or large pins would stop all others. So each attempt, here a
 * *job*, runs in a *lane* with its own limit. A new pin starts in `main`, and `tracker/fetch-monitor.ts` moves it on once it shows what kind it is.
 *
 * | lane | its jobs |
 * |---|---|
 * | `main` | new pins, for their first seconds |
 * | `awaited` | pins that a client waits for. The lane is wide, so they start at once, and they stay while blocks arrive and the client waits |
 * | `stalled` | pins for which no block arrives, and retries |
 * | `lookup` | pins that search for providers (`tracker/provider-lookups.ts`) |
 * | `long` | pins that have been fetching for a while |
 * | `unpin` | removals, which therefore never wait for a pin |
 *
 * **States.** A job is *waiting* from `add` until it gets a slot, and then *running* until its `run` resolves. Moving a running job changes
 * only the lane that it counts in; Kubo's fetch goes on. The queue retries nothing: the scheduler adds a new job for that. No job starts
 * while the queue is paused (Kubo is down), suspended (a takedown or a collection needs Kubo's pin lock, or the peer has had no contact
 * since its start) or stopped.
 *
 * **Invariants.**
 *
 * - A CID has at most one waiting and one running job, and the waiting one starts only after the running one has ended. So a pin and an
 *   unpin of one CID never overlap in Kubo.
 * - A job in `#waiting` or `#running` is counted by exactly one lane, the one that it names.
 * - Whatever frees a slot or adds a job ends with `#startJobs`. The queue has no timer that would make up for a missed call.
 * - Owners share each lane (`lane.ts`). In `main`, pins with priority start first, but every fourth start goes to the others. Postponed
 *   pins, whose root was asked for in vain, come last, but get one start in 128 unless `stalled` is full.
 *
 * **An example.** A customer imports 1,000 pins, of which the first ten are dead. They take all ten slots of `main`. No block arrives, so
 * within a second the monitor moves them to `stalled`, and the next ten start. Nine of those end at once. The tenth is large, and moves to
 * `long` after ten seconds. Meanwhile a client calls `ipfs pin add`: `prioritize` puts its job into `awaited`, where it starts ahead of the
 * import.
 */
import type { Cid } from '../../../src/types.ts'
import { type Flow, Lane, type LaneJob } from './lane.ts'

const laneNames = ['awaited', 'main', 'stalled', 'lookup', 'long', 'unpin'] as const
export type LaneName = (typeof laneNames)[number]

export interface Job extends LaneJob {
  readonly lane: LaneName
  readonly isPriority: boolean
  /** When its operation was first scheduled. */
  readonly sinceMs: number
  /** Resolves once the job has ended, also if it failed. Never rejects. */
  readonly run: () => Promise<void>
}

/** See `lane.ts`. Stalled pins need none, because they take turns. Kubo runs eight lookups, and a list of dead pins gets four. */
const shares: Readonly<Record<LaneName, number>> = { awaited: 8, main: 2, stalled: 0, lookup: 2, long: 2, unpin: 1 }
const fairShare = 4
/** A postponed pin may only be slow to find, so one in so many starts is its turn. */
const postponedShare = 128
/** How far `upcoming` looks into the waiting jobs of each flow and rank. */
const upcomingMax = 1_000
/** Kubo is overloaded if a lookup takes longer than this on average. Usually it takes some milliseconds. */
const slowMs = 500
/** Weight of the newest lookup in that moving average. */
const latencyWeight = 0.2
/** The least time between two changes of the limit. */
const adaptMs = 1_000

export class Queue {
  readonly #lanes: Readonly<Record<LaneName, Lane<Job>>>
  readonly #mainMax: number
  readonly #waiting = new Map<Cid, Job>()
  /** Each with the lane in which it runs now. */
  readonly #running = new Map<Cid, Job>()
  /** The running jobs that had been postponed. */
  readonly #startedLate = new Set<Cid>()
  /** Waiting jobs that {@link upcoming} has returned. */
  readonly #announced = new WeakSet<Job>()
  readonly #ends = new Set<Promise<void>>()
  #latencyMs = 0
  #adaptedMs = Number.NEGATIVE_INFINITY
  readonly #lingering = new Set<LaneName>()
  #isPaused = false
  #suspensions = 0
  #isStopped = false

  /** @param limits how many jobs may run at a time in each lane */
  constructor(limits: Readonly<Record<LaneName, number>>) {
    const lanes = laneNames.map(name => [name, new Lane<Job>({ limit: limits[name], share: shares[name] })])
    this.#lanes = Object.fromEntries(lanes)
    this.#mainMax = limits.main
  }

  /** Adds a job. It replaces a waiting job of the same CID. */
  add(job: Job): void {
    this.remove(job.cid)
    this.#waiting.set(job.cid, job)
    this.#lanes[job.lane].add(job, job.lane === 'main' && job.isPriority ? 'priority' : 'normal')
    this.#startJobs()
  }

  /**
   * A client begins to wait for the job.
   *
   * @param options.isBrief it only asks for the status. A large pin then keeps its place, or a monitor that asks would start them all
   */
  prioritize(cid: Cid, { isBrief = false }: { readonly isBrief?: boolean } = {}): void {
    const running = this.#running.get(cid)
    if (running?.isAwaited === false && !isBrief) this.#replaceRunning(running, { ...running, isAwaited: true })
    const job = this.#waiting.get(cid)
    if (job === undefined || (job.lane === 'long' && isBrief)) return
    const lane = job.lane === 'lookup' || job.lane === 'unpin' ? job.lane : 'awaited'
    if (!job.isAwaited || job.lane !== lane) this.add({ ...job, lane, isAwaited: true })
  }

  /** Lets the owner's other jobs of `main` go first, unless this one runs already, or a client waits for it. */
  postpone(cid: Cid): void {
    const job = this.#waiting.get(cid)
    if (job?.lane !== 'main') return
    this.#lanes.main.remove(job)
    this.#lanes.main.add(job, 'postponed')
  }

  /** Whether the running job of `cid` had been postponed. */
  wasPostponed(cid: Cid): boolean {
    return this.#startedLate.has(cid)
  }

  remove(cid: Cid): void {
    const job = this.#waiting.get(cid)
    this.#waiting.delete(cid)
    if (job) this.#lanes[job.lane].remove(job)
  }

  /** Adapts the limit of `main` to the latency of a lookup in Kubo: multiplicative decrease while it is slow, additive increase after. */
  adaptTo(latencyMs: number, nowMs: number): void {
    this.#latencyMs += latencyWeight * (latencyMs - this.#latencyMs)
    if (nowMs - this.#adaptedMs < adaptMs) return
    const { main } = this.#lanes
    const before = main.limit
    if (this.#latencyMs > slowMs) main.limit = Math.max(1, Math.floor((before * 2) / 3))
    else if (this.#latencyMs < slowMs / 2) main.limit = Math.min(this.#mainMax, before + 1)
    if (main.limit === before) return
    this.#adaptedMs = nowMs
    this.#startJobs()
  }

  limitLookups(slots: number): void {
    this.#lanes.lookup.limit = slots
    this.#startJobs()
  }

  /** The lane in which the job of `cid` runs. `undefined` if none runs. */
  laneOf(cid: Cid): LaneName | undefined {
    return this.#running.get(cid)?.lane
  }

  isFull(lane: LaneName): boolean {
    return this.count(lane) >= this.#lanes[lane].limit
  }

  /** Whether the running job of `cid` may move to `lane`: that has a free slot, or the job is within the share of its flow. */
  hasRoom(cid: Cid, lane: LaneName): boolean {
    const job = this.#running.get(cid)
    return !this.isFull(lane) || (job !== undefined && this.#lanes[lane].hasShare(job))
  }

  /** The number of running jobs in `lane`. */
  count(lane: LaneName): number {
    return this.#lanes[lane].running
  }

  /** Whether a job waits for a slot in `lane`. */
  hasWaiting(lane: LaneName): boolean {
    return this.#lanes[lane].waiting > 0 && !this.#lingering.has(lane)
  }

  /** How many jobs wait for `lane` in the flow of the running job of `cid`. */
  waitingBeside(cid: Cid, lane: LaneName): number {
    const job = this.#running.get(cid)
    return job ? this.#lanes[lane].waitingBeside(job) : 0
  }

  /** The jobs of `owner` that wait for `lane`, and that no client waits for. Those that would start last come first. */
  *waitingOf(owner: string, lane: LaneName): Iterable<Cid> {
    const flow = this.#lanes[lane].flows.find(flow => flow.owner === owner && !flow.isAwaited)
    if (flow) for (const rank of ['postponed', 'normal', 'priority'] as const) yield* flow.waiting[rank].keys()
  }

  /** Up to `count` of the CIDs that start next in `main`, each only once. None if fewer than `least` are new, or no job may start. */
  upcoming({ least, count }: { readonly least: number; readonly count: number }): readonly Cid[] {
    const { main } = this.#lanes
    if (this.#isHalted || main.waiting < least) return []
    const flows = main.contenders
    const newIn = (jobs: Map<Cid, Job>) => [...jobs.values().take(upcomingMax)].filter(job => !this.#announced.has(job))
    const ofFlow = ({ waiting }: Flow<Job>) =>
      [...newIn(waiting.priority), ...newIn(waiting.normal)].slice(0, Math.ceil(count / flows.length))
    const jobs = flows.flatMap(ofFlow).slice(0, count)
    if (jobs.length < least) return []
    for (const job of jobs) this.#announced.add(job)
    return jobs.map(({ cid }) => cid)
  }

  /** Moves a running job to another lane, even if that is full. */
  move(cid: Cid, lane: LaneName): void {
    const job = this.#running.get(cid)
    if (job !== undefined && job.lane !== lane) this.#replaceRunning(job, { ...job, lane })
  }

  /**
   * Starts no job of `lane` until {@link endLinger} is called, or there are enough to fill the lane. Jobs that already wait for a slot are
   * not delayed further, so it does nothing then.
   */
  linger(lane: LaneName): void {
    if (!this.hasWaiting(lane)) this.#lingering.add(lane)
  }

  endLinger(lane: LaneName): void {
    this.#lingering.delete(lane)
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

  #replaceRunning(before: Job, after: Job): void {
    this.#lanes[before.lane].leave(before)
    this.#lanes[after.lane].enter(after)
    this.#running.set(after.cid, after)
    this.#startJobs()
  }

  #startJobs(): void {
    if (this.#isHalted) return
    for (const name of this.#lingering) if (this.#lanes[name].waiting >= this.#lanes[name].limit) this.#lingering.delete(name)
    for (const name of laneNames) while (this.hasWaiting(name) && this.#startNext(name));
  }

  /** @returns whether a job has started */
  #startNext(name: LaneName): boolean {
    const { [name]: lane, main } = this.#lanes
    // A pin that has left `stalled` for a full `main` may stall again, so its slot stays reserved.
    const reserved = name === 'stalled' ? Math.max(0, main.running - main.limit) : 0
    const hasSlot = lane.running + reserved < lane.limit
    for (const flow of lane.contenders) {
      const job = hasSlot || lane.hasShare(flow) ? this.#nextOf(flow, name) : undefined
      if (job === undefined) continue
      if (flow.waiting.postponed.has(job.cid)) this.#startedLate.add(job.cid)
      this.#start(job)
      return true
    }
    return false
  }

  /** The next job of a flow whose CID has no running job. */
  #nextOf(flow: Flow<Job>, lane: LaneName): Job | undefined {
    const mayStart = ({ cid }: Job): boolean => !this.#running.has(cid)
    // The newest gets the next lookup, or a new pin would wait for all the dead ones of a list.
    if (lane === 'lookup') return [...flow.waiting.normal.values()].sort((one, other) => other.sinceMs - one.sinceMs).find(mayStart)
    for (const jobs of this.#ranksOf(flow)) {
      const job = jobs.values().find(mayStart)
      if (job) return job
    }
    return undefined
  }

  #ranksOf({ starts, waiting: { priority, normal, postponed } }: Flow<Job>): readonly Map<Cid, Job>[] {
    const { main } = this.#lanes
    const others = starts % fairShare === fairShare - 1 ? [normal, priority] : [priority, normal]
    // While `stalled` is full, a pin without a provider stays in `main` for seconds.
    if (starts % postponedShare === 0 && !this.isFull('stalled')) return [postponed, ...others]
    const leavesSlot = main.running < Math.max(1, main.limit - 1)
    return leavesSlot ? [...others, postponed] : others
  }

  #start(job: Job): void {
    const { cid } = job
    this.#lanes[job.lane].enter(job)
    this.remove(cid)
    this.#running.set(cid, job)
    const end = job.run().finally(() => {
      const ended = this.#running.get(cid) ?? job
      this.#ends.delete(end)
      this.#lanes[ended.lane].leave(ended)
      this.#running.delete(cid)
      this.#startedLate.delete(cid)
      this.#startJobs()
    })
    this.#ends.add(end)
  }
}
