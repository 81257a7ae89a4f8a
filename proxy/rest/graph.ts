/** The connections between peers and between their Kubos, for `GET /health/graph` of ipfs-cluster. */

import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { Json } from '../../src/api/json/fields.ts'
import { graphJson } from '../../src/api/json/monitoring.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'

export async function graphOf(api: Pick<ClusterApi, 'id' | 'peers'>, { signal }: Abortable): Promise<Json> {
  const { id: self } = await api.id({ signal })
  const members = await Array.fromAsync(api.peers({ signal }))
  const reached = members.filter(({ error }) => error === '')
  // A Kubo that does not answer has no id. Clients of ipfs-cluster refuse a document with an empty id.
  const kubos = reached.flatMap(({ id, ipfs, links }) =>
    ipfs.error === '' && ipfs.id ? [{ peer: id, id: ipfs.id, links: links?.kubos }] : []
  )

  // A peer that answered is connected to this one, even if it reports no connections.
  const peerReports = members.map(({ id, error, links }) => [id, error === '' ? [self, ...(links?.peers ?? [])] : []] as const)

  return graphJson.write({
    answeredBy: self,
    names: Object.fromEntries(members.map(({ id, name }) => [id, name])),
    peerLinks: undirected(peerReports),
    kuboLinks: undirected(kubos.map(({ id, links = [] }) => [id, links])),
    kubos: Object.fromEntries(kubos.map(({ peer, id }) => [peer, id]))
  })
}

/**
 * The neighbours of each node. If one end reports a connection, both get it: the other end may not have noticed it yet, or report none.
 * Unknown nodes, and connections of a node to itself, are ignored.
 */
function undirected(reports: readonly (readonly [node: string, neighbours: readonly string[]])[]): Record<string, readonly string[]> {
  const graph = new Map(reports.map(([node]) => [node, new Set<string>()]))
  for (const [node, neighbours] of reports) {
    for (const other of neighbours.filter(other => other !== node && graph.has(other))) {
      graph.get(node)?.add(other)
      graph.get(other)?.add(node)
    }
  }
  return Object.fromEntries([...graph].map(([node, others]) => [node, [...others].sort()]))
}
