/**
 * Sends lookups to the members. For each member and kind of question one call is in flight, and the CIDs that arrive meanwhile share the
 * next. Anybody can ask a gateway for CIDs that do not exist, and these calls share their links with Raft, so misses are paced.
 */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Tasks } from '../../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import type { Caller } from '../../net/endpoint.ts'
import { type Finding, lookUp, lookupCidsMax, type Question } from './lookups.ts'
import { Pace } from './pace.ts'

export interface LookupQueuesParts {
  readonly rpc: Caller
  readonly tasks: Pick<Tasks, 'run' | 'signal'>
  readonly clock: Clock
}

/** A member's response, for one CID. */
export interface Answer {
  readonly finding: Finding | 'unsure' | null
  readonly applied: number
  readonly lagMs: number | null
}

interface Waiting {
  readonly cid: Cid
  readonly isWanted: () => boolean
  readonly resolve: (answer: Answer | null) => void
}

interface Queue {
  waiting: Waiting[]
  isSending: boolean
  readonly pace: Pace
}

/** What one gateway asks of one member at most: CIDs that it does not have, and calls with only such CIDs. */
export const missesPerSecondMax = 2_000
const emptyCallsPerSecondMax = 200
const waitingMax = 2_000

export class LookupQueues {
  readonly #parts: LookupQueuesParts
  readonly #queues = new Map<`${Question} ${PeerId}`, Queue>()

  constructor(parts: LookupQueuesParts) {
    this.#parts = parts
  }

  /**
   * Never rejects.
   * @param isWanted if it is false by the time of the call, the CID is left out
   * @returns `null` if there is no answer
   */
  ask(peer: PeerId, { question, cid }: { question: Question; cid: Cid }, isWanted: () => boolean = () => true): Promise<Answer | null> {
    const { tasks, clock } = this.#parts
    const queue = this.#queues.getOrInsertComputed(`${question} ${peer}`, () => ({ waiting: [], isSending: false, pace: new Pace(clock) }))
    if (queue.waiting.length >= waitingMax || tasks.signal.aborted) return Promise.resolve(null)
    const { promise, resolve } = Promise.withResolvers<Answer | null>()
    queue.waiting.push({ cid, isWanted, resolve })
    if (!queue.isSending) tasks.run('lookups', signal => this.#send(peer, question, queue, signal))
    return promise
  }

  async #send(peer: PeerId, question: Question, queue: Queue, signal: AbortSignal): Promise<void> {
    const { rpc } = this.#parts
    let sent: readonly Waiting[] = []
    queue.isSending = true
    try {
      while (queue.waiting.length > 0) {
        sent = queue.waiting.splice(0, lookupCidsMax).filter(({ isWanted, resolve }) => isWanted() || void resolve(null))
        if (sent.length === 0) continue
        const response = await lookUp.callOr(rpc, peer, { question, cids: sent.map(({ cid }) => cid) }, { signal, fallback: () => null })
        for (const [at, { resolve }] of sent.entries()) {
          const finding = response?.findings[at]
          resolve(response === null || finding === undefined ? null : { finding, applied: response.applied, lagMs: response.lagMs })
        }
        // Lookups that have waited for a member that hangs would wait as long again.
        if (response === null) for (const { resolve } of queue.waiting.splice(0)) resolve(null)
        const misses = response?.findings.filter(finding => finding === null || finding === 'unsure').length ?? sent.length
        const callMs = misses === sent.length && peer !== rpc.self ? 1_000 / emptyCallsPerSecondMax : 0
        await queue.pace.pay(Math.max(callMs, (1_000 * misses) / missesPerSecondMax), { signal })
      }
    } finally {
      queue.isSending = false
      for (const { resolve } of [...sent, ...queue.waiting.splice(0)]) resolve(null)
    }
  }
}
