/** What a feature adds to the health of the cluster. These functions run every few seconds, so they must neither wait nor throw. */
import type { Overview, PeerHealth, PeerId } from '../../src/types.ts'
import type { ConsensusStatus } from '../consensus/consensus.ts'
import type { Report } from '../reports/report.ts'
import type { SectionSource } from '../reports/report-section.ts'
import type { DetectedProblem, PeerCheck, ReportOf } from './problem.ts'

export interface FeatureHealth {
  /** What this peer tells the other members. A problem that follows from the agreed state alone needs no section. */
  readonly sections?: readonly SectionSource[]
  /** The problems at this moment. Events, metrics and notifications follow from them. */
  problems?(view: HealthView): readonly DetectedProblem[]
  /** Sentences about things that are worth knowing, but are not problems. */
  notes?(view: HealthView): readonly string[]
  overviewFields?(view: HealthView): Partial<Overview>
  /** Fields for the row of a reachable member in the overview. */
  peerFields?(report: Report): Partial<PeerHealth>
}

/** The cluster as this peer sees it now. */
export interface HealthView {
  readonly self: PeerId
  readonly consensus: ConsensusStatus
  readonly peers: readonly PeerHealth[]
  /** The members that this peer can reach, including itself. */
  readonly answering: readonly PeerHealth[]
  readonly reportOf: ReportOf
  readonly leaderReport: Report | undefined
  /** Runs a check on each of these members that has sent a report. */
  checkEach(peers: readonly PeerHealth[], check: PeerCheck): readonly DetectedProblem[]
}
