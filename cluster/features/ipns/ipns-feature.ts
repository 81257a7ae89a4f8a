/** IPNS: keeps the records of names and of published lists in the network. */

import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { RecordKeeper } from './record-keeper.ts'
import { recordProblems, recordsSection } from './record-problems.ts'

export interface IpnsFeature extends Feature {
  readonly records: RecordKeeper
}

const defaults = { putMs: 4 * 3_600_000 }

export function buildIpns({ self, clock, log, settings, network, tasks, agreed, ipfs, peers }: Core): IpnsFeature {
  const { kubo } = ipfs
  const records = new RecordKeeper(
    {
      rpc: network,
      blocks: kubo.blocks,
      kubo: kubo.names,
      isLeader: agreed.isLeader,
      nowMs: peers.time.latestMs,
      tasks,
      clock,
      log,
      peers: () => agreed.members().filter(peers.roster.isKuboUp),
      isCurrent: () => agreed.consensus.status().isAvailable
    },
    { ...defaults, ...settings.publishing }
  )
  return {
    records,
    api: {},
    health: {
      sections: [recordsSection.from(() => records.reportSection)],
      problems: ({ answering, reportOf }) => recordProblems(answering, reportOf, self)
    },
    start: () => records.lookup.start(),
    workers: [records.worker]
  }
}
