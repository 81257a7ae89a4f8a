/** Sharded UnixFS folders (HAMTs). */
import type { UnixFS } from 'ipfs-unixfs'

/**
 * The number of characters before the name of an entry in each link; 0 unless the node is a shard. They are the entry's bucket in hexadecimal,
 * and a link to a lower shard has nothing more.
 */
export function hamtPrefixLength({ type, fanout }: Pick<UnixFS, 'type' | 'fanout'>): number {
  return type === 'hamt-sharded-directory' ? (Number(fanout) - 1).toString(16).length : 0
}
