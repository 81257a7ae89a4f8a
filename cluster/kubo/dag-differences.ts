/** Finds the part of a DAG that Kubo lacks, without reading the part that it has. Sizes are those that links state, so they prove nothing. */
import { code as dagPbCodec, decode } from '@ipld/dag-pb'
import { blockCid, blockCidOf, isRaw, partsOf } from '../../src/blocks/cids.ts'
import { linksOf } from '../../src/blocks/links.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, FetchProgress } from '../../src/types.ts'
import type { Blocks } from './blocks.ts'
import type { LocalBlocks } from './local-blocks.ts'

interface DifferenceParts {
  readonly blocks: Pick<Blocks, 'get' | 'size'>
  readonly localBlocks: Pick<LocalBlocks, 'has'>
}

interface Link {
  readonly cid: Cid
  /** Of all blocks below it. 0 in codecs that state no size. */
  readonly bytes: number
}

/** A block of the new version, and the one of the old version that it replaces. */
interface Change {
  readonly from: Cid | undefined
  readonly to: Cid
}

interface FetchOptions extends Abortable {
  readonly onProgress: (progress: FetchProgress) => void
}

const blockBytesMax = 8 << 20
/** The largest leaf that Kubo makes by default or by a profile, with its framing. A link that states more leads to further links. */
const leafBytesMax = (1 << 20) + 1_024
/** An estimate is off by about one part in so many. */
const samples = 64
const concurrency = 16
/** Beyond this size, a difference must be smaller than what the versions share. */
const freeBytes = 64 << 20
const changesMax = 200_000

export class DagDifferences {
  readonly #parts: DifferenceParts
  readonly #blockMs: number

  /** @param blockMs the time in which a block must arrive */
  constructor(parts: DifferenceParts, blockMs: number) {
    this.#blockMs = blockMs
    this.#parts = parts
  }

  /**
   * Estimates from evenly spaced leaves how many bytes Kubo lacks. It fetches the blocks above them.
   * @param size as the root states it
   */
  estimateMissing(root: Cid, size: number, options: Abortable): Promise<number> {
    const seen = new Recent<Cid, true>(changesMax)
    const missingBelow = async ({ cid, bytes }: Link, count: number): Promise<number> => {
      const mayBeLeaf = isRaw(cid) || bytes <= leafBytesMax
      if (mayBeLeaf && !(await this.#parts.localBlocks.has(cid, options))) return bytes
      if (isRaw(cid)) return 0
      const links = (await this.#read(cid, options)).links.filter(link => isFirstVisit(seen, link.cid))
      const estimates = sampleOf(links, count).map(async ({ link, count, weight }) => weight * (await missingBelow(link, count)))
      return sum(await Promise.all(estimates))
    }
    return missingBelow({ cid: blockCid(root), bytes: size }, samples).then(Math.ceil)
  }

  /**
   * Fetches the blocks in which a new version differs. Kubo's `pin/update` would fetch them one at a time, under its pin lock, and without
   * progress. Changed links are paired by position, as it does (boxo, `DiffEnumerate`). Shared bytes count as progress.
   *
   * @returns `false` if the versions share so little that `pin/add` is faster
   */
  async fetch(from: Cid, to: Cid, { onProgress, signal }: FetchOptions): Promise<boolean> {
    using limit = new AbortScope([signal])
    const seen = new Recent<Cid, true>(changesMax)
    const replaced: Change[] = [{ from: blockCid(from), to: blockCid(to) }]
    const added: Change[] = []
    const total = { nodes: 0, changedBytes: 0, sharedBytes: 0 }
    const visit = async (change: Change) => {
      const { size, sharedBytes, below } = await this.#compare(change, limit)
      limit.signal.throwIfAborted()
      for (const next of below) if (isFirstVisit(seen, next.to)) (next.from === undefined ? added : replaced).push(next)
      total.changedBytes += size
      total.sharedBytes += sharedBytes
      onProgress({ nodes: ++total.nodes, bytes: total.changedBytes + total.sharedBytes })
    }
    try {
      // Replaced blocks go first, because they show what is shared.
      for (const changes of [replaced, added])
        while (changes.length > 0) {
          if (total.changedBytes > Math.max(freeBytes, total.sharedBytes) || replaced.length + added.length > changesMax) return false
          await inParallel(changes.splice(-4 * concurrency), visit, { concurrency })
        }
      return true
    } finally {
      limit.abort(new Error('the fetch has ended'))
    }
  }

  async #compare({ from, to }: Change, options: Abortable): Promise<{ size: number; sharedBytes: number; below: readonly Change[] }> {
    if (isRaw(to))
      return { size: await this.#parts.blocks.size(to, { ms: this.#blockMs, signal: options.signal }), sharedBytes: 0, below: [] }
    const { size, links } = await this.#read(to, options)
    const isCompared = from !== undefined && !isRaw(from) && links.length > 0
    const earlier = new Set(isCompared ? (await this.#read(from, options)).links.map(({ cid }) => cid) : [])
    const removed = [...earlier.difference(new Set(links.map(({ cid }) => cid)))]
    const { shared = [], changed = [] } = Object.groupBy(links, ({ cid }) => (earlier.has(cid) || cid === from ? 'shared' : 'changed'))
    return {
      size,
      sharedBytes: sum(shared.map(({ bytes }) => bytes)),
      below: changed.map(({ cid }, at) => ({ from: removed[at], to: cid }))
    }
  }

  async #read(cid: Cid, { signal }: Abortable): Promise<{ readonly size: number; readonly links: readonly Link[] }> {
    const bytes = await this.#parts.blocks.get(cid, { bytesMax: blockBytesMax, ms: this.#blockMs, signal })
    const links =
      partsOf(cid).codec === dagPbCodec
        ? decode(bytes).Links.map(({ Hash, Tsize = 0 }) => ({ cid: blockCidOf(Hash.bytes), bytes: Tsize }))
        : linksOf({ cid, bytes }).map(cid => ({ cid, bytes: 0 }))
    return { size: bytes.length, links }
  }
}

/** The links at `count` evenly spaced offsets. Each gets its number of these, and a weight by which it stands for the links around it. */
function sampleOf(links: readonly Link[], count: number): readonly { link: Link; count: number; weight: number }[] {
  const stepBytes = sum(links.map(({ bytes }) => bytes)) / count
  // With a fixed offset, a single sample would always take the same part of each subtree.
  let offset = Math.random() * stepBytes
  return links.flatMap(link => {
    const hits = Math.floor((offset + link.bytes) / stepBytes) - Math.floor(offset / stepBytes)
    offset += link.bytes
    return hits > 0 ? { link, count: hits, weight: (hits * stepBytes) / link.bytes } : []
  })
}

function isFirstVisit(seen: Recent<Cid, true>, cid: Cid): boolean {
  if (seen.get(cid)) return false
  seen.set(cid, true)
  return true
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0)
}
