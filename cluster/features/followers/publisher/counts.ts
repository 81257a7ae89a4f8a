/** Counts the copies that followers have of each pin in a list. */
import { deflateRawSync } from 'node:zlib'
import type { TimeSlicer } from '../../../../src/runtime/time-slicer.ts'
import type { Cid } from '../../../../src/types.ts'
import type { SigningKey } from '../../ipns/keys.ts'
import { encodeCopies, keyAt, keyBytes } from '../format/messages.ts'
import type { PinList } from '../format/pin-list.ts'
import { headroomsOf, levelOf } from '../format/share.ts'
import { type Follower, isProven, isReliable, isSilent } from './followers.ts'

export interface CopyCounts {
  readonly root: Cid
  /** By position in the list, the copies of followers that have passed a challenge and still report. */
  readonly proven: Uint8Array
  readonly least: number
  /** Pins without such a copy. */
  readonly alone: number
  /** The signed counts for followers. They include copies that are being fetched, so that no other follower fetches them too. */
  readonly announced: Uint8Array
}

/** A follower can claim any space, so its claim counts only up to this many bytes, or up to twice what it has proven to hold. */
const newcomerBytes = 100e9
const countMax = 255

export async function countFollowerCopies(
  followers: Iterable<Follower>,
  { list, key, slicer, nowMs }: { readonly list: PinList; readonly key: SigningKey; readonly slicer: TimeSlicer; readonly nowMs: number }
): Promise<CopyCounts> {
  const proven = new Uint8Array(list.count)
  const expected = new Uint8Array(list.count)
  const sizes = list.sizes()
  const spaces: number[] = []
  const headrooms: number[] = []
  const add = async (counts: readonly Uint8Array[], keys: Uint8Array, bytesMax = Number.POSITIVE_INFINITY): Promise<number> => {
    let bytes = 0
    for (let number = 0; number < keys.length / keyBytes; number++) {
      if (slicer.isOver) await slicer.next()
      const at = list.positionOf(keyAt(keys, number))
      if (at < 0) continue
      bytes += sizes[at] ?? 0
      if (bytes > bytesMax) break
      for (const count of counts) if ((count[at] ?? 0) < countMax) count[at] = (count[at] ?? 0) + 1
    }
    return bytes
  }
  for (const follower of followers) {
    if (!isReliable(follower)) continue
    // A silent follower usually comes back, so others rely on it for days. But operators are shown only copies that are known to exist.
    const isLive = isProven(follower) && !isSilent(follower, nowMs)
    const bytes = await add(isLive ? [proven, expected] : [expected], follower.complete)
    // A follower that claims to be fetching for ever must not keep others from those pins.
    await add([expected], follower.fetching, Math.max(newcomerBytes, bytes))
    const most = Math.max(newcomerBytes, isProven(follower) ? 2 * bytes : 0)
    spaces.push(Math.min(follower.space, most))
    // No follower takes more than the whole list.
    headrooms.push(Math.min(follower.headroom, most, list.bytes))
  }
  let [least, alone] = [list.count === 0 ? 0 : countMax, 0]
  for (const copies of proven) {
    if (copies < least) least = copies
    if (copies === 0) alone++
  }
  const copies = {
    root: list.root,
    level: levelOf(spaces, list.bytes),
    headrooms: headroomsOf(headrooms),
    counts: deflateRawSync(expected)
  }
  return { root: list.root, proven, least, alone, announced: encodeCopies(key, copies) }
}
