/**
 * Detects that a watch has lost events, as those of etcd before 3.4.36 and 3.5.18 can around a compaction. The mirror then applies nothing
 * that came after the loss, so it is always correct as of its revision.
 *
 * @see https://github.com/etcd-io/etcd/pull/17612 all events between a slow watch and a compaction
 * @see https://github.com/etcd-io/etcd/pull/19249 the deletions of the compacted revision itself
 */

import type { ClusterMetadata } from './cluster-metadata.ts'
import type { Keys } from './keys.ts'
import type { WatchEvent } from './messages.ts'

/** The watch has to be restarted from the mirror's revision. */
export class WatchGapError extends Error {}

/**
 * Each transaction writes `head`, whose writes etcd counts, or deletes the lowest spare key. Both sequences have no gaps.
 *
 * @throws WatchGapError
 */
export function requireNoGap(
  { headVersion, spare }: Pick<ClusterMetadata, 'headVersion' | 'spare'>,
  events: readonly WatchEvent[],
  keys: Keys
): void {
  for (const { key, writes, isDeletion, changedAt } of events) {
    if (Buffer.compare(key, keys.head) === 0) {
      if (!isDeletion && headVersion !== 0 && writes !== headVersion + 1)
        throw new WatchGapError(`write ${writes} of the head follows write ${headVersion}, at revision ${changedAt}`)
      headVersion = writes
    } else if (isDeletion && spare !== null) {
      const name = keys.nameOf(key)
      if (name.type !== 'spare') continue
      if (name.number > spare) throw new WatchGapError(`spare key ${name.number} is deleted before ${spare}, at revision ${changedAt}`)
      spare = Math.max(spare, name.number + 1)
    }
  }
}

const firstStallMs = 2_000

/** Detects a watch that stays silent although etcd is ahead of the mirror. If the last events are lost, no later one shows the gap. */
export class StallDetector {
  #behindSinceMs: number | undefined
  #limitMs = firstStallMs

  /** Call it when the watch begins, and whenever it delivers something. */
  reset(): void {
    this.#behindSinceMs = undefined
  }

  /** Call it with each read of etcd while the mirror waits for the watch. */
  isStalled({ isBehind, nowMs }: { readonly isBehind: boolean; readonly nowMs: number }): boolean {
    if (!isBehind) {
      this.#behindSinceMs = undefined
      this.#limitMs = firstStallMs
      return false
    }
    this.#behindSinceMs ??= nowMs
    if (nowMs - this.#behindSinceMs < this.#limitMs) return false
    // etcd may need longer for a large backlog, and would never finish it if each watch were given up as early.
    this.#limitMs *= 2
    this.#behindSinceMs = undefined
    return true
  }
}
