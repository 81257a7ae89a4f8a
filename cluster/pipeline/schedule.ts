/**
 * Decides which member sends which batch of blocks to which other. It is pure: time comes in as a parameter.
 *
 * **The fault.** If all holders fetch a large pin from the one member that has it, that member's link carries it once for each of them. In
 * a chain, each member passes on what it has just received, so all copies take little longer than one. But a fixed chain runs at the speed
 * of its slowest member, and stops at a dead one. So the schedule routes each batch by itself, and changes the order of the receivers.
 *
 * **States.** A *hop* is one batch on its way from a sender to a receiver.
 *
 * | of | state | meaning |
 * |---|---|---|
 * | a hop | awaited | it counts against its sender's `window`, and no other receiver begins that batch meanwhile |
 * | | late | it has taken too long. It goes on, but leaves the window, other receivers may begin that batch, and its link gets no further hop |
 * | a receiver | in order | it is served by region and by when it joined, and reads from the nearest member before it |
 * | | demoted | a later receiver has read from the same sender much faster, so it was moved to the end of the order |
 *
 * **Invariants.**
 *
 * - No hop begins for a batch that has an awaited one. The next receiver then reads it from its predecessor, so each member sends it about
 *   once.
 * - A receiver has every batch before its `cursor`, except those that were forgotten, which it gets when it pins. It takes the oldest ones
 *   first.
 * - The order changes only by a demotion, when a receiver joins or leaves, or when its region becomes known. That mostly gives a receiver
 *   one sender; two would lose packets at its link.
 * - Every hop that `next` returns ends with `complete` or `retry`, unless its receiver leaves.
 *
 * **An example.** S has the content, and the order is A, B. Batch 0 goes from S to A. When it has arrived, it goes from A to B, while S
 * sends batch 1 to A. Now A's link becomes slow, and its hops from S take long. To measure its own link to S, B reads one batch directly
 * from S, and gets it in a fifth of the time. So A is demoted: the order is B, A, and B no longer waits for A.
 */
import type { Cid, PeerId } from '../../src/types.ts'
import { SlowdownDetector } from './slowdown.ts'

/** One batch on its way from one member to another. */
export interface Hop {
  readonly batch: Batch
  readonly from: PeerId
  readonly to: PeerId
  readonly startMs: number
}

interface Batch {
  readonly cids: readonly Cid[]
  /** The members that have it, the latest first. The last one is the source. */
  readonly holders: PeerId[]
  /** A receiver could not pass it on, as after a garbage collection. */
  isOnlyFromSource: boolean
}

interface Receiver {
  /** The number of the first batch that it lacks. */
  cursor: number
  readonly hops: Set<Hop>
  /** For each sender, how long its last hop with content took. */
  readonly tookMs: Map<PeerId, number>
  /** The senders whose `tookMs` was measured since the last demotion. A demotion changes the load of the links, so older times mislead. */
  readonly measured: Set<PeerId>
  readonly failedSenders: Set<PeerId>
  readonly slowdown: SlowdownDetector
  /** The sender that it measures again because the receiver before it has slowed down. Any demotion resets it. */
  remeasured: PeerId | undefined
  wasDemoted: boolean
}

/** A receiver that is being served. */
interface Turn {
  readonly to: PeerId
  readonly receiver: Receiver
  /** Those before it in the order, the nearest first. */
  readonly predecessors: readonly PeerId[]
  readonly lateSinceMs: number
}

/** A link is idle during a hop's round trips and write, so a sender runs several at a time. Each further one delays the members behind it. */
export const hopsMax = { near: 4, far: 7, receiver: 8 } as const
/**
 * The least age of a late hop. If all links are slow, the limit is higher: the time that a full window takes on the fastest of them.
 * Until a hop has been timed, none is late: the slow link may be the source's own, which would then carry each batch for every receiver.
 */
const lateMs = 2_000
/** A receiver goes to the end if one behind it has read from the same sender this many times as fast. */
const fasterFactor = 2.5
/** A receiver takes no batch that is further ahead of its cursor. */
const lookAheadMax = 64
/** The oldest batches are forgotten beyond this number of CIDs. A receiver that is so far behind gets them when it pins. */
const cidsMax = 100_000

export class Schedule {
  readonly #source: PeerId
  readonly #regionOf: (peer: PeerId) => string | null | undefined
  /** In the order in which they have joined, or were demoted. */
  readonly #receivers = new Map<PeerId, Receiver>()
  readonly #batches = new Map<number, Batch>()
  #cids = 0
  /** The number of batches that were ever added. */
  length = 0
  /** The hops that a sender runs at a time. */
  window: number = hopsMax.near

  constructor(source: PeerId, regionOf: (peer: PeerId) => string | null | undefined) {
    this.#source = source
    this.#regionOf = regionOf
  }

  /** The batches that the foremost receiver lacks. */
  get backlog(): number {
    return this.length - Math.max(0, ...this.#receivers.values().map(({ cursor }) => cursor))
  }

  add(cids: readonly Cid[]): void {
    this.#batches.set(this.length++, { cids, holders: [this.#source], isOnlyFromSource: false })
    this.#cids += cids.length
    for (const [number, oldest] of this.#batches) {
      if (this.#cids <= cidsMax) break
      this.#batches.delete(number)
      this.#cids -= oldest.cids.length
    }
  }

  join(peer: PeerId): void {
    this.#receivers.set(peer, {
      cursor: 0,
      hops: new Set(),
      tookMs: new Map(),
      measured: new Set(),
      failedSenders: new Set(),
      slowdown: new SlowdownDetector(),
      remeasured: undefined,
      wasDemoted: false
    })
  }

  /** The member gets no more batches. It still passes on those that it has, until that fails. */
  leave(peer: PeerId): void {
    this.#receivers.delete(peer)
  }

  /** Whether a receiver has the first `count` batches, as of the last call of {@link next}. */
  hasReceived(peer: PeerId, count: number): boolean {
    return (this.#receivers.get(peer)?.cursor ?? 0) >= count
  }

  /** The hops that begin now. The end of each must be reported by one of the next two methods. */
  next(nowMs: number): readonly Hop[] {
    this.#demoteSlowReceivers(nowMs)
    const fastestMs = Math.min(...this.#receivers.values().flatMap(({ tookMs }) => tookMs.values()))
    const lateSinceMs = nowMs - Math.max(lateMs, this.#windowFactor * fastestMs)
    const running = this.#receivers.values().flatMap(({ hops }) => hops)
    const awaited = [...running].filter(({ startMs }) => startMs > lateSinceMs)
    const begun: Hop[] = []
    const predecessors: PeerId[] = []
    for (const [to, receiver] of this.#order()) {
      for (const batch of this.#lackedBy(to, receiver)) {
        if (receiver.hops.size >= hopsMax.receiver) break
        if (awaited.some(hop => hop.batch === batch)) continue
        const from = this.#senderOf(batch, { to, receiver, predecessors, lateSinceMs })
        if (from === undefined) continue
        const hop = { batch, from, to, startMs: nowMs }
        if (!this.#hasRoom(hop, awaited)) continue
        receiver.hops.add(hop)
        awaited.push(hop)
        begun.push(hop)
      }
      predecessors.unshift(to)
    }
    return begun
  }

  /** @param tookMs `undefined` if the receiver had all the blocks, which says nothing about the link */
  complete(hop: Hop, tookMs: number | undefined): void {
    const receiver = this.#receivers.get(hop.to)
    receiver?.hops.delete(hop)
    hop.batch.holders.unshift(hop.to)
    if (receiver === undefined || tookMs === undefined) return
    receiver.tookMs.set(hop.from, tookMs)
    receiver.measured.add(hop.from)
    if (receiver.slowdown.add(tookMs)) this.#remeasure(hop)
  }

  /** The receiver takes the batch again. */
  retry(hop: Hop, cause: 'receiver is busy' | 'sender lacks blocks' | 'sender has failed'): void {
    const receiver = this.#receivers.get(hop.to)
    receiver?.hops.delete(hop)
    if (cause === 'sender has failed') receiver?.failedSenders.add(hop.from)
    if (cause === 'sender lacks blocks') hop.batch.isOnlyFromSource = true
  }

  /**
   * The order in which receivers are served: by region, the source's first, and demoted receivers last. If regions alternated, a member
   * would send each batch twice, to its own region and to the next.
   */
  #order(): readonly (readonly [PeerId, Receiver])[] {
    const regions = [this.#source, ...this.#receivers.keys()].map(this.#regionOf)
    const rankOf = ([peer, { wasDemoted }]: [PeerId, Receiver]) => (wasDemoted ? regions.length : regions.indexOf(this.#regionOf(peer)))
    return [...this.#receivers].sort((a, b) => rankOf(a) - rankOf(b))
  }

  /** Whether its sender can run the hop beside the others. A link whose speed is unknown gets one hop, which measures it. */
  #hasRoom({ from, to }: Hop, awaited: readonly Hop[]): boolean {
    const sending = awaited.filter(hop => hop.from === from)
    if (sending.length < this.window) return true
    const isMeasured = this.#receivers.get(to)?.measured.has(from)
    return !isMeasured && sending.length === this.window && sending.every(hop => hop.to !== to)
  }

  #demoteSlowReceivers(nowMs: number): void {
    const order = this.#order()
    for (const [at, [peer, receiver]] of order.entries()) {
      const isOutpaced = (hop: Hop) => order.slice(at + 1).some(([, other]) => this.#limitMsBy(other, hop.from) < nowMs - hop.startMs)
      if (!receiver.hops.values().some(isOutpaced)) continue
      receiver.wasDemoted = true
      this.#receivers.delete(peer)
      this.#receivers.set(peer, receiver)
      for (const each of this.#receivers.values()) {
        each.measured.clear()
        each.remeasured = undefined
      }
    }
  }

  /**
   * Called when the receiver of this hop has slowed down. The next receiver measures the same sender again, because its earlier time may
   * be from when the sender's link was saturated, and would then hide that it is faster now.
   */
  #remeasure({ from, to }: Hop): void {
    const order = this.#order()
    const [, successor] = order[order.findIndex(([peer]) => peer === to) + 1] ?? []
    if (successor === undefined) return
    successor.measured.delete(from)
    successor.remeasured = from
  }

  /**
   * The age beyond which a hop from `sender` shows that this receiver would be faster. A healthy receiver with a full window can exceed
   * {@link fasterFactor} too, so one that was demoted itself must beat a whole window, unless its time is from {@link #remeasure}.
   * Otherwise they would overtake each other for ever.
   */
  #limitMsBy({ tookMs, measured, remeasured, wasDemoted }: Receiver, sender: PeerId): number {
    const ownMs = measured.has(sender) ? tookMs.get(sender) : undefined
    return (wasDemoted && remeasured !== sender ? this.#windowFactor : fasterFactor) * (ownMs ?? Number.POSITIVE_INFINITY)
  }

  /** The hops of a full window take at most this many times as long as a single one. */
  get #windowFactor(): number {
    return this.window + 2
  }

  /** Advances the cursor, and yields the batches that the receiver neither has nor is getting. */
  *#lackedBy(peer: PeerId, receiver: Receiver): Iterable<Batch> {
    receiver.cursor = Math.max(receiver.cursor, this.length - this.#batches.size)
    while (this.#batches.get(receiver.cursor)?.holders.includes(peer)) receiver.cursor++
    const arriving = new Set(receiver.hops.values().map(({ batch }) => batch))
    for (let number = receiver.cursor; number < receiver.cursor + lookAheadMax; number++) {
      const batch = this.#batches.get(number)
      if (batch && !batch.holders.includes(peer) && !arriving.has(batch)) yield batch
    }
  }

  /**
   * The nearest holder before the receiver in the order, or else the latest. An earlier one may be busy for good with its own successor.
   * Late links are left out. A sender in the receiver's region is preferred, except for a demoted receiver: that sender may already serve
   * the next region, and would send each batch twice. `undefined` while the link is full.
   */
  #senderOf(batch: Batch, { to, receiver, predecessors, lateSinceMs }: Turn): PeerId | undefined {
    const hopsFrom = (peer: PeerId) => [...receiver.hops].filter(({ from }) => from === peer)
    const able = batch.isOnlyFromSource ? [this.#source] : batch.holders.filter(peer => !receiver.failedSenders.has(peer))
    const prompt = able.filter(peer => hopsFrom(peer).every(({ startMs }) => startMs > lateSinceMs))
    const ranked = [...predecessors.filter(peer => prompt.includes(peer)), ...prompt]
    const sender = ranked.find(peer => receiver.wasDemoted || this.#regionOf(peer) === this.#regionOf(to)) ?? ranked[0]
    return sender !== undefined && hopsFrom(sender).length < this.window ? sender : undefined
  }
}
