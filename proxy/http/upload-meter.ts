/**
 * Charges a multipart upload to the limit of a token as it passes. It counts what Kubo will store: the content of the files and a link to
 * each, but not the framing of the form, so that a file which just fits is accepted. It keeps no content.
 */
import type { UploadLimit } from '../../src/api/cluster-api.ts'
import type { ClusterError } from '../../src/errors.ts'
import { type FormListener, FormParts, pathOfPart } from './form-parts.ts'

export interface MeteredUpload {
  /** The command of Kubo, such as `add`. */
  readonly command: string
  /** Values of its option `chunker`. */
  readonly chunkers: readonly string[]
  /** `undefined` if the body is no form: then every byte counts. */
  readonly boundary: string | undefined
}

/** No link to a block is shorter. */
const linkBytes = 40
/** The head of a part counts beyond this length, because Kubo stores the name in it. */
const freeHeadBytes = 512
/** An archive has a header, and a CID before each block, which are not stored. So it may be this much longer than its content. */
const archive = { factor: 1.25, headerBytes: 256 }

export class UploadMeter {
  readonly #limit: UploadLimit
  readonly #form: FormParts | undefined
  readonly #isAdd: boolean
  /** Stored bytes for a byte of content. */
  readonly #weight: number
  #freeBytes: number
  /** Of the head that is being read. */
  #headBytes = 0
  #parts = 0
  #entry: string | undefined
  /** Why the upload must end. The bytes of the last {@link read}, and all later ones, must not reach Kubo. */
  refusal: ClusterError | undefined

  constructor(limit: UploadLimit, { command, chunkers, boundary }: MeteredUpload) {
    this.#limit = limit
    const listener: FormListener = {
      onHead: length => this.#chargeHead(length),
      onPart: head => this.#beginPart(head),
      onContent: ({ length }) => this.#chargeContent(length)
    }
    this.#form = boundary === undefined ? undefined : new FormParts(boundary, listener)
    this.#isAdd = command === 'add'
    const isArchive = command === 'dag/import'
    this.#freeBytes = isArchive ? archive.headerBytes : 0
    this.#weight = isArchive ? 1 / archive.factor : 1 + Math.max(0, ...chunkers.map(linksPerByte))
  }

  /** @returns whether the bytes may pass */
  read(bytes: Buffer): boolean {
    if (this.#form === undefined) this.#chargeContent(bytes.length)
    else if (this.refusal === undefined) this.#form.read(bytes)
    return this.refusal === undefined
  }

  #chargeHead(bytes: number): void {
    this.#headBytes += bytes
    this.#charge(Math.min(bytes, this.#headBytes - freeHeadBytes))
  }

  #beginPart(head: string): void {
    this.#headBytes = 0
    const [, entry, inner] = pathOfPart(head).split('/', 3)
    // A part that is in no folder is a root of its own.
    if (!this.#isAdd || inner === undefined || entry !== this.#entry) this.#limit.nextEntry()
    this.#entry = entry
    if (this.#parts++ > 0) this.#charge(linkBytes)
  }

  #chargeContent(bytes: number): void {
    const free = Math.min(bytes, this.#freeBytes)
    this.#freeBytes -= free
    this.#charge((bytes - free) * this.#weight)
  }

  #charge(bytes: number): void {
    if (bytes > 0) this.refusal ??= this.#limit.charge(bytes)
  }
}

/** Tiny chunks take more space for their links than for their content. Those of the usual sizes are left to the check of the pin. */
function linksPerByte(chunker: string): number {
  const chunkBytes = Number(/^\w+-(?:\w+:)?\+?(\d+)/.exec(chunker)?.[1])
  return chunkBytes < 4_096 ? linkBytes / Math.max(1, chunkBytes) : 0
}
