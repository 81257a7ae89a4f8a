/** What the servers need while an upload arrives: to know that Kubo may take it, and to have it copied. Not available over HTTP. */
import type { Block } from '../blocks/types.ts'
import type { ClusterError } from '../errors.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import type { Cid } from '../types.ts'
import type { Caller } from './cluster-api.ts'
import type { PinCall } from './core.ts'
import type { LeaseApi, LeaseOptions } from './leases.ts'

export interface UploadApi extends LeaseApi {
  /**
   * Call it before an upload that pins.
   * @param options.waitsForCopies if not, a pin on every peer needs no other member
   * @throws ClusterError `not_enough_peers` if too few members can take a copy; `invalid`
   */
  requireHolders(upload: PlannedPin, options: { readonly waitsForCopies: boolean } & Abortable): Promise<void>
  /** Chooses the holders of an upload, and never fails. @returns `undefined` if its copies are to be made after it has been pinned */
  openPipeline(upload: PlannedPin): Promise<UploadPipeline | undefined>
  /** Takes a block that may turn out to be a root of an upload, so that Kubo need not be asked for it. Its bytes must match its CID, and stay. */
  expectRoot?(block: Block): void
  /**
   * Call it before an upload begins. It waits for a while if a garbage collection is about to begin.
   * @returns `undefined` if that port has another Kubo than the peer
   * @throws ClusterError `refused` if Kubo is full or outside the private swarm; `kubo_unreachable`
   */
  admit(port: 'rest' | 'proxy', options: LeaseOptions): Promise<UploadPermit | undefined>
  /** Why the Kubo behind the IPFS proxy must not even get the uploads that pin nothing, and that would pass to it unread. */
  refusal(): ClusterError | undefined
  /** Whether an upload would wait for the Kubo behind the IPFS proxy: that Kubo collects garbage, is about to, or has its pins locked. */
  wouldWait(): boolean
}

/** Dispose of it when the upload has ended. */
export interface UploadPermit extends Disposable {
  /** Counts bytes of the upload before Kubo gets them. @returns why the upload must end instead */
  count(bytes: number): ClusterError | undefined
  /** Call it with the text of an error with which Kubo has ended the upload. */
  onKuboError?(message: string): void
  /** Aborts with ClusterError `kubo_unreachable` if Kubo's disk hangs, or as `Lease.signal` does. */
  readonly signal: AbortSignal
}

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
