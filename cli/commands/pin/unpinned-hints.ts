/** Hints about a CID that the cluster has not pinned, although its content is pinned: under another CID, or by a Kubo alone. */
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { isFault, reworded } from '../../../src/errors.ts'
import { otherVersionOf } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { noteLine } from '../../output.ts'

interface HintOptions {
  /** The CID is from a list, which may be too long to ask every Kubo about each item. */
  readonly isList?: boolean
  /** Only the Kubo of the contacted peer is asked. */
  readonly local?: boolean | undefined
}

/** Awaits `call`, and appends a hint to a `not_pinned` error. */
export async function withUnpinnedHint<T>(client: FlotillaClient, call: Promise<T>, options: HintOptions = {}): Promise<T> {
  try {
    return await call
  } catch (error) {
    const hint = isFault(error, 'not_pinned') ? await hintFor(client, error.fault.cid, options) : undefined
    throw hint === undefined ? error : reworded(error, message => `${message}, but ${hint}`)
  }
}

/** Prints the same hint for commands in which an unpinned CID is no error. */
export async function noteUnpinnedHint(client: FlotillaClient, cid: Cid, options: HintOptions): Promise<void> {
  const hint = await hintFor(client, cid, options)
  if (hint !== undefined) noteLine(hint)
}

/** Names the Kubos that have a manual pin of `cid`, with the remedies. `undefined` if none is known, or if the cluster has the pin. */
export async function manualPinHint(client: FlotillaClient, cid: Cid, { isList, local }: HintOptions): Promise<string | undefined> {
  const status = isList ? undefined : await client.status(cid, { manual: true, local }).catch(() => undefined)
  const names = status?.manualPinPeers?.map(id => status.peers.get(id)?.peerName || id) ?? []
  if (names.length === 0) return undefined
  return `Kubo keeps a manual pin of its own on ${names.sort().join(', ')}: "ipfs pin rm ${cid}" there removes it, and "flotilla pin add ${cid}" pins it in the cluster`
}

async function hintFor(client: FlotillaClient, cid: Cid, options: HintOptions): Promise<string | undefined> {
  const hints = await Promise.all([otherVersionHint(client, cid), manualPinHint(client, cid, options)])
  return hints.filter(hint => hint !== undefined).join(', and ') || undefined
}

/** Content that is pinned as CIDv0 (`Qm…`) appears as CIDv1 (`bafy…`) in a browser. These are two pins, so commands point to the one that exists. */
async function otherVersionHint(client: FlotillaClient, cid: Cid): Promise<string | undefined> {
  const other = otherVersionOf(cid)
  // A hint must not replace the result by an error of its own.
  const pin = other && (await client.allocation(other).catch(() => undefined))
  return pin && `the same content is pinned as ${pin.cid}`
}
