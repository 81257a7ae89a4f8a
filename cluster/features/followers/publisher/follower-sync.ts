/** Replicates the followers' reports between members. Each member polls all others for changes. */

import { randomBytes } from 'node:crypto'
import { z } from 'zod'
import type { Worker } from '../../../../src/runtime/worker.ts'
import type { PeerId } from '../../../../src/types.ts'
import { endpoint, tuple } from '../../../net/endpoint.ts'
import type { Rpc } from '../../../net/rpc.ts'
import { type Follower, type Followers, followerShape } from './followers.ts'

export interface FollowerSyncParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly members: () => readonly PeerId[]
  readonly followers: Followers
  /** Whether any pinset is published. */
  readonly isPublishing: () => boolean
}

/** Size limit of a response, unless it has only one follower. */
const responseBytesMax = 4 << 20
const amount = z.number().nonnegative()
/** The followers that have changed since `change`, and the cursor for the next call. */
const changedFollowers = endpoint('publishing/followers', {
  request: z.tuple([z.string(), amount]),
  response: tuple({ start: z.string(), change: amount, items: z.array(followerShape) }),
  timeoutMs: 10_000
})

export class FollowerSync {
  readonly worker: Worker = { name: 'followers', intervalMs: 5_000, isDelayed: true, work: signal => this.#pollAll(signal) }
  readonly #parts: FollowerSyncParts
  /** Identifies this process, because change numbers start again after a restart. */
  readonly #start = randomBytes(8).toString('hex')
  readonly #cursors = new Map<PeerId, readonly [start: string, change: number]>()

  constructor(parts: FollowerSyncParts) {
    this.#parts = parts
  }

  /** Answers other members. */
  start(): void {
    changedFollowers.serve(this.#parts.rpc, ([start, change]) => {
      const items: Follower[] = []
      let [size, last] = [0, start === this.#start ? change : 0]
      for (const { follower, change } of this.#parts.followers.since(last)) {
        size += follower.complete.length + follower.fetching.length + 300
        if (size > responseBytesMax && items.length > 0) break
        items.push(follower)
        last = change
      }
      return { start: this.#start, change: last, items }
    })
  }

  async #pollAll(signal: AbortSignal): Promise<void> {
    const { rpc, members, isPublishing } = this.#parts
    const others = isPublishing() ? members().filter(id => id !== rpc.self) : []
    // A member that does not answer is polled again next time.
    await Promise.all(others.map(peer => this.#poll(peer, signal).catch(() => {})))
  }

  async #poll(peer: PeerId, stop: AbortSignal): Promise<void> {
    for (;;) {
      const cursor = this.#cursors.get(peer) ?? ['', 0]
      const { start, change, items } = await changedFollowers.call(this.#parts.rpc, peer, cursor, { signal: stop })
      for (const follower of items) this.#parts.followers.learn(follower)
      this.#cursors.set(peer, [start, change])
      if (items.length === 0) return
    }
  }
}
