/** The trash: keeps removed pin requests so that they can be restored, and reports mass removals. */

import { requireSelection, type TrashApi } from '../../../src/api/trash.ts'
import type { FeatureHealth } from '../../health/feature-health.ts'
import { isSmallList } from '../../pins/list-limits.ts'
import type { TrashHook } from '../../pins/pin-hooks.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { heldHealth, unpinDelaySection } from './held-space.ts'
import { type Row as MassRemovalRow, MassRemovals, massRemovalsSection } from './mass-removals.ts'
import { RemovalEvents } from './removal-events.ts'
import { Removals } from './removals.ts'
import { RestoredContent } from './restored-content.ts'
import { Trash } from './trash.ts'

export interface TrashFeature extends Feature<TrashApi> {
  readonly hook: TrashHook
  readonly trash: Trash
  /** The time for which the content of a pin is held if it is removed now. */
  readonly delayMs: () => number
  readonly massRemovals: () => readonly MassRemovalRow[]
}

export function buildTrash(core: Core): TrashFeature {
  const { clock, settings, pinset, owners, lists, emit } = core
  const { isLeader, requireFresh } = core.agreed
  const { agreedTimeMs, nowMs, time } = core.peers
  const removals = new Removals({ pinset, nowMs: time.latestMs, delayMs: () => longestDelayMs(core) })
  const events = new RemovalEvents({ pinset, isLeader, emit, clock })
  const massRemovals = buildMassRemovals(core)
  const restored = buildRestoredContent(core)
  const trash = new Trash(
    { ...core, contentOf: (some, options) => restored.of(some, options), agreedTimeMs, nowMs },
    { intervalMs: settings.expiryIntervalMs }
  )
  return {
    trash,
    massRemovals: () => massRemovals.reportSection,
    delayMs: () => longestDelayMs(core),
    api: {
      trash: ({ consistency, reader, ...query } = {}) =>
        lists.of('pins', { signal: query.signal, scope: query.scope, reader: isSmallList(query) ? undefined : reader }, async () => {
          await requireFresh({ consistency, signal: query.signal })
          return trash.list(owners.scoped(query))
        }),
      restoreTrash: (options = {}) => trash.restore(owners.scoped(options)),
      async *emptyTrash(options = {}) {
        requireSelection(options)
        yield* trash.empty(owners.scoped(options))
      }
    },
    hook: {
      removalOf: (before, edit, cause) => removals.of(before, edit, cause),
      onUntrashed: (count, author) => events.addUntrashed(count, author)
    },
    health: trashHealth(core, massRemovals),
    async start(subscriptions) {
      subscriptions.use(await massRemovals.start())
      subscriptions.use(adoptReported(core, massRemovals))
      restored.start()
    },
    earlyWorkers: [events.worker],
    workers: [massRemovals.worker, trash.worker]
  }
}

/** Unless a delay is set for the cluster, the longest of any member applies, so that it does not matter which peer takes a removal. */
function longestDelayMs({ settings, agreed, monitor, features }: Core): number {
  const delays = agreed.members().map(peer => unpinDelaySection.of(monitor.of(peer)?.report) ?? 0)
  return features.parts.hooks.policy().unpinDelayMs ?? Math.max(settings.unpinDelayMs, ...delays)
}

function buildRestoredContent(core: Core): RestoredContent {
  const { network, agreed, admission, ipfs } = core
  return new RestoredContent({
    ...core,
    kubo: ipfs.kubo,
    tracker: ipfs.tracker,
    leases: admission.leases,
    grace: admission.grace,
    isRecorded: ipfs.isRecorded,
    members: () => agreed.members().map(id => ({ id, isAlive: network.isConnected(id) }))
  })
}

function buildMassRemovals({ clock, log, settings, pinset, agreed, peers, health }: Core): MassRemovals {
  const isTrashOff = () => agreed.consensus.status().limitation !== undefined
  const onChange = () => {
    health.episodes.wakeup.wake()
    health.reporter.schedule()
  }
  return new MassRemovals(
    { pinset, nowMs: peers.time.latestMs, folder: settings.dataFolder, clock, log, isTrashOff, onChange },
    { threshold: settings.massRemovalThreshold }
  )
}

/** Adopts the mass removals that other members report, once this peer has applied as much as they have. */
function adoptReported({ monitor, agreed }: Core, massRemovals: MassRemovals): Disposable {
  return monitor.onReport((peer, report) => {
    const reported = massRemovalsSection.of(report)
    if (reported === undefined) return
    const { applied, leader } = agreed.consensus.status()
    if (report.applied <= applied) massRemovals.merge(reported, { isLeader: peer === leader })
  })
}

function trashHealth({ settings, pinset }: Core, massRemovals: MassRemovals): FeatureHealth {
  return {
    sections: [
      unpinDelaySection.from(() => settings.unpinDelayMs || undefined),
      massRemovalsSection.from(() => {
        const rows = massRemovals.reportSection
        return rows.length > 0 ? rows : undefined
      })
    ],
    problems: () => massRemovals.problems,
    ...heldHealth(() => pinset.trashCounts.held)
  }
}
