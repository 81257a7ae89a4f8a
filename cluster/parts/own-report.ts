/** Builds the report that this peer sends to the others. Fields that have nothing to say are left out. */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Shortage } from '../../src/types.ts'
import type { ConsensusStatus, EtcdMember } from '../consensus/consensus.ts'
import type { LostPins } from '../copies/lost-pins.ts'
import type { MissingPins } from '../copies/missing-pins.ts'
import type { Absences } from '../health/absences.ts'
import type { Alerts } from '../health/alerts.ts'
import type { DiskRoom } from '../health/disk-space.ts'
import type { Informer } from '../health/informer.ts'
import type { KuboSetup } from '../health/kubo-setup.ts'
import type { Notices } from '../health/notices.ts'
import type { Report } from '../health/report.ts'
import type { UpstreamCheck } from '../health/upstream-check.ts'
import type { Neighbours } from '../kubo/neighbours.ts'
import type { Network } from '../net/network.ts'
import { features } from '../peers/features.ts'
import type { Departure } from '../peers/removal.ts'
import type { Roster } from '../peers/roster.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Tracker } from '../tracker/tracker-api.ts'
import type { Restoring } from '../upkeep/repinning.ts'
import type { Upkeep } from '../upkeep/upkeep.ts'

export interface OwnReportParts {
  readonly roster: Pick<Roster, 'ownSummary'>
  readonly version: string
  readonly invitesOnly: boolean
  readonly clock: Clock
  readonly tracker: Pick<Tracker, 'kuboError' | 'kuboGoneMs' | 'counts' | 'inspectionAgeMs' | 'inspectionError' | 'recordsAgeMs'>
  readonly informer: Pick<Informer, 'identity' | 'maxBytes' | 'scarceDiskBytes'>
  readonly kuboSetup: Pick<KuboSetup, 'reportSection'>
  readonly proxyKubo: Pick<UpstreamCheck, 'error'> | undefined
  readonly gateway: Pick<UpstreamCheck, 'error'> | undefined
  readonly diskRoom: Pick<DiskRoom, 'scarceBytes'>
  readonly status: () => ConsensusStatus
  readonly etcdMembers: readonly EtcdMember[] | undefined
  readonly pinset: Pick<Pinset, 'hash'>
  readonly neighbours: Pick<Neighbours, 'missed' | 'throughPeers'>
  readonly missing: Pick<MissingPins, 'own'>
  readonly lost: Pick<LostPins, 'word'>
  readonly departure: Pick<Departure, 'leaving'>
  readonly upkeep: Pick<Upkeep, 'short'>
  readonly absences: Pick<Absences, 'own'>
  readonly network: Pick<Network, 'relayed'>
  readonly restoring: Pick<Restoring, 'word'>
  /** The last error that nobody has caught. */
  readonly strayError: () => string | null
  readonly alerts: Pick<Alerts, 'word'>
  /** Absent if this peer tells nobody of problems. */
  readonly notices: Pick<Notices, 'word'> | undefined
  /** What it has counted as the leader: `null` while it is counting, otherwise `undefined`. */
  readonly shortage: () => Shortage | null | undefined
}

export function ownReport(parts: OwnReportParts): Report {
  const {
    roster,
    version,
    invitesOnly,
    clock,
    tracker,
    informer,
    kuboSetup,
    proxyKubo,
    gateway,
    diskRoom,
    status,
    etcdMembers,
    pinset,
    neighbours,
    missing,
    lost,
    departure,
    upkeep,
    absences,
    network,
    restoring,
    strayError,
    alerts,
    notices,
    shortage
  } = parts
  const stray = strayError()
  const { kuboGoneMs } = tracker
  const counted = shortage()
  const { word } = restoring
  const { pinning, queued, failed, unpinning, pinned } = tracker.counts()
  return {
    ...roster.ownSummary,
    version,
    features: [...features],
    wallMs: clock.wallMs(),
    kuboError: tracker.kuboError || informer.identity.error,
    ...(invitesOnly && { invitesOnly }),
    ...(kuboGoneMs !== null && { kuboGoneMs }),
    away: absences.own.map(([peer, ms, isHeard]) => [peer, ms, isHeard]),
    ...(network.relayed.length > 0 && { relayed: network.relayed.map(([peer, relay]) => [peer, relay]) }),
    ...(word && { restoring: word }),
    ...(stray !== null && { strayError: stray }),
    ...(kuboSetup.reportSection && { kuboSetup: kuboSetup.reportSection }),
    ...(proxyKubo?.error && { doorError: proxyKubo.error }),
    ...(gateway?.error && { gatewayError: gateway.error }),
    ...(diskRoom.scarceBytes !== null && { scarceBytes: diskRoom.scarceBytes }),
    ...(informer.scarceDiskBytes !== null && { kuboDiskBytes: informer.scarceDiskBytes }),
    ...(informer.maxBytes !== null && { maxBytes: informer.maxBytes }),
    ...(alerts.word.length > 0 && { problems: alerts.word.map(([id, since]) => [id, since]) }),
    ...(notices && { notices: notices.word }),
    ...(counted !== undefined && { shortage: counted }),
    counts: { pinning, queued, failed, unpinning, pinned },
    ...(lost.word && { lost: lost.word }),
    ...(tracker.inspectionError && { inspectionError: tracker.inspectionError }),
    inspectionAgeMs: tracker.inspectionAgeMs,
    recordsAgeMs: tracker.recordsAgeMs,
    ...(etcdMembers && { etcdMembers: [...etcdMembers] }),
    applied: status().applied,
    stateHash: pinset.hash,
    kubosMissed: neighbours.missed,
    ...(neighbours.throughPeers.length > 0 && { kubosThroughPeers: neighbours.throughPeers }),
    ...(missing.own.length > 0 && { missing: [...missing.own] }),
    ...(departure.leaving.length > 0 && { leaving: [...departure.leaving] }),
    ...(upkeep.short.count > 0 && { short: { count: upkeep.short.count, named: [...upkeep.short.named] } })
  }
}
