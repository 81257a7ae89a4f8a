/**
 * Gets blocks into Kubo sooner than `pin/add` would: beside a slow fetch, and ahead of a backlog of pins. It pins nothing and decides
 * nothing. `pin/add` runs as without it, so whatever fails here only costs time.
 */
import { blockCid } from '../../../src/content/blocks/cids.ts'
import { messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, Limit, type Tasks } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Cid, FetchProgress } from '../../../src/types.ts'
import type { BlockBatches } from '../../kubo/block-batches.ts'
import type { KuboPin } from '../../kubo/kubo-pin.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import { isFetchable, Levels, type LevelsParts, linksIn, mayHaveLinks, roundBlocksMax, roundsMax } from './levels.ts'
import { type MemberBlocks, type StreamOptions, stream } from './stream.ts'

/** Where blocks come from. */
export interface PrefetchSources {
  readonly kubo: Pick<BlockBatches, 'read' | 'fetch'>
  readonly localBlocks: Pick<LocalBlocks, 'has'>
  /** Absent in a follower, which has no members, and does not trust its publishers. */
  readonly members?: () => MemberBlocks
  readonly isDenied?: (cid: Cid) => boolean
  /** Prefetching pauses while the pins that it serves are faster than this. 0 or absent: no limit. */
  readonly bytesPerSecond?: number
}

export interface PrefetcherParts extends PrefetchSources {
  /** Free bytes in Kubo beyond those that running pins will take. 0 if that is unknown. */
  readonly spareBytes: () => number
  /** Up to `count` of the pins that start next, each only once. None if fewer than `least` are new. */
  readonly upcoming: (options: { readonly least: number; readonly count: number }) => readonly KuboPin[]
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
const fastBytesPerSecond = 32 << 20
/** A fast fetch has slow moments too. So this many samples in a row must be slow, unless it has only so few blocks in all. */
const slowSamplesMin = 3
const crawlingBlocks = 64
/** With larger blocks, Bitswap is limited by the bytes that a node has under way, so asking for more at once gains nothing. */
const largeBlockBytes = 64 << 10
/** A pin with fewer blocks so far is small, or has no source. */
const blocksMin = 4
/** Blocks that Bitswap may be ahead of `pin/add`, whose progress is what quotas and the checks of free space see. */
const leadBlocksMax = 2_500
/** Free space that prefetching leaves, for the blocks of that lead and of the backlog. */
const spareBytesMin = 1 << 30
/** After this many narrow levels a DAG is a chain. Bitswap alone gives up after the second number, because it gains nothing there. */
const chainLevels = 8
const narrowLevelsMax = 32
/** Pins that are served at a time by each way. A stream takes up to five of the calls that this peer also has for backups. */
const levelsMax = 4
const streamsMax = 2
/** The time limit of a round. The blocks of `pin/add` may wait behind it, so it is well below the time after which a fetch has stalled. */
export const roundMs = 4_000
/** Fewer waiting pins are no backlog. */
export const backlogMin = 32
/** Below the roots of a backlog, only blocks with few links are followed, to this depth and up to this many blocks in each level. */
const smallLinksMax = 16
const smallDepthMax = 3
const smallBlocksMax = 2 * roundBlocksMax
/** What a block of unknown size counts for in the budget: Kubo's default chunk. */
const assumedBlockBytes = 256 << 10
/** After an error the backlog is left alone for this time. Kubo may allow only some commands. */
const pauseMs = 60_000

/** What is known of a fetch that has been slow. */
interface SlowFetch {
  readonly pin: Cid
  readonly size: () => number | null | undefined
  readonly limit: Limit
  readonly levels: Levels
  progress: FetchProgress
  hasLargeBlocks: boolean
  isBusy: boolean
  hasFailed: boolean
  /** Each shape is tried once. */
  readonly streamed: Set<StreamOptions['shape']>
  /** Blocks that were streamed from the far end of the DAG, and the progress with them at the latest of these. */
  bulk: { nodes: number; bytes: number }
  total: { nodes: number; bytes: number }
}

export class Prefetcher {
  readonly #parts: PrefetcherParts
  readonly #levelsParts: LevelsParts
  readonly #running = { levels: 0, streams: 0, rounds: 0 }
  readonly #backlogs = new Set<Limit>()
  /** Rounds that wait for their turn. */
  readonly #waiting: (() => void)[] = []
  /** On the monotonic clock. */
  #throttledUntilMs = 0
  #backlogPausedUntilMs = 0

  constructor(parts: PrefetcherParts) {
    const { kubo, isDenied = () => false } = parts
    this.#parts = parts
    this.#levelsParts = { kubo, isDenied, fetch: (cids, options) => this.#fetch(cids, options) }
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
          const isCrawling = isSlow && progress.nodes < crawlingBlocks
          // Once prefetching has made a fetch fast, it has to go on.
          if (isCrawling || slowSamples >= slowSamplesMin) slow ??= this.#open(pin, progress, size, signal)
          if (slow) {
            slow.hasLargeBlocks = bytes / nodes >= largeBlockBytes
            this.#charge(progress.bytes === null ? nodes * assumedBlockBytes : bytes, seconds * 1_000)
            this.#serve(slow)
          }
        }
        return slow ? withStreamed(slow) : progress
      },
      [Symbol.dispose]() {
        slow?.limit.abort(new Error('the fetch has ended'))
        slow?.limit[Symbol.dispose]()
      }
    }
  }

  /** Prefetches the pins that start next, if there are many. Call it a few times a second while pins run. */
  lookAhead(): void {
    const { upcoming, clock } = this.#parts
    while (this.#backlogs.size < roundsMax && clock.monotonicMs() >= Math.max(this.#backlogPausedUntilMs, this.#throttledUntilMs)) {
      const pins = upcoming({ least: backlogMin, count: roundBlocksMax })
      if (pins.length === 0) return
      this.#parts.tasks.run('prefetch of a backlog', stop => this.#serveBacklog(pins, stop))
    }
  }

  /** Ends the prefetches of the backlog. The others end with their fetches. */
  interrupt(): void {
    for (const limit of this.#backlogs) limit.abort(new Error('the tracker is suspended'))
  }

  #open(pin: Cid, progress: FetchProgress, size: SlowFetch['size'], signal: AbortSignal | undefined): SlowFetch {
    return {
      ...{ pin, size, progress, limit: new Limit([signal]), levels: new Levels(this.#levelsParts, pin), streamed: new Set() },
      ...{ hasLargeBlocks: false, isBusy: false, hasFailed: false, bulk: { nodes: 0, bytes: 0 }, total: { nodes: 0, bytes: 0 } }
    }
  }

  /** Starts the way that suits the fetch now, unless one runs. If none may start, the next report of `pin/add` tries again. */
  #serve(fetch: SlowFetch): void {
    const { pin, levels, limit, hasLargeBlocks } = fetch
    if (fetch.isBusy || fetch.hasFailed || limit.signal.aborted || !this.#mayFetch()) return
    const shape = hasLargeBlocks ? 'bulk' : levels.narrowLevels >= chainLevels && !levels.isDone ? 'chain' : null
    const members = shape !== null && !fetch.streamed.has(shape) ? this.#parts.members?.() : undefined
    const way = members ? 'streams' : 'levels'
    if (members ? this.#running.streams >= streamsMax : this.#running.levels >= levelsMax || !this.#suitsLevels(fetch)) return
    fetch.isBusy = true
    this.#running[way]++
    this.#parts.tasks.run('prefetch', async () => {
      try {
        if (members && shape) await this.#stream(fetch, members, shape)
        else await levels.run({ mayGoOn: () => this.#suitsLevels(fetch), known: () => fetch.progress.nodes, signal: limit.signal })
      } catch (error) {
        fetch.hasFailed = way === 'levels'
        if (!limit.signal.aborted) this.#parts.log.debug({ cid: pin, way, reason: messageOf(error) }, 'prefetch failed')
      } finally {
        fetch.isBusy = false
        this.#running[way]--
      }
      this.#serve(fetch)
    })
  }

  #suitsLevels({ levels, progress, hasLargeBlocks, streamed }: SlowFetch): boolean {
    const narrowMax = this.#parts.members && !streamed.has('chain') ? chainLevels : narrowLevelsMax
    const isInReach = levels.taken - progress.nodes < leadBlocksMax
    return !levels.isDone && !hasLargeBlocks && levels.narrowLevels < narrowMax && isInReach && this.#mayFetch()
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
    const mayGoOn = () => this.#hasSpace() && fetch.total.bytes < (fetch.size() ?? Number.POSITIVE_INFINITY)
    await stream(shape === 'bulk' ? [pin] : levels.open, { members, kubo, localBlocks, pin, shape, onBlock, mayGoOn, clock, signal })
  }

  async #serveBacklog(pins: readonly KuboPin[], stop: AbortSignal): Promise<void> {
    const { kubo, localBlocks, clock, log } = this.#parts
    using limit = new Limit([stop])
    const { signal } = limit
    this.#backlogs.add(limit)
    try {
      const isWanted = (cid: Cid) => isFetchable(cid, this.#levelsParts)
      const direct = new Set(pins.filter(({ mode }) => mode === 'direct').map(({ cid }) => blockCid(cid)))
      let level = pins.map(({ cid }) => blockCid(cid)).filter(isWanted)
      // Two samples tell content that is there already, which must not pay for a prefetch.
      const samples = [level.at(-1), level.at(level.length >> 1)].filter(cid => cid !== undefined)
      if ((await Promise.all(samples.map(cid => localBlocks.has(cid, { signal })))).every(Boolean)) return
      for (let depth = 1; level.length > 0 && this.#hasSpace(); depth++) {
        this.#charge(level.length * assumedBlockBytes, 0)
        const parents: Cid[] = []
        for (let at = 0; at < level.length; at += roundBlocksMax) {
          const cids = level.slice(at, at + roundBlocksMax)
          await this.#fetch(cids, { signal })
          if (depth < smallDepthMax) parents.push(...cids.filter(cid => mayHaveLinks(cid) && !direct.has(cid)))
        }
        const children = new Set<Cid>()
        for await (const links of linksIn(kubo, parents, { signal }))
          if (links.length <= smallLinksMax) for (const link of links.filter(isWanted)) children.add(link)
        level = [...children].slice(0, smallBlocksMax)
      }
    } catch (error) {
      if (signal.aborted) return
      this.#backlogPausedUntilMs = clock.monotonicMs() + pauseMs
      log.debug({ reason: messageOf(error) }, 'prefetch of a backlog failed')
    } finally {
      this.#backlogs.delete(limit)
    }
  }

  /** One round of Bitswap. The rounds of all prefetches take turns. @returns whether all blocks have come in time */
  async #fetch(cids: readonly Cid[], { signal }: Abortable): Promise<boolean> {
    const { kubo, clock } = this.#parts
    if (this.#running.rounds < roundsMax) this.#running.rounds++
    else await new Promise<void>(resolve => this.#waiting.push(resolve))
    using limit = new Limit([signal])
    using _timer = clock.every(roundMs, () => limit.abort(new Error('the blocks are late')))
    try {
      limit.signal.throwIfAborted()
      // A rule may have come while the round waited.
      const allowed = cids.filter(cid => !this.#levelsParts.isDenied(cid))
      await kubo.fetch(allowed, limit)
      return true
    } catch (error) {
      if (signal?.aborted || !limit.signal.aborted) throw error
      return false
    } finally {
      const next = this.#waiting.shift()
      if (next) next()
      else this.#running.rounds--
    }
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

function withStreamed({ progress, total, size }: SlowFetch): FetchProgress {
  if (total.nodes <= progress.nodes || progress.bytes === null) return progress
  return { nodes: total.nodes, bytes: Math.max(progress.bytes, Math.min(total.bytes, size() ?? total.bytes)) }
}
