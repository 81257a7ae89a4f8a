/**
 * The log as the core sees it: the terms of all entries, the recent entries themselves, and how much is on disk. Terms are kept as runs:
 * the first index of each term.
 *
 * Invariant: `truncated.index` <= `durable` <= `submitted` <= `lastIndex`. Committed entries are never replaced.
 */
import { assert } from './assert.ts'
import { Tail } from './tail.ts'
import type { Entry, Position, Restored } from './types.ts'

export class RaftLog {
  readonly #runs: Position[]
  readonly #tail: Tail
  #truncated: Position
  #lastIndex: number
  #durable: number
  /** Last entry that was given to the driver for writing. */
  #submitted: number
  /** Last entry of the write in progress that is still part of this log; `null` if nothing is being written. */
  #writing: number | null = null

  constructor(restored: Restored, cacheBytesMax: number) {
    this.#truncated = restored.truncated
    this.#runs = [...restored.terms]
    this.#tail = new Tail(cacheBytesMax)
    this.#lastIndex = this.#durable = this.#submitted = restored.lastIndex
  }

  /** The last entry that was removed by compaction; zeros if there is none. */
  get truncated(): Position {
    return this.#truncated
  }

  get lastIndex(): number {
    return this.#lastIndex
  }

  get lastTerm(): number {
    return this.#runs.at(-1)?.term ?? this.truncated.term
  }

  get durable(): number {
    return this.#durable
  }

  get submitted(): number {
    return this.#submitted
  }

  /** `undefined` if the entry is compacted, or beyond the end. */
  termAt(index: number): number | undefined {
    if (index === this.truncated.index) return this.truncated.term
    if (index < this.truncated.index || index > this.#lastIndex) return undefined
    return this.#runs[this.#runAt(index)]?.term
  }

  /** Whether a log that ends with this entry is at least as up to date as this one (Raft paper, 5.4.1). */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.#lastIndex)
  }

  /** The last entry up to `index` whose term is at most `term`, which is where two logs may match. Skips whole terms at a time. */
  lastUpToTerm(index: number, term: number): Position {
    let at = Math.min(index, this.#lastIndex)
    while (at > this.truncated.index) {
      const run = this.#runs[this.#runAt(at)]
      assert(run !== undefined, 'every entry has a term')
      if (run.term <= term) return { index: at, term: run.term }
      at = run.index - 1
    }
    return this.truncated
  }

  /** Adds entries after the last one. */
  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      assert(entry.index === this.#lastIndex + 1, 'entries are contiguous')
      assert(entry.term >= this.lastTerm, 'terms never fall')
      if (entry.term !== this.#runs.at(-1)?.term) this.#runs.push({ index: entry.index, term: entry.term })
      this.#lastIndex = entry.index
      this.#tail.push(entry)
    }
  }

  /** Drops the entries from `index` on. */
  truncateFrom(index: number, committed: number): void {
    assert(index > committed, 'committed entries are never replaced')
    while (this.#runs.length > 0 && (this.#runs.at(-1)?.index ?? 0) >= index) this.#runs.pop()
    this.#tail.truncateFrom(index)
    this.#lastIndex = index - 1
    this.#submitted = Math.min(this.#submitted, index - 1)
    this.#durable = Math.min(this.#durable, index - 1)
    // Dropped entries may still be in the write in progress. They do not count as durable afterwards.
    if (this.#writing !== null) this.#writing = Math.min(this.#writing, index - 1)
  }

  /** Removes the entries up to `index`. */
  compact(index: number): void {
    const term = this.termAt(index)
    assert(term !== undefined && index <= this.#durable, 'only what is on disk is forgotten')
    const next = this.termAt(index + 1)
    const kept = this.#runs.filter(run => run.index > index + 1)
    // The run that `index` splits now begins after it.
    if (next !== undefined) kept.unshift({ index: index + 1, term: next })
    this.#runs.splice(0, this.#runs.length, ...kept)
    this.#truncated = { index, term }
  }

  /** Continues from a snapshot whose last entry is `last`. Later entries stay if this log has `last` too. No write may be in progress. */
  restore(last: Position): void {
    assert(this.#writing === null, 'nothing is being written')
    const isContinued = this.termAt(last.index) === last.term
    this.#durable = isContinued ? Math.max(this.#durable, last.index) : last.index
    this.#submitted = isContinued ? Math.max(this.#submitted, last.index) : last.index
    if (isContinued) return this.compact(last.index)
    this.#runs.length = 0
    this.#tail.clear()
    this.#lastIndex = last.index
    this.#truncated = last
  }

  /** Takes the entries that have to be written next. */
  takeUnwritten(): readonly Entry[] {
    const entries = this.#tail.slice(this.#submitted + 1, this.#lastIndex)
    assert(entries.length === this.#lastIndex - this.#submitted, 'entries that are not written yet are in memory')
    this.#submitted = this.#writing = this.#lastIndex
    return entries
  }

  /** The write in progress is on disk. */
  written(): void {
    if (this.#writing !== null) this.#durable = Math.max(this.#durable, this.#writing)
    this.#writing = null
    this.#tail.evict(this.#durable)
  }

  cached(index: number): Entry | undefined {
    return this.#tail.get(index)
  }

  /** Recent entries from `index` on, at least one; empty if `index` is not in memory. */
  recent(index: number, bytesMax: number): readonly Entry[] {
    return this.#tail.page(index, bytesMax)
  }

  /** Position of the run that `index` belongs to. */
  #runAt(index: number): number {
    let low = 0
    let high = this.#runs.length - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if ((this.#runs[middle]?.index ?? 0) <= index) low = middle
      else high = middle - 1
    }
    return low
  }
}
