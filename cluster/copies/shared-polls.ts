/** Lets the waits for new pins that begin at the same moment share one long poll of each holder. */
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import { groupsOf, type Share, SharedStep, whenAllAbort } from '../../src/runtime/shared-step.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import type { Caller } from '../net/endpoint.ts'
import type { LocalStatus } from '../tracker/tracker-api.ts'
import { copyStatuses, polledMax } from './endpoints.ts'

interface Poll extends Pick<Pin, 'cid' | 'version'> {
  readonly peer: PeerId
  readonly waitMs: number
}

type Answer = LocalStatus | 'not_applied'

export class SharedPolls {
  readonly #rpc: Caller
  readonly #step = new SharedStep<Poll, Answer>(polls => {
    for (const [peer, ofPeer] of Map.groupBy(polls, ({ item }) => item.peer))
      for (const group of groupsOf(ofPeer, polledMax)) void this.#ask(peer, group)
  })

  constructor(rpc: Caller) {
    this.#rpc = rpc
  }

  /** It may return before the status has changed, because that of another pin has. @throws as `Endpoint.call` */
  poll(poll: Poll, { signal }: Abortable): Promise<Answer> {
    return unlessAborted(this.#step.take(poll, { signal }), signal)
  }

  /** Never rejects. */
  async #ask(peer: PeerId, polls: readonly Share<Poll, Answer>[]): Promise<void> {
    const pins = polls.map(({ item }) => item)
    const waitMs = Math.min(...pins.map(({ waitMs }) => waitMs))
    try {
      using all = whenAllAbort(polls)
      const answers = await copyStatuses.call(this.#rpc, peer, { pins, waitMs }, { signal: all.signal })
      for (const [at, { resolve }] of polls.entries()) resolve(answers[at] ?? 'not_applied')
    } catch (error) {
      for (const { reject } of polls) reject(error)
    }
  }
}
