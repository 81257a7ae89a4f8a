/** Keeps a starting peer from serving with the policy of its file, or with one that was changed while it was down. */
import { ClusterError } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, deadline } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Consensus } from '../../consensus/consensus.ts'

export interface PolicyWaitParts {
  readonly consensus: Pick<Consensus, 'readBarrier' | 'status'>
  /** Whether this peer has ever had the whole state. */
  readonly hasState: () => boolean
  readonly clock: Clock
  readonly log: Pick<Log, 'warn'>
}

const attemptMs = 5_000
const retryMs = 20

/**
 * Returns once this peer has applied all that the cluster has agreed. A member that reaches no majority goes on with its stored state,
 * because it must still serve content and explain the outage. A newcomer has no such state, and waits.
 *
 * @param options.untilMs the monotonic time until which a member looks for a majority
 */
export async function awaitPolicy(
  { consensus, hasState, clock, log }: PolicyWaitParts,
  { untilMs, signal }: { readonly untilMs: number } & Abortable
): Promise<void> {
  for (;;) {
    const { isAvailable, removedAt } = consensus.status()
    const isCutOff = removedAt !== null || (!isAvailable && clock.monotonicMs() >= untilMs)
    if (isCutOff && hasState()) return log.warn({}, 'serving with the stored settings, which no majority has confirmed')
    if (isAvailable && (await passesBarrier(consensus, deadline(attemptMs, signal)))) return
    await clock.sleep(retryMs, { signal })
  }
}

async function passesBarrier(consensus: PolicyWaitParts['consensus'], signal: AbortSignal): Promise<boolean> {
  try {
    await consensus.readBarrier({ signal })
    return true
  } catch (error) {
    if (signal.aborted || error instanceof ClusterError) return false
    throw error
  }
}
