/**
 * Finds the block that a CAR archive lacks. Kubo answers an import only when it has all blocks below the roots, and fetches those that are
 * not in the archive. If no node has one, it waits forever, and blocks garbage collections and other pins meanwhile.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import { isFault } from '../../../src/errors.ts'
import type { Cid } from '../../../src/types.ts'
import type { Upstream } from '../http/upstream.ts'
import type { ArchiveForm } from './archive-form.ts'

/** Time for Kubo to store the last blocks of an import whose client has left. */
const abandonedGraceMs = 1_000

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
  for (let before: string | null = null; ;) {
    await sleep(timeoutMs / 2, undefined, { signal })
    let missing: string | null = null
    let lacksRoot = false
    for (const root of roots) {
      const block = await missingBelow(kubo, root, signal)
      // Without the root Kubo may not have stored the archive yet: it may wait for a garbage collection.
      if (block === root) lacksRoot = true
      else missing = block
      if (missing !== null) break
    }
    if (missing === null ? !lacksRoot : missing === before) return missing
    before = missing
  }
}

/**
 * Whether an import whose client has left ends by itself, because Kubo has all blocks below its roots. Such an import should be left to
 * finish: to pin a root again, Kubo first removes its pin.
 *
 * @throws if `signal` aborts
 */
export async function canFinish(kubo: Pick<Upstream, 'text'>, form: ArchiveForm, signal: AbortSignal): Promise<boolean> {
  for (;;) {
    await sleep(abandonedGraceMs, undefined, { signal })
    if (form.hasUnknownRoots) return false
    try {
      for (const root of form.roots) if ((await missingBelow(kubo, root, signal)) !== null) return false
      return true
    } catch (error) {
      signal.throwIfAborted()
      // A frozen Kubo is asked again, because it goes on with the import when it continues.
      if (!isFault(error, 'kubo_unreachable')) return false
    }
  }
}

/** If a root was pinned before, an aborted import has cost Kubo that pin. A status check makes the peer notice, and pin it again. */
export async function restorePins(api: Pick<ClusterApi, 'status'>, { roots }: ArchiveForm): Promise<void> {
  for (const root of roots) await api.status(root, { local: true }).catch(() => {})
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
