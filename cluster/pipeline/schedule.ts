/**
 * Decides which member sends which batch of blocks to which other. It is pure: time comes in as a parameter.
 *
 * A batch goes to one receiver at a time, from the member that got it last, so each member sends it once. Receivers take the oldest batches
 * that they can get, in a stable order, because two senders to one receiver would lose packets at its link. A slow receiver goes to the end.
 */
import type { Cid, PeerId } from '../../src/types.ts'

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
  readonly failedSenders: Set<PeerId>
}

/** A hop also takes round trips and a write, so a sender runs several at a time. Each further one delays the members behind it. */
export const hopsMax = { near: 4, far: 7, receiver: 8 } as const
/** Nobody waits for a hop that takes this long, and longer than a full window would on the fastest link. */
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
  /** In the order in which they are served. */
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
    this.#receivers.set(peer, { cursor: 0, hops: new Set(), tookMs: new Map(), failedSenders: new Set() })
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
    const lateSinceMs = nowMs - Math.max(lateMs, (this.window + 2) * fastestMs)
    const running = this.#receivers.values().flatMap(({ hops }) => hops)
    const awaited = [...running].filter(({ startMs }) => startMs > lateSinceMs)
    const begun: Hop[] = []
    for (const [to, receiver] of this.#receivers) {
      for (const batch of this.#lackedBy(to, receiver)) {
        if (receiver.hops.size >= hopsMax.receiver) break
        if (awaited.some(hop => hop.batch === batch)) continue
        const from = this.#senderOf(batch, { to, receiver, lateSinceMs })
        if (from === undefined) continue
        const hop = { batch, from, to, startMs: nowMs }
        if (!this.#hasRoom(hop, awaited)) continue
        receiver.hops.add(hop)
        awaited.push(hop)
        begun.push(hop)
      }
    }
    return begun
  }

  /** @param tookMs `undefined` if the receiver had all the blocks, which says nothing about the link */
  complete(hop: Hop, tookMs: number | undefined): void {
    const receiver = this.#receivers.get(hop.to)
    receiver?.hops.delete(hop)
    if (tookMs !== undefined) receiver?.tookMs.set(hop.from, tookMs)
    hop.batch.holders.unshift(hop.to)
  }

  /** The receiver takes the batch again. */
  retry(hop: Hop, cause: 'receiver is busy' | 'sender lacks blocks' | 'sender has failed'): void {
    const receiver = this.#receivers.get(hop.to)
    receiver?.hops.delete(hop)
    if (cause === 'sender has failed') receiver?.failedSenders.add(hop.from)
    if (cause === 'sender lacks blocks') hop.batch.isOnlyFromSource = true
  }

  /** Whether its sender can run the hop beside the others. A link whose speed is unknown gets one hop, which measures it. */
  #hasRoom({ from, to }: Hop, awaited: readonly Hop[]): boolean {
    const sending = awaited.filter(hop => hop.from === from)
    if (sending.length < this.window) return true
    const isMeasured = this.#receivers.get(to)?.tookMs.has(from)
    return !isMeasured && sending.length === this.window && sending.every(hop => hop.to !== to)
  }

  #demoteSlowReceivers(nowMs: number): void {
    const order = [...this.#receivers]
    for (const [at, [peer, receiver]] of order.entries()) {
      const isOutpaced = ({ from, startMs }: Hop) =>
        order.slice(at + 1).some(([, { tookMs }]) => fasterFactor * (tookMs.get(from) ?? Number.POSITIVE_INFINITY) < nowMs - startMs)
      if (!receiver.hops.values().some(isOutpaced)) continue
      this.#receivers.delete(peer)
      this.#receivers.set(peer, receiver)
    }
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

  /** The latest holder whose link is not late, and one in the receiver's region if there is any. `undefined` while that link is full. */
  #senderOf(batch: Batch, { to, receiver, lateSinceMs }: { to: PeerId; receiver: Receiver; lateSinceMs: number }): PeerId | undefined {
    const hopsFrom = (peer: PeerId) => [...receiver.hops].filter(({ from }) => from === peer)
    const able = batch.isOnlyFromSource ? [this.#source] : batch.holders.filter(peer => !receiver.failedSenders.has(peer))
    const prompt = able.filter(peer => hopsFrom(peer).every(({ startMs }) => startMs > lateSinceMs))
    const sender = prompt.find(peer => this.#regionOf(peer) === this.#regionOf(to)) ?? prompt[0]
    return sender !== undefined && hopsFrom(sender).length < this.window ? sender : undefined
  }
}
