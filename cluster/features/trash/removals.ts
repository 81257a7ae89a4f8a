/** Decides what the trash records of removed requests, and whether a removal may go ahead if the trash cannot take it. */
import { randomInt } from 'node:crypto'
import { refused } from '../../../src/errors.ts'
import { isStaged, withRequests } from '../../../src/pin-requests.ts'
import type { Pin } from '../../../src/types.ts'
import type { RemovalCause } from '../../pins/pin-hooks.ts'
import type { Edit } from '../../pins/request-edits.ts'
import type { Pinset } from '../../state/pinset.ts'
import { encodePin } from '../../state/record.ts'
import { numberKey } from '../../state/store/keys.ts'
import type { Removal } from '../../state/tables/trash.ts'

export interface RemovalsParts {
  readonly pinset: Pick<Pinset, 'trashCounts'>
  /** `flotilla.unpin_delay`, in milliseconds. */
  readonly delayMs: () => number
  /** `ClusterTime.latestMs`, because both the hold and the life of a row start at its stamp. */
  readonly nowMs: () => number
}

/** Held rows are never purged early. With this many, removals are refused instead. */
export const heldRowsMax = 10_000_000
const serialBytes = 6
const textMax = 200

export class Removals {
  readonly #parts: RemovalsParts
  /** Makes stamps unique. It begins at random, so that those of other peers differ. */
  #serial = randomInt(2 ** 47)

  constructor(parts: RemovalsParts) {
    this.#parts = parts
  }

  /**
   * @returns `undefined` if nothing is removed
   * @throws ClusterError `refused` if the content would have to be held, and cannot be
   */
  of(before: Pin, edit: Edit, { reason, author, deniedCid }: RemovalCause): Removal | undefined {
    const { pinset, delayMs, nowMs } = this.#parts
    // The row of a takedown is what remembers that the CID contains denied content.
    const removed = deniedCid === undefined ? edit.removed.filter(request => !isStaged(request)) : edit.removed
    if (removed.length === 0) return undefined
    const holdMs = deniedCid === undefined ? delayMs() : 0
    if (holdMs > 0 && pinset.trashCounts.held >= heldRowsMax)
      throw refused(`the content of ${heldRowsMax} removed pins is held, and no more can be: "flotilla trash empty" ends that`)
    const at = nowMs()
    const serial = Buffer.allocUnsafe(serialBytes)
    serial.writeUIntBE(this.#serial++, 0, serialBytes)
    return {
      stamp: numberKey('', at, serial),
      by: (author?.name ?? '').slice(0, textMax).toWellFormed(),
      address: author?.address ?? '',
      port: author?.port ?? '',
      reason,
      heldUntil: holdMs > 0 ? at + Math.round(holdMs) : null,
      count: removed.length,
      record: edit.requests.length === 0 && removed.length === edit.removed.length ? null : encodePin(withRequests(before, removed)),
      ...(deniedCid && { deniedCid })
    }
  }
}
