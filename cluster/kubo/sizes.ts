/**
 * The sizes of pins, as the roots of their content state them. This peer asks its Kubo when somebody looks at a pin, and remembers the answer. So
 * pins that nobody looks at cost nothing.
 */
import { isFault } from '../../src/errors.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from './kubo.ts'

const knownMax = 20_000
/** Calls to Kubo at the same time. */
const callsMax = 8
/** A caller waits this long. What comes later is there for the next one. */
const patienceMs = 100

export class Sizes {
  readonly #kubo: Pick<Kubo, 'sizeOf'>
  /** `null`: the content has none that Kubo knows of. */
  readonly #known = new Recent<Cid, number | null>(knownMax)
  readonly #waiting = new Set<Cid>()
  #calls = 0
  #wake = Promise.withResolvers<void>()

  constructor({ kubo }: { readonly kubo: Pick<Kubo, 'sizeOf'> }) {
    this.#kubo = kubo
  }

  /** @param cids of pins whose content is in Kubo @returns their sizes in bytes; `null` if a size is not known in time */
  async of(cids: readonly Cid[]): Promise<readonly (number | null)[]> {
    const isKnown = (cid: Cid) => this.#known.get(cid) !== undefined
    const unknown = cids.filter(cid => !isKnown(cid))
    if (unknown.length > 0) {
      for (const cid of unknown) this.#waiting.add(cid)
      while (this.#calls < callsMax && this.#calls < this.#waiting.size) void this.#work()
      const late = Promise.withResolvers<'late'>()
      const timer = setTimeout(late.resolve, patienceMs, 'late')
      while (!unknown.every(isKnown) && this.#calls > 0) if ((await Promise.race([this.#wake.promise, late.promise])) === 'late') break
      clearTimeout(timer)
    }
    return cids.map(cid => this.#known.get(cid) ?? null)
  }

  async #work(): Promise<void> {
    this.#calls++
    for (const cid of this.#waiting) {
      this.#waiting.delete(cid)
      try {
        this.#known.set(cid, await this.#kubo.sizeOf(cid))
      } catch (error) {
        // Only files and folders have a size. If Kubo does not answer, the next look at the pin asks again.
        if (isFault(error, 'kubo_error')) this.#known.set(cid, null)
        else this.#waiting.clear()
      }
      this.#ring()
    }
    this.#calls--
    this.#ring()
  }

  #ring(): void {
    this.#wake.resolve()
    this.#wake = Promise.withResolvers()
  }
}
