/** Has Kubo search the network for the missing blocks of a copy. */
import { type Abortable, AbortScope } from '../../../src/runtime/lifetime.ts'
import { inParallel } from '../../../src/runtime/pool.ts'
import type { Cid, FetchProgress } from '../../../src/types.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import type { KuboPin } from '../../kubo/kubo-pin.ts'

/** Subgraphs that a repair reads at the same time. */
const subgraphsMax = 16
/** Levels that are expanded to find that many. A folder may contain nothing but another folder. */
const levelsMax = 4

/**
 * Fetches the blocks that Kubo has lost of a pin. The only command that does so without changing the pin, `dag/stat`, fetches one block after
 * the other. So the subgraphs below the root are read concurrently, which is as fast as a new pin.
 *
 * @throws ClusterError `timeout` if no block arrives for some subgraph
 */
export async function fetchMissing(
  kubo: Pick<Kubo, 'links' | 'complete'>,
  { cid: root, mode }: KuboPin,
  { signal, onProgress }: { readonly onProgress?: (progress: FetchProgress) => void } & Abortable = {}
): Promise<void> {
  using limit = new AbortScope([signal])
  let roots = [root]
  for (let level = 0; mode === 'recursive' && level < levelsMax && roots.length < subgraphsMax; level++) {
    // Reading the links of a node also fetches it.
    const children = await Promise.all(roots.map(cid => kubo.links(cid, { signal })))
    if (children.includes(null)) break
    roots = [...new Set(children.flatMap(links => links ?? []))]
  }
  const total = { nodes: 0, bytes: 0 }
  const complete = async (cid: Cid): Promise<void> => {
    let last = { nodes: 0, bytes: 0 }
    const add = ({ nodes, bytes }: FetchProgress) => {
      total.nodes += nodes - last.nodes
      total.bytes += (bytes ?? 0) - last.bytes
      last = { nodes, bytes: bytes ?? 0 }
      onProgress?.({ ...total })
    }
    await kubo.complete({ cid, mode }, { signal: limit.signal, onProgress: add })
  }
  try {
    await inParallel(roots.toReversed(), complete, { concurrency: subgraphsMax })
  } catch (error) {
    limit.abort(error)
    throw error
  }
}
