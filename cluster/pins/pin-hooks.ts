/**
 * The four places at which features take part in a change of a pin. Each hook is required, so a peer that forgets a check does not compile.
 * Hooks run before the change is proposed, and again if it conflicts with another.
 */
import type { TokenScope } from '../../src/api/call-options.ts'
import type { RemovalReason } from '../../src/api/trash.ts'
import type { ClusterError } from '../../src/errors.ts'
import type { PinRequest } from '../../src/pin-requests.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Author, Cid, Pin } from '../../src/types.ts'
import type { Quota } from '../state/tables/tokens.ts'
import type { Removal } from '../state/tables/trash.ts'
import type { Edit } from './request-edits.ts'

export interface PinHooks {
  readonly denials: DenialHook
  readonly quotas: QuotaHook
  readonly trash: TrashHook
  readonly versions: VersionHook
}

type Content = Pick<Pin, 'cid' | 'mode'>

/** Says which content must not be pinned, fetched or served. */
export interface DenialHook {
  /** While this is false, callers on a hot path need not await anything. */
  readonly hasRules: boolean
  isDenied(block: Cid): boolean
  /** The error that says that this content was taken down. `undefined` if nothing is known against it. */
  takedownOf(content: Content): Promise<ClusterError | undefined>
  /**
   * Checks an attempt to pin. After a refusal, the blocks that the attempt has left in Kubo are removed.
   * @param contained a block that the content is known to contain
   * @throws ClusterError `refused`
   */
  requireAllowed(content: Content, contained?: Cid): Promise<void>
  /** The same check as {@link requireAllowed}, for callers that go on with other pins. */
  refusalOf(content: Content, contained?: Cid): Promise<ClusterError | undefined>
  /**
   * Is called before Kubo removes a copy. If its pin was taken down, the rest of its content is first pinned under another CID.
   * @returns whether that was needed, and so may have taken long
   * @throws ClusterError if the copy has to stay for now
   */
  keepRemainder(root: Cid, options: Abortable): Promise<boolean>
}

/** Limits the pins and bytes of a customer. */
export interface QuotaHook {
  /** The estimated bytes that a new request is stored with. @param options.earlier the estimate of a removed request */
  sizeOf(scope: TokenScope, content: Content, options: Abortable & { readonly earlier?: number | undefined }): Promise<number | null>
  /** Checks the additions of one log entry. The caller holds the permit until that entry is agreed. */
  enter(scope: TokenScope, additions: readonly Addition[], options: Abortable): Promise<Permit>
  /** Notes that an upload has only repeated a pin of the customer. */
  repeated(scope: TokenScope, cid: Cid): Promise<void>
}

/** Records removed requests, so that they can be restored. */
export interface TrashHook {
  /**
   * The row that is agreed together with the removal. `undefined` if the removal gets no row.
   * @throws ClusterError if the removal must not go ahead
   */
  removalOf(before: Pin, edit: Edit, cause: RemovalCause): Removal | undefined
  /** Is called once the removal of `count` requests was agreed without a row. */
  onUntrashed(count: number, author: Author | undefined): void
}

/** Protects the requests that pin the versions of names. */
export interface VersionHook {
  /** @throws ClusterError `refused` if one of these requests pins the version that a name serves */
  requireNotServed(pin: Pin, removed: readonly PinRequest[]): void
  /** Whether a name still has the version to which a request belongs. */
  readonly isListed: (before: Pin | undefined, request: { readonly cid: Cid; readonly key: string }) => boolean
}

/** A CID that an owner is about to get. */
export interface Addition {
  readonly cid: Cid
  /** Bytes of the content; `null` if they are unknown, or are not counted. */
  readonly size: number | null
  /** A CID of the owner that this one replaces, and that is therefore not counted. It is `cid` if a direct pin becomes recursive. */
  readonly replaces?: Cid | undefined
  /** Instead of `replaces`, for a new version of a name: the CIDs of the versions that it pushes out. */
  readonly drops?: readonly Cid[] | undefined
}

/** Permission for one log entry. The next call under the same prefix waits until it is disposed of. */
export interface Permit extends Disposable {
  /** `undefined` if no limit applies. */
  readonly quota: Quota | undefined
  /** For each addition, why it is refused. */
  readonly refusals: readonly (ClusterError | undefined)[]
}

export interface RemovalCause {
  readonly reason: RemovalReason
  readonly author?: Author | undefined
  /** With the reason `denied`: the CID of the rule. The pin itself is not held then. */
  readonly deniedCid?: Cid
}

export function hasQuota({ pinsMax, bytesMax }: TokenScope): boolean {
  return pinsMax !== null || bytesMax !== null
}

/** The hook of a peer that enforces no deny rules. */
export const nothingDenied: DenialHook = {
  hasRules: false,
  isDenied: () => false,
  takedownOf: async () => undefined,
  requireAllowed: async () => {},
  refusalOf: async () => undefined,
  keepRemainder: async () => false
}
