/** How the making of lists goes. Only the leader knows it, and people may ask any peer. */

import { z } from 'zod'
import type { Publication } from '../../src/publications.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import { empty, endpoint, pairs } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'

/** By the name of the list. */
export type Makings = ReadonlyMap<string, Required<Pick<Publication, 'error' | 'progress'>>>

export interface MakingParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly leader: () => PeerId | null
  /** What this peer makes. */
  readonly own: () => Makings
}

const progressEndpoint = endpoint('publishing/making', {
  request: empty,
  response: pairs(z.string(), z.object({ error: z.string(), progress: z.object({ done: z.number(), pins: z.number() }).nullable() })),
  timeoutMs: 2_000
})

export class BuildProgress {
  readonly #parts: MakingParts

  constructor(parts: MakingParts) {
    this.#parts = parts
  }

  /** Answers other members. */
  start(): void {
    progressEndpoint.serve(this.#parts.rpc, this.#parts.own)
  }

  /** Empty without a leader that answers, which `health` tells by itself. */
  async ofLeader({ signal }: Abortable): Promise<Makings> {
    const { rpc, leader } = this.#parts
    return progressEndpoint.callOr(rpc, leader() ?? rpc.self, null, { signal, fallback: (): Makings => new Map() })
  }
}
