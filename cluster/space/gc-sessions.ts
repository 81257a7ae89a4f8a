/**
 * Garbage collections of this peer's Kubo that other peers have started. A call between peers has a single response, but a collection can
 * last for hours. So the caller long-polls, and each response has what was removed since the last one. A full buffer pauses Kubo, and a
 * collection is stopped if its caller stops polling.
 */
import { z } from 'zod'
import { ClusterError, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { Collected } from '../../src/types.ts'
import { binaryCid, type Decoded, endpoint, tuple } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { GarbageCollector } from './garbage-collector.ts'

/** `run`: an id that the caller chooses. The first call starts the collection. */
const garbageRequest = tuple({ run: z.string().max(64), isFirst: z.boolean(), waitMs: z.number().min(0).max(5_000) })
const garbagePage = tuple({ items: z.array(tuple({ cid: binaryCid.nullable(), error: z.string() })), isOver: z.boolean() })

/** The blocks that a garbage collection has removed since the last call. Answered after `waitMs` at the latest. */
export const garbageEndpoint = endpoint('repo/garbage', { request: garbageRequest, response: garbagePage, timeoutMs: 10_000 })

export interface GcSessionsParts {
  readonly collection: Pick<GarbageCollector, 'collect'>
  readonly clock: Clock
  readonly tasks: Pick<Tasks, 'run'>
}

export const sessionsMax = 4
const itemsMax = 1_000
/** A collection is stopped after this time without a call. */
const abandonedMs = 20_000

interface Session {
  readonly items: Omit<Collected, 'peer'>[]
  isOver: boolean
  polledMs: number
  readonly abort: AbortController
  /** Resolves if `items` or `isOver` changes, or if the caller has taken the items. */
  changed: PromiseWithResolvers<void>
}

export class GcSessions {
  readonly #parts: GcSessionsParts
  readonly #sessions = new Map<string, Session>()

  constructor(parts: GcSessionsParts) {
    this.#parts = parts
  }

  serve(rpc: Pick<Rpc, 'handle'>): void {
    garbageEndpoint.serve(rpc, (request, { from, signal }) => this.answer({ ...request, run: `${from} ${request.run}` }, signal))
  }

  /** @throws ClusterError `overloaded` if too many collections run, `not_ready` if this one is unknown or was stopped */
  async answer({ run: id, isFirst, waitMs }: Decoded<typeof garbageRequest>, signal: AbortSignal): Promise<Decoded<typeof garbagePage>> {
    const session = isFirst ? this.#begin(id) : this.#sessions.get(id)
    if (session === undefined) throw new ClusterError({ code: 'not_ready' }, 'the garbage collection was stopped there')
    session.polledMs = this.#parts.clock.monotonicMs()
    if (session.items.length === 0 && !session.isOver) await Promise.race([session.changed.promise, this.#sleep(waitMs, signal)])
    const items = session.items.splice(0)
    this.#notify(session)
    if (session.isOver) this.#sessions.delete(id)
    return { items, isOver: session.isOver }
  }

  #begin(id: string): Session {
    const { clock, tasks } = this.#parts
    if (this.#sessions.size >= sessionsMax) {
      throw new ClusterError({ code: 'overloaded', retryAfterMs: abandonedMs }, 'several garbage collections are running already')
    }
    const session: Session = {
      items: [],
      isOver: false,
      polledMs: clock.monotonicMs(),
      abort: new AbortController(),
      changed: Promise.withResolvers()
    }
    this.#sessions.set(id, session)
    tasks.run('garbage collection', stop => this.#collect(id, session, stop))
    return session
  }

  async #collect(id: string, session: Session, stop: AbortSignal): Promise<void> {
    const { collection, clock } = this.#parts
    const signal = AbortSignal.any([stop, session.abort.signal])
    using _watch = clock.every(abandonedMs / 4, () => {
      if (clock.monotonicMs() - session.polledMs < abandonedMs) return
      this.#sessions.delete(id)
      session.abort.abort(new Error('the caller has stopped polling'))
      this.#notify(session)
    })
    try {
      for await (const item of collection.collect({ signal })) {
        session.items.push(item)
        this.#notify(session)
        while (session.items.length >= itemsMax && !signal.aborted) await session.changed.promise
        signal.throwIfAborted()
      }
    } catch (error) {
      session.items.push({ cid: null, error: messageOf(error) })
    }
    session.isOver = true
    this.#notify(session)
    // Keep the end of the run for a while, so that the last call gets it.
    await this.#sleep(abandonedMs, signal)
    this.#sessions.delete(id)
  }

  #notify(session: Session): void {
    session.changed.resolve()
    session.changed = Promise.withResolvers()
  }

  #sleep(ms: number, signal: AbortSignal): Promise<void> {
    return this.#parts.clock.sleep(ms, { signal }).catch(() => {})
  }
}
