/** How long to wait before an operation is tried again. */

export const retryMinMs = 5_000

/** Varies the time by a quarter, so that operations that failed together are not tried again together. */
export function jittered(ms: number): number {
  return ms * (0.75 + Math.random() / 2)
}
