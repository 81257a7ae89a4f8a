/** Checks whether the disk of this peer will soon be full. A peer whose disk is full stops, so operators have to know before. */
import type { Clock } from '../../src/runtime/clock.ts'

export interface DiskRoomParts {
  /** Measures the disk with the data folder. */
  readonly measure: () => Promise<{ readonly freeBytes: number; readonly bytes: number }>
  readonly clock: Clock
}

const lookMs = 10_000
/**
 * The disk is nearly full if fewer bytes than this are free, or less than a tenth if the disk is small. Compacting the store of a million
 * pins takes some hundred MiB.
 */
const littleBytes = 1 << 30
const littleShare = 0.1

export class DiskRoom {
  readonly #parts: DiskRoomParts
  #scarceBytes: number | null = null

  constructor(parts: DiskRoomParts) {
    this.#parts = parts
  }

  /** Free bytes if the disk is nearly full, otherwise `null`. */
  get scarceBytes(): number | null {
    return this.#scarceBytes
  }

  /** Measures the disk at intervals, until `stop`. */
  async run(stop: AbortSignal): Promise<void> {
    for (;;) {
      const { freeBytes, bytes } = await this.#parts.measure()
      this.#scarceBytes = freeBytes < Math.min(littleBytes, bytes * littleShare) ? freeBytes : null
      await this.#parts.clock.sleep(lookMs, { signal: stop })
    }
  }
}
