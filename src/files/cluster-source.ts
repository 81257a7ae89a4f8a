/** The members of a cluster as the source of a file tree. */
import { setTimeout as pause } from 'node:timers/promises'
import type { ClusterApi } from '../api/cluster-api.ts'
import { type Block, type MissingBlock, wantedMax } from '../blocks/types.ts'
import { isFault } from '../errors.ts'
import type { Cid } from '../types.ts'
import type { TreeSource } from './block-reader.ts'

/** A peer moves only a few batches at a time, and a backup or a repair may take all of them for a moment. */
const attemptsMax = 30

/** @param root the pin that has the blocks */
export function clusterSource(api: Pick<ClusterApi, 'readBlocks'>, root: Cid): TreeSource {
  return {
    advice: { missingEntry: '"flotilla ls" lists what it has', otherFormat: '"ipfs dag export" at the IPFS proxy writes its blocks' },
    async *read(cids, { signal }): AsyncIterable<Block | MissingBlock> {
      for (let at = 0, attempts = 1; at < cids.length;) {
        try {
          const wanted = cids.slice(at, at + wantedMax).map(cid => ({ cid, root }))
          yield* api.readBlocks(wanted, { signal })
          at += wantedMax
        } catch (error) {
          if (!isFault(error, 'overloaded') || ++attempts > attemptsMax) throw error
          await pause(error.fault.retryAfterMs, undefined, { signal })
        }
      }
    },
    whyMissing: (cid, note) => `the block ${cid} cannot be read: ${note?.reason ?? 'no member has it'}`
  }
}
