/**
 * Small reads of etcd that need its majority. They tell how far the cluster is, for linearizable reads, and whether this peer is in touch with it: a
 * silent connection breaks nothing by itself. Callers that come together share one read.
 */
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { EtcdConnection } from './connection.ts'
import type { Keys } from './keys.ts'
import type { Step } from './messages.ts'
import type { Copy } from './mirror.ts'
import { transact } from './transactions.ts'

export interface ReadsParts {
  readonly etcd: Pick<EtcdConnection, 'call'>
  readonly copy: Copy
  readonly keys: Keys
  readonly clock: Clock
  /** Called after each read, with its error or `null`. */
  readonly onLook: (error: unknown) => void
  /** Called when etcd has elected a leader since the last read. */
  readonly onElection: () => void
}

/** What a read has found. */
interface Look {
  /** Revision of the last change with a new head. */
  readonly agreed: number
  /** The lowest spare key that this peer knew is gone: there were deletions without a new head. */
  readonly isSpareGone: boolean
}

/** Time between two reads, and time for an answer: together less than the two seconds after which a peer has to know that it is cut off. */
const lookMs = 700
const answerMs = 1_000
/** After a read that failed. The next one goes to another member. */
const againMs = 150

export class Reads {
  readonly #parts: ReadsParts
  #running: Promise<unknown> = Promise.resolve()
  /** The read that has not begun yet. */
  #next: Promise<Look> | undefined
  #agreed = 0
  #term = 0

  constructor(parts: ReadsParts) {
    this.#parts = parts
  }

  /** Revision of the latest change that this peer has heard of. */
  get agreed(): number {
    return Math.max(this.#agreed, this.#parts.copy.seen.index)
  }

  /** Returns once the copy has everything that was agreed before the call. @throws EtcdError; `signal.reason` */
  async barrier({ signal }: Abortable): Promise<void> {
    const { copy } = this.#parts
    for (;;) {
      const { spare } = copy.seen
      const look = this.#look()
      const { agreed, isSpareGone } = signal ? await unlessAborted(look, signal) : await look
      await copy.reached(agreed, { signal })
      if (!isSpareGone) return
      if (copy.seen.spare === spare) await copy.reached(copy.seen.index + 1, { signal })
    }
  }

  /** Looks at regular times. */
  async run(stop: AbortSignal): Promise<void> {
    for (;;) {
      const pauseMs = await this.#look().then(
        () => lookMs,
        () => againMs
      )
      await this.#parts.clock.sleep(pauseMs, { signal: stop })
    }
  }

  /** The answer is to a question that is asked after this call. */
  #look(): Promise<Look> {
    this.#next ??= this.#running.then(() => {
      this.#next = undefined
      const look = this.#ask()
      this.#running = look.catch(() => {})
      return look
    })
    return this.#next
  }

  async #ask(): Promise<Look> {
    const { etcd, copy, keys, onLook, onElection } = this.#parts
    const { spare } = copy.seen
    const steps: Step[] = [{ type: 'range', key: keys.head }]
    if (spare !== null) steps.push({ type: 'range', key: keys.spare(spare) })
    try {
      const answer = await transact(etcd, { when: [], steps }, { timeoutMs: answerMs })
      const [head, left] = answer.ranges
      const look = { agreed: head?.rows[0]?.changedAt ?? 0, isSpareGone: spare !== null && left?.rows.length === 0 }
      this.#agreed = Math.max(this.#agreed, look.agreed)
      if (this.#term !== 0 && answer.term > this.#term) onElection()
      this.#term = answer.term
      onLook(null)
      copy.checkWatch({ isBehind: look.agreed > copy.seen.index || (look.isSpareGone && copy.seen.spare === spare) })
      return look
    } catch (error) {
      onLook(error)
      throw error
    }
  }
}
