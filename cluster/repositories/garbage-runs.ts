/**
 * Garbage collections of this peer's Kubo that other peers have started. A call between peers has a single answer, but a collection can
 * last for hours. So the other peer calls repeatedly, and each answer has what was removed since the last one. If too many removed CIDs
 * wait to be fetched, Kubo has to wait. A collection is stopped if nobody calls any more.
 */

import { z } from 'zod'
import { ClusterError, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { Collected } from '../../src/types.ts'
import { binaryCid, type Decoded, endpoint, tuple } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { CarefulCollection } from './careful-collection.ts'

/** `run`: an id that the caller chooses. The first call starts the collection. */
const garbageRequest = tuple({ run: z.string().max(64), isFirst: z.boolean(), waitMs: z.number().min(0).max(5_000) })
const garbagePage = tuple({ items: z.array(tuple({ cid: binaryCid.nullable(), error: z.string() })), isOver: z.boolean() })

/** The blocks that a garbage collection has removed since the last call. Answered after `waitMs` at the latest. */
export const garbageEndpoint = endpoint('repo/garbage', { request: garbageRequest, response: garbagePage, timeoutMs: 10_000 })

export interface GarbageRunsParts {
  readonly collection: Pick<CarefulCollection, 'collect'>
  readonly clock: Clock
  readonly tasks: Pick<Tasks, 'run'>
}

const runsMax = 4
const itemsMax = 1_000
/** A collection is stopped after this time without a call. */
const forgottenMs = 20_000

interface Run {
  items: Omit<Collected, 'peer'>[]
  isOver: boolean
  askedMs: number
  readonly abort: AbortController
  /** Resolves if `items` or `isOver` changes, or if the caller has taken the items. */
  changed: PromiseWithResolvers<void>
}

export class GarbageRuns {
  readonly #parts: GarbageRunsParts
  readonly #runs = new Map<string, Run>()

  constructor(parts: GarbageRunsParts) {
    this.#parts = parts
  }

  serve(rpc: Pick<Rpc, 'handle'>): void {
    garbageEndpoint.serve(rpc, (request, { from, signal }) => this.answer({ ...request, run: `${from} ${request.run}` }, signal))
  }

  /** @throws ClusterError `overloaded` if too many collections run, `not_ready` if this one is unknown or was stopped */
  async answer({ run: id, isFirst, waitMs }: Decoded<typeof garbageRequest>, signal: AbortSignal): Promise<Decoded<typeof garbagePage>> {
    const run = isFirst ? this.#begin(id) : this.#runs.get(id)
    if (run === undefined) throw new ClusterError({ code: 'not_ready' }, 'the garbage collection was stopped there')
    run.askedMs = this.#parts.clock.monotonicMs()
    if (run.items.length === 0 && !run.isOver) await Promise.race([run.changed.promise, this.#nap(waitMs, signal)])
    const items = run.items
    run.items = []
    this.#change(run)
    if (run.isOver) this.#runs.delete(id)
    return { items, isOver: run.isOver }
  }

  #begin(id: string): Run {
    const { clock, tasks } = this.#parts
    if (this.#runs.size >= runsMax) {
      throw new ClusterError({ code: 'overloaded', retryAfterMs: forgottenMs }, 'several garbage collections are running already')
    }
    const run: Run = {
      items: [],
      isOver: false,
      askedMs: clock.monotonicMs(),
      abort: new AbortController(),
      changed: Promise.withResolvers()
    }
    this.#runs.set(id, run)
    tasks.run('garbage collection', stop => this.#collect(id, run, stop))
    return run
  }

  async #collect(id: string, run: Run, stop: AbortSignal): Promise<void> {
    const { collection, clock } = this.#parts
    const signal = AbortSignal.any([stop, run.abort.signal])
    using _watch = clock.every(forgottenMs / 4, () => {
      if (clock.monotonicMs() - run.askedMs < forgottenMs) return
      this.#runs.delete(id)
      run.abort.abort(new Error('nobody asks any more'))
      this.#change(run)
    })
    try {
      for await (const item of collection.collect({ signal })) {
        run.items.push(item)
        this.#change(run)
        while (run.items.length >= itemsMax && !signal.aborted) await run.changed.promise
        signal.throwIfAborted()
      }
    } catch (error) {
      run.items.push({ cid: null, error: messageOf(error) })
    }
    run.isOver = true
    this.#change(run)
    // Keep the end of the run for a while, so that the last call gets it.
    await this.#nap(forgottenMs, signal)
    this.#runs.delete(id)
  }

  #change(run: Run): void {
    run.changed.resolve()
    run.changed = Promise.withResolvers()
  }

  #nap(ms: number, signal: AbortSignal): Promise<void> {
    return this.#parts.clock.sleep(ms, { signal }).catch(() => {})
  }
}
