/** How long to wait before something is tried again. */

export interface BackoffRange {
  readonly firstMs: number
  readonly maxMs: number
}

/** The wait after `failures` failures in a row, from 1: `firstMs`, then twice as long each time, up to `maxMs`. */
export function backoffAfter(failures: number, { firstMs, maxMs }: BackoffRange): number {
  return Math.min(maxMs, firstMs * 2 ** (failures - 1))
}

/** The wait that follows one of `lastMs`, for a caller that keeps the time instead of a count. */
export function nextBackoff(lastMs: number, maxMs: number): number {
  return Math.min(maxMs, 2 * lastMs)
}

/** Varies the time by a quarter, so that operations that failed together are not tried again together. */
export function jittered(ms: number): number {
  return ms * (0.75 + Math.random() / 2)
}
