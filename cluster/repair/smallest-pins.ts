/**
 * The size of the smallest pin of each group that a repair has read to its end. The index knows no sizes. Without this, a group whose
 * pins fit nowhere would be read for ever, hold up less urgent moves, and never count as stuck.
 */
import type { PinGroup } from '../state/indexes/pin-groups.ts'

export class SmallestPins {
  /** Of the pages that the current pass has read. */
  readonly #soFar = new WeakMap<PinGroup, number>()
  #known = new WeakMap<PinGroup, { readonly bytes: number; count: number }>()

  /** @param page.bytes the room that its smallest pin needs: 0 if a size is unknown, and infinite if the page is empty */
  notePage(group: PinGroup, page: { readonly bytes: number; readonly isFirst: boolean; readonly isLast: boolean }): void {
    const bytes = page.isFirst ? page.bytes : Math.min(page.bytes, this.#soFar.get(group) ?? 0)
    this.#soFar.set(group, bytes)
    if (page.isLast && Number.isFinite(bytes)) this.#known.set(group, { bytes, count: group.count })
  }

  /** `undefined` if the group has not been read, or has gained pins since. */
  bytesOf(group: PinGroup): number | undefined {
    const known = this.#known.get(group)
    if (known === undefined || group.count > known.count) return undefined
    known.count = group.count
    return known.bytes
  }

  clear(): void {
    this.#known = new WeakMap()
  }
}
