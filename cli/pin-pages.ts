/** Reads the pages of a search for pins. */

import type { ClusterApi } from '../src/api/cluster-api.ts'
import type { Abortable } from '../src/runtime/lifetime.ts'
import type { PinQuery, PinsPage, ShownPin } from '../src/types.ts'
import { pageLimitMax } from '../src/types.ts'

/** Yields the pins of all pages. @param query its `limit` counts the pins of all pages together */
export async function* foundPins(
  cluster: Pick<ClusterApi, 'findPins'>,
  { limit = Number.POSITIVE_INFINITY, ...query }: Omit<PinQuery, 'cursor'> & Abortable
): AsyncIterable<ShownPin> {
  for (let left = limit, cursor: string | null | undefined; left > 0 && cursor !== null;) {
    const { pins, next }: PinsPage = await cluster.findPins({ ...query, limit: Math.min(left, pageLimitMax), cursor })
    yield* pins
    left -= pins.length
    cursor = next
  }
}
