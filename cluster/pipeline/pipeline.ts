/** One pipeline, on the member that has the content: runs the hops of its schedule, and drops the receivers that fail or leave. */
import { randomUUID } from 'node:crypto'
import { isFault, messageOf } from '../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope, type Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { Distances } from '../net/distances.ts'
import type { Caller } from '../net/endpoint.ts'
import type { Candidate } from '../placement/allocator.ts'
import { unavailabilityOf } from '../reports/availability.ts'
import { type Copied, copyBatch, rootsMax } from './endpoints.ts'
import { type Hop, hopsMax, Schedule } from './schedule.ts'

export interface PipelineParts {
  readonly rpc: Caller
  readonly candidates: () => readonly Candidate[]
  readonly distances: Pick<Distances, 'roundTripMs'>
  readonly tasks: Pick<Tasks, 'run' | 'signal'>
  readonly clock: Clock
  readonly log: Log
}

/** The blocks of a pipeline that a receiver has, and their bytes. */
export interface Received {
  nodes: number
  bytes: number
}

/** Each hop adds the time of one batch to the end of a transfer, and each batch costs several calls. */
export const batchBytes = 3 << 20
/** A sender runs one more hop at a time for each such part of the round trip to the farthest receiver. */
const roundTripMsPerHop = 25
const tickMs = 250
const pollMs = 500
/** A receiver that has not polled for this time no longer wants the content. */
const leaseMs = 3_000

export class Pipeline {
  /** For each root, the number of batches that its holders wait for. */
  readonly roots = new Recent<Cid, number>(rootsMax)
  /** The mean size of the blocks in the latest batch. */
  blockBytes: number | undefined
  readonly id = randomUUID()
  readonly #parts: PipelineParts
  readonly #schedule: Schedule
  readonly #stop: AbortScope
  readonly #ticker: Disposable
  readonly #receivers = new Map<PeerId, Received & { untilMs: number; root?: Cid }>()
  /** They do not come back, so that a holder goes on with `pin/add`. */
  readonly #failed = new Set<PeerId>()
  readonly #hops = new Map<Hop, AbortScope>()
  #members: ReadonlyMap<PeerId, Candidate>
  #changed = Promise.withResolvers<void>()
  #isComplete = false
  /** Until then it stays open without receivers, on the monotonic clock. */
  #heldUntilMs = Number.NEGATIVE_INFINITY

  /** It ends when it has no receiver, so one must join at once, unless it is held open. */
  constructor(parts: PipelineParts) {
    this.#parts = parts
    this.#members = this.#readMembers()
    this.#schedule = new Schedule(parts.rpc.self, peer => this.#members.get(peer)?.location?.[0])
    this.#stop = new AbortScope([parts.tasks.signal])
    this.#ticker = parts.clock.every(tickMs, () => this.#tick())
  }

  /** Aborts when the pipeline has ended. */
  get signal(): AbortSignal {
    return this.#stop.signal
  }

  get receivers(): ReadonlyMap<PeerId, Readonly<Received>> {
    return this.#receivers
  }

  /** See `Schedule.backlog`. */
  get backlog(): number {
    return this.#schedule.backlog
  }

  /** It stays open without receivers until one is invited, or until holders have had time to join after {@link complete}. */
  holdOpen(): void {
    this.#heldUntilMs = Number.POSITIVE_INFINITY
  }

  /** The member stays a receiver without polling, until {@link complete}. */
  invite(peer: PeerId): void {
    if (this.#isComplete) return
    this.#heldUntilMs = Number.NEGATIVE_INFINITY
    this.#renew(peer, Number.POSITIVE_INFINITY)
  }

  add(cids: readonly Cid[]): void {
    if (cids.length === 0) return
    this.#schedule.add(cids)
    this.#advance()
  }

  /** All blocks of `root` have been added. */
  markRoot(root: Cid): void {
    this.roots.set(root, this.#schedule.length)
  }

  /** No more blocks will be added. */
  complete(): void {
    this.#isComplete = true
    const untilMs = this.#parts.clock.monotonicMs() + leaseMs
    this.#heldUntilMs = Math.min(this.#heldUntilMs, untilMs)
    for (const receiver of this.#receivers.values()) receiver.untilMs = untilMs
    this.#advance()
  }

  end(reason: string): void {
    if (!this.signal.aborted) this.#parts.log.debug({ batches: this.#schedule.length, reason }, 'pipeline ended')
    this.#stop.abort(new Error(reason))
    this.#stop[Symbol.dispose]()
    this.#ticker[Symbol.dispose]()
    this.#changed.resolve()
  }

  /** Resolves after the next change, or the next tick. */
  get changed(): Promise<void> {
    return this.#changed.promise
  }

  /** Serves `followRoot`. */
  async follow(peer: PeerId, root: Cid, { signal }: Abortable): Promise<Received | null> {
    const { clock } = this.#parts
    const endMs = clock.monotonicMs() + pollMs
    this.#renew(peer, endMs + leaseMs, { root })
    for (;;) {
      const receiver = this.#receivers.get(peer)
      const batches = Math.min(this.roots.get(root) ?? 0, this.#isComplete ? this.#schedule.length : Number.POSITIVE_INFINITY)
      if (receiver === undefined || this.signal.aborted || this.#schedule.hasReceived(peer, batches)) return null
      const restMs = endMs - clock.monotonicMs()
      if (restMs <= 0) return { nodes: receiver.nodes, bytes: receiver.bytes }
      await sleepUnlessWoken(clock, restMs, { woken: this.changed, signal })
    }
  }

  #renew(peer: PeerId, untilMs: number, followed?: { readonly root: Cid }): void {
    const receiver = this.#receivers.get(peer)
    if (receiver) Object.assign(receiver, followed, { untilMs: Math.max(receiver.untilMs, untilMs) })
    if (receiver || this.#failed.has(peer)) return
    this.#receivers.set(peer, { nodes: 0, bytes: 0, untilMs, ...followed })
    this.#schedule.join(peer)
    this.#advance()
  }

  #readMembers(): ReadonlyMap<PeerId, Candidate> {
    return new Map(this.#parts.candidates().map(member => [member.id, member]))
  }

  #tick(): void {
    const { clock } = this.#parts
    this.#members = this.#readMembers()
    for (const [peer, { untilMs }] of this.#receivers) {
      const outage = this.#outageOf(peer)
      if (outage !== undefined) this.#fail(peer, `it ${outage}`)
      else if (clock.monotonicMs() > untilMs) this.#drop(peer)
    }
    // A frozen member is reported long before a read from it times out.
    for (const [{ from }, limit] of this.#hops) if (this.#outageOf(from) !== undefined) limit.abort(new Error('its sender is down'))
    const isDeserted = this.#receivers.size === 0 && clock.monotonicMs() > this.#heldUntilMs
    if (isDeserted || this.signal.aborted) this.end('it has no receivers')
    else this.#advance()
  }

  /** Why a member cannot take part now. One whose Kubo collects garbage still can, because reading and importing blocks take no lock. */
  #outageOf(peer: PeerId): string | undefined {
    const member = this.#members.get(peer)
    if (member === undefined) return 'is no member'
    const reason = unavailabilityOf({ ...member, isKuboBlocked: false })
    return reason?.isSick ? reason.text : undefined
  }

  #advance(): void {
    const { tasks, clock } = this.#parts
    if (this.signal.aborted) return
    for (const hop of this.#schedule.next(clock.monotonicMs())) tasks.run('pipeline', () => this.#run(hop))
    this.#changed.resolve()
    this.#changed = Promise.withResolvers()
  }

  async #run(hop: Hop): Promise<void> {
    const { rpc, clock } = this.#parts
    const { batch, from, to } = hop
    const root = this.#receivers.get(to)?.root
    using limit = new AbortScope([this.signal])
    this.#hops.set(hop, limit)
    try {
      this.#onCopied(hop, await copyBatch.call(rpc, to, { pipeline: this.id, from, cids: batch.cids, ...(root && { root }) }, limit))
    } catch (error) {
      if (this.signal.aborted || !this.#hops.has(hop)) return
      if (limit.signal.aborted) this.#onSenderFailed(hop)
      else if (isFault(error, 'overloaded')) {
        await clock.sleep(error.fault.retryAfterMs, limit).catch(() => {})
        this.#schedule.retry(hop, 'receiver is busy')
      } else this.#fail(to, messageOf(error))
    } finally {
      this.#hops.delete(hop)
    }
    this.#advance()
  }

  /** Blocks that the source itself lacks are left to `pin/add`. */
  #onCopied(hop: Hop, { blocks, bytes, fetchedBytes, hasSenderFailed }: Copied): void {
    const { rpc, distances, clock } = this.#parts
    if (hasSenderFailed) return this.#onSenderFailed(hop)
    if (blocks < hop.batch.cids.length && hop.from !== rpc.self) return this.#schedule.retry(hop, 'sender lacks blocks')
    this.#schedule.complete(hop, fetchedBytes >= batchBytes / 2 ? clock.monotonicMs() - hop.startMs : undefined)
    if (blocks > 0) this.blockBytes = bytes / blocks
    const receiver = this.#receivers.get(hop.to)
    if (receiver === undefined) return
    receiver.nodes += blocks
    receiver.bytes += bytes
    const farthestMs = Math.max(0, ...this.#receivers.keys().map(peer => distances.roundTripMs(peer) ?? 0))
    this.#schedule.window = Math.min(hopsMax.far, hopsMax.near + Math.floor(farthestMs / roundTripMsPerHop))
  }

  #onSenderFailed(hop: Hop): void {
    if (hop.from === this.#parts.rpc.self) this.#fail(hop.to, 'it cannot read from this member')
    else this.#schedule.retry(hop, 'sender has failed')
  }

  #fail(peer: PeerId, reason: string): void {
    if (this.#receivers.has(peer)) this.#parts.log.info({ peer, reason }, 'member dropped from a pipeline')
    this.#failed.add(peer)
    this.#drop(peer)
  }

  #drop(peer: PeerId): void {
    this.#receivers.delete(peer)
    this.#schedule.leave(peer)
    for (const [hop, limit] of this.#hops) if (hop.to === peer && this.#hops.delete(hop)) limit.abort(new Error('its receiver has left'))
  }
}
