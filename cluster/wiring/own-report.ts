/** Builds the core's fields of the report that this peer sends to the others. Fields that do not apply are left out. */

import type { SwarmGuard } from '../admission/swarm-guard.ts'
import type { Arrivals } from '../copies/arrivals.ts'
import type { ShortageCounter } from '../copies/shortage.ts'
import type { Episodes } from '../health/episodes.ts'
import type { Notifier } from '../health/notifications/notifier.ts'
import type { Neighbours } from '../kubo/neighbours.ts'
import type { DiskSpace } from '../reports/data-disk.ts'
import type { Report } from '../reports/report.ts'
import type { WriteWatch } from '../reports/write-watch.ts'
import type { CopiesParts } from './copies.ts'
import type { LowerLayers } from './lower-layers.ts'
import type { PeersParts } from './peers.ts'
import type { RepairParts } from './pins.ts'

/** The parts above {@link LowerLayers} that contribute to the report. */
export interface ReportSources {
  readonly neighbours: Neighbours
  readonly swarmGuard: SwarmGuard
  readonly peers: PeersParts
  readonly copies: CopiesParts
  readonly repair: RepairParts
  readonly strayError: () => string | null
}

interface HealthSources {
  readonly disk: DiskSpace
  readonly writeWatch: WriteWatch
  readonly episodes: Episodes
  readonly notices: Notifier | undefined
  readonly arrivals: Arrivals
  readonly shortPins: ShortageCounter
}

export function ownReport(
  { settings: { version, invitesOnly, hasPipelines }, clock, pinset, network, agreed, ipfs }: LowerLayers,
  {
    neighbours,
    swarmGuard,
    peers: { roster, absences, removal, replacement, capabilities },
    copies: { lost },
    repair: { repinner },
    strayError
  }: ReportSources,
  { disk, writeWatch, episodes, notices, arrivals, shortPins }: HealthSources
): Report {
  const { tracker, informer, kuboSetup, findability, proxyKubo, missing } = ipfs
  const etcdMembers = agreed.consensus.etcdMembers?.()
  const problems = episodes.reportSection
  const writes = writeWatch.reportSection
  const foreignPeers = network.foreignPeers.map(({ peer: _, ...foreign }) => foreign)
  const stray = strayError()
  const { fetching, kuboFailure, isKuboDiskHung } = tracker
  const longFetches = tracker.partial.reportSection
  // Unlike the leader's tasks, a count does not wait for the store check, which takes minutes. Every peer would count meanwhile.
  const counted = agreed.consensus.status().role === 'leader' ? shortPins.own : undefined
  const { tolerance } = shortPins
  const replacing = replacement.reportSection
  const restoring = repinner.reportSection
  const { pinning, queued, failed, unpinning, pinned, held } = tracker.counts()
  return {
    ...roster.ownSummary,
    version,
    features: [...capabilities.names],
    wallMs: clock.wallMs(),
    ...(invitesOnly && { invitesOnly }),
    ...(hasPipelines && agreed.consensus.isReady && { takesOffers: true }),
    away: absences.own,
    ...(network.relayed.length > 0 && { relayed: network.relayed.map(([peer, relay]) => [peer, relay]) }),
    ...(foreignPeers.length > 0 && { foreignPeers }),
    ...(restoring && { restoring: { ...restoring, isAnyRepinnable: shortPins.isAnyRepinnable } }),
    ...(stray !== null && { strayError: stray }),
    ...(kuboSetup.reportSection && { kuboSetup: kuboSetup.reportSection }),
    ...(findability.reportSection && { findability: findability.reportSection }),
    ...(proxyKubo?.error && { doorError: proxyKubo.error }),
    ...(disk.scarceBytes !== null && { scarceBytes: disk.scarceBytes }),
    ...(writes && { writes }),
    ...(informer.scarceDiskBytes !== null && { kuboDiskBytes: informer.scarceDiskBytes }),
    ...(problems.length > 0 && { problems }),
    ...(notices && { notices: notices.reportSection }),
    ...(counted !== undefined && { shortage: counted }),
    ...(shortPins.withoutCopy && { withoutCopy: shortPins.withoutCopy }),
    ...(tolerance && { tolerance }),
    arrivals: arrivals.sequence,
    counts: { pinning, queued, failed, unpinning, pinned },
    ...(fetching && { fetching }),
    ...(longFetches && { longFetches }),
    ...(kuboFailure && { kuboFailure: { code: kuboFailure.code, text: kuboFailure.text } }),
    ...(isKuboDiskHung && { isKuboDiskHung }),
    ...(ipfs.kubo.pinLock.isHeldBySearch && { isKuboSearching: true }),
    ...(held && { held }),
    ...(ipfs.oldVersions.reportSection && { oldVersions: ipfs.oldVersions.reportSection }),
    ...(lost.reportSection && { lost: lost.reportSection }),
    ...(tracker.inspectionError && { inspectionError: tracker.inspectionError }),
    inspectionAgeMs: tracker.inspectionAgeMs,
    ...tracker.scrubStatus,
    recordsAgeMs: tracker.recordsAgeMs,
    ...(etcdMembers && { etcdMembers: [...etcdMembers] }),
    applied: agreed.consensus.status().applied,
    stateHash: pinset.hash,
    kuboSwarm: swarmGuard.kind,
    ...(swarmGuard.isOutside && { keyedMembers: [...swarmGuard.keyedMembers] }),
    kubosMissed: neighbours.missed,
    ...(neighbours.throughPeers.length > 0 && { kubosThroughPeers: neighbours.throughPeers }),
    ...(missing.own.length > 0 && { missing: [...missing.own] }),
    ...(removal.leaving.length > 0 && { leaving: [...removal.leaving] }),
    ...(replacing && { replacing }),
    ...(repinner.short.count > 0 && { short: { count: repinner.short.count, named: [...repinner.short.named] } })
  }
}
