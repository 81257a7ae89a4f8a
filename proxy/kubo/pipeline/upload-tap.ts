/**
 * Reads an upload on its way to Kubo. It gives the peer the roots of small files, and all blocks to a pipeline once the upload proves to be
 * large. It never changes or slows the upload.
 */
import type { PlannedPin, UploadApi, UploadPipeline } from '../../../src/api/upload-pipeline.ts'
import { partsOf } from '../../../src/blocks/cids.ts'
import { LeafCutter, type LeafFormat } from '../../../src/blocks/leaves.ts'
import type { Block } from '../../../src/blocks/types.ts'
import { flawOf } from '../../../src/blocks/verify.ts'
import { messageOf } from '../../../src/errors.ts'
import { deadline } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Cid } from '../../../src/types.ts'
import { FormParts } from '../../http/form-parts.ts'
import { ArchiveBlocks } from './archive-blocks.ts'
import { SmallFiles } from './small-files.ts'

export interface UploadTapParts {
  readonly uploads: Pick<UploadApi, 'openPipeline' | 'expectRoot'>
  /** `undefined` if the leaves of this `add` cannot be predicted. */
  readonly readLeafFormat: (signal: AbortSignal) => Promise<LeafFormat | undefined>
  readonly log: Log
}

export interface TappedUpload extends PlannedPin {
  readonly command: 'add' | 'dag/import'
  readonly boundary: string
}

/** The blocks before this are left to `pin/add`, so that a small upload costs no hashing and no call. */
const largeBytes = 2 << 20
const sha256Code = 0x12
const settingsTimeoutMs = 5_000

export class UploadTap implements Disposable {
  readonly #parts: UploadTapParts
  readonly #upload: TappedUpload
  readonly #form: FormParts
  readonly #smallFiles: SmallFiles | undefined
  readonly #add = (block: Block) => this.#pipeline?.add(block)
  /** Most other hash functions run in JavaScript, which would hold up consensus. */
  readonly #addIfIntact = (block: Block): void => {
    if (partsOf(block.cid).hash === sha256Code && flawOf(block) === undefined) this.#add(block)
  }
  #bytes = 0
  #isReading = true
  #pipeline: UploadPipeline | undefined
  #leaves: LeafCutter | undefined
  /** The part that is passing, if it is a file. */
  #file: { offset: number; readonly archive: ArchiveBlocks | undefined } | undefined

  constructor(parts: UploadTapParts, upload: TappedUpload) {
    this.#parts = parts
    this.#upload = upload
    this.#smallFiles = upload.command === 'add' ? new SmallFiles(root => parts.uploads.expectRoot?.(root)) : undefined
    this.#form = new FormParts(upload.boundary, {
      onPart: head => this.#beginPart(head),
      onContent: bytes => this.#readContent(bytes),
      onPartEnd: () => {
        this.#smallFiles?.endPart()
        this.#leaves?.endChunk()
      }
    })
  }

  /** Call it with each piece of the form that Kubo gets. */
  read(bytes: Buffer): void {
    const isForPipeline = this.#isReading && this.#pipeline?.isOpen !== false
    if (!isForPipeline) this.#leaves = undefined
    if (isForPipeline || this.#smallFiles?.isReading) this.#form.read(bytes)
    // Each of many small files is offered with its set.
    if (!isForPipeline || this.#smallFiles?.isReading) return
    const wasLarge = this.#bytes >= largeBytes
    this.#bytes += bytes.length
    if (this.#bytes >= largeBytes && !wasLarge) void this.#open()
  }

  /** See `UploadPipeline.onRoot`. */
  onRoot(cid: Cid): void {
    this.#pipeline?.onRoot(cid)
  }

  [Symbol.dispose](): void {
    this.#isReading = false
    this.#pipeline?.[Symbol.dispose]()
    this.#pipeline = undefined
  }

  /** Never rejects. */
  async #open(): Promise<void> {
    const { uploads, readLeafFormat, log } = this.#parts
    try {
      this.#pipeline = await uploads.openPipeline(this.#upload)
      if (this.#pipeline === undefined || !this.#isReading) return this[Symbol.dispose]()
      if (this.#upload.command === 'dag/import') return
      const format = await readLeafFormat(deadline(settingsTimeoutMs))
      if (format === undefined) return this[Symbol.dispose]()
      this.#leaves = new LeafCutter(format, this.#add)
    } catch (error) {
      log.debug({ reason: messageOf(error) }, 'upload gets no pipeline')
      this[Symbol.dispose]()
    } finally {
      log.debug({ hasPipeline: this.#pipeline !== undefined }, 'large upload arrives')
    }
  }

  #beginPart(head: string): void {
    const isFile = !/^content-type:\s*(application\/(x-directory|symlink)|multipart\/)/im.test(head)
    this.#file = isFile ? { offset: 0, archive: this.#upload.command === 'add' ? undefined : new ArchiveBlocks() } : undefined
    this.#smallFiles?.beginPart(head, { isFile })
  }

  #readContent(bytes: Buffer): void {
    this.#smallFiles?.read(bytes)
    if (this.#file === undefined) return
    const { offset, archive } = this.#file
    archive?.read(bytes, offset, this.#pipeline && this.#addIfIntact)
    this.#leaves?.read(bytes, offset)
    this.#file.offset += bytes.length
  }
}
