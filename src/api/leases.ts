/** How the servers tell the peer what their calls store without a pin, so that automatic garbage collections keep it. Not available over HTTP. */
import type { Abortable } from '../runtime/lifetime.ts'
import type { Cid } from '../types.ts'

export interface LeaseApi {
  /** Call it before Kubo gets a call that may store blocks which no pin covers. It waits while a collection could take them. */
  lease(kind: LeaseKind, options: LeaseOptions): Promise<Lease>
  /** Kubo has shown a client this CID of a file or folder in MFS. The client may pin it after MFS has changed. */
  onShownInMfs(cid: Cid): void
  /** Call it before a command whose result depends on the pins of Kubo. It waits a few seconds at most for the unpins that are agreed. */
  awaitUnpins(options: Abortable): Promise<void>
  /** Call it before a client removes a pin that only Kubo has. It waits for an automatic collection. */
  beforeManualUnpin(cid: Cid, options: Abortable): Promise<void>
  /** Call it once Kubo has removed that pin. The pin of a later upload would otherwise count as manual. */
  afterManualUnpin(cid: Cid): Promise<void>
  /** A client has uploaded this file or folder through this member, whichever Kubo has stored it. */
  onUploaded(cid: Cid): void
  /** Whether that is so for the CID with which a path begins. */
  isUploaded(path: string): Promise<boolean>
  /** Has the Kubo behind the IPFS proxy fetch the blocks below a path that it lacks. @throws ClusterError if they do not fit or arrive */
  fetchWhole(path: string, options: Abortable): Promise<void>
}

/**
 * - `unpinned`: it asks for no pin. An automatic collection stops for it if it can.
 * - `import`: it asks for pins, which the peer makes once Kubo has named the roots. Every collection waits for it.
 * - `mfs`: it changes MFS, and waits for every collection. Kubo has it wait only from version 0.43 on.
 */
export type LeaseKind = 'unpinned' | 'import' | 'mfs'

export interface LeaseOptions extends Abortable {
  /** Of the caller's token. Empty or absent unless it is a customer. */
  readonly prefix?: string | undefined
}

/** Dispose of it when Kubo has answered. Unless {@link markKnown} was called, the member then does not collect for an hour. */
export interface Lease extends Disposable {
  /**
   * Keeps this block and those below it for an hour, or until it is pinned.
   * @param blocks further ones that came with it, whether or not it links to them; `unknown` if there are too many to name
   */
  keep(root: Cid, blocks?: readonly Cid[] | 'unknown'): void
  /** Whatever the call has stored is pinned, in MFS, named by {@link keep}, or left over from a failure. */
  markKnown(): void
  /** Aborts with ClusterError `refused` if a customer's call must end, because a nearly full member cannot collect otherwise. */
  readonly signal: AbortSignal
}

/** The most `blocks` of one root. */
export const leasedBlocksMax = 50_000
