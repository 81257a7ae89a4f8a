/**
 * Lets concurrent lookups of recursive pins share a call to Kubo. That call fails as a whole if one pin is missing, so it is only for pins
 * that Kubo probably has. A call begins after each of its lookups, and a lone lookup waits for no other.
 */
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import { afterMicrotasks } from '../../src/runtime/shared-step.ts'
import type { Cid } from '../../src/types.ts'

export interface SharedLookupsParts {
  /** As `Kubo.nameOf`. */
  readonly nameOf: (cid: Cid, options: Abortable) => Promise<string | null>
  /** The names by CID. @throws if one of the pins is missing */
  readonly namesOf: (cids: readonly Cid[]) => Promise<ReadonlyMap<string, string>>
}

interface Lookup extends Abortable {
  readonly cid: Cid
  /** `undefined` tells it that it needs a call of its own. */
  readonly resolve: (name: string | undefined | Promise<string | null>) => void
}

/** With a single call, one broken connection would hold up all lookups. */
const callsMax = 2
/** The URL stays below the 8 KiB that reverse proxies allow. */
const cidsMax = 64

export class SharedLookups {
  readonly #parts: SharedLookupsParts
  readonly #waiting: Lookup[] = []
  #calls = 0

  constructor(parts: SharedLookupsParts) {
    this.#parts = parts
  }

  async nameOf(cid: Cid, { signal }: Abortable): Promise<string | null> {
    const { promise, resolve } = Promise.withResolvers<string | null | undefined>()
    if (this.#waiting.push({ cid, signal, resolve }) === 1) afterMicrotasks(() => this.#startCalls())
    const name = await unlessAborted(promise, signal)
    return name === undefined ? this.#parts.nameOf(cid, { signal }) : name
  }

  #startCalls(): void {
    while (this.#waiting.length > 0 && this.#calls < callsMax) void this.#lookUp(this.#waiting.splice(0, cidsMax))
  }

  /** Never rejects: after a failure of a shared call, each lookup gets the answer or the error of its own. */
  async #lookUp(lookups: readonly Lookup[]): Promise<void> {
    this.#calls++
    const [only, another] = lookups
    if (only && !another) {
      const name = this.#parts.nameOf(only.cid, { signal: only.signal })
      only.resolve(name)
      await name.catch(() => {})
    } else {
      const names = await this.#parts.namesOf(lookups.map(({ cid }) => cid)).catch(() => undefined)
      for (const { cid, resolve } of lookups) resolve(names?.get(cid))
    }
    this.#calls--
    this.#startCalls()
  }
}
