/** Finds the CID to which a path leads. */
import { isFault, refused } from '../../src/errors.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Cid, IpfsPath } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'

/** Kubo searches the network for a missing folder without end, and abuse reports have many dead links. */
const timeoutMs = 20_000

/** @throws ClusterError `refused` if the path leads nowhere; `kubo_unreachable` */
export async function resolvePath(kubo: Pick<Kubo, 'resolve'>, path: IpfsPath, { signal }: Abortable = {}): Promise<Cid> {
  using limit = new AbortScope([signal], { ms: timeoutMs })
  try {
    return await kubo.resolve(path, { signal: limit.signal })
  } catch (error) {
    signal?.throwIfAborted()
    if (limit.signal.aborted)
      throw refused(`${path} was not found within ${timeoutMs / 1_000} s: no reachable node has the folders on the way, so name a CID`)
    throw isFault(error, 'kubo_error') ? refused(`${path} leads to no content: ${error.message}`) : error
  }
}
