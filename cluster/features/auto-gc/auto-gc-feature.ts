/** Automatic garbage collection: a member that is short of space collects by itself, unless blocks without a pin may still be needed. */
import type { AutoGcApi } from '../../../src/api/auto-gc.ts'
import type { FeatureHealth } from '../../health/feature-health.ts'
import { autoGcOffSection } from '../../health/problems/space-problems.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import type { Hooks } from '../../wiring/hooks.ts'
import type { TrashFeature } from '../trash/trash-feature.ts'
import { AutoCollector } from './auto-collector.ts'
import { autoGcSection, blockedCollection, gcPausesOf } from './auto-gc-health.ts'
import { AutoGcSwitch } from './auto-gc-switch.ts'
import type { GcClaim } from './gc-decision.ts'
import { pauseCalls, pauseRow, pauseTable } from './pause-table.ts'
import { PauseWatch } from './pause-watch.ts'
import { UnpinnedUploads } from './unpinned-uploads.ts'

export function buildAutoGc(core: Core, trash: TrashFeature): Feature<AutoGcApi> & Pick<Hooks, 'beginUnpinnedUpload'> {
  const { self, clock, log, settings, store, tasks, rows, emit } = core
  const { kubo, informer, tracker } = core.ipfs
  const { time, roster } = core.peers
  const uploads = new UnpinnedUploads({ store, tasks, nowMs: time.latestMs })
  const pauses = new PauseWatch({ ...core, trash, uploads })
  const setting = new AutoGcSwitch({ kubo, onChange: () => collector.wakeup.wake() }, settings)
  const collector: AutoCollector = new AutoCollector({
    self,
    collection: core.copies.collection,
    pauses,
    informer,
    kubo,
    tracker,
    isOn: () => setting.isOn,
    claims: () => claimsOf(core),
    answeringMembers: () => roster.peers.filter(({ isAlive }) => isAlive).length,
    sendReport: () => core.health.reporter.sendNow(),
    clock,
    log
  })
  return {
    api: pauseCalls({ rows, time, emit }),
    beginUnpinnedUpload: () => Object.assign(uploads.begin(), { safe: collector.stop() }),
    health: autoGcHealth(core, { setting, collector, pauses }),
    start: () => uploads.load(),
    workers: [...(settings.autoGc === 'marked' ? [setting.worker] : []), ...(settings.autoGc === false ? [] : [collector.worker])]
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
