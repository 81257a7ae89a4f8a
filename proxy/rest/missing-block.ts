/**
 * Finds the block that a CAR archive lacks. Kubo answers an import only when it has all blocks below the roots, and fetches those that are
 * not in the archive. If no node has one, it waits forever, and blocks garbage collections and other pins meanwhile.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { isFault } from '../../src/errors.ts'
import type { Cid } from '../../src/types.ts'
import type { Upstream } from '../kubo/http/upstream.ts'

/**
 * Call it when Kubo has been sent the whole archive.
 *
 * @param options.timeoutMs how long a block may be missing
 * @returns the block, or `null` if Kubo has everything
 * @throws the reason of `signal`, or Kubo's error if that names no block
 */
export async function findMissingBlock(
  kubo: Pick<Upstream, 'text'>,
  roots: readonly Cid[],
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal }
): Promise<string | null> {
  for (let before: string | null = null; ; ) {
    await sleep(timeoutMs / 2, undefined, { signal })
    let missing: string | null = null
    for (const root of roots) missing ??= await missingBelow(kubo, root, signal)
    if (missing === null || missing === before) return missing
    // Without the root Kubo has not stored the archive yet: it may wait for a garbage collection.
    before = roots.some(root => root === missing) ? null : missing
  }
}

async function missingBelow(kubo: Pick<Upstream, 'text'>, root: Cid, signal: AbortSignal): Promise<string | null> {
  try {
    await kubo.text('dag/stat', { query: new URLSearchParams({ arg: root, progress: 'false', offline: 'true' }), signal })
    return null
  } catch (error) {
    signal.throwIfAborted()
    const [, block] = (isFault(error, 'kubo_error') && /could not find (\w+)$/.exec(error.message)) || []
    if (block === undefined) throw error
    return block
  }
}
