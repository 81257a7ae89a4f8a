/**
 * Linearizable reads of the head. They give the latest revision for read barriers, and show whether etcd can be reached, because a dead
 * connection causes no error by itself. Concurrent callers share one read.
 */
import { type Abortable, unlessAborted } from '../../../src/runtime/lifetime.ts'
import { NextRun } from '../../../src/runtime/next-run.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import type { Step } from './messages.ts'
import type { MirrorContext } from './mirror.ts'
import { transact } from './transactions.ts'

export interface ReadsParts extends MirrorContext {
  /** Called after each read, with its error or `null`. */
  readonly onRead: (error: unknown) => void
  /** Called when etcd has elected a leader since the last read. */
  readonly onElection: () => void
}

/** The result of a read. */
interface HeadRead {
  /** Revision of the last change with a new head. */
  readonly agreed: number
  /** The lowest spare key that this peer knew is gone: there were deletions without a new head. */
  readonly isSpareGone: boolean
}

/** Interval and timeout of the reads: together less than the two seconds after which a peer has to know that it is cut off. */
const pollMs = 700
const answerMs = 1_000
/** After a read that failed. The next one goes to another member. */
const retryMs = 150

export class EtcdReads {
  readonly #parts: ReadsParts
  readonly #headReads = new NextRun(() => this.#ask())
  #agreed = 0
  #term = 0

  constructor(parts: ReadsParts) {
    this.#parts = parts
  }

  /** Revision of the latest change that this peer has heard of. */
  get agreed(): number {
    return Math.max(this.#agreed, this.#parts.mirror.metadata.index)
  }

  /** Returns once the mirror has everything that was agreed before the call. @throws EtcdError; `signal.reason` */
  async barrier({ signal }: Abortable): Promise<void> {
    const { mirror } = this.#parts
    for (;;) {
      const { spare } = mirror.metadata
      const { agreed, isSpareGone } = await unlessAborted(this.#headReads.join(), signal)
      await mirror.reached(agreed, { signal })
      if (!isSpareGone) return
      if (mirror.metadata.spare === spare) await mirror.reached(mirror.metadata.index + 1, { signal })
    }
  }

  /** Polls etcd. */
  readonly worker: Worker = {
    name: 'etcd reads',
    intervalMs: pollMs,
    work: () =>
      this.#headReads.join().then(
        () => pollMs,
        () => retryMs
      )
  }

  async #ask(): Promise<HeadRead> {
    const { etcd, mirror, keys, onRead, onElection } = this.#parts
    const { spare } = mirror.metadata
    const steps: Step[] = [{ type: 'range', key: keys.head }]
    if (spare !== null) steps.push({ type: 'range', key: keys.spare(spare) })
    try {
      const answer = await transact(etcd, { when: [], steps }, { timeoutMs: answerMs })
      const [head, left] = answer.ranges
      const read = { agreed: head?.rows[0]?.changedAt ?? 0, isSpareGone: spare !== null && left?.rows.length === 0 }
      this.#agreed = Math.max(this.#agreed, read.agreed)
      if (this.#term !== 0 && answer.term > this.#term) onElection()
      this.#term = answer.term
      onRead(null)
      mirror.checkWatch({ isBehind: read.agreed > mirror.metadata.index || (read.isSpareGone && mirror.metadata.spare === spare) })
      return read
    } catch (error) {
      onRead(error)
      throw error
    }
  }
}
