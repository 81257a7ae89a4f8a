/** A snapshot while it is written. It becomes visible with its manifest, which is written after everything that it needs. */
import type { Block, BlockSink, FoundBlock } from '../../../src/blocks/types.ts'
import { refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../src/types.ts'
import {
  lackOf,
  manifestFile,
  omissionOf,
  partFile,
  readCatalog,
  recordIds,
  type Snapshot,
  snapshotOf,
  standingPacks,
  viewOf,
  writeRecord
} from './catalog.ts'
import { documentBytes, type Manifest, type Start, type Verdict } from './documents.ts'
import { packLinks, unpackLinks } from './index-file.ts'
import { PackWriter } from './pack-writer.ts'
import { PartWriter, type Root, rootLine } from './parts.ts'
import type { StoredBlocks } from './stored-blocks.ts'
import type { Target } from './target.ts'

interface Parts {
  readonly target: Target
  readonly blocks: StoredBlocks
  readonly clock: Clock
}

interface Settings extends Abortable {
  readonly id: string
  readonly start: Start
  readonly packBytes: number | undefined
}

interface Ending {
  readonly isComplete: boolean
  readonly isUnconfirmed?: boolean
  readonly logIndex?: number
  readonly continues?: readonly string[]
  readonly keys?: Manifest['keys']
  readonly waived?: Manifest['waived']
  readonly trend?: Manifest['trend']
}

export class SnapshotDraft {
  readonly id: string
  readonly sink: BlockSink = {
    look: wanted => this.look(wanted.map(({ cid }) => cid)),
    put: block => this.put(block, block.links)
  }
  /** The commit records these verdicts on older snapshots, which are kept by id. */
  readonly verdicts = new Map<string, Verdict>()
  readonly #parts: Parts
  readonly #settings: Settings
  /** What the run relies on. */
  readonly #catalog: StoredBlocks['catalog']
  readonly #packs: PackWriter
  readonly #writers = new Map<string, PartWriter>()
  readonly #counts = { pins: 0, missingPins: 0, neverHadPins: 0 }

  constructor(parts: Parts, settings: Settings) {
    const { target, blocks } = parts
    this.id = settings.id
    this.#parts = parts
    this.#settings = settings
    this.#catalog = blocks.catalog
    // Without the signal, so that an interrupted run can still store what it has read.
    this.#packs = new PackWriter(
      { target, onStored: (pack, entries) => blocks.add(pack, entries) },
      { runId: this.id, packBytes: settings.packBytes }
    )
  }

  /** Blocks, and their bytes. */
  get written(): Readonly<Manifest['written']> {
    return this.#packs.written
  }

  /** The figures of the manifest, for the roots so far. */
  get counts(): Pick<Manifest, 'sequence' | 'pins' | 'neverHadPins'> {
    return { sequence: this.#settings.start.sequence, ...this.#counts }
  }

  /** Those that the backup has, or that were put. @param cids in version 1 */
  async look(cids: readonly Cid[]): Promise<readonly FoundBlock[]> {
    // First, because a block leaves these only after the index has it.
    const pending = cids.map(cid => this.#packs.pending(cid))
    const stored = await this.#parts.blocks.look(cids)
    return cids.flatMap((cid, at) => {
      const links = pending[at] ? unpackLinks(pending[at].links) : stored[at]
      return links === undefined ? [] : { cid, links }
    })
  }

  /** One call at a time. @param block verified, and with a CID in version 1 */
  put(block: Block, links: readonly Cid[]): Promise<void> {
    return this.#packs.put(block, packLinks(links))
  }

  /** Without `missing`, every block of the root must have been found or put. */
  addRoot(root: Root): Promise<void> {
    this.#counts.pins++
    if (root.missing !== undefined) this.#counts[root.isNeverHad ? 'neverHadPins' : 'missingPins']++
    return this.write('roots', rootLine(root))
  }

  /** Appends to a part. @param part lower-case letters */
  write(part: string, content: string | Uint8Array): Promise<void> {
    const { id, signal } = this.#settings
    const put = (number: number, bytes: Buffer) => this.#parts.target.put(`snapshots/${id}/${partFile(part, number)}`, bytes, { signal })
    return this.#writers.getOrInsertComputed(part, () => new PartWriter(put)).write(content)
  }

  /** Makes the blocks so far durable, so that the next run goes on from there. */
  flush(): Promise<void> {
    return this.#packs.flush()
  }

  /**
   * @param options.isComplete it is not, whatever this says, if a root is missing that the cluster has had, if it is unconfirmed, or if it
   * lacks the keys or the state and that is not `waived`
   * @throws ClusterError `refused` if blocks that the run has relied on may be gone
   */
  async commit({ isComplete, isUnconfirmed, logIndex, continues = [], keys = 'none', waived, trend }: Ending): Promise<Snapshot> {
    const { target, clock } = this.#parts
    const { id, start, signal } = this.#settings
    await this.flush()
    await this.write('roots', '')
    for (const writer of this.#writers.values()) await writer.end()
    const view = viewOf(this.#catalog, { added: this.#packs.stored })
    const parts = Object.fromEntries(this.#writers.entries().map(([part, { hashes }]) => [part, hashes]))
    const manifest: Manifest = {
      ...start,
      ...this.#counts,
      isComplete: isComplete && !isUnconfirmed && this.#counts.missingPins === 0 && lackOf({ parts, keys, waived }) === undefined,
      ...(isUnconfirmed && { isUnconfirmed }),
      ...(logIndex !== undefined && { logIndex }),
      continues: [...continues],
      keys,
      ...(waived && waived === omissionOf({ parts, keys }) && { waived }),
      ...(trend && { trend }),
      written: this.written,
      parts,
      ...view,
      details: null
    }
    const records = await this.#requireNoLoss()
    const isNews = this.#catalog.snapshots.some(({ id, verdict }) => this.verdicts.has(id) && this.verdicts.get(id) !== verdict)
    if (isNews) {
      const record = { isLoss: false, ...view, retired: [], damaged: {}, verdicts: Object.fromEntries(this.verdicts) }
      records.add(await writeRecord(target, record, { after: this.#catalog, wallMs: clock.wallMs(), signal }))
    }
    const file = `snapshots/${id}/${manifestFile}`
    await target.put(file, documentBytes(manifest), { signal })
    // A prune writes its record and then lists the snapshots. This is the reverse, so at least one of the two sees the other.
    if (!records.isSupersetOf(new Set(await recordIds(target, {}))))
      await this.#requireNoLoss().catch(async error => {
        await target.delete(file).catch(() => {})
        throw error
      })
    return snapshotOf({ id, manifest, verdict: 0, files: [] })
  }

  /** @returns the ids of the present records */
  async #requireNoLoss(): Promise<Set<string>> {
    const { target } = this.#parts
    const now = await readCatalog(target, { signal: this.#settings.signal })
    const again = 'no snapshot was made. Run the command again; it reuses the blocks that are stored'
    if (!new Set(now.losses).isSubsetOf(new Set(this.#catalog.losses)))
      throw refused(`${target.location} was pruned or found damaged during this backup: ${again}`)
    const gone = [...standingPacks(this.#catalog.packs), ...this.#packs.stored].find(name => now.packs.get(name)?.file === undefined)
    if (gone !== undefined) throw refused(`the pack ${gone} has vanished from ${target.location} during this backup: ${again}`)
    return new Set(now.records.keys())
  }
}
