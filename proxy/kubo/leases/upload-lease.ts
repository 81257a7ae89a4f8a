/** The permit and the lease of an upload that a server sends to Kubo itself. It also tells the peer what the client has uploaded. */
import type { Lease, LeaseApi, LeaseKind, LeaseOptions } from '../../../src/api/leases.ts'
import type { UploadApi, UploadPermit } from '../../../src/api/upload-pipeline.ts'
import { ImportedBlocks } from './imported-blocks.ts'
import { cidsIn } from './named-cids.ts'

export interface LeasedUpload extends LeaseOptions {
  readonly port: 'rest' | 'proxy'
  readonly command: string
  /** Whether it asks for pins. */
  readonly pins: boolean
  readonly changesMfs?: boolean
  /** Of its form, if it has one. */
  readonly boundary: string | undefined
}

export class UploadLease implements Disposable {
  /** It is disposed of with this. */
  readonly permit: UploadPermit | undefined
  /** Only for an import. */
  readonly archives: ImportedBlocks | undefined
  readonly #leases: Pick<LeaseApi, 'onUploaded'>
  readonly #pins: boolean
  /** Whether the CIDs in the answer lead only to blocks that were uploaded or pinned. A single node may link to any content. */
  readonly #namesWholeContent: boolean
  /** Kubo stores every upload without a pin. */
  readonly #lease: Lease
  #hasNamed = false
  #hasUnpinnedRoot = false
  #outcome: 'stored' | 'failed' | undefined
  #extensions = 0
  #hasEnded = false

  private constructor(
    leases: Pick<LeaseApi, 'onUploaded'>,
    { command, pins, boundary }: LeasedUpload,
    { lease, permit }: { readonly lease: Lease; readonly permit: UploadPermit | undefined }
  ) {
    this.permit = permit
    this.#leases = leases
    this.#pins = pins
    this.#namesWholeContent = pins || command === 'add'
    this.#lease = lease
    this.archives = command === 'dag/import' ? new ImportedBlocks(boundary ?? '', leases) : undefined
  }

  /**
   * A collection first holds back permits and uploads without a pin, and only later the other leases. It waits for whatever an upload has
   * by then, so each upload asks in that order.
   *
   * @throws ClusterError as `UploadApi.admit`
   */
  static async begin(uploads: Pick<UploadApi, 'admit' | 'lease' | 'onUploaded'>, upload: LeasedUpload): Promise<UploadLease> {
    const kind = kindOf(upload)
    using held = new DisposableStack()
    const early = kind === 'unpinned' ? held.adopt(await uploads.lease(kind, upload), endAfterFailure) : undefined
    const permit = held.use(await uploads.admit(upload.port, upload))
    const lease = early ?? (await uploads.lease(kind, upload))
    held.move()
    return new UploadLease(uploads, upload, { lease, permit })
  }

  /** See `Lease.signal`. */
  get signal(): AbortSignal {
    return this.#lease.signal
  }

  /** Call it with each piece of the form that Kubo gets. */
  read(bytes: Buffer): void {
    if (!this.#hasEnded) this.archives?.read(bytes)
  }

  /** Call it with each line of Kubo's answer, in JSON. */
  onLine(line: string): void {
    const hasFailed = this.archives !== undefined && /"PinErrorMsg":"[^"]/.test(line)
    this.#hasUnpinnedRoot ||= hasFailed
    for (const cid of hasFailed ? [] : cidsIn(line)) {
      this.#hasNamed = true
      if (this.#namesWholeContent) this.#leases.onUploaded(cid)
      if (!this.#pins) this.#lease.keep(cid)
    }
  }

  /** Call it when Kubo has answered to the end without an error. */
  onStored(): void {
    this.#outcome ??= 'stored'
    this.#endIfDone()
  }

  /** Keeps the lease until the result is disposed of, also beyond the end of the call. It is for a root that has no pin in Kubo yet. */
  extend(): Disposable {
    const extension = new DisposableStack()
    this.#extensions++
    extension.defer(() => {
      this.#extensions--
      this.#endIfDone()
    })
    return extension
  }

  /** What a failed upload has stored beyond the CIDs that its client got is garbage. */
  [Symbol.dispose](): void {
    this.#outcome ??= 'failed'
    this.#endIfDone()
    this.permit?.[Symbol.dispose]()
  }

  #endIfDone(): void {
    const lease = this.#lease
    if (this.#hasEnded || this.#outcome === undefined || this.#extensions > 0) return
    this.#hasEnded = true
    const isCovered = this.#hasNamed && !this.#hasUnpinnedRoot && (this.archives?.areBelowRoots ?? true)
    if (this.#outcome === 'failed' || isCovered || this.archives?.keepBy(lease)) lease.markKnown()
    lease[Symbol.dispose]()
  }
}

function endAfterFailure(lease: Lease): void {
  lease.markKnown()
  lease[Symbol.dispose]()
}

function kindOf({ pins, changesMfs }: LeasedUpload): LeaseKind {
  if (changesMfs) return 'mfs'
  return pins ? 'import' : 'unpinned'
}
