/** The copies of many pins, as their holders see them now. */
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import type { Cid, PeerId, PeerStatus, Status } from '../../src/types.ts'

const notHeld: ReadonlySet<Status> = new Set<Status>(['remote', 'unpinned', 'unpinning', 'unpin_queued', 'unpin_error'])
/** A peer looks up the CIDs of one call one after the other. */
const callCids = 20

/** @returns for each CID the status of its holders. Empty if the cluster does not have the pin, and for a meta-pin */
export async function copiesOf(
  cluster: Pick<ClusterApi, 'statuses'>,
  cids: readonly Cid[],
  { signal }: Abortable = {}
): Promise<readonly ReadonlyMap<PeerId, PeerStatus>[]> {
  const found = new Map<Cid, ReadonlyMap<PeerId, PeerStatus>>()
  const calls = Array.from({ length: Math.ceil(cids.length / callCids) }, (_, at) => cids.slice(at * callCids, (at + 1) * callCids))
  await inParallel(calls, async some => {
    // Behind a load balancer, the next call may reach a peer that has not applied an import yet.
    for await (const { cid, peers } of cluster.statuses({ cids: some, consistency: 'linearizable', signal }))
      found.set(cid, new Map([...peers].filter(([, { status }]) => !notHeld.has(status))))
  })
  return cids.map(cid => found.get(cid) ?? new Map())
}
