/**
 * Late binding for circular dependencies: a part that is built first reaches a later one through here. These references may be used only
 * while the peer runs, never in constructors or build functions.
 */

import assert from 'node:assert/strict'
import type { Admission } from '../admission/admission.ts'
import type { ReadPermits } from '../admission/read-permits.ts'
import type { Consensus } from '../consensus/consensus.ts'
import type { Arrivals } from '../copies/arrivals.ts'
import type { Refill } from '../copies/refill.ts'
import type { CopiesView } from '../copies/view.ts'
import type { FeatureHealth } from '../health/feature-health.ts'
import type { Invitations } from '../peers/invitations.ts'
import type { Rejoin } from '../peers/rejoin.ts'
import type { PeerRemovalParts } from '../peers/removal.ts'
import type { Replacement } from '../peers/replacement.ts'
import type { Roster } from '../peers/roster.ts'
import type { Owners } from '../pins/owners.ts'
import type { Relocator } from '../pins/relocator.ts'
import type { SmallUploads } from '../pipeline/small-uploads.ts'
import type { PipelineSource } from '../pipeline/source.ts'
import type { HolderReplacer } from '../repair/holder-replacer.ts'
import type { ClusterTime } from '../reports/cluster-time.ts'
import type { SectionSource } from '../reports/report-section.ts'
import type { ReportSender } from '../reports/report-sender.ts'
import type { Fragments } from '../space/fragments.ts'
import type { GarbageCollector } from '../space/garbage-collector.ts'
import type { GcGuard } from '../space/gc-guard.ts'
import type { Leases } from '../space/leases.ts'
import type { MemberKubos } from '../tracker/overdue/supplier.ts'
import type { Pipelines } from '../tracker/pipelined-fetch.ts'
import type { MemberBlocks } from '../tracker/prefetch/stream.ts'
import type { Hooks } from './hooks.ts'

export interface LaterParts {
  /** The client of Kubo asks the gate, which needs that client and the tracker to know the free space. */
  readonly admission: {
    readonly gate: Admission
    readonly fragments: Pick<Fragments, 'onSpaceNeeded'>
    readonly reads: Pick<ReadPermits, 'admit'>
    readonly leases: Pick<Leases, 'beforeUnpin'>
  }
  /** Grace periods go by the time of the cluster, which needs the reports. */
  readonly time: Pick<ClusterTime, 'latestMs'>
  /** The network and the tracker are built before consensus. */
  readonly consensus: Pick<Consensus, 'members' | 'removedAt' | 'readBarrier' | 'fenceAbandoned'>
  /** Consensus asks `Invitations` whether a peer may join, and `Invitations` proposes its changes to consensus. */
  readonly invitations: Pick<Invitations, 'admit' | 'objection' | 'readmission'>
  /** Consensus asks whether this peer may have a vote, and a replacement changes the members. */
  readonly replacement: Pick<Replacement, 'mayVote'>
  readonly rejoin: Pick<Rejoin, 'isSuperseded'>
  /** A replacement begins a refill, which waits for the end of that replacement. */
  readonly refill: Pick<Refill, 'begin'>
  /** The tracker reallocates a pin if its Kubo is full, and `Pins` needs the tracker. */
  readonly replacer: Pick<HolderReplacer, 'replace'>
  readonly owners: Pick<Owners, 'latestPrefixOf'>
  /** A removal reads the copies and reallocates pins. Both need the roster, which needs the removals. */
  readonly relocator: Pick<Relocator, 'relocate' | 'agree' | 'findOtherCopies'>
  readonly view: Pick<CopiesView, 'snapshot' | 'copiesAt' | 'readQuickly' | 'recorded'>
  /** Events contain the names of the members, and the roster's own dependencies emit events. */
  readonly roster: Pick<Roster, 'peers' | 'candidates'>
  /** The roster shows a garbage collection, which needs the statuses of the members. */
  readonly collection: Pick<GarbageCollector, 'waitForUnpins'>
  readonly gcGuard: Pick<GcGuard, 'isCollecting' | 'isBlockingPins'>
  /** Many parts schedule a report, and the report has a section of each. */
  readonly reporter: Pick<ReportSender, 'schedule' | 'sendNow'>
  /** Uploads and removals need the arrivals, which are built with the reports. */
  readonly arrivals: Pick<Arrivals, 'of' | 'noteUpload'>
  /** A forced removal counts copies, and the count needs the roster. */
  readonly giveUpCopiesOf: PeerRemovalParts['giveUpCopiesOf']
  /** The tracker streams blocks from the members, which are known only after consensus. */
  readonly memberBlocks: MemberBlocks
  readonly memberKubos: MemberKubos
  /** The tracker waits for pipelines, and `Pins` prefers their receivers, which it has chosen. */
  readonly pipelines: {
    readonly holder: Pipelines
    readonly source: Pick<PipelineSource, 'receiversOf'>
    readonly smallUploads: Pick<SmallUploads, 'offer' | 'isSmall' | 'readAhead'>
    readonly receiver: { readonly isBusy: boolean }
  }
}

/** What the core knows of the features, which are built from it. */
export interface FeatureParts {
  readonly hooks: Hooks
  readonly health: readonly FeatureHealth[]
  readonly sections: readonly SectionSource[]
}

export class Later<Parts> {
  #parts: Parts | undefined

  /** Call it once the parts are built, and before any part starts. */
  set(parts: Parts): void {
    this.#parts = parts
  }

  get parts(): Parts {
    assert(this.#parts, 'a part is used before all parts are built')
    return this.#parts
  }
}
