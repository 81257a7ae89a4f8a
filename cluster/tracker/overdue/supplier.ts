/**
 * Hands Kubo the blocks that it waits for, and that Bitswap does not bring. Bitswap takes an empty block for a missing one (boxo,
 * `getBlockSizes`), reads no message of more than 4 MiB, and can be held up by a frozen node. An empty block follows from its CID, and the
 * others come from the members. `pin/add` goes on meanwhile, and still decides alone that a copy is whole. Clients' reads are served alike.
 */

import { blockCid } from '../../../src/blocks/cids.ts'
import type { Block, SizedBlock } from '../../../src/blocks/types.ts'
import { isFault, messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { ResponseTooLong } from '../../../src/runtime/http-call.ts'
import { type Abortable, AbortScope, type Tasks } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import type { Bitswap } from '../../kubo/bitswap.ts'
import type { BlockBatches } from '../../kubo/block-batches.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import { blockBytesMax, OversizedBlocks, type RunningFetch } from './oversized-blocks.ts'
import { emptyFile, overdueMs, type Want, Wantlist } from './wantlist.ts'

/** The Kubos of the other members, one by one. CIDs are in version 1. */
export interface MemberKubos {
  others(): readonly PeerId[]
  /** Those of the blocks that the member has. */
  sizesAt(peer: PeerId, cids: readonly Cid[], options: Abortable): AsyncIterable<SizedBlock>
  /** Those that it has intact. If one is corrupt, the member checks its copies of `roots`. */
  readAt(peer: PeerId, cids: readonly Cid[], options: { readonly roots: readonly Cid[] } & Abortable): AsyncIterable<Block>
}

export interface SupplierSources {
  readonly bitswap: Pick<Bitswap, 'wantlist' | 'supply'>
  readonly batches: Pick<BlockBatches, 'read'>
  readonly localBlocks: Pick<LocalBlocks, 'walk'>
  /** Absent in a follower, which therefore gets only empty blocks. */
  readonly members?: () => MemberKubos
  readonly isDenied: (cid: Cid) => boolean
}

export interface SupplierParts extends SupplierSources {
  readonly fetches: () => readonly RunningFetch[]
  readonly tasks: Pick<Tasks, 'run' | 'signal'>
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep' | 'every'>
  readonly log: Log
}

/** Blocks that a member has, each with its size if that is known. */
type Offer = Map<Want, number | undefined>

/** The wantlist is read at each check while a fetch has just paused, and otherwise once a second. Most pins end before either. */
const freshPause = { fromMs: 200, toMs: 3_000 }
const readIntervalMs = 1_000
const checkMs = 250
/** While Bitswap is stuck, each level of a DAG waits for the next reading. */
const stuckIntervalMs = 40
/** The least pause between two readings for each leaked want. Reading those then takes a few percent of a core, however many they are. */
const leakedWantMs = 0.1
/** Kubo reports progress twice a second, so only a longer pause is a stall. */
const stalledMs = 750
/** Blocks in one question to a member. Each that it lacks delays the next question, so dead CIDs cost it 250 lookups a second at most. */
const askedMax = 128
const missMs = 4
/** A member is asked again each time that the age of a want has grown fourfold, and at least this often. */
const retryMaxMs = 60_000
/** Blocks in one read. For so few, a member writes no list into its Kubo. */
const readBlocksMax = 8
/** Members that send at a time. */
const sendersMax = 4
/** After this time a second member is asked for the same block, because the first may have frozen. */
const hedgeMs = 2_000

export class Supplier {
  readonly #parts: SupplierParts
  readonly #oversized: OversizedBlocks
  readonly #wantlist = new Wantlist()
  /** The clients' reads for which Kubo may be fetching, the oldest first. */
  readonly #clientReads = new Set<{ readonly beganMs: number }>()
  #ticker: Disposable | undefined
  /** Aborts all calls when the last fetch ends. */
  #calls: AbortScope | undefined
  /** When each member may be asked next. It gets one call at a time, and no call waits for that of another member. */
  readonly #busyUntilMs = new Map<PeerId, number>()
  #senders = 0
  #isReading = false
  #isCheckingOften = false
  #readMs = Number.NEGATIVE_INFINITY
  #unreadableUntilMs = Number.NEGATIVE_INFINITY

  constructor(parts: SupplierParts) {
    this.#parts = parts
    this.#oversized = new OversizedBlocks(parts)
  }

  /** Call it a few times a second while pins run. */
  check(): void {
    const { fetches, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#readMs < leakedWantMs * this.#wantlist.leakedCount) return
    const pauses = [...fetches().map(({ idleMs }) => idleMs), ...(this.#mayClientWait ? [Number.POSITIVE_INFINITY] : [])]
    const isIntervalOver = nowMs - this.#readMs >= readIntervalMs
    const isWorthReading = (ms: number) =>
      this.#wantlist.isStuck(nowMs) || (ms >= freshPause.fromMs && (ms < freshPause.toMs || isIntervalOver))
    if (this.#isReading || !pauses.some(isWorthReading)) return
    this.#isReading = true
    this.#run(async signal => {
      try {
        await this.#serveWantlist(signal)
      } finally {
        this.#isReading = false
        this.#readMs = clock.monotonicMs()
      }
    })
  }

  /** Also supplies blocks while no pin runs, until the result is disposed of. Call it for a client's read that may make Kubo fetch. */
  serveRead(): Disposable {
    const { fetches, clock } = this.#parts
    const read = { beganMs: clock.monotonicMs() }
    this.#clientReads.add(read)
    this.#ticker ??= clock.every(checkMs, () => this.check())
    return {
      [Symbol.dispose]: () => {
        this.#clientReads.delete(read)
        if (this.#calls !== undefined && fetches().length === 0) this.reset()
        if (this.#clientReads.size > 0) return
        this.#ticker?.[Symbol.dispose]()
        this.#ticker = undefined
      }
    }
  }

  /** Call it when no pin runs any more. */
  reset(): void {
    if (this.#calls === undefined || this.#mayClientWait) return
    this.#calls.abort(new Error('no pin waits for blocks'))
    this.#calls[Symbol.dispose]()
    this.#calls = undefined
    this.#wantlist.clear(this.#parts.clock.monotonicMs())
  }

  /** The progress of a read is unknown here, so each one that lasts counts as stalled. The wantlist shows whether it is. */
  get #mayClientWait(): boolean {
    const [oldest] = this.#clientReads
    return oldest !== undefined && this.#parts.clock.monotonicMs() - oldest.beganMs >= stalledMs
  }

  #checkWhileStuck(): void {
    const { tasks, clock } = this.#parts
    if (this.#isCheckingOften) return
    this.#isCheckingOften = true
    tasks.run('wantlist', async signal => {
      while (this.#wantlist.isStuck(clock.monotonicMs())) {
        this.check()
        await clock.sleep(stuckIntervalMs, { signal })
      }
      this.#isCheckingOften = false
    })
  }

  /** A failure only leaves the blocks to Bitswap until the next try. */
  #run(work: (signal: AbortSignal) => Promise<void>): void {
    const { tasks, log } = this.#parts
    const { signal } = (this.#calls ??= new AbortScope([tasks.signal]))
    tasks.run('overdue blocks', () =>
      work(signal).catch(error => {
        if (!signal.aborted) log.debug({ reason: messageOf(error) }, 'overdue blocks were not supplied')
      })
    )
  }

  async #serveWantlist(signal: AbortSignal): Promise<void> {
    const { fetches, members, clock } = this.#parts
    const cids = await this.#readWantlist(signal)
    signal.throwIfAborted()
    const nowMs = clock.monotonicMs()
    this.#wantlist.update(cids, nowMs)
    const wants = this.#wantlist.all
    const stalled = fetches().filter(({ idleMs }) => idleMs >= stalledMs)
    this.#oversized.failFetches(stalled, wants)
    if (members && (stalled.length > 0 || this.#mayClientWait || this.#wantlist.isStuck(nowMs))) this.#askAll(members(), nowMs)
    for (const want of wants) if (want.isEmpty && this.#isNeeded(want)) await this.#supply(want, new Uint8Array(), signal)
  }

  /** While the list cannot be had, the one block that ordinary uploads lack is assumed to be wanted. */
  async #readWantlist(signal: AbortSignal): Promise<readonly string[]> {
    const { bitswap, clock, log } = this.#parts
    if (clock.monotonicMs() < this.#unreadableUntilMs) return [emptyFile]
    try {
      return await bitswap.wantlist({ signal })
    } catch (error) {
      const reason = lastingReasonOf(error)
      if (reason === undefined) throw error
      if (!Number.isFinite(this.#unreadableUntilMs)) log.warn({ reason }, 'blocks that Bitswap does not send cannot be found')
      this.#unreadableUntilMs = clock.monotonicMs() + retryMaxMs
      return [emptyFile]
    }
  }

  #askAll(members: MemberKubos, nowMs: number): void {
    for (const [peer, untilMs] of this.#busyUntilMs) if (untilMs <= nowMs) this.#busyUntilMs.delete(peer)
    const overdue = this.#wantlist.overdue(nowMs).filter(want => !want.isEmpty && this.#needsSender(want))
    for (const peer of members.others().filter(peer => !this.#busyUntilMs.has(peer))) {
      const wants = overdue.filter(({ retryAtMs }) => (retryAtMs.get(peer) ?? nowMs) <= nowMs).slice(0, askedMax)
      if (wants.length === 0) continue
      for (const { retryAtMs, firstSeenMs } of wants)
        retryAtMs.set(peer, nowMs + Math.min(retryMaxMs, Math.max(overdueMs, 3 * (nowMs - firstSeenMs))))
      this.#busyUntilMs.set(peer, Number.POSITIVE_INFINITY)
      this.#run(signal => this.#ask(members, peer, wants, signal))
    }
  }

  async #ask(members: MemberKubos, peer: PeerId, wants: readonly Want[], signal: AbortSignal): Promise<void> {
    const offer: Offer = new Map()
    try {
      const asked = byBlockCid(wants)
      for await (const { cid, size } of members.sizesAt(peer, [...asked.keys()], { signal }))
        for (const want of asked.get(cid) ?? []) {
          if (size !== undefined && size > blockBytesMax) want.oversizeBytes = size
          else offer.set(want, size)
        }
      await this.#copy(members, peer, this.#accept(peer, offer), signal)
    } finally {
      this.#busyUntilMs.set(peer, this.#parts.clock.monotonicMs() + missMs * (wants.length - offer.size))
    }
  }

  /** The part of an offer that no faster member has taken. For the rest, this member may be asked again as soon as that one is late. */
  #accept(peer: PeerId, offer: Offer): Offer {
    const accepted: Offer = new Map()
    for (const [want, size] of offer) {
      if (this.#senders < sendersMax && this.#needsSender(want)) accepted.set(want, size)
      else want.retryAtMs.delete(peer)
    }
    return accepted
  }

  async #copy(members: MemberKubos, peer: PeerId, offer: Offer, signal: AbortSignal): Promise<void> {
    const { batches, fetches, clock } = this.#parts
    const roots = fetches().flatMap(({ root, idleMs }) => (idleMs >= stalledMs ? root : []))
    const claim = () => {
      for (const { senders } of offer.keys()) senders.set(peer, clock.monotonicMs())
    }
    const onSupplied = () => {
      claim()
      this.#wantlist.onSentByMember(clock.monotonicMs())
      this.#checkWhileStuck()
    }
    claim()
    this.#senders++
    try {
      for (const wants of readsOf(offer)) {
        // Kubo may have a block that is on its wantlist: an import wakes no command, and Bitswap leaves some wants behind.
        await this.#supplyFrom(cids => batches.read(cids, { signal }), wants, { signal })
        await this.#supplyFrom(cids => members.readAt(peer, cids, { roots, signal }), wants, { onSupplied, signal })
      }
    } finally {
      this.#senders--
      for (const { senders } of offer.keys()) senders.delete(peer)
    }
  }

  /** Stores the blocks side by side, because Kubo syncs its disk for each. */
  async #supplyFrom(
    read: (cids: readonly Cid[]) => AsyncIterable<Block>,
    wants: readonly Want[],
    { onSupplied, signal }: { readonly onSupplied?: () => void; readonly signal: AbortSignal }
  ): Promise<void> {
    const asked = byBlockCid(wants.filter(want => this.#isNeeded(want)))
    if (asked.size === 0) return
    const puts: Promise<unknown>[] = []
    try {
      for await (const { cid, bytes } of read([...asked.keys()]))
        for (const want of asked.get(cid) ?? [])
          if (this.#isNeeded(want)) puts.push(this.#supply(want, bytes, signal).then(isStored => isStored && onSupplied?.()))
    } finally {
      await Promise.all(puts)
    }
  }

  /** @returns whether Kubo has stored the block. One that it refuses does not keep out the others */
  async #supply(want: Want, bytes: Uint8Array, signal: AbortSignal): Promise<boolean> {
    const { bitswap, clock, log } = this.#parts
    want.suppliedMs = clock.monotonicMs()
    try {
      await bitswap.supply({ cid: want.cid, bytes }, { purpose: 'fetch', signal })
      want.storedMs = clock.monotonicMs()
      return true
    } catch (error) {
      if (!signal.aborted) log.debug({ cid: want.cid, reason: messageOf(error) }, 'overdue block was not stored')
      return false
    }
  }

  /** A block that was supplied a while ago and is still wanted has not been stored, or a collection has taken it. */
  #isNeeded(want: Want): boolean {
    const { isDenied, clock } = this.#parts
    const isJustSupplied = want.suppliedMs !== undefined && clock.monotonicMs() - want.suppliedMs < hedgeMs
    return this.#wantlist.has(want) && !isJustSupplied && !isDenied(want.cid)
  }

  #needsSender(want: Want): boolean {
    const nowMs = this.#parts.clock.monotonicMs()
    const isUnderWay = want.senders.size > 1 || want.senders.values().some(sinceMs => nowMs - sinceMs < hedgeMs)
    return !isUnderWay && want.oversizeBytes === undefined && this.#isNeeded(want)
  }
}

/** Why the wantlist cannot be read, if that stays so until a person acts. */
function lastingReasonOf(error: unknown): string | undefined {
  if (error instanceof ResponseTooLong) return 'the wantlist of Kubo is too long to be read: restart Kubo to clear it'
  const isRefused = isFault(error, 'kubo_error') && error.fault.status === 403
  return isRefused ? 'Kubo refuses /api/v0/bitswap/wantlist: add it to the AllowedPaths of this login' : undefined
}

/** Kubo may want one block in both versions of its CID. */
function byBlockCid(wants: readonly Want[]): ReadonlyMap<Cid, readonly Want[]> {
  return Map.groupBy(wants, ({ cid }) => blockCid(cid))
}

/** Splits an offer so that the member holds no more in memory than one block of the largest size. */
function* readsOf(offer: Offer): Iterable<readonly Want[]> {
  let wants: Want[] = []
  let bytes = 0
  for (const [want, size = 0] of offer) {
    if (wants.length === readBlocksMax || bytes + size > blockBytesMax) {
      yield wants
      wants = []
      bytes = 0
    }
    wants.push(want)
    bytes += size
  }
  yield wants
}
