/** Reads the change feed, and resumes it on another peer if one fails. */

import type { Change, FeedOptions, FeedPage } from '../api/feed.ts'
import { ClusterError, messageOf } from '../errors.ts'
import { unlessAborted } from '../runtime/lifetime.ts'

/** Items that the client yields besides changes. */
export type FeedNews =
  /** The reader has everything up to the cursor `place`, from which a later call can resume. Comes every few seconds, as a heartbeat. */
  | ({ readonly kind: 'place' } & Omit<FeedPage, 'items'>)
  /** No peer delivers the feed at the moment. The client keeps trying. */
  | { readonly kind: 'interrupted'; readonly reason: string }

/** Three missed heartbeats: a peer sends one every 5 s. */
const idleTimeoutMs = 15_000
const pauseMs = 1_000

/** @param open opens the feed of the first working peer */
export async function* resumingFeed(
  open: (options: FeedOptions) => AsyncIterable<FeedPage>,
  { signal, ...options }: FeedOptions
): AsyncGenerator<Change | FeedNews, void, undefined> {
  let { since } = options
  for (let failures = 0; ; failures++) {
    const beganMs = performance.now()
    let reason = 'the peer has ended its feed'
    try {
      for await (const { items, ...rest } of withIdleTimeout(open, { ...options, since, signal })) {
        failures = 0
        yield* items
        since = rest.place
        yield { kind: 'place', ...rest }
      }
    } catch (error) {
      signal?.throwIfAborted()
      if (!(error instanceof ClusterError) || !transientFaults.has(error.code)) throw error
      reason = messageOf(error)
    }
    if (failures > 0) yield { kind: 'interrupted', reason }
    // Back off from a peer that ends each feed at once.
    else if (performance.now() - beganMs > pauseMs) continue
    await unlessAborted(new Promise(resolve => setTimeout(resolve, pauseMs)), signal)
  }
}

const transientFaults: ReadonlySet<string> = new Set([
  'peer_unreachable',
  'timeout',
  'not_ready',
  'no_leader',
  'overloaded',
  'outcome_unknown'
])

/** Aborts the connection if it is idle for too long, as with a frozen peer. The time that the caller takes for a page does not count. */
async function* withIdleTimeout(
  open: (options: FeedOptions) => AsyncIterable<FeedPage>,
  options: FeedOptions
): AsyncGenerator<FeedPage, void, undefined> {
  const idle = new AbortController()
  const signals = [idle.signal, ...(options.signal ? [options.signal] : [])]
  const giveUp = (): void => idle.abort(new ClusterError({ code: 'timeout' }, 'the peer has stopped sending heartbeats'))
  let timer = setTimeout(giveUp, idleTimeoutMs)
  try {
    for await (const page of open({ ...options, signal: AbortSignal.any(signals) })) {
      clearTimeout(timer)
      yield page
      timer = setTimeout(giveUp, idleTimeoutMs)
    }
  } finally {
    clearTimeout(timer)
  }
}
