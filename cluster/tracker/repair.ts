/**
 * Fetches the blocks that Kubo has lost of a pin. The command that reads a whole pin without changing it, `dag/stat`, fetches one block after
 * the other. So the parts below the root are read side by side, which is as fast as a new pin.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, FetchProgress } from '../../src/types.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { KuboPin } from '../kubo/kubo-pin.ts'

export interface MendingOptions extends Abortable {
  readonly onProgress?: (progress: FetchProgress) => void
}

/** Parts that are read at the same time. */
const partsMax = 16
/** A folder in a folder has one link, so it is divided further. */
const divisionsMax = 4

/** @throws ClusterError `timeout` if no block arrives for some part */
export async function mend(
  kubo: Pick<Kubo, 'links' | 'complete'>,
  pin: KuboPin,
  { signal, onProgress }: MendingOptions = {}
): Promise<void> {
  const stop = new AbortController()
  const options = { signal: signal ? AbortSignal.any([signal, stop.signal]) : stop.signal }
  const waiting = pin.mode === 'direct' ? [pin.cid] : await partsOf(kubo, pin.cid, options)
  const sum = { nodes: 0, bytes: 0 }
  const read = async (cid: Cid) => {
    let last = { nodes: 0, bytes: 0 }
    await kubo.complete(
      { cid, mode: pin.mode },
      {
        ...options,
        onProgress({ nodes, bytes }) {
          sum.nodes += nodes - last.nodes
          sum.bytes += (bytes ?? 0) - last.bytes
          last = { nodes, bytes: bytes ?? 0 }
          onProgress?.({ ...sum })
        }
      }
    )
  }
  const work = async () => {
    for (let cid = waiting.pop(); cid !== undefined; cid = waiting.pop()) await read(cid)
  }
  try {
    await Promise.all(Array.from({ length: partsMax }, work))
  } catch (error) {
    stop.abort(error)
    throw error
  }
}

/** Roots of parts that together contain everything below `root`. The nodes above them are there already. */
async function partsOf(kubo: Pick<Kubo, 'links'>, root: Cid, options: Abortable): Promise<Cid[]> {
  let parts = [root]
  for (let division = 0; division < divisionsMax && parts.length < partsMax; division++) {
    const below = await Promise.all(parts.map(part => kubo.links(part, options)))
    // A Kubo that does not tell the links reads all of it at once.
    if (below.includes(null)) return parts
    parts = [...new Set(below.flatMap(links => links ?? []))]
  }
  return parts
}
