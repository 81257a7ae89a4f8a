/** Reports the other clusters with the same secret that any answering member has met. */

import { namedPeersMax, peerNames } from '../../../src/text/name-lists.ts'
import type { PeerHealth } from '../../../src/types.ts'
import type { Report } from '../../reports/report.ts'
import type { HealthView } from '../feature-health.ts'
import { type DetectedProblem, detected } from '../problem.ts'

export function otherClusters(view: HealthView): readonly DetectedProblem[] {
  const byCluster = Map.groupBy(foreignPeers(view), ({ clusterId }) => clusterId)
  if (byCluster.size === 0) return []
  const addresses = [...byCluster.values()].slice(0, namedPeersMax).map(([first]) => first?.address)
  const displaced = view.peers.filter(peer => isDisplaced(peer, view))
  const place = displaced.length === 0 ? '' : `, in the place of ${peerNames(displaced)}`
  return [
    detected(
      'other-cluster',
      { urgency: 'act', peers: displaced.map(({ id }) => id), figures: { clusters: byCluster.size } },
      `Another cluster with the same secret is at ${addresses.join(' and ')}${place}, and neither copies the pins of the other`,
      'To merge them, run "flotilla state export --file pins.ndjson" in one, or make a backup if it has tokens, names or deny rules',
      'Stop its peers, move their "data" folders aside, and start them with --bootstrap and an address of the other',
      'Unless other programs pin in their Kubos, set CLUSTER_FLOTILLA_TAKEOVERPINS=true for that start, or their present pins stay after an unpin',
      'Then run "flotilla state import --file pins.ndjson", or restore the backup',
      'To keep both, run "flotilla secret replace" in one whose members all answer'
    )
  ]
}

/** Whether a peer of another cluster answers in the place of this member. */
export function isDisplaced({ id, role }: PeerHealth, view: HealthView): boolean {
  return role === 'unreachable' && foreignPeers(view).some(({ member }) => member === id)
}

function foreignPeers({ answering, reportOf }: HealthView): NonNullable<Report['foreignPeers']> {
  return answering.flatMap(({ id }) => reportOf(id)?.foreignPeers ?? [])
}
