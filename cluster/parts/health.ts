/** Builds what peers tell each other about themselves, and what people see of that: the overview, and alerts. */
import { statfs } from 'node:fs/promises'
import type { NoticeReceiver } from '../../src/notice.ts'
import type { KnownPeer } from '../copies/enough-copies.ts'
import { type CopyHolder, ShortPins } from '../copies/shortage.ts'
import { Absences } from '../health/absences.ts'
import { Agreement } from '../health/agreement.ts'
import { Alerts } from '../health/alerts.ts'
import { DiskRoom } from '../health/disk-space.ts'
import type { Events } from '../health/events.ts'
import type { Monitor } from '../health/monitor.ts'
import { Notices } from '../health/notices.ts'
import { overview, problems } from '../health/overview.ts'
import type { Observed } from '../health/problems.ts'
import type { Report } from '../health/report.ts'
import { Reporter } from '../health/report-sender.ts'
import { Told } from '../health/sent-notifications.ts'
import type { Neighbours } from '../kubo/neighbours.ts'
import type { Pinset } from '../state/pinset.ts'
import type { ConsensusParts } from './consensus.ts'
import type { CopiesParts } from './copies.ts'
import type { Later } from './later.ts'
import type { Entrance } from './network.ts'
import { ownReport } from './own-report.ts'
import type { PeersParts } from './peers.ts'
import type { UpkeepParts } from './pins.ts'
import type { Basis } from './settings.ts'
import type { IpfsParts } from './tracker.ts'

interface Given {
  readonly entrance: Entrance
  readonly pinset: Pinset
  readonly agreed: ConsensusParts
  readonly ipfs: IpfsParts
  readonly monitor: Monitor
}

export type ReportsParts = ReturnType<typeof buildReports>

export function buildReports(
  { self, clock, log, settings, opened }: Basis,
  { entrance: { network }, pinset, agreed, ipfs: { tracker }, monitor, later }: Given & { readonly later: Later }
) {
  const { consensus, members } = agreed
  const agreement = new Agreement({ applied: () => consensus.status().applied, hashAt: index => pinset.hashAt(index), log })
  return {
    agreement,
    absences: new Absences({
      self,
      members,
      isConnected: peer => network.isConnected(peer),
      monitor,
      kuboGoneMs: () => tracker.kuboGoneMs,
      clock
    }),
    reporter: opened.use(
      new Reporter(
        {
          rpc: network,
          monitor,
          clock,
          log,
          heard(peer, report) {
            monitor.hear(peer, report)
            agreement.hear(peer, report)
          },
          report: () => later.parts.ownReport(),
          members
        },
        { intervalMs: settings.reportIntervalMs }
      )
    )
  }
}

export function buildHealth(
  { self, clock, log, settings }: Basis,
  {
    entrance: { network, lookout },
    pinset,
    agreed: { consensus, whyNot, isLeader },
    ipfs: { tracker, informer, kuboSetup, proxyKubo, gateway, missing },
    monitor,
    neighbours,
    reports: { agreement, absences, reporter },
    peers: { roster, duties, departure, secrets },
    copies: { lost, lacking },
    upkeep,
    events,
    strayError,
    notify
  }: Given & {
    readonly neighbours: Neighbours
    readonly reports: ReportsParts
    readonly peers: PeersParts
    readonly copies: CopiesParts
    readonly upkeep: UpkeepParts
    readonly events: Events
    readonly strayError: () => string | null
    readonly notify: NoticeReceiver | undefined
  }
) {
  const status = () => consensus.status()
  const diskRoom = new DiskRoom({
    clock,
    async measure() {
      const { bsize, blocks, bavail } = await statfs(settings.dataFolder)
      return { freeBytes: bavail * bsize, bytes: blocks * bsize }
    }
  })
  const shortPins = new ShortPins({
    rpc: network,
    leader: () => status().leader,
    pinset,
    lacking,
    members: () => {
      const own = {
        kuboError: tracker.kuboError || informer.identity.error,
        recordsAgeMs: tracker.recordsAgeMs,
        counts: tracker.counts(),
        lost: lost.word
      }
      return roster.peers.map(peer => copyHolder(peer, peer.id === self ? own : monitor.of(peer.id)?.report))
    },
    wasWithout: (peer, cid) => missing.wasWithout(peer, cid),
    isAnyUnplaced: () => upkeep.upkeep.short.count > 0,
    listUnplaced(kind, after) {
      if (!isLeader()) return undefined
      return kind === 'stuck' ? upkeep.restoring.listStuck(after) : upkeep.upkeep.listShort(after)
    },
    ofLeader() {
      const { leader } = status()
      const last = leader === null || leader === self || !network.isConnected(leader) ? undefined : monitor.of(leader)
      const told = last?.report.shortage
      return last && told ? { ...told, ageMs: Math.round(told.ageMs + last.ageMs) } : told
    },
    clock
  })
  // Asked for with each problem, and in a large cluster each of many members may report one of each other.
  const beginnings = new WeakMap<object, ReadonlyMap<string, number>>()
  const beginningsIn = (told: readonly [string, number][]) => {
    const found = beginnings.get(told) ?? new Map(told)
    beginnings.set(told, found)
    return found
  }
  const alerts: Alerts = new Alerts({
    problems: () => problems(observed()),
    isLeader,
    known: () => {
      const { leader, members } = status()
      const reports = members.flatMap(({ id }) => {
        const told = id !== self && network.isConnected(id) ? monitor.of(id)?.report.problems : undefined
        return told ? [{ isLeader: id === leader, problems: beginningsIn(told) }] : []
      })
      return { leader: reports.find(({ isLeader }) => isLeader)?.problems, all: reports.map(({ problems }) => problems) }
    },
    events,
    clock
  })
  const notices: Notices | undefined =
    notify &&
    new Notices({
      self,
      name: settings.name,
      clusterId: () => status().clusterId,
      problems: () => problems(observed()).map(problem => alerts.dated(problem)),
      leader: () => status().leader,
      members: () =>
        status()
          .members.filter(({ id }) => id !== self)
          .map(({ id, name }) => ({ id, name: name || id, isConnected: network.isConnected(id), notices: monitor.of(id)?.report.notices })),
      receiver: notify,
      told: new Told({ folder: settings.dataFolder, log }),
      touch: () => reporter.touch(),
      clock
    })
  const report = (): Report =>
    ownReport({
      ...upkeep,
      roster,
      version: settings.version,
      invitesOnly: settings.invitesOnly,
      clock,
      tracker,
      informer,
      kuboSetup,
      proxyKubo,
      gateway,
      diskRoom,
      status,
      etcdMembers: consensus.etcdMembers?.(),
      pinset,
      neighbours,
      missing,
      lost,
      departure,
      absences,
      network,
      alerts,
      notices,
      shortage: () => (isLeader() ? shortPins.own : undefined),
      strayError
    })
  const observed = (): Observed => {
    const own = { report: report(), ageMs: 0 }
    return {
      self,
      status,
      outage: () => consensus.outage(),
      isConnected: peer => network.isConnected(peer),
      known: peer => (peer === self ? own : monitor.of(peer)),
      pins: () => pinset.count,
      whyNot,
      wayToPins: settings.wayToPins ?? null,
      differs: peer => agreement.differs(peer),
      isOpen: settings.secrets.present === null,
      isReplacing: secrets.isReplacing,
      otherClusters: lookout.otherClusters,
      awayMs: peer => absences.of(peer),
      dutyOf: peer => duties.of(peer),
      hasTokens: pinset.tokens.byName.size > 0
    }
  }
  return {
    diskRoom,
    shortPins,
    report,
    overview: () => overview(observed(), problem => alerts.dated(problem)),
    alerts,
    notices
  }
}

/** What is known of the copies of a member. */
function copyHolder(
  { id, ipfsId, isAlive }: KnownPeer,
  report: Pick<Report, 'kuboError' | 'recordsAgeMs' | 'counts' | 'lost'> | undefined
): CopyHolder {
  const { queued = 0, pinning = 0, failed = 0 } = report?.counts ?? {}
  return {
    id,
    kubo: ipfsId ?? id,
    // The records say nothing about a Kubo with which they were not compared. Older versions do not tell that.
    isSilent: !isAlive || report === undefined || report.kuboError !== '' || report.recordsAgeMs === null,
    isBusy: queued + pinning + failed > 0 || report?.lost !== undefined
  }
}
