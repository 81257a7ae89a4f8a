/**
 * Gets blocks into Kubo sooner than `pin/add` would.
 *
 * **The fault.** `pin/add` asks for 32 blocks at a time, and learns of a block only from its parent. Between distant machines it therefore
 * spends its time on round trips: a tree of small files, a long chain, or a backlog of small pins leaves the link almost idle. The
 * prefetcher asks for many blocks at once, so that `pin/add` finds them in Kubo. It has three *ways*:
 *
 * | way | for | how |
 * |---|---|---|
 * | levels (`levels.ts`) | a slow fetch of small blocks | *rounds* of Bitswap, each for up to 200 blocks, breadth first |
 * | streams (`stream.ts`) | a chain, or large blocks from far away | a member sends a chain ahead of the requests; large blocks are read from it from the end of the DAG |
 * | backlog | many waiting pins | rounds for the roots of the pins that start next. Those whose roots do not come are postponed |
 *
 * **States of a fetch.** The progress reports of `pin/add` are samples of its pace.
 *
 * | state | meaning |
 * |---|---|
 * | watched | it has never been slow, and costs only the samples |
 * | open | it has been slow, and has a `SlowFetch`. No way runs, because none suits it, or it waits for its turn, for space or for the rate limit |
 * | served | one way runs (`running`). When that ends, `#serve` chooses again |
 * | failed | its levels have failed (`hasFailed`). It is open again at `retryAtMs`, if it is still slow |
 *
 * **Invariants.**
 *
 * - It pins nothing, and `pin/add` runs as it would without it. So a failure here only costs time, and is logged at level `debug`.
 * - Levels and streams end with their fetch. No way asks for a denied block.
 * - The checks of free space see only the progress of `pin/add`. So levels stay within `leadBlocksMax` of it, large streamed blocks are
 *   added to it, and nothing is prefetched without `spareBytesMin`.
 * - At most `roundsMax` rounds run at a time, each for at most `roundMs` or half of `pin_timeout`, because the blocks that `pin/add`
 *   wants may wait behind them.
 *
 * **An example.** A folder of 10,000 small files is pinned from 80 ms away. After a second, `pin/add` has 50 blocks, so the fetch is slow,
 * and is opened. Its blocks are small, so levels begin: they read the folder's blocks from Kubo, and ask for 200 files in each round.
 * `pin/add` now finds those files locally and becomes fast, but the levels go on, or it would be slow again. If they get 2,500 blocks ahead
 * they pause, until a report shows a smaller lead. When `pin/add` returns, the fetch is disposed, which aborts any round that is left.
 */

import { blockCid, rawCid } from '../../../src/blocks/cids.ts'
import { messageOf } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, AbortScope, type Tasks } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { Semaphore } from '../../../src/runtime/semaphore.ts'
import { versionsOf } from '../../../src/text/codec.ts'
import type { Cid, FetchProgress } from '../../../src/types.ts'
import type { BlockBatches } from '../../kubo/block-batches.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import { isFetchable, Levels, type LevelsParts, mayHaveLinks, readLinksOf, roundBlocksMax, roundsMax } from './levels.ts'
import { gapBlocks, largeBlockBytes, type MemberBlocks, type StreamOptions, stream } from './stream.ts'

/** Where blocks come from. */
export interface PrefetchSources {
  readonly kubo: Pick<BlockBatches, 'read' | 'fetch' | 'sizeOf' | 'sizes'>
  readonly localBlocks: Pick<LocalBlocks, 'sizeOf'>
  /** Absent in a follower, which has no members, and does not trust its publishers. */
  readonly members?: () => MemberBlocks
  readonly isDenied: (cid: Cid) => boolean
  /** A `pin/add` fails after this time without a block, so a round must end sooner. */
  readonly pinTimeoutMs: number
  /** The size that a pin should have at most. Its prefetch ends there, and `pin/add` finds out how large it is. Absent: no limit. */
  readonly bytesMax?: (pin: Cid) => number
  /** Prefetching pauses while the pins that it serves are faster than this. 0 or absent: no limit. */
  readonly bytesPerSecond?: number
}

export interface PrefetcherParts extends PrefetchSources {
  /** Free bytes in Kubo beyond those that running pins will take. 0 if that is unknown. */
  readonly spareBytes: () => number
  /** Up to `count` of the pins that start next, each only once. None if fewer than `least` are new. */
  readonly upcoming: (options: { readonly least: number; readonly count: number }) => readonly Cid[]
  /** Lets other pins start before this one. */
  readonly postpone: (pin: Cid) => void
  /** Whether a running pin waits in vain for its root. Then the backlog may have more of that kind. */
  readonly isRootLate: () => boolean
  /** Whether the blocks below the root of such a pin are still wanted. Not if it is direct, or was removed or cancelled meanwhile. */
  readonly isWanted: (pin: Cid) => boolean
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Clock
  readonly log: Log
}

/** One `pin/add`, as far as prefetching knows it. */
export interface Fetch extends Disposable {
  /** Takes each report of `pin/add`. @returns the progress with the blocks that were streamed, and that `pin/add` has not counted yet */
  onProgress(progress: FetchProgress): FetchProgress
}

/** Kubo reports twice a second. An earlier report is the last one of a quick pin. */
const sampleMs = 400
/** A fetch is left alone if it is faster than either. */
const fastBlocksPerSecond = 400
const fastBytesPerSecond = 16 << 20
/** A fast fetch has slow moments too. So this many samples in a row must be slow, unless it has only so few blocks in all. */
const slowSamplesMin = 3
const crawlingBlocks = 64
/** A pin with fewer blocks so far is small, or has no source. */
const blocksMin = 4
/** Blocks that Bitswap may be ahead of `pin/add`, whose progress is what the checks of free space see. */
const leadBlocksMax = 2_500
/** Free space that prefetching leaves, for the blocks of that lead and of the backlog. */
const spareBytesMin = 1 << 30
/** After this many narrow levels a DAG is a chain. Bitswap alone gives up after the second number, because it gains nothing there. */
const chainLevels = 8
const narrowLevelsMax = 32
/** Pins that are served at a time by each way. A stream takes up to five of the calls that this peer also has for backups. */
const levelsMax = 4
const streamsMax = 2
/** A fetch with more open blocks keeps its turn while it pauses, so that only a few have long lists in memory. */
const pausedBlocksMax = 2_000
/** The time limit of a round. The blocks of `pin/add` may wait behind it, so it is well below the time after which a fetch has stalled. */
export const roundMs = 4_000
const lateRound = new Error('the blocks are late')
/** Fewer waiting pins are no backlog. */
export const backlogMin = 32
/** A round of roots ends if some have come, and then none for this time. */
const rootsPauseMs = 300
/** As many rounds as the queue names in advance. */
const uncheckedRoundsMax = 10
/** Below the roots of a backlog, only blocks with few links are followed, to this depth and up to this many blocks in each level. */
const smallLinksMax = 16
const smallDepthMax = 3
const smallBlocksMax = 2 * roundBlocksMax
/** What a block of unknown size counts for in the budget: Kubo's default chunk. */
const assumedBlockBytes = 256 << 10
/** A way that has failed is tried again after this time, and then each time that the age of the prefetch has doubled. */
const retryMs = 5_000
/** After an error the backlog is left alone for this time. Kubo may allow only some commands. */
const pauseMs = 60_000

/** The bytes that a prefetch may still get. Only rounds that are under way exceed it. */
interface Allowance {
  bytes: number
}

interface RoundOptions extends Abortable {
  readonly nameOf: (cid: Cid) => Cid
  readonly allowance: Allowance
  /** Runs beside the round, and may end it. Must not reject. */
  readonly watch?: ((round: AbortScope) => Promise<void>) | undefined
}

/** What is known of a fetch that has been slow. */
interface SlowFetch {
  readonly pin: Cid
  readonly size: () => number | null | undefined
  readonly limit: AbortScope
  readonly levels: Levels
  readonly allowance: Allowance
  progress: FetchProgress
  hasLargeBlocks: boolean
  /** `fast`: its latest sample was. `slow`: it needs help. */
  pace: 'fast' | 'unsure' | 'slow'
  /** The way that runs now. */
  running: { readonly way: 'levels' | 'streams'; readonly limit: AbortScope } | undefined
  hasFailed: boolean
  /** When it was first slow, and when the next retry is due, on the monotonic clock. */
  readonly openedMs: number
  retryAtMs: number
  /** The shapes that were tried since the last retry. */
  readonly streamed: Set<StreamOptions['shape']>
  /** Blocks that were streamed from the far end of the DAG, and the progress with them at the latest of these. */
  bulk: { nodes: number; bytes: number }
  total: { nodes: number; bytes: number }
}

/** What a fetch has gained in the `seconds` before `atMs`. */
interface Sample {
  readonly pace: SlowFetch['pace']
  readonly nodes: number
  readonly bytes: number
  readonly seconds: number
  readonly atMs: number
}

export class Prefetcher {
  readonly #parts: PrefetcherParts
  /** The fetches whose turn it is. */
  readonly #turns = { levels: new Set<SlowFetch>(), streams: new Set<SlowFetch>() }
  readonly #rounds = new Semaphore(roundsMax)
  readonly #backlogs = new Set<AbortScope>()
  /** The latest rounds of the backlog that may have missing roots: only samples were looked up, or their time ran out. */
  #unchecked: (readonly Cid[])[] = []
  /** On the monotonic clock. */
  #throttledUntilMs = 0
  #backlogPausedUntilMs = 0

  constructor(parts: PrefetcherParts) {
    this.#parts = parts
  }

  /**
   * Watches a recursive `pin/add`, and prefetches beside it while it is slow, until the result is disposed or `signal` aborts.
   * @param options.size of the content, once it is known
   */
  beside(pin: Cid, { size, signal }: Pick<SlowFetch, 'size'> & Abortable): Fetch {
    const { clock } = this.#parts
    let sample = { nodes: 0, bytes: 0, atMs: clock.monotonicMs() }
    let slowSamples = 0
    let slow: SlowFetch | undefined
    return {
      onProgress: progress => {
        const atMs = clock.monotonicMs()
        const seconds = (atMs - sample.atMs) / 1_000
        if (slow) slow.progress = progress
        if (atMs - sample.atMs >= sampleMs && progress.nodes >= blocksMin) {
          const [nodes, bytes] = [progress.nodes - sample.nodes, (progress.bytes ?? 0) - sample.bytes]
          sample = { nodes: progress.nodes, bytes: progress.bytes ?? 0, atMs }
          const isSlow = nodes / seconds < fastBlocksPerSecond && bytes / seconds < fastBytesPerSecond
          slowSamples = isSlow ? slowSamples + 1 : 0
          const pace = !isSlow ? 'fast' : progress.nodes < crawlingBlocks || slowSamples >= slowSamplesMin ? 'slow' : 'unsure'
          // Once prefetching has made a fetch fast, it has to go on.
          if (pace === 'slow') slow ??= this.#open(pin, progress, size, signal)
          if (slow) this.#adapt(slow, { pace, nodes, bytes, seconds, atMs })
        }
        return slow ? withStreamed(slow) : progress
      },
      [Symbol.dispose]: () => {
        if (slow === undefined) return
        slow.limit.abort(new Error('the fetch has ended'))
        slow.limit[Symbol.dispose]()
        this.#turns.levels.delete(slow)
      }
    }
  }

  /** Adapts the prefetching to what `pin/add` has fetched since the last sample. */
  #adapt(slow: SlowFetch, { pace, nodes, bytes, seconds, atMs }: Sample): void {
    slow.pace = pace
    slow.hasLargeBlocks = bytes / nodes >= largeBlockBytes
    // The top of a large file has small blocks, so levels may have begun. Their rounds would keep the stream waiting for seconds.
    if (slow.hasLargeBlocks && slow.running?.way === 'levels') slow.running.limit.abort(new Error('the blocks are large'))
    this.#charge(slow.progress.bytes === null ? nodes * assumedBlockBytes : bytes, seconds * 1_000)
    if (pace === 'slow' && nodes > 0) retryIfDue(slow, atMs)
    this.#serve(slow)
  }

  /** Prefetches the pins that start next, if there are many. Call it a few times a second while pins run. */
  lookAhead(): void {
    const { clock } = this.#parts
    while (this.#backlogs.size < roundsMax && clock.monotonicMs() >= this.#backlogPausedUntilMs && this.#mayFetch()) {
      const pins = this.#nextRound()
      if (pins.length === 0) return
      this.#parts.tasks.run('prefetch of a backlog', stop => this.#serveBacklog(pins, stop))
    }
  }

  /** Ends the prefetches of the backlog. The others end with their fetches. */
  interrupt(): void {
    this.#unchecked = []
    for (const limit of this.#backlogs) limit.abort(new Error('the tracker is suspended'))
  }

  #nextRound(): readonly Cid[] {
    const { upcoming, isRootLate, isWanted } = this.#parts
    while (this.#unchecked.length > 0 && isRootLate()) {
      const pins = this.#unchecked.shift()?.filter(isWanted) ?? []
      if (pins.length > 0) return pins
    }
    return upcoming({ least: isRootLate() ? 1 : backlogMin, count: roundBlocksMax })
  }

  #checkLater(pins: readonly Cid[]): void {
    this.#unchecked = [...this.#unchecked, pins].slice(-uncheckedRoundsMax)
  }

  #open(pin: Cid, progress: FetchProgress, size: SlowFetch['size'], signal: AbortSignal | undefined): SlowFetch {
    const allowance = this.#allowanceOf([pin])
    // As `pin/add` names them, so that Bitswap gets each block once. Below a root in version 0, links usually have that version too.
    const nameOf = (cid: Cid) => (pin.startsWith('Qm') ? (versionsOf(cid).at(-1) ?? cid) : cid)
    const fetch: LevelsParts['fetch'] = (cids, { signal }) => this.#fetch(cids, { nameOf, allowance, signal })
    const levels = new Levels({ kubo: this.#parts.kubo, isDenied: this.#parts.isDenied, fetch }, pin)
    const openedMs = this.#parts.clock.monotonicMs()
    return {
      openedMs,
      retryAtMs: openedMs + retryMs,
      pin,
      size,
      progress,
      allowance,
      levels,
      limit: new AbortScope([signal]),
      streamed: new Set(),
      pace: 'slow',
      hasLargeBlocks: false,
      running: undefined,
      hasFailed: false,
      bulk: { nodes: 0, bytes: 0 },
      total: { nodes: 0, bytes: 0 }
    }
  }

  /** Starts the way that suits the fetch now, unless one runs. If none may start, the next report of `pin/add` tries again. */
  #serve(fetch: SlowFetch): void {
    const { pin, levels, limit, hasLargeBlocks } = fetch
    if (fetch.running || fetch.hasFailed || limit.signal.aborted || !this.#mayFetch()) return
    if (hasLargeBlocks && (fetch.pace !== 'slow' || isAllRequested(fetch))) return
    const shape = hasLargeBlocks ? 'bulk' : levels.narrowLevels >= chainLevels && !levels.isDone ? 'chain' : null
    const members = shape !== null && !fetch.streamed.has(shape) ? this.#parts.members?.() : undefined
    const way = members ? 'streams' : 'levels'
    const turns = this.#turns[way]
    if ((!turns.has(fetch) && turns.size >= (members ? streamsMax : levelsMax)) || (!members && !this.#suitsLevels(fetch))) return
    const run = new AbortScope([limit.signal])
    fetch.running = { way, limit: run }
    turns.add(fetch)
    this.#parts.tasks.run('prefetch', async () => {
      try {
        if (members && shape) await this.#stream(fetch, members, shape)
        else await levels.run({ mayGoOn: () => this.#suitsLevels(fetch), known: () => fetch.progress.nodes, signal: run.signal })
      } catch (error) {
        fetch.hasFailed = way === 'levels' && !run.signal.aborted
        if (!run.signal.aborted) this.#parts.log.debug({ cid: pin, way, reason: messageOf(error) }, 'prefetch failed')
      } finally {
        run[Symbol.dispose]()
        fetch.running = undefined
        if (members || levels.listed <= pausedBlocksMax) turns.delete(fetch)
      }
      this.#serve(fetch)
    })
  }

  #suitsLevels({ levels, progress, pace, allowance, hasLargeBlocks, streamed }: SlowFetch): boolean {
    const narrowMax = this.#parts.members && !streamed.has('chain') ? chainLevels : narrowLevelsMax
    const lead = levels.taken - progress.nodes
    // A fast `pin/add` that is ahead passes blocks that are there. To follow it would only read them again.
    const isInReach = lead < leadBlocksMax && (lead >= 0 || pace !== 'fast')
    return !levels.isDone && !hasLargeBlocks && levels.narrowLevels < narrowMax && isInReach && allowance.bytes > 0 && this.#mayFetch()
  }

  async #stream(fetch: SlowFetch, members: MemberBlocks, shape: StreamOptions['shape']): Promise<void> {
    const { kubo, localBlocks, clock, log } = this.#parts
    const { pin, levels, limit, bulk } = fetch
    const { signal } = limit
    fetch.streamed.add(shape)
    let blocks = 0
    const onBlock = async (bytes: number) => {
      if (blocks++ === 0) log.debug({ cid: pin, shape }, 'blocks are streamed from members')
      if (shape === 'bulk') {
        bulk.nodes++
        bulk.bytes += bytes
        // `pin/add` counts these blocks again once it has met the stream, and then no more come.
        fetch.total = { nodes: fetch.progress.nodes + bulk.nodes, bytes: (fetch.progress.bytes ?? 0) + bulk.bytes }
      }
      this.#charge(bytes, 0)
      const waitMs = this.#throttledUntilMs - clock.monotonicMs()
      if (waitMs > sampleMs) await clock.sleep(waitMs, { signal })
    }
    // Bitswap may have gathered speed while the stream was prepared. If it slows down again, there is another try.
    const isNeedless = () => shape === 'bulk' && blocks === 0 && fetch.pace === 'fast'
    const mayGoOn = () => !isNeedless() && this.#hasSpace() && fetch.total.bytes < (fetch.size() ?? Number.POSITIVE_INFINITY)
    await stream(shape === 'bulk' ? [pin] : levels.open, { members, kubo, localBlocks, pin, shape, onBlock, mayGoOn, clock, signal })
    if (isNeedless()) fetch.streamed.delete(shape)
  }

  async #serveBacklog(pins: readonly Cid[], stop: AbortSignal): Promise<void> {
    const { kubo, localBlocks, isWanted, isRootLate, clock, log } = this.#parts
    using limit = new AbortScope([stop])
    const { signal } = limit
    this.#backlogs.add(limit)
    try {
      const allowance = this.#allowanceOf(pins)
      const isAllowed = (cid: Cid) => isFetchable(cid, this.#parts)
      let level = pins.map(pin => ({ cid: blockCid(pin), pin })).filter(({ cid }) => isAllowed(cid))
      // Two samples tell content that is there already, which must not pay for a prefetch.
      const samples = [level.at(-1), level.at(level.length >> 1)].filter(block => block !== undefined)
      if (!isRootLate() && !(await Promise.all(samples.map(({ cid }) => localBlocks.sizeOf(cid, { signal })))).includes(null)) {
        this.#checkLater(pins)
        return
      }
      for (let depth = 1; level.length > 0; depth++) {
        for await (const round of batches(level, roundBlocksMax)) {
          if (allowance.bytes <= 0 || !this.#hasSpace() || signal.aborted) return
          const cids = round.flatMap(({ cid, pin }) => (depth === 1 || isWanted(pin) ? cid : []))
          this.#charge(cids.length * assumedBlockBytes, 0)
          const watch = depth === 1 ? (limit: AbortScope) => this.#postponeMissing(round, limit) : undefined
          // As raw, so that one block that Kubo cannot decode does not end it for all.
          if (cids.length > 0) await this.#fetch(cids, { nameOf: rawCid, allowance, watch, signal })
        }
        if (depth === smallDepthMax || signal.aborted) return
        const parents = new Map(level.filter(({ cid, pin }) => mayHaveLinks(cid) && isWanted(pin)).map(({ cid, pin }) => [cid, pin]))
        level = []
        for await (const { cid, links } of readLinksOf(kubo, [...parents.keys()], { signal })) {
          const pin = parents.get(cid)
          if (pin && links.length <= smallLinksMax) level.push(...links.filter(isAllowed).map(cid => ({ cid, pin })))
        }
        level = level.slice(0, smallBlocksMax)
      }
    } catch (error) {
      if (signal.aborted) return
      this.#backlogPausedUntilMs = clock.monotonicMs() + pauseMs
      log.debug({ reason: messageOf(error) }, 'prefetch of a backlog failed')
    } finally {
      this.#backlogs.delete(limit)
    }
  }

  /** Finds the roots that do not come with the others, postpones their pins, and ends the round, which would wait for them to its limit. */
  async #postponeMissing(roots: readonly { readonly cid: Cid; readonly pin: Cid }[], round: AbortScope): Promise<void> {
    const { kubo, isRootLate, postpone, clock, log } = this.#parts
    const missing = new Set(roots.map(({ cid }) => cid))
    const missingPins = () => roots.filter(({ cid }) => missing.has(cid)).map(({ pin }) => pin)
    let isLookedUp = false
    try {
      for (let hasPaused = false; !hasPaused;) {
        await clock.sleep(rootsPauseMs, round)
        // The lookups cost a tenth as much as the pins, which a round that is merely slow must not pay.
        if (!isRootLate()) continue
        const before = missing.size
        for await (const { cid } of kubo.sizes([...missing], round)) missing.delete(cid)
        isLookedUp = true
        hasPaused = missing.size === before && missing.size < roots.length
      }
      for (const pin of missingPins()) postpone(pin)
      round.abort(new Error('the other roots are not at hand'))
    } catch (error) {
      if (!round.signal.aborted) log.debug({ reason: messageOf(error) }, 'lookup of prefetched roots failed')
      if (round.signal.reason !== lateRound) return
      // If roots were still coming, the rest gets another round.
      if (missing.size < roots.length) this.#checkLater(missingPins())
      else if (isLookedUp) for (const pin of missingPins()) postpone(pin)
    }
  }

  /** One round of Bitswap. The rounds of all prefetches take turns. @returns as {@link LevelsParts.fetch} */
  async #fetch(cids: readonly Cid[], { nameOf, allowance, watch, signal }: RoundOptions): Promise<boolean> {
    const { kubo, pinTimeoutMs, clock } = this.#parts
    using _turn = await this.#rounds.acquire()
    using limit = new AbortScope([signal])
    using _timer = clock.every(Math.min(roundMs, pinTimeoutMs / 2), () => limit.abort(lateRound))
    const watched = watch?.(limit)
    try {
      limit.signal.throwIfAborted()
      await kubo.fetch(cids.map(nameOf), { purpose: 'fetch', signal: limit.signal })
      const bytes = Number.isFinite(allowance.bytes) ? await kubo.sizeOf(cids, limit) : 0
      allowance.bytes -= bytes
      return true
    } catch (error) {
      if (!limit.signal.aborted) throw error
      allowance.bytes -= cids.length * assumedBlockBytes
      return false
    } finally {
      limit.abort(new Error('the round has ended'))
      await watched
    }
  }

  #allowanceOf(pins: readonly Cid[]): Allowance {
    const { bytesMax = () => Number.POSITIVE_INFINITY } = this.#parts
    return { bytes: pins.reduce((sum, pin) => sum + bytesMax(pin), 0) }
  }

  /** @param forMs the time that the bytes have taken already */
  #charge(bytes: number, forMs: number): void {
    const { bytesPerSecond = 0, clock } = this.#parts
    if (bytesPerSecond === 0) return
    const nowMs = clock.monotonicMs()
    const untilMs = Math.max(this.#throttledUntilMs, nowMs - forMs) + (1_000 * bytes) / bytesPerSecond
    // `pin/add` also reports blocks that were there, which must not pause all prefetches for hours.
    this.#throttledUntilMs = forMs > 0 ? Math.min(untilMs, Math.max(this.#throttledUntilMs, nowMs + pauseMs)) : untilMs
  }

  #mayFetch(): boolean {
    return this.#parts.clock.monotonicMs() >= this.#throttledUntilMs && this.#hasSpace()
  }

  #hasSpace(): boolean {
    return this.#parts.spareBytes() >= spareBytesMin
  }
}

/** Otherwise one late block, or a member that was away for a moment, would leave hours of a fetch to `pin/add` alone. */
function retryIfDue(fetch: SlowFetch, nowMs: number): void {
  if (fetch.running || nowMs < fetch.retryAtMs) return
  fetch.retryAtMs = 2 * nowMs - fetch.openedMs
  fetch.hasFailed = false
  fetch.streamed.clear()
  fetch.levels.resume()
}

function withStreamed({ progress, total, size }: SlowFetch): FetchProgress {
  if (total.nodes <= progress.nodes || progress.bytes === null) return progress
  return { nodes: total.nodes, bytes: Math.max(progress.bytes, Math.min(total.bytes, size() ?? total.bytes)) }
}

/** Whether so few large blocks are left that `pin/add` has already asked for them. A stream would send each a second time. */
function isAllRequested({ size, progress: { nodes, bytes } }: SlowFetch): boolean {
  const totalBytes = size()
  return totalBytes != null && bytes !== null && totalBytes - bytes <= (gapBlocks * bytes) / nodes
}
