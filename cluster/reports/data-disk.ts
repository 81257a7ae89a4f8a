/** Warns before this peer's disk is full, because a full disk stops the peer. */
import type { Worker } from '../../src/runtime/worker.ts'

/** Measures the disk that holds the data folder. */
type Measure = () => Promise<{ readonly freeBytes: number; readonly bytes: number }>

/**
 * The disk is nearly full if fewer bytes than this are free, or less than a tenth of a small disk. Compacting a store of a million pins
 * needs a few hundred MiB.
 */
const lowBytes = 1 << 30
const lowShare = 0.1
/** Other programs may take this much before the next measurement. */
const fullBytes = 256 << 20

export class DiskSpace {
  readonly worker: Worker
  #scarceBytes: number | null = null

  constructor(measure: Measure) {
    const work = async () => {
      const { freeBytes, bytes } = await measure()
      this.#scarceBytes = freeBytes < Math.min(lowBytes, bytes * lowShare) ? freeBytes : null
    }
    this.worker = { name: 'disk space', intervalMs: 10_000, work }
  }

  /** Whether the next write may fail. */
  get isFull(): boolean {
    return this.#scarceBytes !== null && this.#scarceBytes < fullBytes
  }

  /** Free bytes if the disk is nearly full, otherwise `null`. */
  get scarceBytes(): number | null {
    return this.#scarceBytes
  }
}
