/** What consensus tells the metrics, on either engine. */
export interface ConsensusObserver {
  onProposal(outcome: 'committed' | 'failed', elapsedMs: number): void
  onNewLeader(): void
}
