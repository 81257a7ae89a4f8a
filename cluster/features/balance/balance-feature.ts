/** Balance: moves copies from full Kubos to emptier ones when an operator asks for it, or by itself. */

import { z } from 'zod'
import type { BalanceApi } from '../../../src/api/balance.ts'
import type { AgreedPolicy } from '../../../src/policy.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { nameOf } from '../../../src/text/name-lists.ts'
import type { PeerId } from '../../../src/types.ts'
import { reportSection } from '../../reports/report-section.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { BalanceHook } from '../../wiring/hooks.ts'
import { buildAutoBalance } from './auto-balance.ts'
import { BalanceCalls } from './balance-calls.ts'
import { BalancePlanner } from './balance-planner.ts'
import { BalanceRecord } from './balance-record.ts'
import { Balancer } from './balancer.ts'
import { Marks } from './marks.ts'

export interface BalanceFeature extends Feature<BalanceApi> {
  readonly hook: BalanceHook
  readonly marks: Pick<Marks, 'since' | 'adopt'>
  /** Whether this member should collect although it may have room: after it has given copies, or so that it can take some. */
  readonly wantsCollection: () => boolean
}

/** Since when the member knows that all members mark pins that are placed by hand (`marks.ts`), in Unix milliseconds. */
const marksSection = reportSection('marksSince', z.number())

export function buildBalance(core: Core, { policy }: { readonly policy: AgreedPolicy }): BalanceFeature {
  const { self, clock, log, settings, store, monitor, pinset, ipfs, repair, emit } = core
  const { consensus, requireState, isLeader } = core.agreed
  const { candidates, roster, nowMs } = core.peers
  const { view, repositories, measure, grace } = core.copies
  const shared = { pinset, candidates, isLeader, emit, clock, log, view, nowMs, nameOf: (peer: PeerId) => nameOf(roster.peers, peer) }
  const record = new BalanceRecord({ ...shared, consensus })
  const reportedMs = (): readonly number[] => candidates().flatMap(({ id }) => marksSection.of(monitor.of(id)?.report) ?? [])
  const marks = new Marks({ store, pinset, isReady: () => consensus.isReady, reportedMs, nowMs })
  const sizes = ({ signal }: Abortable) => repositories.sizes({ sizeOnly: true, signal })
  const reportOf = (peer: PeerId) => {
    if (peer === self) return { kuboDiskBytes: ipfs.informer.scarceDiskBytes ?? undefined, marksSince: marks.since }
    const report = monitor.of(peer)?.report
    return { kuboDiskBytes: report?.kuboDiskBytes, marksSince: marksSection.of(report) }
  }
  const planner = new BalancePlanner(
    { ...shared, record, sizes, reportOf },
    {
      get isFilling() {
        return settings.restoring.delayMs !== null
      }
    }
  )
  const createdAt = () =>
    candidates().every(({ id }) => reportOf(id).marksSince !== undefined) ? marks.since && planner.marksSince : undefined
  const automatic = buildAutoBalance(core, { record, planner, policy, createdAt, nameOf: shared.nameOf })
  const balancer = new Balancer(
    { ...shared, record, automatic: automatic.balancer, sizes, reportOf, repinner: repair.repinner, measure, grace },
    settings.restoring
  )
  const calls = new BalanceCalls({ ...shared, record, planner, requireState })
  const spreadsOlderPins = (): boolean => policy().spreadsOlderPins ?? settings.policy.keys.spreadsOlderPins.own
  return {
    marks,
    wantsCollection: automatic.wantsCollection,
    api: {
      planBalance: options => calls.plan(options),
      startBalance: options => calls.start(options),
      stopBalance: options => calls.stop(options),
      async balance() {
        requireState()
        return record.status
      }
    },
    hook: {
      bytesLeft: () => record.bytesLeft,
      isMoving: cid => record.row?.moves.some(move => move.cid === cid) ?? false,
      marksSince: () => (spreadsOlderPins() ? 0 : planner.marksSince),
      watchCollection: (results, peers, options) => calls.noting(results, peers, options)
    },
    health: {
      sections: [marksSection.from(() => marks.since), ...automatic.sections],
      notes: automatic.notes,
      overviewFields() {
        const running = record.row?.endedAt === null ? record.status : null
        return running ? { balance: running } : {}
      }
    },
    start: subscriptions => void subscriptions.use(automatic.subscribe()),
    workers: [marks.worker, balancer.worker, ...automatic.workers]
  }
}
