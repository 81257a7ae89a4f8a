/**
 * Counts the operations that do not fit into memory. They are not stored: they are the difference between the wanted pins and the rows,
 * which are both on disk. Rounds walk through this difference, and each continues where memory was full. If an operation was dropped since
 * a round began, the next round finds it.
 */
import type { Cid } from '../../src/types.ts'

export class Backlog {
  #cursor: Cid | null = null
  #isMissed = false
  // True at first, because nothing is known before the first comparison.
  #isBehind = true
  #pins = 0
  #unpins = 0
  /** Operations dropped since the running sweep began. */
  #late = { pins: 0, unpins: 0 }

  /** Whether there may be operations that are not in memory. */
  get isBehind(): boolean {
    return this.#isBehind
  }

  /** An estimate: a CID that changes several times during a round is counted each time. */
  get pins(): number {
    return this.#pins
  }

  get unpins(): number {
    return this.#unpins
  }

  /** Call it if there may be operations that are not in memory. They count as such until a round that begins later has ended. */
  fallBehind(): void {
    this.#isBehind = true
    this.#isMissed = true
  }

  /** Call it if an operation did not fit into memory. */
  drop(kind: 'pin' | 'unpin'): void {
    this.fallBehind()
    if (kind === 'pin') {
      this.#pins++
      this.#late.pins++
    } else {
      this.#unpins++
      this.#late.unpins++
    }
  }

  /** Call it if a sweep begins to compare wanted pins and rows. */
  beginCount(): void {
    this.#isMissed = false
    this.#late = { pins: 0, unpins: 0 }
  }

  /** Call it if a sweep has compared everything. @param beyond operations that it found, but that did not fit into memory */
  endCount(beyond: { readonly pins: number; readonly unpins: number }): void {
    this.#cursor = null
    this.#isBehind = this.#isMissed || beyond.pins + beyond.unpins > 0
    this.#pins = beyond.pins + this.#late.pins
    this.#unpins = beyond.unpins + this.#late.unpins
  }

  /** @returns the CID after which the round continues, or `null` to start at the beginning */
  goOn(): Cid | null {
    if (this.#cursor === null) this.#isMissed = false
    return this.#cursor
  }

  took(kind: 'pin' | 'unpin'): void {
    if (kind === 'pin') this.#pins = Math.max(0, this.#pins - 1)
    else this.#unpins = Math.max(0, this.#unpins - 1)
  }

  /** @param cursor the CID at which the round stopped, or `null` if it is complete */
  stopped(cursor: Cid | null): void {
    this.#cursor = cursor
    if (cursor !== null || this.#isMissed) return
    this.#isBehind = false
    this.#pins = 0
    this.#unpins = 0
  }
}
