/**
 * Follows Bitswap's wantlist from one reading to the next, and tells blocks that are overdue from those that wait for their turn.
 *
 * Kubo 0.43 leaks wants: they stay listed although it has the blocks, and no command removes them. A refill of small pins leaks one in ten.
 */
import { isEmptyBlock } from '../../../src/blocks/verify.ts'
import { tryCid } from '../../../src/text/codec.ts'
import type { Cid, PeerId } from '../../../src/types.ts'

/** A block that Kubo waits for. Times are on the monotonic clock. */
export interface Want {
  /** In the version and codec that Kubo has asked for. */
  readonly cid: Cid
  readonly isEmpty: boolean
  readonly firstSeenMs: number
  /** When it was first seen, or when Bitswap last brought a block that was ahead of it. */
  advancedMs: number
  /** When each member that was asked for it may be asked again. */
  readonly retryAtMs: Map<PeerId, number>
  /** Since when each member has been about to send it. */
  readonly senders: Map<PeerId, number>
  /** When this peer last handed it to Kubo. */
  suppliedMs?: number
  /** When Kubo confirmed that it has stored it. */
  storedMs?: number
  /** Its size, if a member has it and it is too large to be copied. */
  oversizeBytes?: number
}

/** Bitswap repeats a want after a second, and usually needs a few round trips. */
export const overdueMs = 1_000
/**
 * On a full link, the blocks of one sender can pause for seconds while those of others arrive, and a second transfer would only add to the
 * load. So while Bitswap brings blocks that have waited for long, the others get twice as long, up to `msMax`. A wait counts for `validMs`.
 */
const congested = { msMax: 8_000, validMs: 5_000, silenceMs: 2_000 } as const
/** A Kubo that was sending to a node when that froze sends to nobody for about this long, because all its workers wait for that node. */
const stuckMs = 30_000
/** An empty file in version 1, with the default hash function: the one empty block that ordinary uploads have. */
export const emptyFile = 'bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku' as Cid
/** Further wants are left to Bitswap, except {@link emptyFile}. Running pins have some thousands at most. */
const wantsMax = 20_000
/** A want that is still listed this long after its block was stored has leaked. */
const leakedMs = 2_000
/** One leaked want is followed again this often, because a pin may need its block after a garbage collection has taken it. */
const recheckMs = 10_000

export class Wantlist {
  /** By their text in Kubo's answer, the oldest first. */
  readonly #wants = new Map<string, Want>()
  /** The texts of leaked wants, the oldest first. Only the size limit of Kubo's answer bounds them. */
  readonly #leaked = new Set<string>()
  #recheckedMs = Number.NEGATIVE_INFINITY
  /** When a block last came by each way. */
  #byBitswapMs = Number.NEGATIVE_INFINITY
  #byMemberMs = Number.NEGATIVE_INFINITY
  #readMs = Number.NEGATIVE_INFINITY
  /** The longest that a block has been seen to wait lately, before Bitswap brought it. */
  #longestWait = { ms: 0, atMs: Number.NEGATIVE_INFINITY }

  get all(): readonly Want[] {
    return [...this.#wants.values()]
  }

  get leakedCount(): number {
    return this.#leaked.size
  }

  has(want: Want): boolean {
    return this.#wants.get(want.cid) === want
  }

  /** Takes a new reading. */
  update(cids: readonly string[], nowMs: number): void {
    const present = new Set(cids)
    this.#dropAbsent(present, nowMs)
    this.#updateLeaked(present, nowMs)
    this.#readMs = nowMs
    for (const text of present) {
      const fits = this.#wants.size < wantsMax || text === emptyFile
      if (fits && !this.#wants.has(text) && !this.#leaked.has(text)) this.#add(text, nowMs)
    }
  }

  /** Call it if no pin runs any more. Leaked wants are kept, because Kubo keeps them too. */
  clear(nowMs: number): void {
    this.#dropAbsent(new Set(), nowMs)
  }

  /** Call it if a member has sent a block that Bitswap has not. */
  onSentByMember(nowMs: number): void {
    this.#byMemberMs = nowMs
  }

  /** Whether blocks come only from members at present. Each is then overdue at once, or every 32 blocks would take a second. */
  isStuck(nowMs: number): boolean {
    return nowMs - this.#byMemberMs < stuckMs && this.#byMemberMs - this.#byBitswapMs >= overdueMs
  }

  /** The newest first: Bitswap serves the oldest first, and those that have waited longest are probably nowhere. */
  overdue(nowMs: number): readonly Want[] {
    const limitMs = this.#limitMs(nowMs)
    return this.all.filter(want => this.isStuck(nowMs) || nowMs - want.advancedMs >= limitMs).reverse()
  }

  #limitMs(nowMs: number): number {
    if (nowMs - this.#byBitswapMs >= congested.silenceMs) return overdueMs
    return Math.max(overdueMs, Math.min(congested.msMax, 2 * this.#longestWait.ms))
  }

  #dropAbsent(present: ReadonlySet<string>, nowMs: number): void {
    let arrivedSeenMs = Number.POSITIVE_INFINITY
    for (const [text, want] of this.#wants) {
      if (present.has(text)) continue
      this.#wants.delete(text)
      if (!hasComeByBitswap(want, { nowMs, limitMs: this.#limitMs(nowMs) })) continue
      arrivedSeenMs = Math.min(arrivedSeenMs, want.firstSeenMs)
      const ms = this.#readMs - want.firstSeenMs
      if (ms >= this.#longestWait.ms || nowMs - this.#longestWait.atMs >= congested.validMs) this.#longestWait = { ms, atMs: nowMs }
    }
    if (Number.isFinite(arrivedSeenMs)) this.#byBitswapMs = nowMs
    // On a slow link blocks queue for long, and a second transfer would only halve its speed. Later blocks that overtake one show no queue.
    for (const want of this.#wants.values()) if (want.firstSeenMs >= arrivedSeenMs) want.advancedMs = nowMs
  }

  #updateLeaked(present: ReadonlySet<string>, nowMs: number): void {
    for (const text of this.#leaked) if (!present.has(text)) this.#leaked.delete(text)
    if (nowMs - this.#recheckedMs >= recheckMs) {
      this.#recheckedMs = nowMs
      const [oldest] = this.#leaked
      if (oldest !== undefined) this.#leaked.delete(oldest)
    }
    for (const [text, { isEmpty, storedMs }] of this.#wants) {
      // Bitswap never brings an empty block, so that must not wait for a recheck.
      if (isEmpty || storedMs === undefined || nowMs - storedMs < leakedMs) continue
      this.#wants.delete(text)
      this.#leaked.add(text)
    }
  }

  #add(text: string, nowMs: number): void {
    const cid = tryCid(text)
    if (cid === undefined) return
    this.#wants.set(text, {
      cid,
      isEmpty: isEmptyBlock(cid),
      firstSeenMs: nowMs,
      advancedMs: nowMs,
      retryAtMs: new Map(),
      senders: new Map()
    })
  }
}

/** A want also leaves the list if its pin gives up. That is assumed of one that has been overdue for long, and that no member is sending. */
function hasComeByBitswap({ suppliedMs, senders, advancedMs }: Want, { nowMs, limitMs }: { nowMs: number; limitMs: number }): boolean {
  return suppliedMs === undefined && (senders.size > 0 || nowMs - advancedMs < 3 * limitMs)
}
