/**
 * Lists the pins whose copies need a closer look, without reading the others. A pin is left out only if each of its holders has listed all
 * its exceptions, and none is about that pin.
 */
import { slices } from '../../src/runtime/batches.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { holds } from '../placement/allocator.ts'
import type { Selection } from '../state/indexes/pin-groups.ts'
import type { Pinset } from '../state/pinset.ts'
import { keyText } from '../state/store/keys.ts'
import { pinsOf } from './cid-pages.ts'
import type { PeerCopies } from './view.ts'

/** CIDs that are converted in one turn of the event loop. */
const sliceMax = 2_000

/**
 * The exceptions of `peers`, all pins of those that have more than they can list, and the pins that `where` selects. The caller must select
 * the pins of a holder that has not answered, if it needs them.
 *
 * @returns them in the order of CID bytes, each once
 */
export async function* doubtfulPins(
  pinset: Pick<Pinset, 'get' | 'list'>,
  peers: readonly PeerCopies[],
  { where, after }: Selection
): AsyncIterable<Pin> {
  const partial = peers.filter(({ isKnown, isComplete }) => isKnown && !isComplete)
  const selected = pinset.list({ where: allocation => where(allocation) || partial.some(({ peer }) => holds(peer, allocation)), after })
  const exceptions = pinsOf(pinset, await sortedExceptions(peers, after))[Symbol.asyncIterator]()
  let next = await exceptions.next()
  for await (const pin of selected) {
    for (; !next.done && keyOf(next.value.cid) <= keyOf(pin.cid); next = await exceptions.next())
      if (next.value.cid !== pin.cid) yield next.value
    yield pin
  }
  for (; !next.done; next = await exceptions.next()) yield next.value
}

async function sortedExceptions(peers: readonly PeerCopies[], after: Cid | undefined): Promise<Iterable<Cid>> {
  const start = after === undefined ? '' : keyOf(after)
  const seen = new Set<Cid>()
  const keys: string[] = []
  for (const { exceptions } of peers)
    for await (const cids of slices(exceptions.keys(), sliceMax))
      for (const cid of cids) {
        if (seen.has(cid)) continue
        seen.add(cid)
        const key = keyOf(cid)
        if (key > start) keys.push(key)
      }
  return keys
    .sort()
    .values()
    .map(key => cidFromBytes(Buffer.from(key, 'latin1')))
}

/** These texts sort like the bytes of the CIDs. */
function keyOf(cid: Cid): string {
  return keyText(cidBytes(cid))
}
