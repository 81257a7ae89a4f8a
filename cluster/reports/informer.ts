/** Polls Kubo for its identity and free space, and caches them for this peer's report, so that no request has to wait for Kubo. */
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import type { KuboIdentity } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { type KuboSpace, writableBytes } from '../tracker/space-guard.ts'
import type { Scarcity } from './disk-usage.ts'
import type { DiskReading, KuboDisk } from './kubo-disk.ts'
import { type ReportedSpace, reserveOf } from './member-space.ts'
import type { Report } from './report.ts'

export interface InformerParts {
  readonly kubo: Pick<Kubo, 'id' | 'space' | 'disk'>
  /** Absent in a follower, whose space is what its owner has granted. */
  readonly disk?: Pick<KuboDisk, 'read'>
  /** Bytes that running pins still have to fetch, as far as their size is known. */
  readonly reservedBytes: () => number
  readonly clock: Clock
  readonly log: Log
  /** Called after every change. */
  readonly onChange?: () => void
}

type Size = Required<Pick<Report, 'repoBytes' | 'maxBytes' | 'totalBytes'>> & Pick<Report, 'scarcity' | 'isSizeUnchecked'>

const retryMs = 2_000
/** Polling interval while the tracker watches the free space. */
const watchedMs = 5_000

export class Informer {
  readonly worker: Worker
  readonly #parts: InformerParts
  readonly #wakeup = new Wakeup()
  #identity: KuboIdentity = { id: null, addresses: [], error: 'Kubo was not asked yet' }
  #space: KuboSpace | null = null
  #size: Size | undefined
  #polledMs = Number.NEGATIVE_INFINITY

  constructor(parts: InformerParts, { intervalMs }: { intervalMs: number }) {
    this.#parts = parts
    this.worker = { name: 'informer', intervalMs, wakeup: this.#wakeup, work: signal => this.#poll(signal) }
  }

  /** The identity as of the last poll. */
  get identity(): KuboIdentity {
    return this.#identity
  }

  /** Bytes that Kubo can still store, minus those reserved by running pins. 0 if it is full, `null` while unknown. */
  get freeBytes(): number | null {
    if (this.#space === null) return null
    const { limitBytes, diskBytes, reserveBytes } = this.#space
    const { scarcity, totalBytes = 0, repoBytes = 0 } = this.#size ?? {}
    const free = Math.min(limitBytes, diskBytes ?? limitBytes, scarcity ? totalBytes - repoBytes : limitBytes) - this.#parts.reservedBytes()
    return free < reserveBytes ? 0 : free
  }

  /** Kubo's storage limit in bytes. `null` while unknown. */
  get maxBytes(): number | null {
    return this.#size?.maxBytes ?? null
  }

  /** This member's space, as the others learn it. */
  get reportSection(): Pick<Report, keyof ReportedSpace | keyof Size> {
    return { freeBytes: this.freeBytes, ...this.#size }
  }

  /** Free bytes on Kubo's disk, if that is less than the storage limit allows, or within the reserve; otherwise `null`. */
  get scarceDiskBytes(): number | null {
    const { limitBytes = 0, diskBytes = null, reserveBytes = 0 } = this.#space ?? {}
    return diskBytes !== null && diskBytes < Math.max(limitBytes, reserveBytes) ? diskBytes : null
  }

  /** As {@link watchSpace}, without making the polls more frequent. */
  get lastSpace(): KuboSpace | null {
    return this.#space
  }

  /** Has the next poll begin at once. */
  wake(): void {
    this.#wakeup.wake()
  }

  /** Polls now. It rejects only if `signal` aborts. */
  async refresh({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    await this.#poll(signal)
  }

  /** The free space as of the last poll, or `null` while unknown. Calling this regularly makes the polls more frequent. */
  watchSpace(): KuboSpace | null {
    if (this.#parts.clock.monotonicMs() - this.#polledMs >= watchedMs) this.#wakeup.wake()
    return this.#space
  }

  async #poll(signal: AbortSignal): Promise<number | undefined> {
    this.#polledMs = this.#parts.clock.monotonicMs()
    const before = JSON.stringify([this.#identity, this.#space, this.#size])
    try {
      this.#identity = await this.#parts.kubo.id({ signal })
      await this.#measure(signal)
    } catch (error) {
      signal.throwIfAborted()
      this.#identity = { ...this.#identity, error: messageOf(error) }
      this.#space = null
    }
    if (JSON.stringify([this.#identity, this.#space, this.#size]) !== before) this.#parts.onChange?.()
    return this.#identity.error === '' ? undefined : retryMs
  }

  /** A large repository may be slow to report its size. The last known size is used meanwhile. */
  async #measure(signal: AbortSignal): Promise<void> {
    const { kubo, disk, log } = this.#parts
    try {
      const [counted, reported] = await Promise.all([kubo.space({ signal }), kubo.disk({ signal })])
      const { maxBytes } = counted
      const reading: Partial<DiskReading> = (reported && (await disk?.read(reported, counted))) ?? {}
      const { repoBytes = counted.repoBytes, freeBytes = reported?.freeBytes, scarcity, inodes, isSizeUnchecked } = reading
      const totalBytes = Math.min(maxBytes, repoBytes + (freeBytes ?? maxBytes))
      const size = { maxBytes, ...(scarcity ? sizeByScarcity(scarcity, repoBytes) : { repoBytes, totalBytes }) }
      const limits = { limitBytes: Math.max(0, maxBytes - repoBytes), reserveBytes: reserveOf(size), ...(inodes && { inodes }) }
      this.#size = { ...size, ...(isSizeUnchecked && { isSizeUnchecked }) }
      this.#space = { ...limits, diskBytes: freeBytes === undefined ? null : writableBytes(freeBytes, limits) }
    } catch (error) {
      if (this.#space === null) throw error
      signal.throwIfAborted()
      log.info({ reason: messageOf(error) }, 'kubo did not report its free space: using the last value')
    }
  }
}

/** All thresholds compare bytes, so the used share of the scarce resource is reported as that share of the total. */
function sizeByScarcity({ usedShare, totalBytes, ...cause }: Scarcity, contentBytes: number): Omit<Size, 'maxBytes'> {
  return { repoBytes: Math.round(usedShare * totalBytes), totalBytes, scarcity: { ...cause, contentBytes } }
}
