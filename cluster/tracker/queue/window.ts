/**
 * Counts the operations in memory by kind and owner, and decides which fit. The others stay on disk, where the reconciler finds them in the
 * order of CIDs, whoever owns them. So a full window takes a place from the owner that has the most, instead of refusing the newcomer.
 */
import { Counts } from '../../../src/runtime/counts.ts'
import type { Operation } from '../operation.ts'

export type Kind = 'pin' | 'unpin'

export class Window {
  /** For pins. Unpins have half as much again, so neither kind waits for the other. */
  readonly max: number
  readonly #sizes: Record<Kind, number> = { pin: 0, unpin: 0 }
  readonly #byOwner: Readonly<Record<Kind, Counts<string>>> = { pin: new Counts(), unpin: new Counts() }

  constructor(max: number) {
    this.max = max
  }

  sizeOf(kind: Kind): number {
    return this.#sizes[kind]
  }

  count({ pin, owner }: Pick<Operation, 'pin' | 'owner'>, change: 1 | -1): void {
    const kind = pin ? 'pin' : 'unpin'
    this.#sizes[kind] += change
    this.#byOwner[kind].add(owner, change)
  }

  hasRoom(kind: Kind): boolean {
    const { pin, unpin } = this.#sizes
    // A pin in memory becomes an unpin without asking, so those can exceed their part.
    return kind === 'unpin' ? unpin < this.max / 2 : pin < this.max && pin + unpin < 1.5 * this.max
  }

  /** An owner with very few operations fits anyway, because those of the others may all have begun, and then cannot leave. */
  hasShare(owner: string, kind: Kind): boolean {
    const { pin, unpin } = this.#sizes
    return this.#byOwner[kind].of(owner) < this.max / 100 && pin + unpin < 2 * this.max
  }

  /** The owner that should give up a place to `owner`. `undefined` if none has more. */
  donorFor(owner: string, kind: Kind): string | undefined {
    const owners = this.#byOwner[kind]
    let most = owners.of(owner) + 1
    let donor: string | undefined
    for (const [other, count] of owners) if (count > most) [donor, most] = [other, count]
    return donor
  }
}
