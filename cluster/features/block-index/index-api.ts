/**
 * What the block index says of itself, and what a search of all members yields.
 *
 * A *copy* is a pin that this peer's Kubo has for the cluster: wanted, held by the trash, or not removed yet. Manual pins are not indexed.
 */
import { z } from 'zod'
import type { Cid, PeerId } from '../../../src/types.ts'

export type IndexStatus = Readonly<z.infer<typeof indexStatusShape>>

export const indexStatusShape = z.object({
  /** Every copy was read, except for `failed` and `damaged` ones. */
  isCurrent: z.boolean(),
  /** Copies whose blocks are all in the index. */
  indexed: z.number(),
  /** Copies that have not been read yet. An estimate, which can be 0 while the index is compared with the copies after a start. */
  waiting: z.number(),
  /** Copies that Kubo could not read to their end, although they count as complete. They are tried again. */
  failed: z.number(),
  /** Copies that lack blocks. They are indexed up to the first missing one, and again after their repair. */
  damaged: z.number(),
  blocks: z.number(),
  /** Why the index makes no progress. Empty if it does. */
  error: z.string()
})

export type SearchItem =
  | { readonly kind: 'progress'; readonly members: readonly SearchedMember[] }
  /** `peers` have the copy in their index. */
  | { readonly kind: 'root'; readonly cid: Cid; readonly peers: readonly PeerId[] }
  /** `isComplete`: every member has answered from a current index without failed or damaged copies. */
  | { readonly kind: 'end'; readonly isComplete: boolean; readonly members: readonly SearchedMember[] }

export type SearchedMember = { readonly peer: PeerId; readonly name: string } & (
  | { readonly state: 'answered'; readonly index: IndexStatus }
  | { readonly state: 'unreachable' }
)
