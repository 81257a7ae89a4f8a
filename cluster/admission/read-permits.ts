/**
 * Keeps reads from filling the disk. Kubo stores what it fetches for a read, and no size is known in advance. So the free space is measured
 * while reads run that may fetch, and they are stopped at the reserve of the disk. From then on only what Kubo has is read.
 */
import type { ReadPermit } from '../../src/api/read-permits.ts'
import { type ClusterError, refused } from '../../src/errors.ts'
import { emptyCid } from '../../src/kubo/gateway.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { AbortScope, deadline, type Tasks, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { RateLimitedLine } from '../../src/runtime/rate-limited-line.ts'
import { Recent } from '../../src/runtime/recent.ts'
import { rootCidOf } from '../../src/text/ipfs-path.ts'
import type { Cid } from '../../src/types.ts'
import type { Blocks } from '../kubo/blocks.ts'
import { freeBytesAt, hasReached, type ReportedSpace, type Threshold } from '../reports/member-space.ts'
import type { Report } from '../reports/report.ts'
import type { FreeSpace, ReadRoom } from '../space/free-space.ts'
import type { Supplier } from '../tracker/overdue/supplier.ts'
import { hasMode, type Records } from '../tracker/records.ts'

export interface ReadPermitsParts {
  readonly space: Pick<FreeSpace, 'readRoom'>
  readonly reported: () => ReportedSpace & Pick<Report, 'scarcity'>
  readonly records: Pick<Records, 'get'>
  readonly blocks: Pick<Blocks, 'presenceOf'>
  readonly supplier: Pick<Supplier, 'serveRead'>
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
  readonly log: Log
}

interface WatchedRead {
  readonly key: string
  readonly mustStop: (room: ReadRoom) => boolean
  readonly stopped: AbortController
}

/** How long a read waits for this peer's store, and for each answer of Kubo. */
const askMs = 1_000
/** The interval of measurements is the time in which the fastest fetch would fill the disk, within these bounds. */
const pace = { bytesPerMs: 1_000_000, minMs: 20, maxMs: 1_000 } as const
/** What other programs may write to a full disk while a read runs, before that read is taken for the cause. */
const otherWritesBytes = 1 << 20
const unknownBytes = Number.POSITIVE_INFINITY
const copyKnownMs = 2_000
const stopKnownMs = 600_000
const rememberedMax = 10_000
/** Of a read with more paths, the further ones are only watched. */
const probedPathsMax = 16
/** Longer keys are cut, so that clients cannot fill the memory. */
const keyLengthMax = 512

export class ReadPermits {
  readonly #parts: ReadPermitsParts
  readonly #stops: RateLimitedLine
  readonly #copies = new Recent<Cid, { readonly isComplete: Promise<boolean>; readonly untilMs: number }>(rememberedMax)
  /** A stopped read has left its first block here, so that block no longer shows that Kubo has the content. */
  readonly #stoppedUntilMs = new Recent<string, number>(rememberedMax)
  readonly #watched = new Set<WatchedRead>()
  #isWatching = false
  #room: ReadRoom = { diskBytes: unknownBytes, onDiskBytes: unknownBytes, unpromisedBytes: unknownBytes, untilFullBytes: unknownBytes }
  #measuredMs = Number.NEGATIVE_INFINITY
  #measuring: Promise<ReadRoom> | undefined

  constructor(parts: ReadPermitsParts) {
    this.#parts = parts
    this.#stops = new RateLimitedLine(parts.log)
  }

  /** See `FailoverApi.hasCopies`. */
  async hasCopies(paths: readonly string[]): Promise<boolean> {
    for (const path of paths) {
      const root = rootCidOf(path)
      if (root === undefined || !(await this.#hasCopy(root))) return false
    }
    return paths.length > 0
  }

  /** Reads can pass several thresholds between two polls of the informer, so this goes by a recent measurement. */
  async hasReached(threshold: Threshold): Promise<boolean> {
    const { untilFullBytes } = await this.#recentRoom()
    const space = this.#parts.reported()
    if (space.scarcity !== undefined && hasReached(threshold, space)) return true
    return untilFullBytes <= freeBytesAt(threshold, space) - freeBytesAt('full', space)
  }

  /** See `ReadAdmission.admitRead`. */
  async admit(paths: readonly string[], { canBeOffline = false } = {}): Promise<ReadPermit | undefined> {
    if (await this.hasCopies(paths)) return undefined
    const key = paths.join(' ').slice(0, keyLengthMax)
    const start = await this.#recentRoom()
    if (start.unpromisedBytes > 0) return this.#watch(key, room => room.unpromisedBytes <= 0, { mustBeOffline: false })
    const isPresent = await this.#requireFirstBlocks(paths)
    if (isPresent && canBeOffline) return { mustBeOffline: true, signal: new AbortController().signal, [Symbol.dispose]() {} }
    if (this.#parts.clock.monotonicMs() < (this.#stoppedUntilMs.get(key) ?? Number.NEGATIVE_INFINITY) && !canBeOffline) throw noRoom()
    // Running pins go on fetching, so only a shrinking reserve on the disk is a sign that this read fetches.
    const floorBytes = Math.min(0, start.onDiskBytes - otherWritesBytes)
    return this.#watch(key, room => room.onDiskBytes < floorBytes, { mustBeOffline: canBeOffline })
  }

  #hasCopy(root: Cid): Promise<boolean> | boolean {
    if (root === emptyCid) return true
    const nowMs = this.#parts.clock.monotonicMs()
    const known = this.#copies.get(root)
    if (known !== undefined && nowMs < known.untilMs) return known.isComplete
    const isComplete = this.#readRecord(root)
    this.#copies.set(root, { isComplete, untilMs: nowMs + copyKnownMs })
    return isComplete
  }

  /** Kubo can be read while the disk of this peer hangs or fails. */
  async #readRecord(root: Cid): Promise<boolean> {
    using limit = new AbortScope([], { ms: askMs })
    const record = await unlessAborted(this.#parts.records.get(root), limit.signal).catch(() => undefined)
    return record !== undefined && hasMode(record, 'recursive') && !record.isDamaged
  }

  /** @returns whether Kubo is known to have the first block of each path @throws ClusterError `refused` if it lacks one */
  async #requireFirstBlocks(paths: readonly string[]): Promise<boolean> {
    const probed = paths.filter(path => rootCidOf(path) !== undefined).slice(0, probedPathsMax)
    const found = await Promise.all(probed.map(path => this.#parts.blocks.presenceOf(path, { signal: deadline(askMs) })))
    if (found.includes('absent')) throw noRoom()
    return paths.length > 0 && found.filter(presence => presence === 'present').length === paths.length
  }

  #watch(key: string, mustStop: WatchedRead['mustStop'], { mustBeOffline }: Pick<ReadPermit, 'mustBeOffline'>): ReadPermit {
    const read = { key, mustStop, stopped: new AbortController() }
    this.#watched.add(read)
    if (!this.#isWatching) this.#parts.tasks.run('watch the space that reads take', signal => this.#stopReadsWhenFull(signal))
    const served = this.#parts.supplier.serveRead()
    const release = (): void => {
      this.#watched.delete(read)
      served[Symbol.dispose]()
    }
    return { mustBeOffline, signal: read.stopped.signal, [Symbol.dispose]: release }
  }

  async #stopReadsWhenFull(signal: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    this.#isWatching = true
    try {
      while (this.#watched.size > 0) {
        await clock.sleep(this.#intervalMs, { signal })
        const room = await this.#measure()
        for (const read of this.#watched) if (read.mustStop(room)) this.#stop(read)
      }
    } finally {
      this.#isWatching = false
    }
  }

  #stop(read: WatchedRead): void {
    this.#watched.delete(read)
    this.#stoppedUntilMs.set(read.key, this.#parts.clock.monotonicMs() + stopKnownMs)
    const error = noRoom()
    this.#stops.warn({ reason: error.message }, 'a read was stopped')
    read.stopped.abort(error)
  }

  get #intervalMs(): number {
    return Math.min(pace.maxMs, Math.max(pace.minMs, this.#room.diskBytes / pace.bytesPerMs))
  }

  #recentRoom(): Promise<ReadRoom> | ReadRoom {
    return this.#parts.clock.monotonicMs() - this.#measuredMs < this.#intervalMs ? this.#room : this.#measure()
  }

  /** If Kubo does not answer in time, the last measurement stays. */
  #measure(): Promise<ReadRoom> {
    const { space, clock } = this.#parts
    const measure = async (): Promise<ReadRoom> => {
      this.#room = await space.readRoom({ signal: deadline(askMs) }).catch(() => this.#room)
      this.#measuredMs = clock.monotonicMs()
      this.#measuring = undefined
      return this.#room
    }
    this.#measuring ??= measure()
    return this.#measuring
  }
}

/** The public reads this at the gateway, so it names no figure and no member. */
function noRoom(): ClusterError {
  return refused(
    'the Kubo of this peer is full, and would have to fetch this content: read it at another peer, or have the operator free space with "flotilla ipfs gc"'
  )
}
