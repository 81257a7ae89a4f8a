/**
 * Looks up whether Kubo has a direct pin of a CID. Few Kubos have any, so concurrent lookups share one list of all direct pins. The list
 * begins after the lookup, so it has every pin that existed by then.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import { NextRun } from '../../src/runtime/next-run.ts'
import type { Cid } from '../../src/types.ts'
import type { Kubo } from './kubo.ts'

export interface DirectPinsParts {
  readonly kubo: Pick<Kubo, 'nameOf' | 'fewPins'>
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** A Kubo with more direct pins is asked for each CID. */
const namesMax = 100
/** Time in ms until a Kubo with many direct pins is asked for the list again. */
const manyMs = 600_000

/** Names by CID; `null` if the list is long, or failed. */
type Names = ReadonlyMap<Cid, string> | null

export class DirectPins {
  readonly #parts: DirectPinsParts
  readonly #lists = new NextRun(() => this.#list())
  #singlyUntilMs = Number.NEGATIVE_INFINITY

  constructor(parts: DirectPinsParts) {
    this.#parts = parts
  }

  /** @returns the name of the direct pin; `null` if there is none @throws as `Kubo.nameOf` */
  async nameOf(cid: Cid, { signal }: Abortable): Promise<string | null> {
    const { kubo, clock } = this.#parts
    if (clock.monotonicMs() >= this.#singlyUntilMs) {
      const names = await unlessAborted(this.#lists.join(), signal)
      if (names !== null) return names.get(cid) ?? null
    }
    return kubo.nameOf({ cid, mode: 'direct' }, { signal })
  }

  /** Never rejects. */
  async #list(): Promise<Names> {
    const { kubo, clock } = this.#parts
    try {
      const names = await kubo.fewPins('direct', { max: namesMax })
      if (names === null) this.#singlyUntilMs = clock.monotonicMs() + manyMs
      return names
    } catch {
      // Each caller falls back to a lookup of its own, and gets the error of that.
      return null
    }
  }
}
