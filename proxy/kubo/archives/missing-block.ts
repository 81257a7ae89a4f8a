/** Finds the block that an upload lacks. Kubo stores uploads without a pin, so it checks neither their roots nor what those link to. */
import { ClusterError, isFault } from '../../../src/errors.ts'
import { type Abortable, deadline } from '../../../src/runtime/lifetime.ts'
import { storedButNotPinned } from '../../../src/text/stored-upload.ts'
import type { Cid } from '../../../src/types.ts'
import { kuboError, type Upstream } from '../http/upstream.ts'
import type { ImportedBlocks } from '../leases/imported-blocks.ts'

type Kubo = Pick<Upstream, 'text'>

export interface ImportedRoot {
  readonly cid: Cid
  /** Why it cannot be pinned, in Kubo's words. Empty if Kubo has its block. */
  readonly error: string
}

/** Time for the walk that finds the block. It only improves an error. */
const searchMs = 60_000

/**
 * Call it when Kubo has imported the whole form. As in Kubo, a root that is not stored is not searched in the network.
 * @throws ClusterError `kubo_error` if the roots are unknown; the reason of `signal`
 */
export async function* importedRoots(
  kubo: Kubo,
  { roots }: Pick<ImportedBlocks, 'roots'>,
  { signal }: Abortable
): AsyncGenerator<ImportedRoot, void, undefined> {
  if (roots === undefined) throw kuboError('nothing was pinned, because the roots of an archive cannot be read: its header may have 8 MiB')
  for (const cid of roots) {
    const block = await missingIn(kubo, 'block/stat', cid, { signal })
    signal?.throwIfAborted()
    yield { cid, error: block === undefined ? '' : `ipld: could not find ${block}` }
  }
}

/**
 * The error for the client if a root was not pinned.
 * @param options.partsOption for an archive: the option with which the client sends a part of one
 */
export async function explainPinFailure(
  kubo: Kubo,
  { cid, error }: { readonly cid: Cid; readonly error: unknown },
  { partsOption, signal }: { readonly partsOption: string | undefined } & Abortable
): Promise<unknown> {
  const block = isFault(error, 'timeout') ? await missingIn(kubo, 'dag/stat', cid, { signal: deadline(searchMs, signal) }) : undefined
  if (block === undefined) return storedButNotPinned(error, cid)
  const message =
    partsOption === undefined
      ? `Kubo has lost block ${block} before ${cid} was pinned, as in a garbage collection that was started in Kubo itself: send it again`
      : `the archive lacks block ${block}, and no reachable node has it: if it comes in parts, send all but the last with ${partsOption}`
  return new ClusterError(kuboError(message).fault, message, { cause: error })
}

/** Whether {@link explainPinFailure} has found a missing block. */
export function isMissingBlock(error: unknown): boolean {
  return isFault(error, 'kubo_error') && isFault(error.cause, 'timeout')
}

/** `undefined` also if Kubo does not say. */
async function missingIn(kubo: Kubo, command: 'block/stat' | 'dag/stat', cid: Cid, { signal }: Abortable): Promise<string | undefined> {
  try {
    const query = new URLSearchParams({ arg: cid, offline: 'true', ...(command === 'dag/stat' && { progress: 'false' }) })
    await kubo.text(command, { query, signal })
    return undefined
  } catch (error) {
    return isFault(error, 'kubo_error') ? /could not find (\w+)$/.exec(error.message)?.[1] : undefined
  }
}
