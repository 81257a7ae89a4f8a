/** Reads long lists of pins in batches, and serves lists of CIDs page by page, in the order of CID bytes. */
import { batches, slices } from '../../src/runtime/batches.ts'
import { cidBytes } from '../../src/text/codec.ts'
import { namedMax } from '../../src/text/name-lists.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { Pinset } from '../state/pinset.ts'

/** A page may be empty and still not be the last one. */
export interface CidPage {
  readonly cids: readonly Cid[]
  /** The next page begins after this CID. `null`: there is none. */
  readonly next: Cid | null
  /** Pins in the whole list. `null` if that is not known. */
  readonly total: number | null
}

/** Finds pins among `candidates`, which are in the order of CID bytes. `select` gets them in batches of at most {@link pageMax}. */
export interface Scan {
  readonly candidates: (after: Cid | undefined) => AsyncIterable<Pin>
  readonly select?: (pins: readonly Pin[]) => Promise<readonly Pin[]>
}

const pageMax = 1_000
/** Batches that a scan reads for one page. */
const scannedMax = 10
/** Pins that are looked up in one turn of the event loop. */
const lookupsMax = 200

/** Counts pins that are found in the order of CID bytes. It keeps the first CIDs, so that a few pins among millions are listed without a search. */
export class PinTally {
  count = 0
  readonly #first = new Set<Cid>()
  readonly #keptMax: number

  constructor({ keptMax = 10_000 }: { readonly keptMax?: number | undefined } = {}) {
    this.#keptMax = keptMax
  }

  /** For a report: the count and the first few CIDs. */
  get summary(): { readonly count: number; readonly named: Cid[] } {
    return { count: this.count, named: [...this.#first.keys().take(namedMax)] }
  }

  add(cid: Cid): void {
    if (++this.count <= this.#keptMax) this.#first.add(cid)
  }

  /** @param scan finds the counted pins beyond those that were kept */
  async page(after: Cid | null, scan: Scan): Promise<CidPage> {
    const total = this.count
    const hasAll = this.#first.size === total
    const rest = sortedAfter(this.#first, after)
    if (rest.length === 0 && !hasAll) return { ...(await scanPage(after, scan)), total }
    const cids = rest.slice(0, pageMax)
    return { cids, next: hasAll && rest.length <= pageMax ? null : (cids.at(-1) ?? null), total }
  }
}

export async function scanPage(after: Cid | null, { candidates, select = async pins => pins }: Scan): Promise<CidPage> {
  const cids: Cid[] = []
  let scanned = 0
  for await (const batch of batches(candidates(after ?? undefined), pageMax)) {
    cids.push(...(await select(batch)).map(({ cid }) => cid))
    const next = cids[pageMax - 1] ?? (++scanned === scannedMax ? batch.at(-1)?.cid : undefined)
    if (next !== undefined) return { cids: cids.slice(0, pageMax), next, total: null }
  }
  return { cids, next: null, total: null }
}

/** The CIDs that come after `after`, sorted by their bytes like the pinset. */
export function sortedAfter(cids: Iterable<Cid>, after: Cid | null): Cid[] {
  const start = after && cidBytes(after)
  return Array.from(cids, cid => ({ cid, bytes: cidBytes(cid) }))
    .filter(({ bytes }) => start === null || Buffer.compare(bytes, start) > 0)
    .sort((a, b) => Buffer.compare(a.bytes, b.bytes))
    .map(({ cid }) => cid)
}

/** Those of `cids` that are pinned, in the same order. */
export async function* pinsOf(pinset: Pick<Pinset, 'get'>, cids: Iterable<Cid>): AsyncIterable<Pin> {
  for await (const batch of slices(cids, lookupsMax))
    yield* (await Promise.all(batch.map(cid => pinset.get(cid)))).filter(pin => pin !== undefined)
}
