/** The blocks of a backup: which it has, with their links, and their bytes by range requests. */
import { blockCid } from '../../../src/blocks/cids.ts'
import type { Block, BlockSource } from '../../../src/blocks/types.ts'
import { flawOf } from '../../../src/blocks/verify.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../src/types.ts'
import { type Catalog, type Pack, packFile, readCatalog } from './catalog.ts'
import { inOrder } from './in-order.ts'
import { type Entry, sectionOf, unpackLinks } from './index-file.ts'
import type { IndexedBlock, LocalIndex, Place } from './local-index.ts'
import { overlapsAny, readIndex } from './pack-reader.ts'
import { type ByteRange, ignoring, type Target } from './target.ts'

/** A block in one pack. */
export interface Copy extends Omit<Place, 'pack'> {
  readonly cid: Cid
  readonly pack: Pack
  /** Its pack exists, and no damage is known in its section. */
  readonly isSound: boolean
}

export interface StoredBlock {
  readonly cid: Cid
  /** The best first: sound, in a pack that is not retired, and the latest. */
  readonly copies: readonly [Copy, ...Copy[]]
  readonly links: Uint8Array
}

interface Parts {
  readonly target: Target
  /** Is disposed of with this. */
  readonly index: LocalIndex
  readonly onProgress: (text: string) => void
}

/** Reading over a gap of this size is cheaper than another request. */
const gapBytesMax = 64 << 10
const requestBytesMax = 4 << 20
/** Of the blocks that are read together. Two such windows are in memory. */
const windowBytes = 8 << 20
const requestsMax = 6

export class StoredBlocks implements AsyncDisposable {
  /** The packs whose index files had to be made again. */
  readonly rebuilt = new Set<string>()
  /** Damage that this run has met, by pack; empty for a pack with recorded damage that has proved intact. */
  readonly found = new Map<string, readonly ByteRange[]>()
  readonly source: BlockSource
  readonly #parts: Parts
  readonly #isRestore: boolean
  readonly #packs = new Map<string, Pack>()
  #catalog: Catalog
  #refresh: Promise<void> | undefined

  /** @param settings.isRestore write nothing, and try any copy; otherwise only a sound copy in a pack that is not retired counts */
  constructor(parts: Parts, { catalog, isRestore }: { readonly catalog: Catalog; readonly isRestore: boolean }) {
    this.#parts = parts
    this.#catalog = catalog
    this.#isRestore = isRestore
    this.source = {
      name: parts.target.location,
      isRequired: true,
      silenceMs: Number.POSITIVE_INFINITY,
      read: (wanted, { ahead, signal }) =>
        this.read(
          wanted.map(({ cid }) => cid),
          ahead,
          { signal }
        )
    }
  }

  /** What the index stands for. It is newer than the given one if a pack has vanished. */
  get catalog(): Catalog {
    return this.#catalog
  }

  /** Adds the packs that the local index lacks. */
  async sync({ signal }: Abortable): Promise<void> {
    const { target, index, onProgress } = this.#parts
    for (let attempt = 1; ; attempt++) {
      const packs = new Map(this.#catalog.packs.values().map(pack => [keyOf(pack), pack]))
      for (const [key, pack] of packs) this.#packs.set(key, pack)
      const due = [...packs.values()].filter(pack => !index.has(keyOf(pack)) || (pack.indexFiles.length === 0 && !this.#isRestore))
      const read = async (pack: Pack) => [pack, await readIndex(target, pack, { mayWrite: !this.#isRestore, signal })] as const
      let [done, hasVanished] = [0, false]
      for await (const [pack, result] of inOrder(due, 4, read)) {
        onProgress(`reading the index: ${++done} of ${due.length} packs`)
        hasVanished ||= result === undefined
        if (result?.isRebuilt) this.rebuilt.add(pack.name)
        if (result?.damage.length) this.found.set(pack.name, result.damage)
        if (result) await index.add(keyOf(pack), result.entries)
      }
      await index.keepOnly(new Set(packs.keys()))
      if (!hasVanished || attempt === 3) return
      this.#catalog = await readCatalog(target, { signal })
    }
  }

  damageIn({ name, damage }: Pack): readonly ByteRange[] {
    const found = this.found.get(name)
    return found?.length ? [...damage, ...found] : (found ?? damage)
  }

  /** Makes a pack known that this run has written. */
  async add({ name, bytes }: Pick<Pack, 'name' | 'bytes'>, entries: readonly Entry[]): Promise<void> {
    const pack = { name, bytes, file: { name, bytes, modifiedMs: 0 }, indexFiles: [], isRetired: false, damage: [] }
    this.#packs.set(keyOf(pack), pack)
    await this.#parts.index.add(keyOf(pack), entries)
  }

  /** The links of each block; `undefined` if it is absent. A block that is there says nothing about those below it. */
  async look(cids: readonly Cid[]): Promise<(readonly Cid[] | undefined)[]> {
    return (await this.find(cids)).map(block => {
      const counts = this.#isRestore ? block?.copies.some(({ pack }) => pack.file) : block && isLasting(block.copies[0])
      return block && counts ? unpackLinks(block.links) : undefined
    })
  }

  /** Also a block that has only damaged copies, because its links are still known. @param cid in version 1 */
  findNow(cid: Cid): StoredBlock | undefined {
    return this.#blockOf(cid, this.#parts.index.findNow(cid))
  }

  /** Those of the blocks that the backup has, not verified; then up to `ahead` blocks below them, parents first. */
  async *read(cids: readonly Cid[], ahead = 0, { signal }: Abortable = {}): AsyncGenerator<Block> {
    await this.#refresh
    const blocks = (await this.find(cids)).filter(block => block !== undefined)
    const seen = new Set(blocks.map(({ cid }) => cid))
    for (let [at, most] = [0, seen.size + ahead]; at < blocks.length && seen.size < most; at++)
      for (const link of unpackLinks(blocks[at]?.links ?? new Uint8Array())) {
        const block = seen.size < most && !seen.has(link) ? this.findNow(link) : undefined
        if (block !== undefined && seen.add(link)) blocks.push(block)
      }
    for await (const window of inOrder(windowsOf(blocks), 2, window => this.#readWindow(window, { signal }))) yield* window
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#parts.index[Symbol.asyncDispose]()
  }

  /** As {@link findNow}, and faster for many. */
  async find(cids: readonly Cid[]): Promise<readonly (StoredBlock | undefined)[]> {
    const keys = cids.map(blockCid)
    const rows = await this.#parts.index.find(keys)
    return keys.map((cid, at) => this.#blockOf(cid, rows[at]))
  }

  #blockOf(cid: Cid, row: IndexedBlock | undefined): StoredBlock | undefined {
    if (row === undefined) return undefined
    const copies: Copy[] = []
    for (const { pack: key, ordinal, offset, size } of row.places) {
      const pack = this.#packs.get(key)
      if (pack === undefined) continue
      const damage = this.damageIn(pack)
      copies.push({
        cid,
        pack,
        ordinal,
        offset,
        size,
        isSound: damage.length === 0 || !overlapsAny(damage, sectionOf({ cid, offset, size }))
      })
    }
    const [best, ...others] = copies.sort(
      (one, other) =>
        +other.isSound - +one.isSound || +one.pack.isRetired - +other.pack.isRetired || (one.pack.name < other.pack.name ? 1 : -1)
    )
    return best && { cid, copies: [best, ...others], links: row.links }
  }

  /** In the order of `blocks`. Goes on to the next copy if one is gone or damaged. */
  async #readWindow(blocks: readonly StoredBlock[], { signal }: Abortable): Promise<readonly Block[]> {
    const read = new Map<Cid, Uint8Array>()
    const tried = new Set<string>()
    const nextCopy = ({ cid, copies }: StoredBlock) => copies.find(({ pack }) => pack.file && !tried.has(`${cid} ${pack.name}`))
    for (let open = blocks; open.length > 0;) {
      const catalog = this.#catalog
      const copies = open.flatMap(block => nextCopy(block) ?? [])
      let hasVanished = false
      const get = async (run: Run) => {
        const bytes = await this.#parts.target.get(packFile(run.pack), { range: [run.from, run.to], signal }).catch(ignoringUnreadable)
        return { ...run, bytes }
      }
      for await (const { from, to, copies: inRun, bytes } of inOrder(runsOf(copies), requestsMax, get)) {
        hasVanished ||= bytes === undefined
        // A view of a small block would keep the gaps in memory.
        const isSparse = 2 * inRun.reduce((sum, { size }) => sum + size, 0) < to - from
        for (const { cid, offset, size } of inRun) {
          const view = bytes?.subarray(offset - from, offset - from + size)
          if (view?.length === size) read.set(cid, isSparse ? Buffer.from(view) : view)
        }
      }
      const isDone = ({ cid, copies }: StoredBlock) => {
        const bytes = read.get(cid)
        // The walk verifies, so this hashes only where there is a choice.
        return bytes !== undefined && (copies.length === 1 || flawOf({ cid, bytes }) === undefined)
      }
      open = open.filter(block => !isDone(block))
      if (open.length === 0) break
      for (const { cid, pack } of copies) tried.add(`${cid} ${pack.name}`)
      // A prune has moved the blocks to other packs.
      if (hasVanished) await this.#renew(catalog, { signal })
      open = (await this.find(open.map(({ cid }) => cid))).flatMap(block => (block && nextCopy(block) ? block : []))
    }
    return blocks.flatMap(({ cid }) => {
      const bytes = read.get(cid)
      return bytes === undefined ? [] : { cid, bytes }
    })
  }

  /** Reads the catalog again, unless another call has done so since `stale`. */
  async #renew(stale: Catalog, options: Abortable): Promise<void> {
    if (this.#refresh === undefined && this.#catalog === stale)
      this.#refresh = (async () => {
        this.#catalog = await readCatalog(this.#parts.target, options)
        await this.sync(options)
      })().finally(() => {
        this.#refresh = undefined
      })
    await this.#refresh
  }
}

/** Whether a new snapshot may rely on it. */
export function isLasting({ isSound, pack }: Copy): boolean {
  return isSound && !pack.isRetired
}

/** With the present size, because an index that was made from half a pack must not stand for the whole. */
function keyOf({ name, file }: Pack): string {
  return `${name}@${file?.bytes ?? 0}`
}

function ignoringUnreadable(error: unknown): Buffer {
  return ignoring('unreadable')(error) ?? Buffer.alloc(0)
}

function* windowsOf(blocks: readonly StoredBlock[]): Iterable<readonly StoredBlock[]> {
  let [start, bytes] = [0, 0]
  for (const [at, { copies }] of blocks.entries()) {
    bytes += copies[0].size
    if (bytes < windowBytes && at < blocks.length - 1) continue
    yield blocks.slice(start, at + 1)
    ;[start, bytes] = [at + 1, 0]
  }
}

/** Blocks that one request reads. */
interface Run {
  readonly pack: string
  readonly from: number
  to: number
  readonly copies: Copy[]
}

function runsOf(copies: readonly Copy[]): readonly Run[] {
  const runs: Run[] = []
  for (const [pack, inPack] of Map.groupBy(copies, ({ pack }) => pack.name))
    for (const copy of inPack.sort((one, other) => one.offset - other.offset)) {
      // From one byte earlier, because the range of an empty block cannot be requested.
      const [from, to] = [copy.offset - 1, copy.offset + copy.size]
      const run = runs.at(-1)
      if (run?.pack === pack && from - run.to <= gapBytesMax && to - run.from <= requestBytesMax) {
        run.to = to
        run.copies.push(copy)
      } else runs.push({ pack, from, to, copies: [copy] })
    }
  return runs
}
