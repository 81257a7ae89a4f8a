/** Advice on the versions and settings of the Kubos. The cluster works without it, so it comes as notes, which raise no alert. */
import { configCommand, recommendedSettings } from '../../../src/kubo/recommended-settings.ts'
import { isAtLeast, oldestCompleteKubo, oldestKubo, recommendedKubo } from '../../../src/kubo/versions.ts'
import { adviceNote } from '../../../src/status/advice.ts'
import { peerNames } from '../../../src/text/name-lists.ts'
import type { Report } from '../../reports/report.ts'
import type { HealthView } from '../feature-health.ts'

interface Advice {
  applies(setup: NonNullable<Report['kuboSetup']>, memberCount: number): boolean | undefined
  readonly text: string
}

const useFlatfs = 'Once other peers have its pins, give it a new repository with the default datastore, flatfs'

const advice: readonly Advice[] = [
  {
    applies: ({ isRpcExposed }) => isRpcExposed,
    text: 'its RPC API listens on a network without a login, so anyone who reaches it can delete content. Set Addresses.API to a loopback address, and restart Kubo'
  },
  {
    applies: ({ version }) => isAtLeast(version, recommendedKubo) === false,
    text: `upgrade Kubo to ${recommendedKubo} or later, because older versions can crash on unusual content`
  },
  {
    applies: ({ version }) => isAtLeast(version, oldestKubo) && !isAtLeast(version, oldestCompleteKubo),
    text: `before ${oldestCompleteKubo}, each unpin also reads the list of all pins, which is slow with many`
  },
  {
    applies: ({ version }) => isAtLeast(version, oldestKubo) === undefined,
    text: 'it does not tell its version, so each unpin reads the list of all pins. Allow /api/v0/version (API.Authorizations)'
  },
  {
    applies: ({ blockstore }) => blockstore === 'pebbleds',
    text: `its blocks are in Pebble, where a corrupt one crashes Kubo and cannot be repaired, and removed ones stay on the disk until a compaction. ${useFlatfs}`
  },
  {
    applies: ({ blockstore }) => blockstore === 'badgerds' || blockstore === 'levelds',
    text: `its blocks are in a database, where removed ones stay on the disk until a compaction, even after a takedown. ${useFlatfs}`
  },
  ...recommendedSettings.map(
    (setting): Advice => ({
      applies: ({ missingSettings }) => missingSettings?.includes(setting.key),
      text: `run "${configCommand(setting)}" and restart Kubo, so that ${setting.purpose}`
    })
  ),
  {
    applies: ({ hasDefaultStorageMax }) => hasDefaultStorageMax,
    text: 'it counts as full at its default limit of 10 GB. Run "ipfs config Datastore.StorageMax SIZE" with nine tenths of its disk, and restart Kubo'
  },
  {
    applies: ({ highWater = Number.POSITIVE_INFINITY }, memberCount) => memberCount > 0.9 * highWater,
    text: 'the members leave it few connections for other nodes. Raise Swarm.ConnMgr.HighWater well above their number, and restart Kubo'
  }
]

/** One note for each piece of advice, however many Kubos need it. */
export function kuboNotes({ peers, answering, reportOf }: HealthView): readonly string[] {
  return advice.flatMap(({ applies, text }) => {
    const concerned = answering.filter(({ id }) => {
      const setup = reportOf(id)?.kuboSetup
      return setup && applies(setup, peers.length)
    })
    return concerned.length > 0 ? adviceNote({ subject: `the Kubo of ${peerNames(concerned)}`, text: `${text}.` }) : []
  })
}
