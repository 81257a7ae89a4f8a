/**
 * Gives the free space of Kubo to the running fetches, each byte once, and stops those that do not fit. The size that a root states is only
 * an upper bound of what a fetch needs, so Kubo is asked what it has before any is stopped.
 */
import { isFault } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { AbortScope } from '../../src/runtime/lifetime.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import { formatSize } from '../../src/text/size.ts'
import type { Cid } from '../../src/types.ts'
import { CopyError } from '../kubo/copy-errors.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { KuboPin } from '../kubo/kubo-pin.ts'
import type { Attempt } from './executor.ts'
import { Preempted } from './fetch-monitor.ts'
import { isRunning, missingBytesOf, stalledFetchMs } from './operation.ts'
import type { PartialCopies } from './partial-copies.ts'

export interface SpaceGuardParts {
  readonly kubo: Pick<Kubo, 'sizeOf' | 'missing' | 'differences' | 'diskSpace'>
  /** The free space of Kubo, some seconds old. `null` if it is unknown. */
  readonly space: () => KuboSpace | null
  /** Allocates a pin of `bytes` that does not fit here to another peer. @returns `false` if no other peer can take it */
  readonly onNoSpace: (cid: Cid, bytes: number) => Promise<boolean>
  readonly partial: Pick<PartialCopies, 'isWorthWaiting'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** `exhausted`: the rest is a reserve for Kubo's database and for a garbage collection. */
export type InodeSupply = 'ample' | 'unknown' | 'few' | 'exhausted'

/** The space that a Kubo has left for pins. */
export interface KuboSpace {
  /** Bytes left up to `Datastore.StorageMax`. Kubo itself may exceed that limit. */
  readonly limitBytes: number
  /** Free bytes on its disk. `null` if Kubo does not report them. */
  readonly diskBytes: number | null
  /** With fewer bytes left than this, Kubo counts as full: pins are still being fetched, and a full disk can damage a repository. */
  readonly reserveBytes: number
  /** Absent if Kubo's blocks need no inodes, or it does not report its file system. */
  readonly inodes?: InodeSupply
}

/** The free bytes of a disk as writers should see them. One whose inodes are at their reserve counts as being within that of its bytes. */
export function writableBytes(freeBytes: number, space: Pick<KuboSpace, 'reserveBytes' | 'inodes'> | null): number {
  return space?.inodes === 'exhausted' ? Math.min(freeBytes, Math.floor(space.reserveBytes / 2)) : freeBytes
}

/** What is known of the space that one attempt needs. */
interface Need {
  /** The bytes that it lacked at the last estimate. */
  estimate?: number | undefined
  /** The last estimate has found blocks missing. */
  lacksBlocks?: boolean
  /** Kubo has read all its blocks, so it fits on any disk. */
  isComplete?: boolean
  /** No other peer has taken it when it exceeded `StorageMax`, so it goes on. */
  isOverLimit?: boolean
  isRefused?: boolean
}

/** An attempt that does not fit into the limit, or on the disk. */
interface Misfit {
  readonly attempt: Attempt
  readonly isDiskFull: boolean
}

/** Until it reaches one of these, a pin is likely to be complete before it is worth checking. */
const checkedFrom = { ageMs: 2_000, bytes: 1 << 20 } as const
const estimateMs = 30_000

export class SpaceGuard {
  readonly #parts: SpaceGuardParts
  /** They get space in this order: that in which their sizes became known. */
  readonly #needs = new Map<Attempt, Need>()
  #isReviewing = false
  #estimating: Promise<void> | undefined

  constructor(parts: SpaceGuardParts) {
    this.#parts = parts
  }

  /** Bytes that running pins still have to fetch, as far as their size is known. A dead pin holds no space. */
  get missingBytes(): number {
    return this.#needs.keys().reduce((bytes, attempt) => bytes + this.#heldBy(attempt), 0)
  }

  /** Like {@link missingBytes}, without the fetches that are about to be stopped. */
  get promisedBytes(): number {
    const space = this.#parts.space()
    const stopped = space ? this.#misfits(space).filter(({ isDiskFull }) => isDiskFull) : []
    return stopped.reduce((bytes, { attempt }) => bytes - this.#heldBy(attempt), this.missingBytes)
  }

  /** Free bytes in Kubo beyond those that running pins will take. 0 if its space is unknown. */
  get spareBytes(): number {
    const space = this.#parts.space()
    return space ? Math.min(space.limitBytes, usableBytes(space)) - this.missingBytes : 0
  }

  /** Whether the rest of a running pin is known to fit, so that {@link promisedBytes} includes it. */
  hasPromised(cid: Cid): boolean {
    const space = this.#parts.space()
    const attempt = this.#needs.keys().find(({ operation }) => operation().cid === cid)
    return space !== null && attempt !== undefined && this.#heldBy(attempt) > 0 && this.#fitsOnDisk(attempt, space)
  }

  /** Counts an attempt until the result is disposed. */
  watch(attempt: Attempt): Disposable {
    this.#needs.set(attempt, {})
    return { [Symbol.dispose]: () => void this.#needs.delete(attempt) }
  }

  /** Takes the blocks that Kubo has out of {@link missingBytes}. Never rejects. */
  estimateAll(): Promise<void> {
    const holding = [...this.#needs.keys()].filter(attempt => this.#heldBy(attempt) > 0)
    this.#estimating ??= inParallel(holding, attempt => this.#estimate(attempt)).finally(() => (this.#estimating = undefined))
    return this.#estimating
  }

  /**
   * Checks before a pin starts that it fits on the disk. Otherwise each attempt would fill a full disk a little more.
   * @throws ClusterError `refused`
   */
  async requireSpace(attempt: Attempt, pin: KuboPin): Promise<void> {
    const known = this.#parts.space()
    const wasRefused = attempt.operation().errorCode === 'disk_full'
    if (!known || (!wasRefused && this.#fitsOnDisk(attempt, known))) return
    if (usableBytes(known) >= 0) await Promise.all([this.#estimate(attempt), this.estimateAll()])
    const space = await this.#refreshed(known)
    this.#moveToBack(attempt)
    if (this.#fitsOnDisk(attempt, space) || (await this.#isComplete(attempt, pin))) return
    await this.#refuse({ attempt, isDiskFull: true }, space)
    attempt.signal.throwIfAborted()
  }

  /** Call it a few times a second while pins run. */
  check(): void {
    const fetching = [...this.#needs.keys()].filter(attempt => this.#isChecked(attempt))
    const space = fetching.length === 0 ? null : this.#parts.space()
    for (const attempt of fetching) void this.#measure(attempt)
    if (!space) return
    for (const misfit of this.#misfits(space)) {
      // In the reserve, there is no time for an estimate.
      if (usableBytes(space) < 0) void this.#refuse(misfit, space)
      // An estimate may wait long for its blocks, so a fetch with little to lose pauses for it, in `requireSpace`.
      else if (misfit.isDiskFull && this.#isNew(misfit.attempt)) misfit.attempt.abort(new Preempted())
      else if (!this.#isReviewing) void this.#review(space)
    }
  }

  #isNew(attempt: Attempt): boolean {
    const { state, size } = attempt.operation()
    const isYoung = isRunning(state) && this.#parts.clock.monotonicMs() - state.startedMs < estimateMs
    return isYoung && Boolean(size) && this.#needs.get(attempt)?.estimate === undefined
  }

  #moveToBack(attempt: Attempt): void {
    const need = this.#needs.get(attempt)
    if (need && this.#needs.delete(attempt)) this.#needs.set(attempt, need)
  }

  async #review(known: KuboSpace): Promise<void> {
    this.#isReviewing = true
    const stalled = this.#misfits(known).filter(({ attempt }) => this.#heldBy(attempt) === 0)
    await Promise.all([this.estimateAll(), inParallel(stalled, ({ attempt }) => this.#estimate(attempt))])
    const space = await this.#refreshed(this.#parts.space() ?? known)
    // A fetch whose size has come meanwhile waits for the next review.
    const isEstimated = ({ attempt }: Misfit) => !this.#bytesOf(attempt) || this.#needs.get(attempt)?.estimate !== undefined
    for (const misfit of this.#misfits(space).filter(isEstimated)) void this.#refuse(misfit, space)
    this.#isReviewing = false
  }

  #misfits(space: KuboSpace): readonly Misfit[] {
    const misfits: Misfit[] = []
    let promised = 0
    for (const [attempt, { isComplete, isRefused, isOverLimit }] of this.#needs) {
      if (isComplete || isRefused) continue
      const bytes = this.#bytesOf(attempt)
      const isDiskFull = usableBytes(space) - promised < (bytes ?? 0)
      const exceedsLimit = !isOverLimit && Math.max(0, space.limitBytes - promised) < (bytes ?? 1)
      if ((isDiskFull || exceedsLimit) && this.#isChecked(attempt)) misfits.push({ attempt, isDiskFull })
      else if (!isDiskFull) promised += this.#heldBy(attempt)
    }
    return misfits
  }

  #fitsOnDisk(attempt: Attempt, space: KuboSpace): boolean {
    const bytes = this.#bytesOf(attempt) ?? 0
    return usableBytes(space) >= (bytes === 0 ? 0 : bytes + this.#heldBefore(attempt))
  }

  #heldBefore(attempt: Attempt): number {
    const attempts = [...this.#needs.keys()]
    return attempts.slice(0, attempts.indexOf(attempt)).reduce((bytes, earlier) => bytes + this.#heldBy(earlier), 0)
  }

  /** `undefined` if the size of its content is unknown. */
  #bytesOf(attempt: Attempt): number | undefined {
    const missing = missingBytesOf(attempt.operation())
    return missing === undefined ? undefined : Math.min(missing, this.#needs.get(attempt)?.estimate ?? missing)
  }

  #heldBy(attempt: Attempt): number {
    const { clock, partial } = this.#parts
    const { cid, state, size } = attempt.operation()
    if (!size || state.name !== 'pinning' || this.#needs.get(attempt)?.isRefused) return 0
    const isAlive = clock.monotonicMs() - state.progressMs < stalledFetchMs || partial.isWorthWaiting(cid)
    return isAlive ? (this.#bytesOf(attempt) ?? 0) : 0
  }

  #isChecked(attempt: Attempt): boolean {
    const { state, maxBytes } = attempt.operation()
    if (state.name !== 'pinning') return false
    return maxBytes >= checkedFrom.bytes || this.#parts.clock.monotonicMs() - state.startedMs >= checkedFrom.ageMs
  }

  #learn(attempt: Attempt, facts: Need): void {
    Object.assign(this.#needs.get(attempt) ?? {}, facts)
  }

  /** Fetches have used space since the last poll, and no longer miss those bytes. */
  async #refreshed(space: KuboSpace): Promise<KuboSpace> {
    const diskBytes = space.diskBytes === null ? null : await this.#parts.kubo.diskSpace().catch(() => null)
    return diskBytes === null ? space : { ...space, diskBytes: Math.min(diskBytes, space.diskBytes ?? diskBytes) }
  }

  async #measure(attempt: Attempt): Promise<void> {
    const { operation, report, signal } = attempt
    const { cid, progress, size } = operation()
    if (!progress?.nodes || size !== undefined) return
    report({ type: 'learned', facts: { size: null } })
    // Only files and directories have a size.
    report({ type: 'learned', facts: { size: await this.#parts.kubo.sizeOf(cid, { signal }).catch(() => null) } })
    this.#moveToBack(attempt)
  }

  async #estimate(attempt: Attempt): Promise<void> {
    const { cid, size } = attempt.operation()
    if (!size) return
    using limit = new AbortScope([attempt.signal], { ms: estimateMs })
    const estimate = await this.#parts.kubo.differences.estimateMissing(cid, size, limit).catch(() => undefined)
    limit.abort(new Error('the estimate has ended'))
    this.#learn(attempt, { estimate: estimate ?? this.#bytesOf(attempt), lacksBlocks: (estimate ?? 0) > 0 })
  }

  /** This reads every block, so it is left out if an estimate has found some missing. */
  async #isComplete(attempt: Attempt, pin: KuboPin): Promise<boolean> {
    if (this.#needs.get(attempt)?.lacksBlocks) return false
    const missing = await this.#parts.kubo.missing(pin, { signal: attempt.signal }).catch(error => {
      // Kubo may be configured to allow only some commands.
      if (!isFault(error, 'kubo_error')) throw error
    })
    if (missing === null) this.#learn(attempt, { isComplete: true, estimate: 0 })
    return missing === null
  }

  /** Offers the pin to other peers. If none takes it, it fails on a full disk, and goes on beyond `StorageMax`. */
  async #refuse({ attempt, isDiskFull }: Misfit, { diskBytes, reserveBytes, inodes }: KuboSpace): Promise<void> {
    if (!attempt.isCurrent()) return
    const { cid, size } = attempt.operation()
    const [bytes, promised] = [this.#bytesOf(attempt), this.#heldBefore(attempt)]
    this.#learn(attempt, isDiskFull ? { isRefused: true } : { isOverLimit: true })
    const isTaken = await this.#parts.onNoSpace(cid, size ?? 0).catch(() => false)
    if (isTaken || !isDiskFull) return
    const others = promised > 0 ? `, earlier pins need ${formatSize(promised)}` : ''
    const need = bytes ? `, ${formatSize(reserveBytes)} must stay free${others}, and this pin needs ${formatSize(bytes)} more` : ''
    const left = inodes === 'exhausted' ? 'hardly any inodes left' : `${formatSize(diskBytes ?? 0)} left${need}`
    attempt.abort(new CopyError('disk_full', `the disk of its Kubo has ${left}: make room there, or add a peer`))
  }
}

/** The bytes on the disk above its reserve. */
function usableBytes({ diskBytes, reserveBytes }: KuboSpace): number {
  return (diskBytes ?? Number.POSITIVE_INFINITY) - reserveBytes
}
