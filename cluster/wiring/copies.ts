/** Builds the view of the copies on all peers, the calls that serve it, and its readers, including garbage collection. */

import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import { type HeldContent, type MeasureOptions, sizesAtHolders } from '../copies/holder-sizes.ts'
import { serveLocalCopies } from '../copies/local-copies.ts'
import { LostPins } from '../copies/lost-pins.ts'
import { serveMissingBytes } from '../copies/missing-bytes.ts'
import { PinChecks } from '../copies/pin-checks.ts'
import { PinRecovery } from '../copies/pin-recovery.ts'
import { Renewals } from '../copies/renewals.ts'
import { PinStatuses } from '../copies/status.ts'
import { CopiesView } from '../copies/view.ts'
import { type WaitOptions, waitForCopies } from '../copies/wait.ts'
import { isUndecodable } from '../kubo/decodable.ts'
import type { Pins } from '../pins/pins.ts'
import { holds } from '../placement/allocator.ts'
import { HolderGrace } from '../repair/holder-grace.ts'
import { HolderReplacer } from '../repair/holder-replacer.ts'
import { SickHolders } from '../repair/sick-holders.ts'
import { GarbageCollector } from '../space/garbage-collector.ts'
import { GcGuard } from '../space/gc-guard.ts'
import { GcSessions } from '../space/gc-sessions.ts'
import { Repositories } from '../space/repositories.ts'
import { SpareBlock } from '../space/spare-block.ts'
import type { AdmissionParts } from './admission.ts'
import type { LowerLayers } from './lower-layers.ts'
import type { PeersParts } from './peers.ts'

export type CopiesParts = ReturnType<typeof buildCopies>

export function buildCopies(
  { self, clock, settings, network: rpc, pinset, agreed, ipfs, tasks, later, features, monitor, emit, log }: LowerLayers,
  { roster, candidates, duties, distances }: PeersParts,
  pins: Pick<Pins, 'setHolders' | 'sets'>,
  { uploads, leases }: AdmissionParts
) {
  const { consensus, members, requireState, isLeader } = agreed
  const { kubo, tracker, informer, records, verifier, reported, isLostCopy } = ipfs
  const view = new CopiesView({ rpc, clock, isNear: peer => distances.isNear(peer) })
  const reader = { self, pinset, view, clock, members: () => roster.peers, requireState }
  const statuses = new PinStatuses({ ...reader, isUnpinning: cid => tracker.hasOperation(cid) && tracker.kuboGoneMs === null })
  const recovery = new PinRecovery({ rpc, pinset, tracker, statuses, members })
  const readBarrier = (options: Abortable) => consensus.readBarrier(options)
  const checks = new PinChecks({ ...reader, rpc, tracker, statuses, readBarrier, tasks })
  const grace = new HolderGrace({
    longFetchesOf: peer => (peer === self ? tracker.partial.reportSection : monitor.of(peer)?.report.longFetches) ?? [],
    dutyOf: peer => duties.of(peer),
    graceMsMax: ipfs.graceMsMax,
    clock
  })
  const isRepinningEnabled = (): boolean => settings.restoring.delayMs !== null
  const replacer = new HolderReplacer({ pins, candidates, dutyOf: peer => duties.of(peer), isRepinningEnabled, clock })
  const failover = new SickHolders({ ...reader, grace, replacer, reported, isLeader, emit, log })
  const takedownOf = (cid: Cid) => features.parts.hooks.denials.takedownOf({ cid, mode: 'recursive' })
  const renewals = new Renewals({ pinset, reported, candidates, clock })
  const extendSet = (cid: Cid) => pins.sets.extendUpload(cid)
  const waitParts = { ...reader, extendSet, renewals, readBarrier, failover, grace, takedownOf }
  // The other values of this setting apply only to the IPFS proxy, and programs that use the REST API rely on that.
  const withDefaultLevel = (options: WaitOptions = {}): WaitOptions => {
    const pinWait = features.parts.hooks.policy().pinWait ?? settings.policy.keys.pinWait.own
    return { ...options, awaitsAvailable: options.awaitsAvailable ?? (options.until === undefined && pinWait === 'available') }
  }
  const isReceiving = () => later.parts.pipelines.receiver.isBusy
  const onChange = () => later.parts.reporter.sendNow()
  const gcGuard = new GcGuard({ pinLock: kubo.pinLock, tracker, uploads, leases, isReceiving, onChange, clock })
  const spareBlock = new SpareBlock({ self, kubo, informer, isCollecting: () => gcGuard.isCollecting })
  const collection = new GarbageCollector({
    guard: gcGuard,
    spareBlock,
    informer,
    clock,
    kubo,
    tracker,
    pinset,
    statuses,
    isLostCopy,
    isUndecodable: (pin, options) => isUndecodable(kubo, pin, options),
    isOurs: pin => holds(self, pin),
    readBarrier,
    suspendAutomatic: () => features.parts.hooks.suspendAutoGc()
  })
  const runs = new GcSessions({ collection, clock, tasks })
  const repositories = new Repositories({ rpc, kubo, disk: ipfs.disk, collection, runs, members, clock })
  return {
    repositories,
    collection,
    gcGuard,
    spareBlock,
    view,
    statuses,
    recovery,
    checks,
    replacer,
    failover,
    grace,
    wait: (cid: Cid, options?: WaitOptions) => waitForCopies(waitParts, cid, withDefaultLevel(options)),
    measure: (some: readonly HeldContent[], options?: MeasureOptions) => sizesAtHolders({ rpc, members: reader.members }, some, options),
    lost: new LostPins({ ...reader, tracker, isLostCopy, members, onChange: () => later.parts.reporter.schedule() }),
    /** Begins to answer calls. */
    start() {
      serveLocalCopies({ rpc, pinset, tracker, kubo, records, sizes: ipfs.sizes, applied: () => consensus.status().applied, clock })
      serveMissingBytes(rpc, kubo.differences)
      ipfs.subscriptions.use(distances.start())
      verifier.start()
      recovery.start()
      checks.start()
      repositories.start()
      ipfs.subscriptions.use(reported.watchReports())
      ipfs.subscriptions.use(failover.start())
      ipfs.subscriptions.use(renewals.start())
    }
  }
}
