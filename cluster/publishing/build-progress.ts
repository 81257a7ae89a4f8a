/** How the making of lists goes. Only the leader knows it, and people may ask any peer. */
import { decode, encode } from 'cborg'
import { z } from 'zod'
import type { Publication } from '../../src/publications.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId } from '../../src/types.ts'
import { ask } from '../net/ask.ts'
import type { Rpc } from '../net/rpc.ts'

/** By the name of the list. */
export type Makings = ReadonlyMap<string, Pick<Publication, 'error' | 'progress'>>

export interface MakingParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly leader: () => PeerId | null
  /** What this peer makes. */
  readonly own: () => Makings
}

const method = 'publishing/making'
const answerMs = 2_000
const answer = z.array(
  z.tuple([z.string(), z.object({ error: z.string(), progress: z.object({ done: z.number(), pins: z.number() }).nullable() })])
)

export class BuildProgress {
  readonly #parts: MakingParts

  constructor(parts: MakingParts) {
    this.#parts = parts
  }

  /** Answers other members. */
  start(): void {
    this.#parts.rpc.handle(method, async () => encode([...this.#parts.own()]))
  }

  /** Empty without a leader that answers, which `health` tells by itself. */
  async ofLeader(options: Abortable): Promise<Makings> {
    const { rpc, leader, own } = this.#parts
    const read = (bytes: Uint8Array): Makings => new Map(answer.parse(decode(bytes)))
    const question = { own, method, payload: () => new Uint8Array(), read, answerMs, silent: (): Makings => new Map() }
    return ask(rpc, leader() ?? rpc.self, question, options)
  }
}
