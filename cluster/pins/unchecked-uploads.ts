/**
 * Completes the roots of `block/put` and `dag/put`, which are pinned without following links. Such a copy would count as complete, so the members that
 * have the linked blocks could collect them. And Kubo collects nothing while a pin lacks a block with links.
 */
import type { ContentApi } from '../../src/api/gateway.ts'
import type { ReadPermit } from '../../src/api/read-permits.ts'
import { invalid, isFault } from '../../src/errors.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import { requireDecodable } from '../kubo/decodable.ts'
import type { Kubo } from '../kubo/kubo.ts'

export interface UncheckedUploadParts {
  readonly kubo: Pick<Kubo, 'measure' | 'links' | 'hasPin' | 'batches' | 'complete'>
  readonly locate: ContentApi['locate']
  /** Stops a fetch that fills the disk. */
  readonly admitFetch: () => Promise<ReadPermit | undefined>
}

/**
 * Has Kubo fetch the blocks below `cid` that it lacks, if a member has the first. Otherwise the client may be about to send them, as it can
 * with one Kubo. A customer may not rely on that, because its pin would stop the collections of all.
 *
 * @throws ClusterError `invalid`, `refused` if Kubo is full, `kubo_unreachable`
 */
export async function completeUncheckedUpload(
  { kubo, locate, admitFetch }: UncheckedUploadParts,
  cid: Cid,
  { isOfCustomer, signal }: { readonly isOfCustomer: boolean } & Abortable
): Promise<void> {
  const missing = await requireDecodable(kubo, cid, { signal })
  if (missing === undefined) return
  if (!isOfCustomer && (await locate(missing, { isPinnedOnly: false, signal })).kind !== 'found') return
  using permit = await admitFetch()
  using limit = new AbortScope([signal, permit?.signal])
  try {
    await kubo.complete({ cid, mode: 'recursive' }, limit)
  } catch (error) {
    limit.signal.throwIfAborted()
    if (!isFault(error, 'timeout') && !isFault(error, 'kubo_error')) throw error
    if (isOfCustomer)
      throw invalid(`${cid} was not pinned, because it links to blocks that no reachable node has: store those first`, error)
  }
  // The fetched blocks have not been decoded yet.
  await requireDecodable(kubo, cid, { signal })
}
