/** Tells the members of the cluster what followers have reported. Each member asks all others for what is new. */

import { z } from 'zod'
import type { Clock } from '../../src/runtime/clock.ts'
import type { PeerId } from '../../src/types.ts'
import { bytes, endpoint, tuple } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Follower, Followers } from './followers.ts'

export interface ExchangeParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly members: () => readonly PeerId[]
  readonly followers: Followers
  /** Whether there is something to follow. */
  readonly isPublishing: () => boolean
  readonly clock: Clock
}

const intervalMs = 5_000
/** Of one answer. A single follower may have more. */
const answerBytes = 4 << 20
const whole = z.number().nonnegative()
const follower = tuple({
  ipns: z.string(),
  id: z.string(),
  number: whole,
  kuboId: z.string(),
  space: whole,
  room: whole,
  heldHash: bytes,
  whole: bytes,
  coming: bytes,
  reportedAt: whole,
  joinedAt: whole,
  provenAt: whole,
  failedAt: whole
})
/** The followers that have changed since `change`, and the cursor for the next call. */
const changedFollowers = endpoint('publishing/followers', {
  request: z.tuple([z.string(), whole]),
  response: tuple({ start: z.string(), change: whole, items: z.array(follower) }),
  timeoutMs: 10_000
})

export class Exchange {
  readonly #parts: ExchangeParts
  /** Tells this start of the peer from others, because the numbers of changes begin anew. */
  readonly #start: string
  readonly #known = new Map<PeerId, readonly [start: string, change: number]>()

  constructor(parts: ExchangeParts, { start }: { readonly start: string }) {
    this.#parts = parts
    this.#start = start
  }

  /** Answers other members. */
  start(): void {
    changedFollowers.serve(this.#parts.rpc, ([start, change]) => {
      const items: Follower[] = []
      let [size, last] = [0, start === this.#start ? change : 0]
      for (const { follower, change } of this.#parts.followers.since(last)) {
        size += follower.whole.length + follower.coming.length + 300
        if (size > answerBytes && items.length > 0) break
        items.push(follower)
        last = change
      }
      return { start: this.#start, change: last, items }
    })
  }

  async run(stop: AbortSignal): Promise<void> {
    const { rpc, members, isPublishing, clock } = this.#parts
    for (;;) {
      await clock.sleep(intervalMs, { signal: stop })
      if (!isPublishing()) continue
      const others = members().filter(id => id !== rpc.self)
      // A member that does not answer, or has a version without lists, is asked again.
      await Promise.all(others.map(peer => this.#ask(peer, stop).catch(() => {})))
      stop.throwIfAborted()
    }
  }

  async #ask(peer: PeerId, stop: AbortSignal): Promise<void> {
    for (;;) {
      const cursor = this.#known.get(peer) ?? ['', 0]
      const { start, change, items } = await changedFollowers.call(this.#parts.rpc, peer, cursor, { signal: stop })
      for (const follower of items) this.#parts.followers.learn(follower)
      this.#known.set(peer, [start, change])
      if (items.length === 0) return
    }
  }
}
