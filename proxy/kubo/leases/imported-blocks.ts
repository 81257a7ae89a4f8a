/**
 * Lists the roots and the blocks of the archives in a form as it passes, because Kubo's answer names neither. The roots in a header need
 * not link to the blocks: the parts of a large archive may have no root, one that comes later, or the empty block in its place. The files
 * and folders among the blocks are reported as uploaded.
 */
import { type Lease, type LeaseApi, leasedBlocksMax } from '../../../src/api/leases.ts'
import { blockCid, dagPbCodec, inlineBytes, partsOf, rawCid } from '../../../src/blocks/cids.ts'
import type { Cid } from '../../../src/types.ts'
import { FormParts } from '../../http/form-parts.ts'
import { ArchiveBlocks } from '../pipeline/archive-blocks.ts'

interface Archive {
  readonly reader: ArchiveBlocks
  offset: number
  /** The position of its first block in the list. */
  readonly first: number
}

const rootsMax = 1_000_000

export class ImportedBlocks {
  readonly #leases: Pick<LeaseApi, 'onUploaded'>
  readonly #form: FormParts
  readonly #blocks: Cid[] = []
  #current: Archive | undefined
  /** As the headers spell them. `undefined` once a header could not be read. */
  #roots: Set<Cid> | undefined = new Set()
  /** Up to two of the roots. Inline CIDs are left out, because they need no stored block. */
  readonly #storedRoots = new Set<Cid>()
  #isEachWithRoot = true
  #isMalformed = false

  constructor(boundary: string, leases: Pick<LeaseApi, 'onUploaded'>) {
    this.#leases = leases
    this.#form = new FormParts(boundary, {
      onPart: () => (this.#current = { reader: new ArchiveBlocks(), offset: 0, first: this.#blocks.length }),
      onContent: bytes => this.#readContent(bytes),
      onPartEnd: () => this.#endArchive()
    })
  }

  /** Of the archives that have passed completely. `undefined` if a header could not be read. */
  get roots(): readonly Cid[] | undefined {
    return this.#roots && [...this.#roots]
  }

  /** Whether the pins of the roots can be taken to cover the blocks. If there are too many to tell, any real root counts. */
  get areBelowRoots(): boolean {
    return this.#isListed ? this.#isEachWithRoot : this.#storedRoots.size > 0
  }

  read(bytes: Buffer): void {
    this.#form.read(bytes)
  }

  /** @returns whether the lease now stands for all blocks */
  keepBy(lease: Lease): boolean {
    const [root, another] = this.#storedRoots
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
    if (archive === undefined) return
    archive.reader.read(bytes, archive.offset, ({ cid }) => this.#addBlock(cid))
    archive.offset += bytes.length
    this.#isMalformed ||= archive.reader.isMalformed
  }

  #addBlock(cid: Cid): void {
    if (this.#isListed) this.#blocks.push(cid)
    if (partsOf(cid).codec === dagPbCodec) this.#leases.onUploaded(cid)
  }

  #endArchive(): void {
    const archive = this.#current
    if (archive === undefined) return
    this.#current = undefined
    const named = archive.reader.roots
    if (named === undefined || (this.#roots?.size ?? 0) >= rootsMax) this.#roots = undefined
    for (const root of named ?? []) this.#roots?.add(root)
    const roots = new Set(named?.filter(root => inlineBytes(root) === undefined).map(blockCid))
    for (const root of roots) if (this.#storedRoots.size < 2) this.#storedRoots.add(root)
    this.#isEachWithRoot &&= this.#blocks.slice(archive.first).some(cid => roots.has(cid))
  }
}
