/**
 * `block/put` and `dag/put` pin without following links (kubo, `PinWithMode`), unlike all other commands. One pinned block that Kubo cannot
 * decode then fails every garbage collection there, and no other Kubo can make a copy.
 */
import { isRaw } from '../../src/blocks/cids.ts'
import { flawOf } from '../../src/blocks/verify.ts'
import { invalid } from '../../src/errors.ts'
import { KuboError } from '../../src/kubo/kubo-error.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { blockFaultOf } from './block-faults.ts'
import type { Kubo } from './kubo.ts'
import type { KuboPin } from './kubo-pin.ts'

type CheckedKubo = Pick<Kubo, 'measure' | 'links' | 'hasPin' | 'batches'>

/** For a block with more links, one walk is cheaper than a lookup of each. */
const lookupsMax = 16

/**
 * Has Kubo decode the stored blocks from `cid` down. A missing block ends the check without an error, because a client may send it later.
 *
 * @returns that block
 * @throws ClusterError `invalid`, `kubo_unreachable`
 */
export async function requireDecodable(kubo: CheckedKubo, cid: Cid, { signal }: Abortable): Promise<Cid | undefined> {
  if (isRaw(cid)) return undefined
  try {
    const { roots, leaves } = await uncheckedLinks(kubo, cid, { signal })
    for (const root of roots) await kubo.measure({ cid: root, mode: 'recursive' }, { signal })
    for await (const leaf of kubo.batches.statEach(leaves, { signal })) if ('fault' in leaf && leaf.fault === 'absent') return leaf.cid
    return undefined
  } catch (error) {
    if (!(error instanceof KuboError)) throw error
    if (blockFaultOf(error) === 'absent') return tryCid(/could not find (\w+)$/.exec(error.message)?.[1] ?? '')
    // Uploads keep working if `API.Authorizations` refuses the check.
    if (blockFaultOf(error) !== 'unreadable') return undefined
    const cause = `Kubo cannot decode it or a block that it links to (${error.message})`
    throw invalid(`${cid} was not pinned, because ${cause}: store each block with the codec of its bytes, or as raw`, error)
  }
}

/**
 * Whether Kubo fails to read a pin although all its stored blocks have the right bytes. Such a pin can never be complete.
 *
 * @param damage what `Kubo.missing` has just said of it
 */
export async function isUndecodable(
  kubo: Pick<Kubo, 'checker' | 'batches' | 'missing'>,
  pin: KuboPin,
  { damage, signal }: { readonly damage: string } & Abortable
): Promise<boolean> {
  for await (const { cid, fault } of kubo.checker.badBlocks(pin, { signal })) {
    if (fault === 'absent') continue
    for await (const block of kubo.batches.readEach([cid], { signal })) if ('fault' in block || flawOf(block)) return false
  }
  // An error of the disk may have passed meanwhile.
  return (await kubo.missing(pin, { signal }))?.text === damage
}

/** Leaves out the links that have pins of their own, so that appending to a chain does not read all of it. */
async function uncheckedLinks(
  kubo: CheckedKubo,
  cid: Cid,
  options: Abortable
): Promise<{ readonly roots: readonly Cid[]; readonly leaves: readonly Cid[] }> {
  // If the links cannot be read, the walk from `cid` says why.
  const all = await kubo.links(cid, options).catch(() => null)
  const links = all?.filter(link => !isRaw(link))
  if (links === undefined || links.length > lookupsMax) return { roots: [cid], leaves: [] }
  const isPinned = await Promise.all(links.map(link => kubo.hasPin({ cid: link, mode: 'recursive' }, options)))
  return { roots: links.filter((_, at) => !isPinned[at]), leaves: all?.filter(isRaw) ?? [] }
}
