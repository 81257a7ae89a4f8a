/** Builds the block index of this peer, and what asks the indexes of the members. */
import { join } from 'node:path'
import type { PeerId } from '../../../src/types.ts'
import type { Core } from '../../parts/core.ts'
import type { PeersParts } from '../../parts/peers.ts'
import { LocalIndex } from './block-index.ts'
import { ClusterSearch } from './block-search.ts'
import { HolderOrder } from './holder-order.ts'
import { Locator } from './locator.ts'
import { LookupQueues } from './lookup-queues.ts'
import { serveLookups } from './lookups.ts'

export type BlockIndexParts = ReturnType<typeof buildBlockIndex>

/** The index leaves this much of the disk to the store of the peer. */
const reservedBytes = 256 << 20
/** An absence is counted from the member's last report, so it may have begun up to this much later. */
const absenceMarginMs = 8_000

export function buildBlockIndex(core: Core, { roster, absences }: PeersParts) {
  const { self, clock, log, settings, network: rpc, pinset, monitor, tasks, agreed, later } = core
  const { kubo, records, tracker, subscriptions } = core.ipfs
  const members = () => roster.peers
  const reportOf = (peer: PeerId) => monitor.of(peer)?.report
  const isKuboUp = (peer: PeerId) => (peer === self ? tracker.kuboError : (reportOf(peer)?.kuboError ?? '')) === ''
  const index = new LocalIndex(
    {
      records: { get: cid => records.get(cid), all: options => records.all(options), onChange: listener => tracker.onRecords(listener) },
      blocks: kubo.blocks,
      check: cid => tracker.recover({ cid }),
      isWanted: () => settings.isPinnedOnly === true || agreed.members().some(peer => reportOf(peer)?.pinnedOnly),
      isDiskFull: () => (later.parts.disk.scarceBytes ?? reservedBytes) < reservedBytes,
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
  const holders = new HolderOrder({ self, members, reportOf, isKuboUp, records, queues, clock })
  // Only a count that began after the member had left says something about its pins. One that was given to new holders, which cannot fetch
  // it, counts as arriving.
  const isDispensable = (peer: PeerId) => {
    const count = later.parts.shortPins.current
    return count !== null && count.unreachable + count.arriving === 0 && count.ageMs + absenceMarginMs < absences.of(peer)
  }
  return {
    index,
    search,
    holders,
    locator: new Locator({ self, pinset, members, holders, queues, isDispensable, clock }),
    start() {
      const applied = () => agreed.consensus.status().applied
      serveLookups({ rpc, index, pinset, records, blocks: kubo.blocks, isKuboUp: () => isKuboUp(self), applied })
      search.start()
      subscriptions.use(monitor.onReport(() => index.review()))
      subscriptions.use(agreed.consensus.onChange(() => index.review()))
      tasks.supervise('block index', stop => index.run(stop), clock)
    }
  }
}
