/**
 * The slots of one lane of the queue, shared fairly among owners. Without that, one customer's import would decide when the pins of all
 * others are made.
 *
 * The jobs of an owner are two *flows*: those that a client waits for, and the rest. A free slot goes to the flow with the fewest running
 * jobs, so a flow that is alone gets all. But a slot may stay taken for hours, so a flow also has a *share*: that many of its jobs may run
 * although the lane is full. Such extra jobs have a limit too.
 *
 * For example, with 10 slots and a share of 2, A runs 10 pins. Two pins of B start at once. The slots that A frees go to B until both run 5.
 */
import type { Cid } from '../../../src/types.ts'

export interface LaneJob {
  readonly cid: Cid
  readonly owner: string
  /** A client waits for it. */
  readonly isAwaited: boolean
}

/** The order within a flow is up to the queue. */
export type Rank = 'priority' | 'normal' | 'postponed'

export interface Flow<Job> {
  readonly owner: string
  readonly isAwaited: boolean
  /** Each in the order of arrival. */
  readonly waiting: Readonly<Record<Rank, Map<Cid, Job>>>
  running: number
  starts: number
}

/** Each job has a connection to Kubo, of which there are 512 for all lanes and other calls. */
const extraMax = 32

export class Lane<Job extends LaneJob> {
  limit: number
  running = 0
  waiting = 0
  readonly #share: number
  readonly #extraMax: number
  /** Those with jobs. The flow that has last started one comes last. */
  readonly #flows = new Map<string, Flow<Job>>()
  readonly #extra = new Set<Cid>()

  /** @param settings.share of a flow that nobody waits for. The others have twice as much */
  constructor({ limit, share }: { readonly limit: number; readonly share: number }) {
    this.limit = limit
    this.#share = share
    this.#extraMax = Math.min(limit, extraMax)
  }

  get flows(): IteratorObject<Flow<Job>> {
    return this.#flows.values()
  }

  /** The flows with waiting jobs, in the order in which they get slots. */
  get contenders(): readonly Flow<Job>[] {
    return [...this.flows.filter(flow => waitingIn(flow) > 0)].sort((one, other) => one.running - other.running)
  }

  /** Whether a job of this flow may run although the lane is full. */
  hasShare(flow: Omit<LaneJob, 'cid'>): boolean {
    const share = Math.min(this.limit, flow.isAwaited ? 2 * this.#share : this.#share)
    return this.#extra.size < this.#extraMax && (this.#flows.get(keyOf(flow))?.running ?? 0) < share
  }

  /** How many jobs of this flow wait. */
  waitingBeside(job: LaneJob): number {
    const flow = this.#flows.get(keyOf(job))
    return flow ? waitingIn(flow) : 0
  }

  add(job: Job, rank: Rank): void {
    this.#flowOf(job).waiting[rank].set(job.cid, job)
    this.waiting++
  }

  /** Call it only for a job that waits here. */
  remove(job: Job): void {
    const flow = this.#flowOf(job)
    for (const jobs of Object.values(flow.waiting)) jobs.delete(job.cid)
    this.waiting--
    this.#forgetIfEmpty(flow)
  }

  /** Gives the job a slot, even if there is none. */
  enter(job: Job): void {
    if (this.running >= this.limit && this.hasShare(job)) this.#extra.add(job.cid)
    const flow = this.#flowOf(job)
    this.running++
    flow.running++
    flow.starts++
    this.#flows.delete(keyOf(job))
    this.#flows.set(keyOf(job), flow)
  }

  leave(job: Job): void {
    const flow = this.#flowOf(job)
    this.#extra.delete(job.cid)
    this.running--
    flow.running--
    this.#forgetIfEmpty(flow)
    // The extra jobs that now fit into the limit are ordinary ones, or they would keep later owners from their shares.
    for (const cid of this.#extra) if (this.#extra.size > this.running - this.limit) this.#extra.delete(cid)
  }

  #flowOf({ owner, isAwaited }: LaneJob): Flow<Job> {
    const key = keyOf({ owner, isAwaited })
    const known = this.#flows.get(key)
    if (known !== undefined) return known
    const flow = { owner, isAwaited, waiting: { priority: new Map(), normal: new Map(), postponed: new Map() }, running: 0, starts: 0 }
    this.#flows.set(key, flow)
    return flow
  }

  #forgetIfEmpty(flow: Flow<Job>): void {
    if (flow.running + waitingIn(flow) === 0) this.#flows.delete(keyOf(flow))
  }
}

function keyOf({ owner, isAwaited }: Omit<LaneJob, 'cid'>): string {
  return `${isAwaited ? '+' : '-'}${owner}`
}

function waitingIn({ waiting: { priority, normal, postponed } }: Flow<unknown>): number {
  return priority.size + normal.size + postponed.size
}
