/**
 * The steps of a move that no failure forces, as the spreader and a balance make it: add a holder, wait for its copy, and take one holder
 * off. The callers choose the pins, and check that the holders which stay have their copies.
 *
 * Each change is agreed only for the version of the pin that the caller has read. A pin that has changed since is left as it is.
 */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import { withHolders } from '../pins/holders.ts'
import type { Relocated, Relocator } from '../pins/relocator.ts'
import { withoutHolders } from '../placement/allocator.ts'
import type { HolderReplacer } from './holder-replacer.ts'
import type { MoveOptions, Moves } from './moves.ts'

export interface MoveStepsParts {
  readonly relocator: Pick<Relocator, 'agree'>
  readonly replacer: Pick<HolderReplacer, 'replace'>
  readonly moves: Pick<Moves, 'trackFetch'>
}

/** A pin, and the holder that it gains or loses. */
export type HolderChange = readonly [Pin, PeerId]

export class MoveSteps {
  readonly #parts: MoveStepsParts

  constructor(parts: MoveStepsParts) {
    this.#parts = parts
  }

  /** Yields each change once it is agreed. @param options.isSorted without it the new holder comes last, which marks it as the new one */
  add(changes: readonly HolderChange[], { isSorted, signal }: { readonly isSorted?: boolean } & Abortable): AsyncIterable<Relocated> {
    const planned = changes.map(([before, holder]) => {
      const holders = [...before.allocations, holder]
      return { before, after: withHolders(before, isSorted ? holders.sort() : holders) }
    })
    return this.#parts.relocator.agree(planned, { signal })
  }

  /** Waits until the new holder has its copy, fails or stalls. Never rejects. @returns whether it has the copy */
  awaitCopy([pin, holder]: HolderChange, options: MoveOptions): Promise<boolean> {
    return this.#parts.moves.trackFetch(pin, without([pin, holder]), options)
  }

  /** Ends moves by taking a holder off each pin. @returns how many pins were changed */
  async takeOff(changes: readonly HolderChange[], options: Abortable): Promise<number> {
    const planned = changes.map(change => ({ before: change[0], after: without(change) }))
    return (await Array.fromAsync(this.#parts.relocator.agree(planned, options))).length
  }

  /** Takes off a new holder that has not made its copy, and remembers its failure. @returns whether the pin was changed */
  takeBack([pin, holder]: HolderChange, options: Abortable): Promise<boolean> {
    return this.#parts.replacer.replace(pin, { cause: 'optional move', peers: [holder] }, options)
  }
}

export function without([pin, holder]: HolderChange): Pin {
  return withHolders(pin, withoutHolders(pin, [holder]))
}
