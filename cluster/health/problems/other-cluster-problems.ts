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
      'To merge them: "flotilla state export" on one of them, stop all its peers, move their "data" folders aside, start them with --bootstrap and an address of the other, and import',
      'To keep both: "flotilla secret replace" on one'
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
