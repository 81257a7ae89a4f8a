/** The pins for which one round of the leader has found no holder. They are counted, and can be listed. */
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { CidPage } from '../copies/cid-search.ts'
import { namedMax } from '../health/names.ts'
import type { Pinset } from '../state/pinset.ts'

interface Search {
  readonly pinset: Pick<Pinset, 'list'>
  /** The condition of the round. */
  readonly matches: (pin: Pin) => boolean
}

/** Up to this many are listed from memory. More are found by reading the pins. */
const keptMax = 10_000
/** CIDs in one part of a list, and pins that are read for one. */
const listedMax = 1_000
const readMax = 10_000

export class UnplacedPins {
  #count = 0
  readonly #kept = new Set<Cid>()

  /** For a report. */
  get summary(): { readonly count: number; readonly named: Cid[] } {
    return { count: this.#count, named: [...this.#kept.keys().take(namedMax)] }
  }

  add(cid: Cid): void {
    // A round that starts over reads some pins twice.
    if (this.#kept.has(cid)) return
    if (++this.#count <= keptMax) this.#kept.add(cid)
  }

  /** A part of them, from behind `after`. */
  async list(after: Cid | null, { pinset, matches }: Search): Promise<CidPage> {
    const total = this.#count
    if (total <= keptMax) {
      const first = after && cidBytes(after)
      const rest = [...this.#kept]
        .map(cid => ({ cid, bytes: cidBytes(cid) }))
        .filter(({ bytes }) => first === null || Buffer.compare(bytes, first) > 0)
        .sort((one, other) => Buffer.compare(one.bytes, other.bytes))
      const cids = rest.slice(0, listedMax).map(({ cid }) => cid)
      return { cids, next: rest.length > listedMax ? (cids.at(-1) ?? null) : null, total }
    }
    const cids: Cid[] = []
    let read = 0
    for await (const pin of pinset.list({ after: after ?? undefined })) {
      if (matches(pin)) cids.push(pin.cid)
      if (++read === readMax || cids.length === listedMax) return { cids, next: pin.cid, total }
    }
    return { cids, next: null, total }
  }
}
