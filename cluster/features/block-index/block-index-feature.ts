/** The block index: knows which copies contain a block, on this peer and on all members. The gateway and takedowns need that. */
import { join } from 'node:path'
import { z } from 'zod'
import type { ContentApi } from '../../../src/api/gateway.ts'
import type { PeerId } from '../../../src/types.ts'
import { reportSection } from '../../reports/report-section.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { LocalBlockIndex } from './block-index.ts'
import { indexHealth, indexSection } from './block-index-problems.ts'
import { ClusterSearch } from './block-search.ts'
import { HolderOrder } from './holder-order.ts'
import { Locator } from './locator.ts'
import { LookupQueues } from './lookup-queues.ts'
import { serveLookups } from './lookups.ts'

export interface BlockIndexFeature extends Feature {
  readonly index: LocalBlockIndex
  readonly search: ClusterSearch
  readonly holders: HolderOrder
  readonly locate: ContentApi['locate']
}

/** The member's gateway serves only pinned content, so every member needs a block index. */
const pinnedOnlySection = reportSection('pinnedOnly', z.boolean())

/** The index leaves this much of the disk to the store of the peer. */
const reservedBytes = 256 << 20
/** An absence is counted from the member's last report, so it may have begun up to this much later. */
const absenceMarginMs = 8_000

export function buildBlockIndex(core: Core): BlockIndexFeature {
  const { self, clock, log, settings, network: rpc, pinset, monitor, tasks, agreed, health } = core
  const { roster, absences } = core.peers
  const { kubo, records, tracker, hashesOnRead } = core.ipfs
  const members = () => roster.peers
  const reportOf = (peer: PeerId) => monitor.of(peer)?.report
  const { isKuboUp } = roster
  const index = new LocalBlockIndex(
    {
      records: { get: cid => records.get(cid), all: options => records.all(options), onChange: listener => tracker.onRecords(listener) },
      blocks: kubo.blocks,
      check: cid => tracker.recover({ cid }),
      isWanted: () => settings.isPinnedOnly || agreed.members().some(peer => pinnedOnlySection.of(reportOf(peer))),
      isDiskFull: () => (health.disk.scarceBytes ?? reservedBytes) < reservedBytes,
      copies() {
        const { pinned, held } = tracker.counts()
        return pinned + (held?.copies ?? 0)
      },
      clock,
      log
    },
    { folder: join(settings.dataFolder, 'block-index') }
  )
  const search = new ClusterSearch({ rpc, index, pinset, members, clock })
  const queues = new LookupQueues({ rpc, tasks, clock })
  const holders = new HolderOrder({ self, members, reportOf, isKuboUp, hashesOnRead, records, queues, clock })
  // Only a count that began after the member had left says something about its pins. One that was given to new holders, which cannot fetch
  // it, may count as arriving.
  const isDispensable = (peer: PeerId) => {
    const count = health.shortPins.current
    return count !== null && count.unreachable + count.arriving === 0 && count.ageMs + absenceMarginMs < absences.of(peer)
  }
  const locator = new Locator({ self, pinset, members, holders, queues, isDispensable, clock })
  return {
    index,
    search,
    holders,
    async locate(cid, options) {
      agreed.requireState()
      return locator.locate(cid, options)
    },
    api: {},
    health: {
      ...indexHealth,
      sections: [
        indexSection.from(() => index.reportSection ?? undefined),
        pinnedOnlySection.from(() => settings.isPinnedOnly || undefined)
      ]
    },
    start(subscriptions) {
      const applied = () => agreed.consensus.status().applied
      serveLookups({ rpc, index, pinset, records, blocks: kubo.blocks, isKuboUp: () => isKuboUp(self), applied })
      search.start()
      subscriptions.use(monitor.onReport(() => index.review()))
      subscriptions.use(agreed.consensus.onChange(() => index.review()))
    },
    earlyWorkers: [index.worker]
  }
}
