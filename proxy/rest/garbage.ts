/** The result of a garbage collection as one JSON document, for clients of ipfs-cluster. `POST /ipfs/garbage` sends the same as a stream. */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { Json } from '../../src/api/json/fields.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'

type Key = { readonly key: string | null; readonly error?: string }

/** Most blocks listed in the document, over all peers. It is built in memory, at about 150 bytes a block. */
const namedMax = 200_000

export async function collectToDocument(
  api: Pick<ClusterApi, 'overview' | 'collectGarbage'>,
  { local, namedMax: max = namedMax, signal }: { readonly local: boolean; readonly namedMax?: number } & Abortable
): Promise<Json> {
  const { peers, answeredBy } = await api.overview({ signal })
  const members = peers.filter(({ id }) => !local || id === answeredBy)
  const keys = new Map(members.map(({ id }) => [id, [] as Key[]]))
  const unnamed = new Map<string, number>()
  let named = 0
  for await (const { peer, cid, error } of api.collectGarbage({ which: local ? 'local' : 'all', signal })) {
    // A peer that joined after the list of members was read.
    if (!keys.has(peer)) keys.set(peer, [])
    if (++named <= max || error !== '') keys.get(peer)?.push(cid === null || error !== '' ? { key: null, error } : { key: cid })
    else unnamed.set(peer, (unnamed.get(peer) ?? 0) + 1)
  }
  const names = new Map(peers.map(({ id, name }) => [id, name]))
  const entries = [...keys].map(([peer, all]) => {
    const more = unnamed.get(peer) ?? 0
    if (more > 0) all.push({ key: null, error: `${more} more blocks were removed, too many to list here: POST /ipfs/garbage lists all` })
    return [peer, { peer, peername: names.get(peer) ?? '', ...outcome(all) }]
  })
  return { peer_map: Object.fromEntries(entries) }
}

/** If a peer has reported only one error, its whole collection has failed. */
function outcome(keys: readonly Key[]): Json {
  const [first] = keys
  return keys.length === 1 && first?.error ? { keys: [], error: first.error } : { keys }
}
