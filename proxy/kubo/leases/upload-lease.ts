/** The lease of an upload that a server sends to Kubo itself. Of an upload that pins, it also tells the peer what the client has uploaded. */
import { type Lease, type LeaseApi, type LeaseKind, type LeaseOptions, leasedBlocksMax } from '../../../src/api/leases.ts'
import { rawCid } from '../../../src/blocks/cids.ts'
import type { Cid } from '../../../src/types.ts'
import { FormParts } from '../../http/form-parts.ts'
import { ArchiveBlocks } from '../pipeline/archive-blocks.ts'
import { cidsIn } from './named-cids.ts'

export interface LeasedUpload extends LeaseOptions {
  readonly command: string
  /** Whether it asks for pins. */
  readonly pins: boolean
  readonly changesMfs?: boolean
  /** Of its form, if it has one. */
  readonly boundary: string | undefined
}

export class UploadLease implements Disposable {
  readonly #leases: Pick<LeaseApi, 'onUploaded'>
  readonly #pins: boolean
  /** `undefined` if Kubo's own pins cover all that the upload stores. */
  readonly #lease: Lease | undefined
  readonly #archives: ImportedBlocks | undefined
  #hasNamed = false
  #hasUnpinnedRoot = false
  #hasEnded = false

  private constructor(leases: Pick<LeaseApi, 'onUploaded'>, { command, pins, boundary }: LeasedUpload, lease: Lease | undefined) {
    this.#leases = leases
    this.#pins = pins
    this.#lease = lease
    this.#archives = command === 'dag/import' ? new ImportedBlocks(boundary ?? '') : undefined
  }

  static async begin(leases: Pick<LeaseApi, 'lease' | 'onUploaded'>, upload: LeasedUpload): Promise<UploadLease> {
    const kind = kindOf(upload)
    return new UploadLease(leases, upload, kind && (await leases.lease(kind, upload)))
  }

  /** See `Lease.signal`. */
  get signal(): AbortSignal | undefined {
    return this.#lease?.signal
  }

  /** Call it with each piece of the form that Kubo gets. */
  read(bytes: Buffer): void {
    if (!this.#hasEnded) this.#archives?.read(bytes)
  }

  /** Call it with each line of Kubo's answer, in JSON. */
  onLine(line: string): void {
    const hasFailed = this.#archives !== undefined && /"PinErrorMsg":"[^"]/.test(line)
    this.#hasUnpinnedRoot ||= hasFailed
    for (const cid of hasFailed ? [] : cidsIn(line)) {
      this.#hasNamed = true
      if (this.#pins) this.#leases.onUploaded(cid)
      else this.#lease?.keep(cid)
    }
  }

  /** Call it when Kubo has answered to the end without an error. */
  onStored(): void {
    const lease = this.#lease
    if (this.#hasEnded || lease === undefined) return
    this.#hasEnded = true
    const isCovered = this.#hasNamed && !this.#hasUnpinnedRoot
    if (isCovered || this.#archives?.keepBy(lease)) lease.markKnown()
    lease[Symbol.dispose]()
  }

  /** What a failed upload has stored beyond the CIDs that its client got is garbage. */
  [Symbol.dispose](): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#lease?.markKnown()
    this.#lease?.[Symbol.dispose]()
  }
}

function kindOf({ command, pins, changesMfs }: LeasedUpload): LeaseKind | undefined {
  if (changesMfs) return 'mfs'
  if (!pins) return 'unpinned'
  return command === 'dag/import' ? 'import' : undefined
}

/** The blocks of the archives in a form. Their roots need not link to them, as in the parts of a large archive. */
class ImportedBlocks {
  readonly #form: FormParts
  readonly #blocks: Cid[] = []
  #file: { readonly archive: ArchiveBlocks; offset: number } | undefined
  #files = 0
  #isMalformed = false

  constructor(boundary: string) {
    this.#form = new FormParts(boundary, { onHead() {}, onPart: () => this.#beginFile(), onContent: bytes => this.#readContent(bytes) })
  }

  read(bytes: Buffer): void {
    this.#form.read(bytes)
  }

  /** @returns whether the lease now stands for all of them */
  keepBy(lease: Lease): boolean {
    const [only, another] = (this.#files === 1 && this.#file?.archive.roots) || []
    const root = another === undefined ? only : undefined
    const isListed = this.#blocks.length <= leasedBlocksMax && !this.#isMalformed
    if (root !== undefined) lease.keep(root, isListed ? this.#blocks : 'unknown')
    // As raw blocks, so that nothing below them is walked.
    else if (isListed) for (const cid of this.#blocks) lease.keep(rawCid(cid))
    return root !== undefined || (isListed && this.#blocks.length > 0)
  }

  #beginFile(): void {
    this.#files++
    this.#file = { archive: new ArchiveBlocks(), offset: 0 }
  }

  #readContent(bytes: Buffer): void {
    const file = this.#file
    if (file === undefined || this.#blocks.length > leasedBlocksMax) return
    file.archive.read(bytes, file.offset, ({ cid }) => void this.#blocks.push(cid))
    file.offset += bytes.length
    this.#isMalformed ||= file.archive.isMalformed
  }
}
