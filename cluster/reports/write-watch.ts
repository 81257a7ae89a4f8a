/**
 * Notices that writes do not end: those of this peer's store, those to etcd, and the leader's entries. Heartbeats and read barriers need no
 * disk, so they go on meanwhile. Time is counted in ticks, so that a paused or overloaded process does not blame its disk.
 */
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Consensus } from '../consensus/consensus.ts'
import { key } from '../state/store/keys.ts'
import type { Store } from '../state/store/store.ts'
import type { WritesReport } from './report.ts'

export interface WriteWatchParts {
  readonly store: Pick<Store, 'write'>
  readonly consensus: Pick<Consensus, 'uncommitted' | 'probeEtcd'>
  readonly isDiskFull: () => boolean
  /** Called when the section of the report has changed. */
  readonly onChange: () => void
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly log: Pick<Log, 'info' | 'warn'>
}

const tickMs = 1_000
/** The default of `flotilla.propose_timeout`, so clients get errors by then. */
export const stallSeconds = 10
/** With `stallSeconds`, this stays below the 15 s within which a stall is reported. */
const probeIntervalTicks = 3
/** etcd warns of a sync that takes this long. A spinning disk needs 10 to 50 ms. */
const slowMs = 1_000
/** A disk is slow if so many probes in a row are, which takes half a minute. A compaction or a burst of writes is over sooner. */
const slowProbes = 8
/** The row never exists, but its deletion goes through the write-ahead log like any write. */
const probeKey = key('~probe')

export class WriteWatch {
  readonly worker: Worker = { name: 'write watch', intervalMs: tickMs, isDelayed: true, work: signal => this.#tick(signal) }
  readonly #parts: WriteWatchParts
  readonly #disk = new Probe(() => this.#probeDisk())
  readonly #etcd = new Probe(async signal => this.#parts.consensus.probeEtcd?.({ signal }))
  /** The durations of the latest probes of the disk, as long as all were slow. */
  #slowWritesMs: readonly number[] = []
  /** The first uncommitted entry, and for how long it has been that. A new leader does not restart the count. */
  #waiting: { readonly index: number; readonly ticks: number } | undefined
  #announced = ''

  constructor(parts: WriteWatchParts) {
    this.#parts = parts
  }

  /** `undefined` if writes are in order. */
  get reportSection(): WritesReport | undefined {
    const stuckEntry = this.#stuckEntry()
    const section: WritesReport = {
      ...(this.#disk.isStalled && { isDiskHung: true }),
      ...(this.#slowWritesMs.length === slowProbes && { slowDiskMs: Math.round(Math.min(...this.#slowWritesMs)) }),
      ...(this.#etcd.isStalled && { etcdError: this.#etcd.error ?? 'no answer' }),
      ...(stuckEntry && { stuckEntry })
    }
    return Object.keys(section).length === 0 ? undefined : section
  }

  #tick(signal: AbortSignal): void {
    this.#disk.tick(signal)
    this.#etcd.tick(signal)
    const entry = this.#parts.consensus.uncommitted?.()
    this.#waiting = entry && { index: entry.index, ticks: this.#waiting?.index === entry.index ? this.#waiting.ticks + 1 : 0 }
    this.#announce()
  }

  #stuckEntry(): WritesReport['stuckEntry'] {
    if (this.#waiting === undefined || this.#waiting.ticks < stallSeconds) return undefined
    const { index, lacking } = this.#parts.consensus.uncommitted?.() ?? {}
    return index === this.#waiting.index && lacking ? { index, lacking: [...lacking] } : undefined
  }

  async #probeDisk(): Promise<void> {
    const { store, consensus, isDiskFull, clock } = this.#parts
    const startMs = clock.monotonicMs()
    // A failed write stops the peer, so the probe takes no space on a full disk. An empty write still waits for those before it.
    const writes = isDiskFull() ? [] : [{ type: 'delete' as const, key: probeKey }]
    // A mirror of etcd does not sync its changes, and they must not wait behind a probe that does.
    await store.write(writes, { sync: consensus.probeEtcd === undefined })
    const ms = clock.monotonicMs() - startMs
    this.#slowWritesMs = ms < slowMs ? [] : [...this.#slowWritesMs, ms].slice(-slowProbes)
  }

  #announce(): void {
    const { log, onChange } = this.#parts
    const section = this.reportSection
    const faults = Object.keys(section ?? {}).join()
    if (faults === this.#announced) return
    this.#announced = faults
    if (section === undefined) log.info({}, 'writes are in time again')
    else log.warn(section, 'writes are slow or do not end')
    onChange()
  }
}

/** Repeats a test write, one at a time, because an idle cluster writes nothing that could show a fault. */
class Probe {
  readonly #write: (signal: AbortSignal) => Promise<void>
  #ticksSinceSuccess = 0
  #isRunning = false
  /** Why the last write has failed. */
  error: string | undefined

  constructor(write: (signal: AbortSignal) => Promise<void>) {
    this.#write = write
  }

  get isStalled(): boolean {
    return this.#ticksSinceSuccess >= probeIntervalTicks + stallSeconds
  }

  tick(signal: AbortSignal): void {
    if (++this.#ticksSinceSuccess >= probeIntervalTicks && !this.#isRunning) void this.#run(signal)
  }

  /** Never rejects. The store and the connection to etcd end their own writes when they close. */
  async #run(signal: AbortSignal): Promise<void> {
    this.#isRunning = true
    try {
      await this.#write(signal)
      this.#ticksSinceSuccess = 0
      this.error = undefined
    } catch (error) {
      this.error = messageOf(error)
    }
    this.#isRunning = false
  }
}
