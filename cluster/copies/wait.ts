/** Follows a pin until it has enough copies, or until it is certain that it will not get them. */
import type { FollowOptions } from '../../src/api.ts'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { Limit } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin, PinProgress } from '../../src/types.ts'
import { holds, isUnderReplicated } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'
import type { Copies, Copy } from './copies.ts'
import { judge, type KnownPeer, kubosOf, tooFew } from './enough-copies.ts'
import { fingerprint, underWay } from './messages.ts'

export interface FollowingParts {
  readonly pinset: Pick<Pinset, 'get' | 'watch'>
  readonly copies: Pick<Copies, 'of'>
  readonly clock: Clock
  /** All members, sorted by id. */
  readonly members: () => readonly KnownPeer[]
  /** @throws ClusterError `not_ready` while this peer has no state */
  readonly requireState: () => void
}

/** A caller gets the progress at least this often, even if nothing changed. */
const followMs = 500
/** A holder tells a change at once. If nobody looks at the progress, it is asked again only after this time. */
const blindMs = 2_000
/** A pin fails if it has had too few holders for this long. If other members can take it, they get it within seconds. */
const shortMs = 10_000
const unfollowed = new Error('nobody follows any more')

export class Following {
  readonly #parts: FollowingParts

  constructor(parts: FollowingParts) {
    this.#parts = parts
  }

  async *follow(cid: Cid, { until = 'min', isBlind = false, signal }: FollowOptions = {}): AsyncIterable<PinProgress> {
    this.#parts.requireState()
    using limit = new Limit([signal])
    const followed = new Followed()
    const wake = () => followed.wake()
    using _agreed = this.#parts.pinset.watch(cid, wake)
    using _silence = this.#parts.clock.every(followMs, wake)
    signal?.addEventListener('abort', wake)
    const watches: Promise<void>[] = []
    const watched = new Set<PeerId>()
    let shortSinceMs: number | undefined
    try {
      for (;;) {
        signal?.throwIfAborted()
        const woken = followed.next()
        const pin = await this.#parts.pinset.get(cid)
        if (pin === undefined) throw new ClusterError({ code: 'not_pinned', cid }, `${cid} was unpinned`)
        const all = this.#parts.members()
        const members = all.filter(({ id }) => holds(id, pin))
        const nowMs = this.#parts.clock.monotonicMs()
        shortSinceMs = isUnderReplicated(pin, kubosOf(all)) ? (shortSinceMs ?? nowMs) : undefined
        if (shortSinceMs !== undefined && nowMs - shortSinceMs >= shortMs) throw tooFew(pin, members)
        for (const { id } of members) {
          if (watched.has(id)) continue
          watched.add(id)
          watches.push(this.#watch(id, pin, followed, { isBlind, signal: limit.signal }))
        }
        const progress = judge(pin, members, followed.copies, until)
        yield progress
        if (progress.done) return
        followed.judged()
        await woken
      }
    } finally {
      signal?.removeEventListener('abort', wake)
      limit.abort(unfollowed)
      followed.judged()
      await Promise.all(watches)
    }
  }

  /** Reports each change of the copy on one peer to `followed`, until nobody follows any more. */
  async #watch(peer: PeerId, pin: Pin, followed: Followed, { isBlind, signal }: { isBlind: boolean; signal: AbortSignal }): Promise<void> {
    // A new pin is queued or fetched everywhere. So the first answer is a change worth telling, and often the last one.
    let known = underWay
    while (!signal.aborted) {
      try {
        const copy = await this.#parts.copies.of(peer, pin, { known, waitMs: isBlind ? blindMs : followMs, isBlind, signal })
        // An answer can come right after the end. Then nobody looks at it, and to wait for that would never end.
        if (signal.aborted) return
        const now = fingerprint(copy as LocalStatus)
        // Wait until the caller has seen this change: if it was the last one, no other call is needed.
        if (now !== known) await followed.set(peer, copy)
        // Whoever looks sees a copy that stands still, too.
        else if (!isBlind) followed.copies.set(peer, copy)
        known = now
        // A call to a peer that does not answer fails at once. And a copy that is there mostly stays: while others are on their way, nobody has
        // to ask for it again and again.
        if (copy.status === 'cluster_error' || copy.status === 'pinned') await this.#parts.clock.sleep(followMs, { signal })
      } catch {
        // `of` never fails except if the signal aborts: it turns other errors into a status.
        return
      }
    }
  }
}

/** The copies that are known so far, and a signal that wakes the caller. */
class Followed {
  readonly copies = new Map<PeerId, Copy>()
  #woken = Promise.withResolvers<void>()
  #judged = Promise.withResolvers<void>()

  /** Resolves once the caller has looked at the change. */
  set(peer: PeerId, copy: Copy): Promise<void> {
    this.copies.set(peer, copy)
    this.wake()
    return this.#judged.promise
  }

  judged(): void {
    this.#judged.resolve()
    this.#judged = Promise.withResolvers()
  }

  wake(): void {
    this.#woken.resolve()
  }

  /** Resolves at the next call of `wake`. */
  next(): Promise<void> {
    this.#woken = Promise.withResolvers<void>()
    return this.#woken.promise
  }
}
