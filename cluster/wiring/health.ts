/** Builds the health reports between peers, and what operators see of them: the overview, alerts and notifications. */
import { statfs } from 'node:fs/promises'
import type { NoticeReceiver } from '../../src/api/notice.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import { Arrivals } from '../copies/arrivals.ts'
import type { CopyHolder } from '../copies/copy-counts.ts'
import { giveUpCopiesOf } from '../copies/given-up.ts'
import { ShortageCounter } from '../copies/shortage.ts'
import { Episodes, emitAlerts, type Membership } from '../health/episodes.ts'
import { Notifier } from '../health/notifications/notifier.ts'
import { SentNotifications } from '../health/notifications/sent-notifications.ts'
import { majorityOf, overview, problems } from '../health/overview.ts'
import type { Observed } from '../health/problems/problems.ts'
import { blockingVoters, cannotWrite } from '../health/problems/write-problems.ts'
import { refusalOfRelease } from '../peers/oldest-release.ts'
import type { Candidate } from '../placement/allocator.ts'
import { Agreement } from '../reports/agreement.ts'
import { isKuboUp, unavailabilityOf } from '../reports/availability.ts'
import { DiskSpace } from '../reports/data-disk.ts'
import { type Report, withSections } from '../reports/report.ts'
import { ReportSender } from '../reports/report-sender.ts'
import { WriteWatch } from '../reports/write-watch.ts'
import type { LowerLayers } from './lower-layers.ts'
import { ownReport, type ReportSources } from './own-report.ts'

type CopiesReport = Pick<Report, 'recordsAgeMs' | 'counts' | 'lost' | 'applied'>

export function buildHealth(lower: LowerLayers, sources: ReportSources & { notify: NoticeReceiver | undefined }) {
  const { self, clock, log, settings, opened, network, pinset, monitor, emit, features } = lower
  const { consensus, members, whyNot, isLeader } = lower.agreed
  const { tracker, reported: reportedCopies } = lower.ipfs
  const { roster, absences, lag, duties, secrets, votes } = sources.peers
  const { lost, view } = sources.copies
  const { repair, notify } = sources
  const status = () => consensus.status()
  const agreement = new Agreement({ applied: () => status().applied, hashAt: index => pinset.hashAt(index), log })
  const disk = new DiskSpace(async () => {
    const { bsize, blocks, bavail } = await statfs(settings.dataFolder)
    return { freeBytes: bavail * bsize, bytes: blocks * bsize }
  })
  const membership: Membership = {
    leader: () => status().leader,
    others: () =>
      consensus.members
        .filter(({ id }) => id !== self)
        .map(({ id, name }) => ({ id, name: name || id, isConnected: network.isConnected(id), report: monitor.of(id)?.report }))
  }
  const scheduleReport = () => reporter.schedule()
  const writeWatch: WriteWatch = new WriteWatch({ ...lower, isDiskFull: () => disk.isFull, onChange: () => reporter.sendNow() })
  const arrivals = new Arrivals({ ...lower, others: membership.others, onCheckpoint: scheduleReport })
  const copiesReportOf = (peer: PeerId): CopiesReport | undefined => {
    if (peer !== self) return monitor.of(peer)?.report
    return { recordsAgeMs: tracker.recordsAgeMs, counts: tracker.counts(), lost: lost.reportSection, applied: status().applied }
  }
  const holders = {
    arrivals,
    members: () => roster.candidates.map(peer => copyHolder(peer, copiesReportOf(peer.id))),
    wasWithout: (peer: PeerId, cid: Cid) => reportedCopies.wasWithout(peer, cid),
    areAllPlaced() {
      const { leader } = status()
      if (leader === self) return pinset.groups.isReady && repair.repinner.short.count === 0
      const report = leader === null ? undefined : monitor.of(leader)?.report
      return report !== undefined && report.short === undefined
    }
  }
  const shortPins = new ShortageCounter({
    ...lower,
    leader: () => status().leader,
    view,
    ...holders,
    spreadOver: () => settings.placement.spreadOver,
    reportsKey: () => roster.peers.map(({ id }) => countsKeyOf(copiesReportOf(id))).join(),
    unfinished: () => roster.peers.reduce((sum, { id }) => sum + unfinishedOf(copiesReportOf(id)), 0),
    lossesKey: () => roster.peers.map(({ id }) => lossesKeyOf(copiesReportOf(id))).join(),
    onChange: scheduleReport,
    observer: repair.repinner,
    listUnplaced: (kind, after) => (isLeader() ? repair.repinner.list(kind, after) : undefined),
    ofLeader() {
      const { leader } = status()
      const last = leader === null || leader === self || !network.isConnected(leader) ? undefined : monitor.of(leader)
      const reported = last?.report.shortage
      return last && reported ? { ...reported, ageMs: Math.round(reported.ageMs + last.ageMs) } : reported
    }
  })
  const episodes: Episodes = new Episodes({ ...membership, detect: () => problems(observed()), clock })
  episodes.subscribe(emitAlerts({ isLeader, emit, clock }))
  const notices: Notifier | undefined =
    notify &&
    new Notifier({
      ...membership,
      self,
      name: settings.name,
      clusterId: () => status().clusterId,
      episodes,
      receiver: notify,
      clock,
      sent: new SentNotifications({ folder: settings.dataFolder, log }),
      sendReport: () => reporter.sendNow(),
      onReport: listener => opened.use(monitor.onReport(listener))
    })
  const sections = () => features.parts.sections
  const report = (): Report =>
    withSections(ownReport(lower, sources, { disk, writeWatch, episodes, notices, arrivals, shortPins }), sections(), section =>
      section.read()
    )
  const onReport = (peer: PeerId, received: Report) => {
    const refusal = refusalOfRelease(received)
    if (refusal !== undefined) return network.refuse(peer, refusal)
    monitor.receive(peer, received)
    agreement.compare(peer, received)
  }
  const reporter: ReportSender = opened.use(
    new ReportSender({ rpc: network, monitor, clock, log, onReport, report, sections, members }, { intervalMs: settings.reportIntervalMs })
  )
  const observed = (): Observed => {
    const own = { report: report(), ageMs: 0 }
    const ofConnected = (peer: PeerId) => (network.isConnected(peer) ? monitor.of(peer) : undefined)
    return {
      self,
      status,
      outage: () => consensus.outage(),
      isConnected: peer => network.isConnected(peer),
      known: peer => (peer === self ? own : monitor.of(peer)),
      refusalOf: peer => network.refusalOf(peer)?.message,
      pins: () => pinset.count,
      whyNotReady: whyNot,
      wayToPins: settings.wayToPins,
      differs: peer => agreement.differs(peer),
      isOpen: settings.secrets.present === null,
      isReplacing: secrets.isReplacing,
      awayMs: peer => absences.of(peer),
      dutyOf: peer => duties.of(peer),
      voteObstacle: votes.obstacle,
      isStalled: peer => lag.isStalled(peer, (peer === self ? own : monitor.of(peer))?.report.applied),
      lagging: lag.problems({ ...status(), known: peer => (peer === self ? own : ofConnected(peer)) }),
      features: features.parts.health
    }
  }
  return {
    disk,
    writeWatch,
    /** Whether changes through this peer are known to stall. It builds no report, because anybody may probe readiness. */
    areChangesStalled(): boolean {
      const own = { writes: writeWatch.reportSection }
      const answering = consensus.members.filter(({ id }) => roster.isAlive(id))
      const reportOf = (peer: PeerId) => (peer === self ? own : monitor.of(peer)?.report)
      return cannotWrite(own.writes) || blockingVoters({ consensus: status(), answering, reportOf }).length > 0
    },
    majority: () => majorityOf(observed()),
    holders,
    arrivals,
    giveUpCopiesOf: (peer: PeerId, options: Abortable) =>
      giveUpCopiesOf(peer, { ...holders, pinset, view, mayHave: (gone, pin) => reportedCopies.mayHave(gone, pin) }, options),
    shortPins,
    reporter,
    episodes,
    notices,
    problems: () => problems(observed()).map(problem => episodes.dated(problem)),
    overview: () => overview(observed(), problem => episodes.dated(problem))
  }
}

/** A pin that leaves the queue to be fetched changes no copy, so both states count as one. */
function countsKeyOf(report: CopiesReport | undefined): string {
  const { queued = 0, pinning = 0, failed, unpinning, pinned } = report?.counts ?? {}
  return [queued + pinning, failed, unpinning, pinned, report?.applied].join(' ')
}

function unfinishedOf(report: CopiesReport | undefined): number {
  const { queued = 0, pinning = 0, failed = 0 } = report?.counts ?? {}
  return queued + pinning + failed
}

function lossesKeyOf(report: CopiesReport | undefined): string {
  return `${report?.lost?.count} ${report?.lost?.nowhere?.count}`
}

/** What is known of the copies of a member. */
function copyHolder(member: Candidate, report: CopiesReport | undefined): CopyHolder {
  const { id, kuboId, isStalled = false, location = [] } = member
  const { queued = 0, pinning = 0, failed = 0 } = report?.counts ?? {}
  return {
    id,
    kubo: kuboId ?? id,
    isStalled,
    location,
    // Records that were never reconciled with Kubo prove nothing.
    isSilent: !isKuboUp(member) || report === undefined || report.recordsAgeMs === null,
    isReconciling: isKuboUp(member) && report?.recordsAgeMs === null,
    isUnavailable: unavailabilityOf(member) !== undefined,
    isBusy: queued + pinning + failed > 0 || report?.lost !== undefined
  }
}
