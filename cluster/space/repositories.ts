/**
 * Asks all peers how large the repositories of their Kubos are, and starts garbage collections there. Nothing of this is agreed: each peer
 * answers for its own Kubo.
 */

import { z } from 'zod'
import type { CollectOptions, RepositoriesOptions, Which } from '../../src/api/core.ts'
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, deadline, unlessAborted } from '../../src/runtime/lifetime.ts'
import { merged } from '../../src/runtime/merged.ts'
import type { Collected, PeerId, RepositorySize } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import { type Caller, converted, endpoint, tuple } from '../net/endpoint.ts'
import { polledItems } from '../net/polled-streams.ts'
import type { Rpc } from '../net/rpc.ts'
import type { KuboDisk } from '../reports/kubo-disk.ts'
import type { GarbageCollector } from './garbage-collector.ts'
import { type GcSessions, garbageEndpoint } from './gc-sessions.ts'

export interface RepositoriesParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly kubo: Pick<Kubo, 'size'>
  readonly disk: Pick<KuboDisk, 'corrected'>
  readonly collection: Pick<GarbageCollector, 'collect'>
  readonly runs: GcSessions
  readonly members: () => readonly PeerId[]
  readonly clock: Pick<Clock, 'monotonicMs'>
}

type Size = Omit<RepositorySize, 'peer' | 'error'>

/** Default time limit. Counting the objects of a large repository takes long. */
export const sizeMs = 60_000
/** The longest time that a timer of Node can wait. */
const sizeMsMax = 2 ** 31 - 1
/**
 * After a count Kubo rests this many times as long as the count took. So it spends at most a tenth of its time on counts, however many
 * callers there are.
 */
const restFactor = 9
/** The last result is returned only if Kubo still has to rest for longer than this. So a small repository always gets a new count. */
const restLeftMsMin = 2_000
const completedRestMsMax = 300_000
/** The longest rest after a count that was aborted. Kubo may only have hung for a moment, and the last result would soon be out of date. */
const abortedRestMsMax = 30_000
/** A Kubo makes no pins while it collects, which may take hours. So only this share of them does at a time. */
const collectingShare = 1 / 4

/** Sent as text, because Kubo writes "no limit" as 2^64 - 1. */
const amount = converted(z.string(), { decode: text => BigInt(text), encode: String })
/** The request is `isSizeOnly`: whether to leave the objects uncounted. */
const sizeEndpoint = endpoint('repo/size', {
  request: z.boolean(),
  response: tuple({ repoBytes: amount, maxBytes: amount, objects: amount }),
  timeoutMs: null
})

export class Repositories {
  readonly #parts: RepositoriesParts
  /** Counts that are running. Each is expensive, because Kubo lists all its objects for it. */
  readonly #sizes = new Map<string, { readonly result: Promise<Size>; readonly abort: AbortController; callers: number }>()
  /** The last result of this peer's Kubo. The key says whether it is the size only. */
  readonly #last = new Map<boolean, Size>()
  #restsUntilMs = 0

  constructor(parts: RepositoriesParts) {
    this.#parts = parts
  }

  /** Answers calls from other members. */
  start(): void {
    const { rpc, runs } = this.#parts
    sizeEndpoint.serve(rpc, (isSizeOnly, { signal }) => this.#size(rpc.self, { isSizeOnly, signal }))
    runs.serve(rpc)
  }

  /** Yields one item for each peer, in the order in which they answer. */
  sizes({ which, sizeOnly = false, limitMs = sizeMs, signal }: RepositoriesOptions = {}): AsyncIterable<RepositorySize> {
    const zero = { repoBytes: 0n, maxBytes: 0n, objects: 0n }
    const size = (peer: PeerId, limit: AbortSignal) => this.#size(peer, { isSizeOnly: sizeOnly, signal: limit })
    return merged(this.#peers(which), async function* (peer): AsyncGenerator<RepositorySize, void, undefined> {
      const limit = deadline(Math.min(limitMs, sizeMsMax), signal)
      try {
        yield { peer, ...(await size(peer, limit)), error: '' }
      } catch (error) {
        signal?.throwIfAborted()
        yield { peer, ...zero, error: messageOf(error) }
      }
    })
  }

  /** Yields each block when it is removed. If a peer fails, its last item says why. */
  collect({ which, signal }: CollectOptions = {}): AsyncIterable<Collected> {
    const { rpc, collection } = this.#parts
    const waiting = [...this.#peers(which)]
    async function* collectAt(peer: PeerId): AsyncGenerator<Collected, void, undefined> {
      try {
        const items = peer === rpc.self ? collection.collect({ signal }) : collectRemotely(rpc, peer, { signal })
        for await (const item of items) yield { peer, ...item }
      } catch (error) {
        signal?.throwIfAborted()
        yield { peer, cid: null, error: messageOf(error) }
      }
    }
    const first = waiting.splice(0, collectingMax(waiting.length))
    return merged(first, async function* (start): AsyncGenerator<Collected, void, undefined> {
      for (let peer: PeerId | undefined = start; peer !== undefined; peer = waiting.shift()) yield* collectAt(peer)
    })
  }

  /** Concurrent callers share one count, which is aborted once none of them waits. */
  async #size(peer: PeerId, { isSizeOnly, signal }: { readonly isSizeOnly: boolean; readonly signal: AbortSignal }): Promise<Size> {
    const { rpc } = this.#parts
    const key = `${peer} ${isSizeOnly}`
    let count = this.#sizes.get(key)
    if (count === undefined) {
      const abort = new AbortController()
      const options = { signal: abort.signal }
      const result = peer === rpc.self ? this.#ownSize({ isSizeOnly, ...options }) : sizeEndpoint.call(rpc, peer, isSizeOnly, options)
      count = { result, abort, callers: 0 }
      this.#sizes.set(key, count)
    }
    count.callers++
    try {
      return await unlessAborted(count.result, signal)
    } finally {
      if (--count.callers === 0) {
        this.#sizes.delete(key)
        count.abort.abort(new Error('no caller is left'))
      }
    }
  }

  async #ownSize({ isSizeOnly, signal }: { readonly isSizeOnly: boolean; readonly signal: AbortSignal }): Promise<Size> {
    const { kubo, disk, clock } = this.#parts
    const startMs = clock.monotonicMs()
    const last = this.#last.get(isSizeOnly)
    if (last !== undefined && this.#restsUntilMs - startMs > restLeftMsMin) return last
    let restMsMax = abortedRestMsMax
    try {
      const counted = await kubo.size({ isSizeOnly, signal })
      const size = { ...counted, repoBytes: BigInt(disk.corrected(Number(counted.repoBytes))) }
      this.#last.set(isSizeOnly, size)
      restMsMax = completedRestMsMax
      return size
    } finally {
      const endMs = clock.monotonicMs()
      this.#restsUntilMs = Math.min(Math.max(this.#restsUntilMs, endMs) + restFactor * (endMs - startMs), endMs + restMsMax)
    }
  }

  #peers(which: Which = 'all'): readonly PeerId[] {
    const { rpc, members } = this.#parts
    return members().filter(peer => which === 'all' || (peer === rpc.self) === (which === 'local'))
  }
}

/** How many of these members may collect garbage at a time. */
export function collectingMax(members: number): number {
  return Math.max(1, Math.floor(members * collectingShare))
}

/** Calls the peer repeatedly, each time for what was removed since the last call. The peer stops the collection if no more calls come. */
async function* collectRemotely(rpc: Caller, peer: PeerId, { signal }: Abortable): AsyncIterable<Omit<Collected, 'peer'>> {
  for await (const items of polledItems(poll => garbageEndpoint.call(rpc, peer, poll, { signal }))) yield* items
}
