/**
 * `ClusterApi`, the one interface between the cluster and its servers. The cluster implements it, the servers expose it, the typed client
 * implements it over HTTP, and the CLI uses it. The package exports it under this name, and also as `TypedClusterApi`.
 *
 * This is the one file in `src` that lists the features.
 */

import type { ClusterError } from '../errors.ts'
import type { AgreedPolicy } from '../policy.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import type { Author, Port } from '../types.ts'
import { type AutoGcApi, autoGcCalls } from './auto-gc.ts'
import { type BackupApi, backupCalls } from './backup.ts'
import { type BalanceApi, balanceCalls } from './balance.ts'
import { type ChecksApi, checksCalls } from './checks.ts'
import { type ConfigApi, configCalls } from './config.ts'
import type { CoreApi } from './core.ts'
import { coreCalls } from './core-calls.ts'
import { type CustomersApi, customersCalls, type TokenAllowance } from './customers.ts'
import type { Declaration } from './declaration.ts'
import { type FeedApi, feedCalls } from './feed.ts'
import { type FollowersApi, followersCalls } from './followers.ts'
import { type NamesApi, namesCalls } from './names.ts'
import { type PinSizesApi, pinSizesCalls } from './pin-sizes.ts'
import { type ReplicationApi, replicationCalls } from './replication.ts'
import type { Right } from './rights.ts'
import { type SearchApi, searchCalls } from './search.ts'
import { type StopPlanApi, stopPlanCalls } from './stop-plan.ts'
import { type TakedownApi, takedownCalls } from './takedown.ts'
import { type TrashApi, trashCalls } from './trash.ts'

// The package exports the types of each feature.
export type * from './auto-gc.ts'
export type * from './backup.ts'
export type * from './balance.ts'
export type * from './checks.ts'
export type * from './config.ts'
export type * from './customers.ts'
export type * from './feed.ts'
export type * from './followers.ts'
export type * from './names.ts'
export type * from './pin-sizes.ts'
export type * from './replication.ts'
export type * from './search.ts'
export type * from './stop-plan.ts'
export type * from './takedown.ts'
export type * from './trash.ts'

export interface ClusterApi
  extends CoreApi,
    StopPlanApi,
    ReplicationApi,
    PinSizesApi,
    ChecksApi,
    CustomersApi,
    TrashApi,
    TakedownApi,
    NamesApi,
    BackupApi,
    BalanceApi,
    AutoGcApi,
    ConfigApi,
    FeedApi,
    SearchApi,
    FollowersApi {}

export const declarations: Readonly<Record<keyof ClusterApi, Declaration>> = {
  ...coreCalls,
  ...stopPlanCalls,
  ...replicationCalls,
  ...pinSizesCalls,
  ...checksCalls,
  ...customersCalls,
  ...trashCalls,
  ...takedownCalls,
  ...namesCalls,
  ...backupCalls,
  ...balanceCalls,
  ...autoGcCalls,
  ...configCalls,
  ...feedCalls,
  ...searchCalls,
  ...followersCalls
}

/** An authenticated caller and its rights. Servers obtain one for each request. */
export interface Caller {
  readonly author: Author
  readonly may: Right
  /** The caller sees and changes only pins whose names begin with this prefix. Empty: all pins. */
  readonly prefix: string
  /** The cluster, as this caller may see and change it. Calls beyond its rights throw ClusterError `unauthorized`. */
  readonly api: ClusterApi
  /** Whether the caller has lost its access or its right since it was let in. Servers then end its running transfers. */
  readonly isRevoked?: () => boolean
  /** Absent for a caller without a token. */
  readonly allowance?: () => Promise<TokenAllowance>
  /** Only for a token with a quota of bytes. A server calls it before each upload, pinned or not. A deploy may replace many pins. */
  readonly beginUpload?: (options?: { readonly isDeploy?: boolean } & Abortable) => Promise<UploadLimit>
}

/** What one upload may have. */
export interface UploadLimit {
  /** Counts bytes before Kubo gets them. @returns why the upload must end instead */
  charge(bytes: number): ClusterError | undefined
  /** The following bytes belong to another file, folder or block, which may become a pin of its own. */
  nextEntry(): void
}

export interface Access {
  /**
   * The caller that presents a token.
   * @returns an error instead: `unauthorized` if the token is wrong, has expired or was removed; `not_ready` while this peer cannot check
   * it
   */
  holder(token: string, address: string, port?: Port): Caller | ClusterError

  /** A caller without a token, with all rights: a user whose password was accepted, or anyone if the port needs none. */
  user(author: Author): Caller

  /** Servers ask for each request, so that a change also applies to open connections. */
  readonly policy: AgreedPolicy
}
