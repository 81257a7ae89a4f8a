/** Content that is pinned as CIDv0 (`Qm…`) appears as CIDv1 (`bafy…`) in a browser. These are two pins, so commands point to the one that exists. */
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError, isFault } from '../../../src/errors.ts'
import { otherVersionOf } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { noteLine } from '../../output.ts'

/** Awaits `call`. A `not_pinned` error gets a hint if the other version of its CID is pinned. */
export async function withVersionHint<T>(client: FlotillaClient, call: Promise<T>): Promise<T> {
  try {
    return await call
  } catch (error) {
    const hint = isFault(error, 'not_pinned') ? await hintFor(client, error.fault.cid) : undefined
    if (hint === undefined || !(error instanceof ClusterError)) throw error
    throw new ClusterError(error.fault, `${error.message}, but ${hint}`, { cause: error })
  }
}

/** Prints the same hint for commands in which an unpinned CID is no error. */
export async function noteOtherVersion(client: FlotillaClient, cid: Cid): Promise<void> {
  const hint = await hintFor(client, cid)
  if (hint !== undefined) noteLine(hint)
}

async function hintFor(client: FlotillaClient, cid: Cid): Promise<string | undefined> {
  const other = otherVersionOf(cid)
  // A hint must not replace the result by an error of its own.
  const pin = other && (await client.allocation(other).catch(() => undefined))
  return pin && `the same content is pinned as ${pin.cid}`
}
