/**
 * The exports of the package: the typed client of the REST API, its types and its errors.
 *
 * `TypedClusterApi` is the interface that flotilla itself uses. `ClusterApi`, `Caller`, `Access`, `Overview` and `PeerHealth` are looser than
 * the internal types of those names, because programs implement them in test doubles: members added later must be optional. Other programs
 * call those members without `?.`, and only `any` allows both, since an optional member of any other type is possibly undefined.
 */
import type { Access as FullAccess, ClusterApi as FullApi, Caller as FullCaller } from './api/cluster-api.ts'
import type { ClusterError } from './errors.ts'
import type { PeerHealth as FullHealth, Overview as FullOverview } from './types.ts'

export type * from './api/call-options.ts'
export type * from './api/cluster-api.ts'
export type * from './api/core.ts'
export type { AddedFile, AddOptions } from './api/json/add.ts'
export type { Alert, ConnectionGraph, Metric } from './api/json/monitoring.ts'
export type { PinPage } from './api/pin-page.ts'
export type * from './api/rights.ts'
export type { Block, FoundBlock, KuboOfPeer, MissingBlock, ReadBlocksOptions, WantedBlock } from './blocks/types.ts'
export type { ClientSettings } from './client/calls.ts'
export type { FileToAdd, UploadOptions } from './client/client-calls.ts'
export type { Deployed, DeployOptions, DeployProgress } from './client/deploy.ts'
export { FlotillaClient } from './client/node-client.ts'
export type { FeedNews } from './client/resuming-feed.ts'
export type { UploadProgress } from './client/transport.ts'
export { ClusterError, type Fault, isFault } from './errors.ts'
export type { Abortable } from './runtime/lifetime.ts'
export { parseCid, parseMultiaddr, parsePeerId } from './text/codec.ts'
export { parseTarget } from './text/ipfs-path.ts'
export type * from './types.ts'

type Untyped<Full, Except> = {
  // biome-ignore lint/suspicious/noExplicitAny: the reason is at the top of this file
  readonly [Name in keyof Full as Name extends Except ? never : Name]?: any
}

type FirstMethods =
  | ('id' | 'version' | 'peers' | 'removePeer' | 'leave' | 'overview')
  | ('pin' | 'unpin' | 'allocation' | 'allocations' | 'pinPages' | 'status' | 'statuses' | 'follow')
  | ('repositories' | 'collectGarbage' | 'exportState' | 'importPins')

/**
 * All calls to a cluster, fully typed. `FlotillaClient` implements it. Later releases add methods, so a test double should implement a
 * `Pick` of it.
 */
export type TypedClusterApi = FullApi

/** All calls to a cluster. Methods added after the first release are optional and `any`: prefer {@link TypedClusterApi}. */
export interface ClusterApi extends Omit<Pick<FullApi, FirstMethods>, 'overview'>, Untyped<FullApi, FirstMethods> {
  /** The state of the whole cluster, with problems as sentences. Works without a quorum. */
  overview(...options: Parameters<FullApi['overview']>): Promise<Overview>
}

/** The calls of 0.2.0, which first exported `Caller`. */
type CallerMethods =
  | FirstMethods
  | ('invite' | 'invitations' | 'revokeInvitation' | 'addToken' | 'tokens' | 'removeToken' | 'publish')
  | ('publications' | 'unpublish' | 'outsideCopies' | 'answerFollower' | 'setDuty' | 'plan' | 'changePins')
  | ('findPins' | 'explain' | 'requested' | 'recover' | 'cancel' | 'recoverAll' | 'events')
  | ('feed' | 'secretStatus' | 'replaceSecret' | 'endOldSecret' | 'shortage' | 'activity')

/** An authenticated caller and its rights. */
export interface Caller extends Omit<FullCaller, 'api'> {
  /** The cluster, as this caller may see and change it. Methods added after 0.2.0 are optional and `any`. */
  readonly api: Pick<FullApi, CallerMethods> & Untyped<FullApi, CallerMethods>
}

export interface Access {
  /** The caller that presents a token, or the reason why the token is refused. */
  holder(...presented: Parameters<FullAccess['holder']>): Caller | ClusterError

  /** A caller without a token, with all rights. */
  user(...author: Parameters<FullAccess['user']>): Caller
}

type LaterFields = 'inspectionAgeMs' | 'recordsAgeMs'

/** The state of a member. `FlotillaClient` always gives `inspectionAgeMs` and `recordsAgeMs`, as `number | null`. */
export interface PeerHealth extends Omit<FullHealth, LaterFields>, Untyped<Pick<FullHealth, LaterFields>, never> {}

/** The state of the whole cluster, for administrators. */
export interface Overview extends Omit<FullOverview, 'peers'> {
  readonly peers: readonly PeerHealth[]
}
