/** What the servers need while an upload arrives: to have it copied, and to end it before the disk is full. Not available over HTTP. */
import type { Block } from '../blocks/types.ts'
import type { ClusterError } from '../errors.ts'
import type { Cid } from '../types.ts'
import type { Caller } from './cluster-api.ts'
import type { PinCall } from './core.ts'

export interface UploadApi {
  /** Chooses the holders of an upload, and never fails. @returns `undefined` if its copies are to be made after it has been pinned */
  openPipeline(upload: PlannedPin): Promise<UploadPipeline | undefined>
  /**
   * Call it before an upload begins.
   * @returns `undefined` if that port has another Kubo than the peer
   * @throws ClusterError `refused` if the disk is full
   */
  watchDisk(port: 'rest' | 'proxy'): Promise<DiskWatch | undefined>
}

/** Counts bytes of an upload before Kubo gets them. @returns why the upload must end instead */
export type DiskWatch = (bytes: number) => ClusterError | undefined

/** What decides the holders of an upload. */
export interface PlannedPin extends Pick<PinCall, 'replicationMin' | 'replicationMax' | 'userAllocations' | 'staging'> {
  /** A customer's token may limit the number of copies. */
  readonly caller: Pick<Caller, 'author' | 'prefix'> | undefined
}

/** Dispose of it when the upload has ended or failed. It then goes on only for the holders of its roots. */
export interface UploadPipeline extends Disposable {
  /** `false` once it takes no more blocks. */
  readonly isOpen: boolean
  /** Takes a block that Kubo is expected to store. Its bytes are valid only during the call. */
  add(block: Block): void
  /** Call it before a root is pinned, so that the pin goes to the same members, and they wait for the blocks so far. */
  onRoot(cid: Cid): void
}
