/**
 * Lists the blocks of the archives in a form as it passes. The roots in a header need not link to them: the parts of a large archive may
 * have no root, one that comes later, or the empty block in its place.
 */
import { type Lease, leasedBlocksMax } from '../../../src/api/leases.ts'
import { blockCid, inlineBytes, rawCid } from '../../../src/blocks/cids.ts'
import type { Cid } from '../../../src/types.ts'
import { FormParts } from '../../http/form-parts.ts'
import { ArchiveBlocks } from '../pipeline/archive-blocks.ts'

interface Archive {
  readonly reader: ArchiveBlocks
  offset: number
  /** The position of its first block in the list. */
  readonly first: number
}

export class ImportedBlocks {
  readonly #form: FormParts
  readonly #blocks: Cid[] = []
  #current: Archive | undefined
  /** Two of the roots at most, without those that contain their block. */
  readonly #roots = new Set<Cid>()
  #isEachWithRoot = true
  #isMalformed = false

  constructor(boundary: string) {
    this.#form = new FormParts(boundary, {
      onHead() {},
      onPart: () => (this.#current = { reader: new ArchiveBlocks(), offset: 0, first: this.#blocks.length }),
      onContent: bytes => this.#readContent(bytes),
      onPartEnd: () => this.#endArchive()
    })
  }

  /** Whether the pins of the roots can be taken to cover the blocks. If there are too many to tell, any real root counts. */
  get areBelowRoots(): boolean {
    return this.#isListed ? this.#isEachWithRoot : this.#roots.size > 0
  }

  read(bytes: Buffer): void {
    this.#form.read(bytes)
  }

  /** @returns whether the lease now stands for all blocks */
  keepBy(lease: Lease): boolean {
    const [root, another] = this.#roots
    if (root !== undefined && another === undefined && this.areBelowRoots) {
      lease.keep(root, this.#isListed ? this.#blocks : 'unknown')
      return true
    }
    // As raw blocks, so that nothing below them is walked.
    if (this.#isListed) for (const cid of this.#blocks) lease.keep(rawCid(cid))
    return this.#isListed && this.#blocks.length > 0
  }

  get #isListed(): boolean {
    return this.#blocks.length <= leasedBlocksMax && !this.#isMalformed
  }

  #readContent(bytes: Buffer): void {
    const archive = this.#current
    if (archive === undefined || (!this.#isListed && archive.reader.roots !== undefined)) return
    archive.reader.read(bytes, archive.offset, ({ cid }) => void (this.#isListed && this.#blocks.push(cid)))
    archive.offset += bytes.length
    this.#isMalformed ||= archive.reader.isMalformed
  }

  #endArchive(): void {
    const archive = this.#current
    if (archive === undefined) return
    this.#current = undefined
    const roots = new Set((archive.reader.roots ?? []).filter(root => inlineBytes(root) === undefined).map(blockCid))
    for (const root of roots) if (this.#roots.size < 2) this.#roots.add(root)
    this.#isEachWithRoot &&= this.#blocks.slice(archive.first).some(cid => roots.has(cid))
  }
}
