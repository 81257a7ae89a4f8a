/** Counts the copies that followers have of each pin in a list. */
import { deflateRawSync } from 'node:zlib'
import type { TimeSlicer } from '../../src/runtime/time-slicer.ts'
import type { Cid } from '../../src/types.ts'
import type { SigningKey } from '../published/keys.ts'
import { encodeCopies, keyAt, keyBytes } from '../published/messages.ts'
import type { PinList } from '../published/pin-list.ts'
import { levelOf, roomsOf } from '../published/share.ts'
import { type Follower, isProven, isReckonedWith, isSilent } from './followers.ts'

export interface Counted {
  readonly root: Cid
  readonly atMs: number
  /** Copies of followers who have shown blocks and are not silent, by position in the list. */
  readonly proven: Uint8Array
  readonly least: number
  /** Pins without such a copy. */
  readonly alone: number
  /** For followers, signed. It also has the copies that are on their way, so that no others fetch them. */
  readonly announced: Uint8Array
}

/** The space of a newcomer counts up to this, and of others up to twice what they have: somebody could promise anything. */
const newcomerBytes = 100e9
const countMax = 255

export async function counted(
  followers: Iterable<Follower>,
  { list, key, slicer, nowMs }: { readonly list: PinList; readonly key: SigningKey; readonly slicer: TimeSlicer; readonly nowMs: number }
): Promise<Counted> {
  const proven = new Uint8Array(list.count)
  const expected = new Uint8Array(list.count)
  const sizes = list.sizes()
  const spaces: number[] = []
  const rooms: number[] = []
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
    if (!isReckonedWith(follower)) continue
    // Others leave pins to a silent follower for days, because he mostly comes back. But people are told only of copies that are there.
    const isThere = isProven(follower) && !isSilent(follower, nowMs)
    const bytes = await add(isThere ? [proven, expected] : [expected], follower.whole)
    // Whoever fetches for ever must not keep others from it.
    await add([expected], follower.coming, Math.max(newcomerBytes, bytes))
    const most = Math.max(newcomerBytes, isProven(follower) ? 2 * bytes : 0)
    spaces.push(Math.min(follower.space, most))
    // Nobody takes more than everything.
    rooms.push(Math.min(follower.room, most, list.bytes))
  }
  let [least, alone] = [list.count === 0 ? 0 : countMax, 0]
  for (const copies of proven) {
    if (copies < least) least = copies
    if (copies === 0) alone++
  }
  const copies = { root: list.root, level: levelOf(spaces, list.bytes), rooms: roomsOf(rooms), counts: deflateRawSync(expected) }
  return { root: list.root, atMs: nowMs, proven, least, alone, announced: encodeCopies(key, copies) }
}
