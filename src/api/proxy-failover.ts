/** What the IPFS proxy needs to hand calls to the proxies of other members, while its own Kubo is down or lacks a pin. Not available over HTTP. */
import type { Duplex } from 'node:stream'
import type { Abortable } from '../runtime/lifetime.ts'
import type { Cid, PeerId } from '../types.ts'
import type { ReadAdmission } from './read-permits.ts'

export interface RelayedPort {
  /** Default: `proxy`. A connection to `rest` carries one upload, see `proxy/rest/upload-relay.ts`. */
  readonly port?: 'proxy' | 'rest'
}

export interface HolderSearch extends Abortable {
  /** Whether another Kubo can continue the answer if a holder fails. Default: it can. */
  readonly canBeContinued?: boolean
}

export interface FailoverApi extends ReadAdmission {
  /** Whether the Kubo behind the proxy has failed this peer's last check. */
  isKuboSuspected(): boolean

  /** Has the peer check its Kubo soon, but at most once a second. */
  checkKubo(): void

  /** Whether that Kubo answers, but finishes no write. */
  isDiskHung(): boolean

  /** Whether a search for an indirect pin, which may never end, keeps that Kubo from pinning. */
  isKuboSearching(): boolean

  /** Has the peer probe the disk of its Kubo, unless it has just done so. */
  checkDisk(): void

  /** The other members whose Kubos answer. Those that have `cid` come first. */
  membersForRead(cid: Cid | undefined, options: Abortable): Promise<readonly PeerId[]>

  /** Whether each path begins with the root of a complete copy in the Kubo behind the proxy, which hashes it. Kubo is not asked. */
  hasCopies(paths: readonly string[]): Promise<boolean>

  /**
   * The members that should answer a read in place of the Kubo behind the proxy, in the order in which to ask them. It never fails.
   * @returns none if that Kubo should answer: because it may cache the content, its denylist has a path, or no member is known to have them all
   */
  holdersForRead(paths: readonly string[], options: HolderSearch): Promise<readonly PeerId[]>

  /** The other members that can take a copy now, the one with the most free space first. */
  membersForUpload(): readonly PeerId[]

  /**
   * Opens a connection to a member's IPFS proxy. It carries plain HTTP/1.1, and the caller closes it. It fails if the member is lost.
   * @param options.isUpload refuses a member whose Kubo may be outside the private swarm of this peer's
   * @throws ClusterError if the member cannot be dialled, or has no proxy. The message may name addresses
   */
  connect(member: PeerId, options: { readonly isUpload?: boolean } & RelayedPort & Abortable): Promise<Duplex>

  /** Passes the connections of other members to `accept`, until the result is disposed of. */
  serve(accept: (connection: Duplex) => void, options?: RelayedPort): Disposable

  /** Resolves when this peer has applied all changes that were agreed before the call. @throws ClusterError without a leader */
  readBarrier(options: Abortable): Promise<unknown>
}
