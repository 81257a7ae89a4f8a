/**
 * The least room that any pin of a group needs, for each group that a repair has read to its end. The index knows no sizes. Without this,
 * a group whose pins fit nowhere would be read for ever, hold up less urgent moves, and never count as stuck.
 */
import { type CopySize, smallerOf } from '../placement/room.ts'
import type { PinGroup } from '../state/indexes/pin-groups.ts'

const canMove: CopySize = { bytes: 0 }
const noPin: CopySize = { bytes: Number.POSITIVE_INFINITY }

export class SmallestPins {
  /** Of the pages that the current pass has read. */
  #soFar = new WeakMap<PinGroup, CopySize>()
  #known = new WeakMap<PinGroup, { readonly size: CopySize; count: number }>()

  /** @param page.sizes for each of its pins; `undefined` for one that can move, so that the group is read again */
  notePage(
    group: PinGroup,
    page: { readonly sizes: readonly (CopySize | undefined)[]; readonly isFirst: boolean; readonly isLast: boolean }
  ): void {
    const before = page.isFirst ? noPin : (this.#soFar.get(group) ?? canMove)
    const size = page.sizes.reduce<CopySize>((smallest, one = canMove) => smallerOf(smallest, one), before)
    this.#soFar.set(group, size)
    if (page.isLast && size !== noPin) this.#known.set(group, { size, count: group.count })
  }

  /** `undefined` if the group has a pin that can move, has not been read, or has gained pins since. */
  sizeOf(group: PinGroup): CopySize | undefined {
    const known = this.#known.get(group)
    if (!known?.size.bytes || group.count > known.count) return undefined
    known.count = group.count
    return known.size
  }

  clear(): void {
    this.#soFar = new WeakMap()
    this.#known = new WeakMap()
  }
}
