/** IPNS: keeps the records of names and of published lists in the network. */

import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { RecordKeeper } from './record-keeper.ts'
import { recordProblems, recordsSection } from './record-problems.ts'

export interface IpnsFeature extends Feature {
  readonly records: RecordKeeper
}

const defaults = { putMs: 4 * 3_600_000 }

export function buildIpns(core: Core): IpnsFeature {
  const { self, settings, agreed, ipfs, peers } = core
  const { kubo } = ipfs
  const records = new RecordKeeper(
    {
      ...core,
      blocks: kubo.blocks,
      kubo: kubo.names,
      nowMs: peers.time.latestMs,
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
