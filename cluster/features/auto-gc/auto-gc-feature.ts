/** Automatic garbage collection: a member that is short of space collects by itself, and keeps what a program can still count on. */
import type { AutoGcApi } from '../../../src/api/auto-gc.ts'
import { ClusterError } from '../../../src/errors.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import type { FeatureHealth } from '../../health/feature-health.ts'
import { autoGcOffSection } from '../../health/problems/space-problems.ts'
import { holds } from '../../placement/allocator.ts'
import { hasReached } from '../../reports/member-space.ts'
import type { TrashRow } from '../../state/tables/trash.ts'
import { hasMode } from '../../tracker/records.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { Hooks } from '../../wiring/hooks.ts'
import type { TrashFeature } from '../trash/trash-feature.ts'
import { ArrivingPins } from './arriving-pins.ts'
import { AutoCollector } from './auto-collector.ts'
import { autoGcSection, blockedCollection, gcPausesOf } from './auto-gc-health.ts'
import { AutoGcSwitch } from './auto-gc-switch.ts'
import type { GcClaim } from './gc-decision.ts'
import { GraceRetention, type GraceRetentionParts } from './grace-retention.ts'
import { KeptLists } from './kept-lists.ts'
import { pauseCalls, pauseRow, pauseTable } from './pause-table.ts'
import { PauseWatch } from './pause-watch.ts'
import { countPurged, RemovedContent, type RemovedContentParts } from './removed-content.ts'

const watchMs = 60_000

/** `isWanted` is as in `GcSituation.isWanted` */
export function buildAutoGc(
  core: Core,
  { trash, isWanted }: { readonly trash: TrashFeature; readonly isWanted: () => boolean }
): Feature<AutoGcApi> & Pick<Hooks, 'suspendAutoGc'> {
  const { self, clock, log, settings, store, pinset, rows, emit } = core
  const { kubo, informer, tracker } = core.ipfs
  const { time, roster } = core.peers
  const pauses = new PauseWatch({ ...core, trash })
  const facts = factsOf(core)
  const arriving = new ArrivingPins(facts)
  const lists = new KeptLists({ store, batches: kubo.batches })
  const retentionParts = { ...facts, arriving, lists, pauses }
  const removedParts = { ...facts, ...trashFactsOf(core), lists, isInMassRemoval: (row: TrashRow) => pauses.isInMassRemoval(row) }
  let purgedCopies = 0
  const setting = new AutoGcSwitch({ kubo, onChange: () => collector.wakeup.wake() }, settings)
  const collector: AutoCollector = new AutoCollector({
    self,
    collection: core.copies.collection,
    newRetention: options => new GraceRetention(retentionParts, options),
    newRemovedContent: options => new RemovedContent(removedParts, options),
    purgedCopies: () => purgedCopies,
    lists,
    grace: core.admission.grace,
    pauses,
    informer,
    kubo,
    tracker,
    promisedBytes: () => tracker.spaceGuard.promisedBytes,
    isOn: () => setting.isOn,
    isWanted,
    claims: () => claimsOf(core),
    answeringMembers: () => roster.peers.filter(({ isAlive }) => isAlive).length,
    sendReport: () => core.health.reporter.sendNow(),
    clock,
    log
  })
  return {
    api: pauseCalls({ rows, time, emit }),
    suspendAutoGc: () => collector.suspend(),
    health: autoGcHealth(core, { setting, collector, pauses }),
    async start(subscriptions) {
      await lists.load()
      if (settings.autoGc === false) return
      // This comes before the subscription of the arrivals, which forget a pin when it is removed.
      subscriptions.use(pinset.onChange(changes => arriving.onPins(changes)))
      subscriptions.use(pinset.onTrashChange(changes => (purgedCopies += countPurged(changes, facts))))
    },
    workers: [
      lists.worker,
      ...(settings.autoGc === 'marked' ? [setting.worker] : []),
      ...(settings.autoGc === false ? [] : [collector.worker, progressWorker(core, { arriving, isOn: () => setting.isOn })])
    ]
  }
}

/** Follows the unfinished pins once the member is on its way to a collection. */
function progressWorker({ ipfs, copies }: Core, { arriving, isOn }: { arriving: ArrivingPins; isOn: () => boolean }): Worker {
  return {
    name: 'progress of pins',
    intervalMs: watchMs,
    dutyCycle: 0.05,
    async work(signal) {
      if (!isOn() || !hasReached('crowded', ipfs.informer.reportSection)) return
      await arriving.watch(copies.statuses.many({ filter: ['pin_queued', 'pinning', 'pin_error'], signal })).catch(error => {
        // A peer without the agreed state has a problem of its own.
        if (!(error instanceof ClusterError)) throw error
      })
    }
  }
}

function factsOf({
  self,
  pinset,
  ipfs,
  admission,
  content,
  owners,
  monitor,
  health,
  peers
}: Core): Omit<GraceRetentionParts, 'arriving' | 'lists' | 'pauses'> {
  return {
    self,
    grace: admission.grace,
    blocks: ipfs.kubo.localBlocks,
    kubos: content.kubos,
    otherKubos: () => content.blocks.others().filter(peers.roster.isKuboUp),
    partial: ipfs.tracker.partial,
    async isPinned(cid) {
      const record = await ipfs.records.get(cid)
      return record !== undefined && hasMode(record, 'recursive') && (await pinset.get(cid))?.mode === 'recursive'
    },
    isDenied: admission.gate.isDenied,
    hasArrived: pin => health.arrivals.of(pin) === 'arrived',
    isOurs: pin => holds(self, pin),
    ownerOf: pin => owners.latestPrefixOf(pin),
    longFetches: () =>
      peers.roster.ids.flatMap(id => (id === self ? ipfs.tracker.partial.reportSection : monitor.of(id)?.report.longFetches) ?? []),
    nowMs: peers.time.latestMs
  }
}

function trashFactsOf({ pinset, ipfs }: Core): Pick<RemovedContentParts, 'rows' | 'sizeOf' | 'hasLastRoomOnly'> {
  return {
    rows: range => pinset.trash.list(range),
    async sizeOf(pin, options) {
      const { repoBytes = 0, scarcity } = ipfs.informer.reportSection
      // Small files may use up the blocks or inodes of a disk, and each of their bytes then counts for more.
      const weight = scarcity?.contentBytes ? repoBytes / scarcity.contentBytes : 1
      // A root can state any size, or none.
      return Math.min(repoBytes, weight * ((await ipfs.sizes.estimate(pin, options)) ?? repoBytes))
    },
    hasLastRoomOnly: () => hasReached('moves stop', ipfs.informer.reportSection)
  }
}

/** A collection that an operator has asked for has no claim, and comes first. */
function claimsOf({ self, monitor, peers }: Core): readonly GcClaim[] {
  return peers.roster.peers.flatMap(({ id, isAlive, isCollecting }) => {
    const claimedAt = (id === self ? undefined : autoGcSection.of(monitor.of(id)?.report)?.claimedAt) ?? (isCollecting ? 0 : undefined)
    return isAlive && claimedAt !== undefined ? { peer: id, claimedAt } : []
  })
}

function autoGcHealth(
  { pinset, peers }: Core,
  { setting, collector, pauses }: { setting: AutoGcSwitch; collector: AutoCollector; pauses: PauseWatch }
): FeatureHealth {
  const now = () => ({ decision: pinset.table(pauseTable).get(pauseRow), nowMs: peers.nowMs() })
  const ownSection = () => {
    const { claimedAt, failure } = collector
    return { pauses: pauses.automatic, ...(claimedAt !== undefined && { claimedAt }), ...(failure !== undefined && { failure }) }
  }
  return {
    sections: [autoGcSection.from(() => (setting.isOn ? ownSection() : undefined)), autoGcOffSection.from(() => !setting.isOn)],
    problems: ({ answering, checkEach }) => checkEach(answering, (peer, report) => blockedCollection(peer, report, now())),
    overviewFields(view) {
      const gcPauses = gcPausesOf(view, now())
      return gcPauses.length > 0 ? { gcPauses } : {}
    }
  }
}
