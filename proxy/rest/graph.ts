/** The connections between peers and between their Kubos, for `GET /health/graph` of ipfs-cluster. */

import type { ClusterApi } from '../../src/api.ts'
import type { Json } from '../../src/json/fields.ts'
import { graphJson } from '../../src/json/monitoring.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerInfo } from '../../src/types.ts'

export async function graphOf(api: Pick<ClusterApi, 'id' | 'peers'>, { signal }: Abortable): Promise<Json> {
  const { id: self } = await api.id({ signal })
  const members: PeerInfo[] = []
  for await (const member of api.peers({ signal })) members.push(member)
  const reached = members.filter(({ error }) => error === '')
  // A Kubo that does not answer has no id. Clients of ipfs-cluster refuse a document with an empty id.
  const kubos = reached.flatMap(({ id, ipfs, links }) =>
    ipfs.error === '' && ipfs.id ? [{ peer: id, id: ipfs.id, links: links?.kubos }] : []
  )

  const peerLinks = new Links(members.map(({ id }) => id))
  for (const { id, links } of reached) {
    // A peer that answered is connected to this one, even if it reports no connections.
    peerLinks.add(self, id)
    for (const other of links?.peers ?? []) peerLinks.add(id, other)
  }
  const kuboLinks = new Links(kubos.map(({ id }) => id))
  for (const { id, links = [] } of kubos) for (const other of links) kuboLinks.add(id, other)

  return graphJson.write({
    answeredBy: self,
    names: Object.fromEntries(members.map(({ id, name }) => [id, name])),
    peerLinks: peerLinks.byNode(),
    kuboLinks: kuboLinks.byNode(),
    kubos: Object.fromEntries(kubos.map(({ peer, id }) => [peer, id]))
  })
}

/** Connections between known nodes. If one end reports a connection, both get it: the other end may not have noticed it yet, or not report any. */
class Links {
  readonly #byNode: ReadonlyMap<string, Set<string>>

  constructor(nodes: readonly string[]) {
    this.#byNode = new Map(nodes.map(node => [node, new Set<string>()]))
  }

  /** Ignores unknown nodes, and connections of a node to itself. */
  add(one: string, other: string): void {
    const [ofOne, ofOther] = [this.#byNode.get(one), this.#byNode.get(other)]
    if (ofOne === undefined || ofOther === undefined || one === other) return
    ofOne.add(other)
    ofOther.add(one)
  }

  byNode(): Readonly<Record<string, readonly string[]>> {
    return Object.fromEntries([...this.#byNode].map(([node, others]) => [node, [...others].sort()]))
  }
}
