/** Reads the agreed state for a backup: confirmed by a majority if there is one, and else as the answering peer has stored it. */
import type { ReadOptions, UnconfirmedOptions } from '../../src/api/call-options.ts'
import { isFault, messageOf } from '../../src/errors.ts'
import type { Repository } from './repository/repository.ts'

/** An election, or the restart of a peer or of etcd, ends within this time, and must not make a nightly snapshot incomplete. */
const majorityWaitMs = 30_000
const retryMs = 1_000

export class ClusterReads {
  readonly #options: Repository['options']
  #isUnconfirmed = false

  constructor(options: Repository['options']) {
    this.#options = options
  }

  /** Whether a read has used the local state of a peer, which may lack the latest changes. */
  get isUnconfirmed(): boolean {
    return this.#isUnconfirmed
  }

  async read<T>(call: (mode: ReadOptions & UnconfirmedOptions) => Promise<T>): Promise<T> {
    const { clock, signal, onNote } = this.#options
    let untilMs: number | undefined
    while (!this.#isUnconfirmed) {
      try {
        return await call({ consistency: 'linearizable' })
      } catch (error) {
        if (!lacksMajority(error)) throw error
        if (untilMs === undefined)
          onNote?.(`Waiting ${majorityWaitMs / 1_000}s for a majority, before saving what this peer has: ${messageOf(error)}.`)
        untilMs ??= clock.monotonicMs() + majorityWaitMs
        if (clock.monotonicMs() >= untilMs) this.#isUnconfirmed = true
        else await clock.sleep(retryMs, { signal })
      }
    }
    return call({ allowsUnconfirmed: true })
  }
}

/** The outcome can be unknown because the first backup of a cluster proposes its origin. */
function lacksMajority(error: unknown): boolean {
  return (['no_leader', 'not_ready', 'timeout', 'outcome_unknown'] as const).some(code => isFault(error, code))
}
