/**
 * Work that another peer has started here, and whose results it reads as they come. A call between peers has a single response, but such
 * work can last for hours. So the caller long-polls, and each response has the items since the last one. A full buffer pauses the work,
 * and it is stopped if its caller stops polling.
 */
import { randomBytes } from 'node:crypto'
import { z } from 'zod'
import { ClusterError } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { AbortScope, type Tasks } from '../../src/runtime/lifetime.ts'

/** The fields of each request. `run` is an id that the caller chooses. The first call starts the work. */
export const pollFields = { run: z.string().max(64), isFirst: z.boolean(), waitMs: z.number().min(0).max(5_000) }

export interface Poll {
  readonly run: string
  readonly isFirst: boolean
  /** The call waits this long for a first item. */
  readonly waitMs: number
}

export interface Page<Item> {
  readonly items: readonly Item[]
  readonly isOver: boolean
}

/** `push` waits while the buffer is full, and throws once the work is stopped. */
export type Work<Item> = (push: (item: Item) => Promise<void>, signal: AbortSignal) => Promise<void>

export interface PolledStreamsParts {
  readonly clock: Clock
  readonly tasks: Pick<Tasks, 'run'>
}

interface Settings<Item> {
  /** Of the work, for messages, such as `garbage collection`. */
  readonly name: string
  readonly sessionsMax: number
  /** The last item of work that has failed. */
  readonly itemOfError: (error: unknown) => Item
}

interface Session<Item> {
  readonly items: Item[]
  isOver: boolean
  polledMs: number
  readonly abort: AbortController
  /** Resolves if `items` or `isOver` changes, or if the caller has taken the items. */
  changed: PromiseWithResolvers<void>
}

const itemsMax = 1_000
const waitMs = 2_000
/** A response waits this long for further items. Otherwise a garbage collection would cost a hundred calls a second. */
const gatherMs = 100
/** The work is stopped after this time without a call. */
const abandonedMs = 20_000

export class PolledStreams<Item> {
  readonly #parts: PolledStreamsParts
  readonly #settings: Settings<Item>
  readonly #sessions = new Map<string, Session<Item>>()

  constructor(parts: PolledStreamsParts, settings: Settings<Item>) {
    this.#parts = parts
    this.#settings = settings
  }

  /** @throws ClusterError `overloaded` if too many streams run, `not_ready` if this one is unknown or was stopped */
  async answer({ run: id, isFirst, waitMs }: Poll, work: Work<Item>, signal: AbortSignal): Promise<Page<Item>> {
    const session = isFirst ? this.#begin(id, work) : this.#sessions.get(id)
    if (session === undefined) throw new ClusterError({ code: 'not_ready' }, `the ${this.#settings.name} was stopped there`)
    session.polledMs = this.#parts.clock.monotonicMs()
    if (session.items.length === 0 && !session.isOver) await Promise.race([session.changed.promise, this.#sleep(waitMs, signal)])
    let isDue = false
    const due = this.#sleep(Math.min(waitMs, gatherMs), signal).then(() => (isDue = true))
    while (!isDue && !session.isOver && session.items.length < itemsMax) await Promise.race([session.changed.promise, due])
    const items = session.items.splice(0)
    notify(session)
    if (session.isOver) {
      this.#sessions.delete(id)
      session.abort.abort(new Error('the caller has all items'))
    }
    return { items, isOver: session.isOver }
  }

  #begin(id: string, work: Work<Item>): Session<Item> {
    const { clock, tasks } = this.#parts
    const { name, sessionsMax } = this.#settings
    if (this.#sessions.size >= sessionsMax)
      throw new ClusterError({ code: 'overloaded', retryAfterMs: abandonedMs }, `several ${name}s are running already`)
    const session: Session<Item> = {
      items: [],
      isOver: false,
      polledMs: clock.monotonicMs(),
      abort: new AbortController(),
      changed: Promise.withResolvers()
    }
    this.#sessions.set(id, session)
    tasks.run(name, stop => this.#run(id, session, work, stop))
    return session
  }

  async #run(id: string, session: Session<Item>, work: Work<Item>, stop: AbortSignal): Promise<void> {
    const { clock } = this.#parts
    using limit = new AbortScope([stop, session.abort.signal])
    const { signal } = limit
    using _watch = clock.every(abandonedMs / 4, () => {
      if (clock.monotonicMs() - session.polledMs < abandonedMs) return
      this.#sessions.delete(id)
      session.abort.abort(new Error('the caller has stopped polling'))
      notify(session)
    })
    const push = async (item: Item): Promise<void> => {
      session.items.push(item)
      notify(session)
      while (session.items.length >= itemsMax && !signal.aborted) await session.changed.promise
      signal.throwIfAborted()
    }
    try {
      await work(push, signal)
    } catch (error) {
      session.items.push(this.#settings.itemOfError(error))
    }
    session.isOver = true
    notify(session)
    // Keep the end of the run for a while, so that the last call gets it.
    await this.#sleep(abandonedMs, signal)
    this.#sessions.delete(id)
  }

  #sleep(ms: number, signal: AbortSignal): Promise<void> {
    return this.#parts.clock.sleep(ms, { signal }).catch(() => {})
  }
}

/** Starts work on a peer, and yields the items of each response. There is one every few seconds, which may be empty. */
export async function* polledItems<Item>(call: (poll: Poll) => Promise<Page<Item>>): AsyncGenerator<readonly Item[], void, undefined> {
  const run = randomBytes(8).toString('hex')
  for (let isFirst = true; ; isFirst = false) {
    const { items, isOver } = await call({ run, isFirst, waitMs })
    yield items
    if (isOver) return
  }
}

function notify(session: Session<unknown>): void {
  session.changed.resolve()
  session.changed = Promise.withResolvers()
}
