/** Garbage collections of this peer's Kubo that other peers have started. A caller that reads slowly pauses Kubo. */
import { z } from 'zod'
import { messageOf } from '../../src/errors.ts'
import type { Collected } from '../../src/types.ts'
import { binaryCid, endpoint, tuple } from '../net/endpoint.ts'
import { type Page, type Poll, PolledStreams, type PolledStreamsParts, pollFields, type Work } from '../net/polled-streams.ts'
import type { Rpc } from '../net/rpc.ts'
import type { GarbageCollector } from './garbage-collector.ts'

const garbagePage = tuple({ items: z.array(tuple({ cid: binaryCid.nullable(), error: z.string() })), isOver: z.boolean() })

/** The blocks that a garbage collection has removed since the last call. */
export const garbageEndpoint = endpoint('repo/garbage', { request: tuple(pollFields), response: garbagePage, timeoutMs: 10_000 })

export interface GcSessionsParts extends PolledStreamsParts {
  readonly collection: Pick<GarbageCollector, 'collect'>
}

export const sessionsMax = 4

type Removed = Omit<Collected, 'peer'>

export class GcSessions {
  readonly #parts: GcSessionsParts
  readonly #streams: PolledStreams<Removed>

  constructor(parts: GcSessionsParts) {
    this.#parts = parts
    const itemOfError = (error: unknown): Removed => ({ cid: null, error: messageOf(error) })
    this.#streams = new PolledStreams(parts, { name: 'garbage collection', sessionsMax, itemOfError })
  }

  serve(rpc: Pick<Rpc, 'handle'>): void {
    garbageEndpoint.serve(rpc, (request, { from, signal }) => this.answer({ ...request, run: `${from} ${request.run}` }, signal))
  }

  /** See {@link PolledStreams.answer}. */
  answer(poll: Poll, signal: AbortSignal): Promise<Page<Removed>> {
    const collect: Work<Removed> = async (push, signal) => {
      for await (const item of this.#parts.collection.collect({ signal })) await push(item)
    }
    return this.#streams.answer(poll, collect, signal)
  }
}
