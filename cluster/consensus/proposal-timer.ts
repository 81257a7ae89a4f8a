/** Measures the proposals of this peer for the metrics, from the call until they are applied here. */
import type { ConsensusObserver } from '../../src/api/consensus-observer.ts'
import type { Clock } from '../../src/runtime/clock.ts'

export class ProposalTimer {
  /** Without a listener nothing is measured. */
  listener: ConsensusObserver['onProposal'] | undefined

  measure<T>(proposal: Promise<T>, clock: Pick<Clock, 'monotonicMs'>): Promise<T> {
    const { listener } = this
    if (listener === undefined) return proposal
    const startMs = clock.monotonicMs()
    void proposal.then(
      () => listener('committed', clock.monotonicMs() - startMs),
      () => listener('failed', clock.monotonicMs() - startMs)
    )
    return proposal
  }
}
