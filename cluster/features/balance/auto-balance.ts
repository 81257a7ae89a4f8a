/** Builds the automatic balance: the members show what pins take, the leader starts balances, and the givers follow up. */
import { z } from 'zod'
import type { AgreedPolicy } from '../../../src/policy.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import type { PeerId } from '../../../src/types.ts'
import type { FeatureHealth } from '../../health/feature-health.ts'
import { refillSection } from '../../health/problems/refill-health.ts'
import { holds } from '../../placement/allocator.ts'
import { reportSection } from '../../reports/report-section.ts'
import type { Core } from '../../wiring/core.ts'
import { autoBalanceNotes } from './auto-balance-notes.ts'
import { hidesRoom, muchEmptierThan, reportedShareOf } from './auto-balance-rules.ts'
import { AutoBalanceSwitch } from './auto-balance-switch.ts'
import { AutoBalancer, type MemberFacts } from './auto-balancer.ts'
import type { BalancePlanner } from './balance-planner.ts'
import type { BalanceRecord } from './balance-record.ts'
import { MovedCopies } from './moved-copies.ts'
import { PinnedSpace } from './pinned-space.ts'

interface AutoBalanceParts {
  readonly record: BalanceRecord
  readonly planner: BalancePlanner
  readonly policy: AgreedPolicy
  readonly createdAt: () => number | undefined
  readonly nameOf: (peer: PeerId) => string
}

export interface AutoBalance extends Required<Pick<FeatureHealth, 'sections' | 'notes'>> {
  readonly balancer: AutoBalancer
  /** See `BalanceFeature.wantsCollection`. */
  readonly wantsCollection: () => boolean
  readonly workers: readonly Worker[]
  subscribe(): Disposable
}

const pinnedSection = reportSection('pinnedBytes', z.number())
const garbageSection = reportSection('likelyGarbageShare', z.number())
const inVainSection = reportSection('wasBalanceInVain', z.boolean())

export function buildAutoBalance(core: Core, { record, planner, policy, createdAt, nameOf }: AutoBalanceParts): AutoBalance {
  const { self, clock, log, settings, pinset, rows, tasks, emit } = core
  const { candidates, nowMs } = core.peers
  const { informer, tracker } = core.ipfs
  const { groups } = pinset
  const setting = () => policy().autoBalance ?? settings.policy.keys.autoBalance.own
  const toggle = new AutoBalanceSwitch({ setting, pinset, rows, createdAt, nowMs })
  const isOn = (): boolean => toggle.isOn && groups.isReady
  const wantedCopies = (): number => groups.count(pin => holds(self, pin))
  const surplusCopies = (): number => tracker.counts().pinned - tracker.counts().unpinning - wantedCopies()
  const moved = new MovedCopies({ self, record, informer, surplusCopies, isOn, tasks, clock })
  const garbageShareOf = (peer: PeerId): number => garbageSection.of(core.monitor.of(peer)?.report) ?? 0
  const mayGive = (): boolean => {
    if (!isOn() || moved.wasInVain || record.row?.endedAt === null || record.wasStopped) return false
    const members = candidates()
    return members.some(member => member.id === self && muchEmptierThan(member, { members, groups }, garbageShareOf) !== undefined)
  }
  const onChange = (): void => core.health.reporter.schedule()
  const pinned = new PinnedSpace({ ...core.ipfs, self, pinset, wantedCopies, mayGive, onChange, clock })
  const { isLeader } = core.agreed
  const stateOf = (peer: PeerId): MemberFacts | undefined => factsOf(core, peer, pinned)
  const { repinner } = core.repair
  const shared = { record, planner, pinset, rows, repinner, candidates, nameOf, nowMs, emit, clock, log }
  const balancer = new AutoBalancer({ ...shared, stateOf, isOn: () => toggle.isOn, isLeader })
  const standsInTheWay = (): boolean => {
    const members = candidates()
    const others = members.filter(({ id }) => id !== self)
    const [used] = members.flatMap(member => (member.id === self ? (reportedShareOf(member) ?? []) : []))
    const fullest = Math.max(0, ...others.map(({ id, totalBytes }) => (totalBytes ? (stateOf(id)?.pinnedBytes ?? 0) / totalBytes : 0)))
    return used !== undefined && hidesRoom({ used, garbage: pinned.likelyGarbageShare }, fullest)
  }
  return {
    balancer,
    wantsCollection: () => moved.wantsCollection || (isOn() && standsInTheWay()),
    workers: [toggle.worker, pinned.worker, balancer.worker],
    sections: [
      pinnedSection.from(() => pinned.reportSection),
      garbageSection.from(() => (isOn() && pinned.likelyGarbageShare) || undefined),
      inVainSection.from(() => moved.wasInVain || undefined)
    ],
    notes({ reportOf }) {
      if (!groups.isReady || record.row?.endedAt === null) return []
      const wasInVain = (peer: PeerId): boolean => inVainSection.of(reportOf(peer)) === true
      return autoBalanceNotes({ members: candidates(), groups, isOn: toggle.isOn, isStopped: record.wasStopped, wasInVain, nameOf })
    },
    subscribe: () =>
      core.copies.collection.onEnded(collection => {
        moved.onCollected(collection)
        pinned.onCollected(collection)
      })
  }
}

function factsOf({ self, monitor, peers, ipfs, readiness }: Core, peer: PeerId, own: PinnedSpace): MemberFacts | undefined {
  const isInMaintenance = peers.duties.of(peer) === 'maintenance'
  if (peer === self)
    return {
      isInMaintenance,
      pinnedBytes: own.reportSection,
      queuedPins: ipfs.tracker.counts().queued,
      isRefilling: readiness.refill.isActive
    }
  const report = monitor.of(peer)?.report
  if (report === undefined) return undefined
  return {
    isInMaintenance,
    pinnedBytes: pinnedSection.of(report),
    queuedPins: report.counts.queued,
    isRefilling: refillSection.of(report) === true
  }
}
