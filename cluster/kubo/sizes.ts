/**
 * The sizes of pins, as their root blocks state them. They are read from Kubo on demand and cached, so pins that are never displayed cost
 * nothing.
 */
import { isFault } from '../../src/errors.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from './kubo.ts'

const cacheMax = 20_000
/** Calls to Kubo at the same time. */
const callsMax = 8
/** How long a caller waits. Later results are cached for the next one. */
const waitMs = 100

export class Sizes {
  readonly #kubo: Pick<Kubo, 'sizeOf'>
  /** `null`: Kubo knows no size for this content. */
  readonly #cache = new Recent<Cid, number | null>(cacheMax)
  readonly #waiting = new Set<Cid>()
  #calls = 0
  #wake = Promise.withResolvers<void>()

  constructor({ kubo }: { readonly kubo: Pick<Kubo, 'sizeOf'> }) {
    this.#kubo = kubo
  }

  /** @param cids of pins whose content is in Kubo @returns their sizes in bytes; `null` if a size is not known in time */
  async of(cids: readonly Cid[]): Promise<readonly (number | null)[]> {
    const isKnown = (cid: Cid) => this.#cache.get(cid) !== undefined
    const unknown = cids.filter(cid => !isKnown(cid))
    if (unknown.length > 0) {
      for (const cid of unknown) this.#waiting.add(cid)
      while (this.#calls < callsMax && this.#calls < this.#waiting.size) void this.#work()
      const late = Promise.withResolvers<'late'>()
      const timer = setTimeout(late.resolve, waitMs, 'late')
      while (!unknown.every(isKnown) && this.#calls > 0) if ((await Promise.race([this.#wake.promise, late.promise])) === 'late') break
      clearTimeout(timer)
    }
    return cids.map(cid => this.#cache.get(cid) ?? null)
  }

  async #work(): Promise<void> {
    this.#calls++
    for (const cid of this.#waiting) {
      this.#waiting.delete(cid)
      try {
        this.#cache.set(cid, await this.#kubo.sizeOf(cid))
      } catch (error) {
        // Only files and folders have a size. If Kubo does not answer, the next request for the pin asks again.
        if (isFault(error, 'kubo_error')) this.#cache.set(cid, null)
        else this.#waiting.clear()
      }
      this.#notify()
    }
    this.#calls--
    this.#notify()
  }

  #notify(): void {
    this.#wake.resolve()
    this.#wake = Promise.withResolvers()
  }
}
