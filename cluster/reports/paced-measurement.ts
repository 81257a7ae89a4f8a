/** Repeats a costly measurement of Kubo's repository in the background: only after a change, and for a small share of the time. */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { DiskFacts } from './disk-usage.ts'

export interface PacedMeasurementParts {
  /** A measurement has a new result. */
  readonly onChange: () => void
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** The figures that are cheap to get, by which a change is noticed. */
export interface Usage extends Pick<DiskFacts, 'repoBytes' | 'maxBytes' | 'freeBytes'> {
  /** Of the whole disk, if the peer sees it. */
  readonly usedInodes?: number | undefined
}

/**
 * After a change by this share of the space, the pause is so many times as long as the last measurement took. Tiny files in 0.2 % of an
 * ext4 take about 1 % of its inodes.
 */
const paces = [
  { changeShare: 0.05, restFactor: 10 },
  { changeShare: 0.002, restFactor: 100 }
] as const

export class PacedMeasurement<Value> {
  readonly #parts: PacedMeasurementParts
  readonly #name: string
  #last: { readonly value: Value; readonly usage: Usage; readonly atMs: number } | undefined
  #attempt: { readonly endMs: number; readonly durationMs: number; readonly hasFailed: boolean } | undefined
  #isRunning = false

  constructor(parts: PacedMeasurementParts, { name }: { readonly name: string }) {
    this.#parts = parts
    this.#name = name
  }

  /** The last result, and the usage at its start. */
  get last(): { readonly value: Value; readonly usage: Usage } | undefined {
    return this.#last
  }

  get hasFailed(): boolean {
    return this.#attempt?.hasFailed ?? false
  }

  /** Infinite if there is no result. */
  get ageMs(): number {
    return this.#parts.clock.monotonicMs() - (this.#last?.atMs ?? Number.NEGATIVE_INFINITY)
  }

  /**
   * @param measure if it rejects, the last result stays
   * @param options.isOutdated asks for a new result although nothing has changed
   */
  startIfDue(usage: Usage, measure: (signal: AbortSignal) => Promise<Value>, { isOutdated = false } = {}): void {
    const { tasks, clock, onChange } = this.#parts
    const beganMs = clock.monotonicMs()
    const change = this.#last ? changeBetween(this.#last.usage, usage) : 0
    const pace = paces.find(({ changeShare }) => change >= changeShare) ?? (isOutdated || !this.#last ? paces[1] : undefined)
    if (pace === undefined || this.#isRunning) return
    if (this.#attempt && beganMs < this.#attempt.endMs + pace.restFactor * this.#attempt.durationMs) return
    this.#isRunning = true
    tasks.run(this.#name, async signal => {
      // A Kubo or a disk that fails has a problem of its own.
      const value = await measure(signal).catch(() => undefined)
      const endMs = clock.monotonicMs()
      this.#isRunning = false
      this.#attempt = { endMs, durationMs: endMs - beganMs, hasFailed: value === undefined }
      if (value === undefined) return
      this.#last = { value, usage, atMs: endMs }
      onChange()
    })
  }
}

/** Tiny files hardly change Kubo's count, but they change the free bytes. */
function changeBetween(before: Usage, now: Usage): number {
  const diskBytes = Math.max(1, now.repoBytes + now.freeBytes)
  const ofCount = Math.abs(now.repoBytes - before.repoBytes) / Math.max(1, Math.min(now.maxBytes, diskBytes))
  return Math.max(ofCount, Math.abs(now.freeBytes - before.freeBytes) / diskBytes)
}
