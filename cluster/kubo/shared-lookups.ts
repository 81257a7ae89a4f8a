/**
 * Lets concurrent lookups of recursive pins share a call to Kubo. That call fails as a whole if one pin is missing, so it is only for pins
 * that Kubo probably has. A call begins after each of its lookups, and a lone lookup waits for no other.
 */
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'

export interface SharedLookupsParts {
  /** As `Kubo.nameOf`. */
  readonly nameOf: (cid: Cid, options: Abortable) => Promise<string | null>
  /** The names by CID. @throws if one of the pins is missing */
  readonly namesOf: (cids: readonly Cid[]) => Promise<ReadonlyMap<string, string>>
}

/** With a single call, one broken connection would hold up all lookups. */
const callsMax = 2
/** The URL stays below the 8 KiB that reverse proxies allow. */
const cidsMax = 64

export class SharedLookups {
  readonly #parts: SharedLookupsParts
  /** `undefined` tells a lookup that it needs a call of its own. */
  readonly #waiting: { readonly cid: Cid; readonly resolve: (name: string | undefined) => void }[] = []
  #calls = 0

  constructor(parts: SharedLookupsParts) {
    this.#parts = parts
  }

  async nameOf(cid: Cid, { signal }: Abortable): Promise<string | null> {
    if (this.#calls < callsMax) return this.#counted(this.#parts.nameOf(cid, { signal }))
    const { promise, resolve } = Promise.withResolvers<string | undefined>()
    this.#waiting.push({ cid, resolve })
    return (await unlessAborted(promise, signal)) ?? this.#parts.nameOf(cid, { signal })
  }

  async #counted<Result>(call: Promise<Result>): Promise<Result> {
    this.#calls++
    try {
      return await call
    } finally {
      this.#calls--
      if (this.#waiting.length > 0) void this.#lookUpWaiting()
    }
  }

  /** Never rejects: after a failure, each lookup gets the answer or the error of its own call. */
  async #lookUpWaiting(): Promise<void> {
    const lookups = this.#waiting.splice(0, cidsMax)
    const names = await this.#counted(this.#parts.namesOf(lookups.map(({ cid }) => cid))).catch(() => undefined)
    for (const { cid, resolve } of lookups) resolve(names?.get(cid))
  }
}
