/**
 * `ClusterApi`, the one interface between the cluster and its servers. The cluster implements it, the servers expose it, the typed client
 * implements it over HTTP, and the CLI uses it. The package exports it as `TypedClusterApi`, see `index.ts`.
 */

import type { Block, FoundBlock, KuboOfPeer, MissingBlock, ReadBlocksOptions, WantedBlock } from '../blocks/types.ts'
import type { ClusterError } from '../errors.ts'
import type { Requested, RequestFilter } from '../pin-requests.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import type {
  ActivitySlot,
  Author,
  BackupReport,
  BalancePlan,
  BalanceStatus,
  ChangeOutcome,
  Cid,
  ClusterEvent,
  Collected,
  ImportOptions,
  ImportProgress,
  IpfsPath,
  ListedInvitation,
  MachineDuty,
  MadeInvitation,
  Overview,
  PeerId,
  PeerInfo,
  Pin,
  PinFilter,
  PinOptions,
  PinPlacement,
  PinProgress,
  PinQuery,
  PinStatus,
  PinsPage,
  PlannedPeer,
  Port,
  RepositorySize,
  SecretStatus,
  Shortage,
  StateExport,
  Status,
  WishedChange
} from '../types.ts'
import type { RestoredItem, RestoreStateOptions, SavedPage, SavedState, SaveStateOptions } from './backup.ts'
import type {
  ChangedToken,
  CustomerRemoval,
  ListedToken,
  MadeToken,
  RemovedToken,
  Right,
  RotatedToken,
  RotateOptions,
  TokenAllowance,
  TokenEdit,
  TokenOptions,
  TokenScope
} from './customers.ts'
import type { FeedOptions, FeedPage } from './feed.ts'
import type { CopiesOutside, Publication, PublishOptions } from './followers.ts'
import type { ImportNameOptions, Name, NameEdit, NameKey, NameProgress, SetNameOptions, Staging, TrackNameOptions } from './names.ts'
import type { PinPage } from './pin-page.ts'
import type { DenyPreview, DenyRule, ListedDenyRule } from './takedown.ts'
import type { OwnedRequest, RestoreOptions, RestoreOutcome, TrashedRequest, TrashFilter, TrashQuery } from './trash.ts'

export interface FollowOptions extends Scoped, Abortable {
  readonly until?: WaitLevel | undefined
  readonly isBlind?: boolean | undefined
  /** The key of the one request whose minimum counts. Not available over HTTP. */
  readonly request?: string | undefined
}

/** The number of copies that a call waits for: `min` is the replication minimum of the caller's request, `all` every allocated peer. */
export type WaitLevel = 'min' | 'all'

/** Which peers are asked: every member, this one, or all but this one. */
export type Which = 'all' | 'local' | 'others'

/**
 * `local`: the state that the answering peer has applied, which contains every change that was acknowledged through this peer.
 * `linearizable`: every change that was acknowledged by any peer before the call; it needs a leader, and costs one round trip to it.
 */
export type Consistency = 'local' | 'linearizable'

/** The client that receives a list, as the server sees it. Used to limit concurrent lists and to drop stalled clients. */
export interface Reader {
  /** Bytes that the client has received so far. */
  readonly takenBytes: number
  /** Whether the server has bytes buffered that the client has not received yet. */
  readonly isAwaited: boolean
  /** Aborts the list, because the client has stalled and others are waiting. */
  giveUp(): void
  /** Calls `run` once, when the client has received everything or has disconnected. */
  onDone(run: () => void): void
}

export interface ListOptions extends Abortable {
  /** With a reader, the list counts towards the limit on concurrent lists, and can fail with `overloaded` before its first item. */
  readonly reader?: Reader | undefined
}

export interface ReadOptions extends ListOptions {
  /** Default: `local`. With `linearizable` a read can fail with ClusterError `no_leader`, `timeout`, `overloaded`. */
  readonly consistency?: Consistency | undefined
}

export interface StatusesOptions extends ReadOptions {
  /** Only peers with one of these statuses. */
  readonly filter?: readonly Status[] | undefined
  /** Statuses of these CIDs; `filter` is then ignored. */
  readonly cids?: readonly Cid[] | undefined
  /**
   * Reads the peers' records, with one call to each, instead of asking their Kubos about each CID. Without `cids` the result has only pins
   * that are queued, running or failed, up to a thousand for each peer.
   */
  readonly isRecorded?: boolean | undefined
  readonly local?: boolean | undefined
}

export interface EventsOptions extends Abortable {
  readonly follow?: boolean | undefined
  /** The newest ones only. Default: about a thousand of each peer. */
  readonly limit?: number | undefined
  /** Only events before this one, by its id, or before a time like `2026-05-11T10:17:41Z`. */
  readonly before?: string | undefined
}

export interface RepositoriesOptions extends Abortable {
  readonly which?: Which | undefined
  /** Leaves out the number of objects, which Kubo is slow to count. */
  readonly sizeOnly?: boolean | undefined
  /** Timeout for each peer, in milliseconds; a slower peer is an item with an error. Default: a minute. */
  readonly limitMs?: number | undefined
}

export type CollectOptions = Pick<RepositoriesOptions, 'which' | 'signal'>

/** Limits a call to the requests of one owner. */
export interface Scoped {
  /** Set by the cluster for a token with a prefix. Not available over HTTP. */
  readonly scope?: TokenScope | undefined
}

export interface OfOwner extends Scoped {
  /** For operators: the name of a token with a prefix. Only requests under that prefix are affected. */
  readonly owner?: string | undefined
}

/** Selects a request of a pin, and makes a change conditional. */
export interface RequestCall {
  /** The id of the one request that is changed or removed, see {@link ClusterApi.requests}. */
  readonly request?: string | undefined
  /** Compare-and-set: changes the pin only if it still has this version; 0: only if there is no pin. */
  readonly version?: number | undefined
  /** With `version`: a pin that others want too may have another version, if the request still has this time. Not available over HTTP. */
  readonly seenCreated?: number | undefined
}

export interface UnpinCall extends RequestCall, OfOwner, Signed {
  /** Takes back the caller's own pin of a call that has failed. It does not go into the trash. Not available over HTTP. */
  readonly isRollback?: boolean | undefined
}

/** Makes a call a new request of the pinning service, beside those that the caller has. */
export interface ServiceRequest {
  readonly key: string
  readonly user: string
  /** The request that it replaces. If that is for another CID, the caller removes it afterwards, and it is not counted for quotas. */
  readonly replaces?: { readonly cid: Cid; readonly key: string } | undefined
}

export interface PinCall extends PinOptions, RequestCall, Scoped, Abortable {
  /**
   * What the caller's existing request for the CID keeps: with `replace`, the default, nothing; with `renew`, every option that the call leaves out.
   * The expiry is not kept: without a new one the pin is permanent. A call with `request` keeps all that it leaves out, also the expiry.
   * The table is in docs/reference/pins.md.
   */
  readonly existing?: 'replace' | 'renew' | undefined
  /**
   * The Kubo of the answering peer has the content, with a pin of its own. The cluster takes over that pin, and removes it when other peers
   * hold the content. The answering peer becomes a holder, unless `userAllocations` are enough.
   */
  readonly isUploaded?: boolean | undefined
  /** Unix milliseconds at which that upload began. A pin that Kubo had before may be a manual one. Not available over HTTP. */
  readonly uploadBegan?: number | undefined
  /** `false` if `userAllocations` are only taken over from another pin, so that a balance may move this one. Not available over HTTP. */
  readonly isPlacedByHand?: boolean | undefined
  /** Not available over HTTP. */
  readonly service?: ServiceRequest | undefined
  /** Makes the call a temporary request for the next version of a name. Its name and expiry are then ignored. */
  readonly staging?: Staging | undefined
  /** Takes back a call that has failed: the caller's request becomes what it is in this pin. Not available over HTTP. */
  readonly rollBackTo?: Pin | undefined
  /** Time of the request, in Unix milliseconds. Default: now. */
  readonly timestamp?: number | undefined
  /** A pin that this one replaces. Each Kubo removes the old pin when it has the new one. */
  readonly replaces?: Cid | undefined
  /** The Kubo of the answering peer does not provide the root to the DHT after pinning it. The other Kubos use their own settings. */
  readonly isQuiet?: boolean | undefined
  /** The caller, who is recorded as the pin's author. */
  readonly author?: Author | undefined
  /** @deprecated Has no effect: the cluster checks quotas itself. */
  readonly quota?: { readonly prefix: string; readonly lastPin: number } | undefined
}

/** Options of a call that changes something. */
export interface Signed extends Abortable {
  /** The caller, for the event log and the pin's author. */
  readonly author?: Author | undefined
}

/** Options of a call that changes a name. */
export interface NameCall extends Scoped, Signed {
  /** The caller's right, set by the cluster. Not available over HTTP. Default: `administer` */
  readonly may?: Right | undefined
}

export interface InviteOptions {
  /** Validity in milliseconds. Default: a day; at most a year. */
  readonly forMs?: number | undefined
  /** The only peer that may use the invitation. A removed peer needs an invitation that names it. */
  readonly peer?: PeerId | undefined
  /** Also returns the whole text for `flotilla init --join`, which contains the secret of the cluster. */
  readonly withLine?: boolean | undefined
}

/** A pin that was just agreed. */
export interface AgreedPin extends Pin {
  /** The pin that was replaced; `null` if there was none, absent if the peer has a version that does not report it. */
  readonly replaced?: Pin | null | undefined
}

/**
 * The calls about names. `name` is a label, which may lack the caller's prefix, or an IPNS name. Changes can fail with ClusterError
 * `invalid`, `refused`, `unauthorized`, `no_leader`, `not_ready`, and `older_peers` while a member has a version without names.
 */
export interface NamesApi {
  /** By label. @param options.withRemoved also removed names, whose keys are kept @throws ClusterError `not_ready` */
  names(options?: { readonly withRemoved?: boolean | undefined } & Scoped & ReadOptions): AsyncIterable<Name>

  /** `null` if there is none, or it was removed. @throws ClusterError `not_ready` */
  name(name: string, options?: Scoped & ReadOptions): Promise<Name | null>

  /**
   * A dry run of {@link setName} before the content exists: fails as that would for the label, the options or the caller's rights.
   * @returns the name as it is now; `null` if it would be created
   */
  checkName(name: string, options?: SetNameOptions & NameCall): Promise<Name | null>

  /**
   * Pins `target`, waits for the minimum of copies, and then makes it the current version in one agreed step. A missing name is created
   * with a new key. Nothing is changed if the call fails, or if the caller stops reading before the last item.
   *
   * @param target of a path under `/ipfs/`, the root is pinned; one under `/ipns/` is resolved once
   * @throws ClusterError also as {@link ClusterApi.pin} and {@link ClusterApi.follow}
   */
  setName(name: string, target: Cid | IpfsPath, options?: SetNameOptions & NameCall): AsyncIterable<NameProgress>

  /**
   * Makes a kept version the current one, with a higher sequence number. Later versions stay.
   * @param options.to its number. Default: the one before the current
   * @throws ClusterError `refused` also if that version is no longer pinned
   */
  rollBackName(name: string, options?: { readonly to?: number | undefined } & NameCall): Promise<Name>

  /** Changes domains and settings. Versions beyond a lower `keep` go into the trash. */
  changeName(name: string, options: NameEdit & NameCall): Promise<Name>

  /**
   * Stops serving a name, frees its domains, and moves its versions into the trash. Its key is kept.
   * @param options.forgetsKey also deletes the key for good, also that of a name which was removed before
   * @returns the name as it was
   */
  removeName(name: string, options?: { readonly forgetsKey?: boolean | undefined } & NameCall): Promise<Name>

  /** Creates a name with an existing key, and without a version. For a name that has this key, it raises the sequence number. */
  importName(label: string, key: NameKey, options?: ImportNameOptions & NameCall): Promise<Name>

  /** The private key, also of a removed name. Only for administrators, and for the customer who owns the name. */
  exportName(name: string, options?: NameCall): Promise<NameKey>

  /** Creates or changes a name whose versions the leader takes from `source`, which is `/ipns/…`. Returns before the first version. */
  trackName(label: string, source: IpfsPath, options?: TrackNameOptions & NameCall): Promise<Name>
}

export interface ClusterApi extends NamesApi {
  /** The answering peer. Works at any time, also without a quorum or Kubo. */
  id(options?: Abortable): Promise<PeerInfo>

  version(options?: Abortable): Promise<string>

  /** Every member. Unreachable ones come last, with `error` set, after at most 15 s. */
  peers(options?: ListOptions): AsyncIterable<PeerInfo>

  /**
   * Removes `peer` from the cluster, whether it runs or not: first its pins are reallocated, then it loses its vote. It keeps its data and
   * stays idle. Even with the secret it cannot rejoin until it is invited again; the same holds for a peer that left by itself.
   *
   * @param options.force also if the cluster loses its majority, or the last known copy of a pin
   * @throws ClusterError `refused` in these cases without `force`, and always for the last voter; `no_leader`, `not_ready`
   */
  removePeer(peer: PeerId, options?: { force?: boolean | undefined } & Signed): Promise<void>

  /**
   * Makes an invitation for one more peer.
   * @throws ClusterError `older_peers` while a member has a version without invitations; `refused` for a member, and if too many
   *   invitations are open; `invalid`, `no_leader`, `not_ready`
   */
  invite(options?: InviteOptions & Signed): Promise<MadeInvitation>

  /** All open invitations, and the latest used or expired ones, the newest last. @throws ClusterError `no_leader`, `not_ready` */
  invitations(options?: Abortable): Promise<readonly ListedInvitation[]>

  /**
   * @param id from the list of invitations
   * @throws ClusterError `refused` if the invitation does not exist or was used; `no_leader`, `not_ready`
   */
  revokeInvitation(id: string, options?: Signed): Promise<void>

  /**
   * Makes a token with limited rights, valid at all ports of all peers.
   * @param name unique among the tokens of the cluster
   * @throws ClusterError `older_peers` while a member has a version without tokens; `refused` if the name is taken; `invalid`, `no_leader`,
   *   `not_ready`
   */
  addToken(name: string, options?: TokenOptions & Signed): Promise<MadeToken>

  /** All tokens by name, without their secrets. @throws ClusterError `no_leader`, `not_ready` */
  tokens(options?: Abortable): Promise<readonly ListedToken[]>

  /** @throws ClusterError `refused` if there is no such token; `no_leader`, `not_ready` */
  token(name: string, options?: Abortable): Promise<ListedToken>

  /**
   * Changes the right, the expiry or the limits of a token in one step. They apply from its next call on, also on open connections. Returns
   * when the reachable members have confirmed it.
   * @throws ClusterError `refused` if there is no such token, or it is being removed; `older_peers`, `invalid`, `no_leader`, `not_ready`
   */
  changeToken(name: string, options: TokenEdit & Signed): Promise<ChangedToken>

  /** Gives a token a new secret, and ends the previous one, also in open feeds. @throws ClusterError as {@link changeToken} */
  rotateToken(name: string, options?: RotateOptions & Signed): Promise<RotatedToken>

  /**
   * Revokes a token with a prefix, and then moves its requests into the trash. Those of other owners stay, also under a longer prefix.
   * Yields progress; the last item has `done`. If the call is interrupted, the token stays listed, and a repeated call continues.
   *
   * @param options.isTrial a dry run: only checks whether it is possible, and counts the pins
   * @throws ClusterError `refused` if there is no such token, or another one has the same prefix; `older_peers`, `no_leader`, `not_ready`
   */
  removeCustomer(name: string, options?: { readonly isTrial?: boolean | undefined } & Signed): AsyncIterable<CustomerRemoval>

  /**
   * Revokes a token on all peers. Returns when the reachable members have confirmed it. Its pins stay.
   * @throws ClusterError `refused` if there is no such token; `no_leader`, `not_ready`
   */
  removeToken(name: string, options?: Signed): Promise<RemovedToken>

  /**
   * Publishes pins as a list that the cluster signs, so that anyone can hold copies. Publishing an existing name replaces its options and
   * keeps its link. The first list is ready once the sizes of all pins have been looked up, usually within seconds.
   * @throws ClusterError `older_peers` while a member has a version without this feature; `refused` if no peer has a port for followers;
   * `invalid`, `no_leader`, `not_ready`
   */
  publish(name: string, options?: PublishOptions & Signed): Promise<Publication>

  /** All published pinsets by name, with what their followers hold. @throws ClusterError `not_ready` */
  publications(options?: Abortable): Promise<readonly Publication[]>

  /**
   * Stops publishing a pinset. The pins stay, also at followers.
   * @throws ClusterError `refused` if there is none; `no_leader`, `not_ready`
   */
  unpublish(name: string, options?: Signed): Promise<void>

  /** Copies of a pin that followers hold. `null` if the pin is in no published list. */
  outsideCopies(cid: Cid, options?: Abortable): Promise<CopiesOutside | null>

  /**
   * Handles a message from a follower of a published list. Not available in the REST API: followers call the gateway port.
   * @throws ClusterError `invalid`; `refused` if the list is not published here
   */
  answerFollower(message: Uint8Array, options?: Abortable): Promise<Uint8Array>

  /**
   * Cordons or drains a member, starts its maintenance, or returns it to service. New pins go only to members with the duty `full`.
   *
   * @param options.forMs length of the `maintenance`, after which the duty is `full` again
   * @throws ClusterError `invalid` for a peer that is not a member, `older_peers`, `no_leader`, `not_ready`
   */
  setDuty(peer: PeerId, duty: MachineDuty, options?: { forMs?: number | undefined } & Signed): Promise<void>

  /**
   * How many pins each member is about to receive or to give away. Reads all pins, which takes seconds for each million.
   *
   * @param options.drained calculates as if this peer were drained
   * @throws ClusterError `not_ready`; `invalid` for a peer that is not a member
   */
  plan(options?: { drained?: PeerId | undefined } & Abortable): Promise<readonly PlannedPeer[]>

  /**
   * What {@link startBalance} would move now. Reads all pins, which takes seconds for each million.
   *
   * @throws ClusterError `refused` while a balance is running; `older_peers`, `not_ready`
   */
  planBalance(options?: BalanceOptions & Abortable): Promise<BalancePlan>

  /**
   * Has the leader move copies from full peers to empty ones, until their disks have the same share in use. Returns when that is agreed.
   *
   * @throws ClusterError `refused` while a balance is running, and if the disks are even; `older_peers`, `no_leader`, `not_ready`
   */
  startBalance(options?: BalanceOptions & Signed): Promise<BalanceStatus>

  /** Moves that are not complete are taken back within seconds. @throws ClusterError `refused` if none is running; `no_leader` */
  stopBalance(options?: Signed): Promise<void>

  /** The running balance, or else the last one. `null` if there was none. */
  balance(options?: Abortable): Promise<BalanceStatus | null>

  /**
   * Removes the answering peer from the cluster, as {@link removePeer} does, and then ends its process. A peer that was removed before only
   * ends.
   *
   * @throws ClusterError as {@link removePeer}; the peer then stays a member
   */
  leave(options?: { force?: boolean | undefined } & Signed): Promise<void>

  /**
   * Asks the cluster to keep `target` pinned. Returns when a majority has the change in its log and this peer has applied it; Kubo may
   * still be fetching, see {@link follow}. A path is resolved by Kubo once, during the call. If the CID is pinned already, only its options
   * change.
   *
   * @throws ClusterError `not_enough_peers` or `invalid` before anything is proposed; `no_leader` if there is no leader within the propose
   *   timeout; `outcome_unknown` if the connection broke in between, and the call can safely be repeated; `overloaded`; `not_ready`.
   * @see https://ipfscluster.io/documentation/reference/api/ POST /pins/{cid}
   */
  pin(target: Cid | IpfsPath, options?: PinCall): Promise<AgreedPin>

  /**
   * Moves requests for `target` into the trash: all that the caller sees, unless it names one, or an owner. With the last request the pin
   * is removed, and every peer has its Kubo remove it.
   * @returns the pin with the removed requests
   * @throws ClusterError `not_pinned`, `conflict` if the pin has another version, and as {@link pin}
   */
  unpin(target: Cid | IpfsPath, options?: UnpinCall): Promise<Pin>

  /** Who wants `cid`, the oldest request first. @throws ClusterError `not_pinned`, `not_ready` */
  requests(cid: Cid, options?: ReadOptions & Scoped): Promise<readonly OwnedRequest[]>

  /** Removed and expired requests, the latest removal first. @throws ClusterError `invalid`, `not_ready` before the first item */
  trash(query?: TrashQuery & OfOwner & ReadOptions): AsyncIterable<TrashedRequest>

  /**
   * Brings requests back from the trash, as they were. Yields one outcome for each request that the options select; without a filter, that
   * is all of them. Other requests for the same CIDs stay as they are.
   * @throws ClusterError `invalid`, `no_leader`, `not_ready`
   */
  restoreTrash(options?: RestoreOptions & OfOwner & Signed): AsyncIterable<RestoreOutcome>

  /**
   * Purges requests from the trash for good, and ends the hold on their content. Yields the number so far; the last item is the total.
   * @throws ClusterError `invalid`, `no_leader`, `not_ready`
   */
  emptyTrash(options?: TrashFilter & OfOwner & Signed): AsyncIterable<number>

  /**
   * A dry run of {@link deny}: finds the pins that contain `cid`, with their owners. The members first index their pins, which can take
   * hours the first time. Progress is yielded at least once a second; the last item has `done`.
   * @param options.waitMs after this time it searches what is indexed so far. Default: no limit
   * @throws ClusterError `invalid` as {@link deny}; `no_leader`, `not_ready`
   */
  previewDeny(cid: Cid, options?: { readonly waitMs?: number | undefined } & Abortable): AsyncIterable<DenyPreview>

  /**
   * Takes content down, and returns once the rule is agreed. From then on gateways answer 410 for `cid`. In the background, pins that
   * contain it go into the trash without a hold, and every Kubo removes its blocks; {@link denyRules} shows how far that is. A repeated
   * call replaces the reason.
   *
   * @throws ClusterError `invalid` for an inline CID, the empty file and the empty folder; `refused` if there are too many rules;
   * `older_peers` while a member has a version without deny rules; `no_leader`, `not_ready`
   */
  deny(cid: Cid, options: { readonly reason: string } & Signed): Promise<DenyRule>

  /**
   * The deny rules, the newest first, with their state on each member.
   * @param options.cid only the rule for this CID, in any version
   * @throws ClusterError `not_ready` before the first item
   */
  denyRules(options?: { readonly cid?: Cid | undefined } & Abortable): AsyncIterable<ListedDenyRule>

  /**
   * Lifts the rule for `cid`, in any version. The pins that it took down stay in the trash, and can then be restored.
   * @throws ClusterError `refused` if there is no such rule; `no_leader`, `not_ready`
   */
  removeDenyRule(cid: Cid, options?: Signed): Promise<void>

  /**
   * The CID to which a path leads now. This peer's Kubo fetches the folders on the way.
   * @throws ClusterError `refused` if it leads to no content; `kubo_unreachable`
   */
  resolve(path: IpfsPath, options?: Abortable): Promise<Cid>

  /**
   * Pins and unpins many CIDs, about a hundred in each log entry. Yields one outcome for each change, in order and batch by batch; a failed
   * change does not affect the others.
   *
   * @param options.key an idempotency key, valid for a day on any peer: changes that a call with the same key has made are not repeated
   * @throws ClusterError `refused` if the key belongs to a call with other changes; with a key, `older_peers` while a member does not
   * support keys; `not_ready`
   */
  changePins(
    changes: AsyncIterable<WishedChange>,
    options?: { readonly key?: string | undefined } & OfOwner & Signed
  ): AsyncIterable<ChangeOutcome>

  /** The agreed pin. @throws ClusterError `not_pinned`, `not_ready` */
  allocation(cid: Cid, options?: ReadOptions): Promise<Pin>

  /**
   * The agreed pins, from one consistent snapshot and with constant memory. Ordered by CID, or as the filter asks; a filter by name or time
   * reads only the matching pins. A name or an owner selects any request of a pin, see {@link Pin.matched}; each pin comes once.
   * @throws ClusterError `not_ready` before the first item; `invalid` if the filter contradicts itself
   */
  allocations(options?: PinFilter & Scoped & ReadOptions): AsyncIterable<Pin>

  /**
   * All agreed pins of every type, ordered by CID, from one consistent snapshot and with constant memory. Many pins come in one item, each
   * with only CID, kind and name.
   * @throws ClusterError `not_ready` before the first item
   */
  pinPages(options?: ReadOptions): AsyncIterable<PinPage>

  /**
   * One page of the matching pins. A pin that does not change during the paging appears exactly once, whatever happens to others. The call
   * waits at most a second for an unresponsive peer.
   *
   * @throws ClusterError `invalid`; `not_ready`
   */
  findPins(query?: PinQuery & Scoped & ListOptions): Promise<PinsPage>

  /**
   * Why `cid` is on its peers, and why not on the others. For a CID that is not pinned: where it would go.
   * @throws ClusterError `not_ready`
   */
  explain(cid: Cid, options?: Abortable): Promise<PinPlacement>

  /**
   * Requests of the pinning service, the newest first. They are read lazily. Not available over HTTP.
   * @throws ClusterError `not_ready` before the first item
   */
  requested(options?: RequestFilter & Scoped & ReadOptions): AsyncIterable<Requested>

  /** The status of `cid` on each peer; `unpinned` everywhere if the CID is not pinned. `local` asks only this peer. */
  status(cid: Cid, options?: { local?: boolean | undefined } & ReadOptions): Promise<PinStatus>

  /** As {@link status}, for many CIDs. */
  statuses(options?: StatusesOptions): AsyncIterable<PinStatus>

  /**
   * Reports the progress of a pin until enough peers have a copy. The first item comes at once, others after every change and at least
   * every 500 ms, the last one with `done`. For a pin on every peer, peers that are down do not count. The pin may have been made
   * through another peer just before.
   *
   * @param options.isBlind the caller needs no counts of nodes and bytes, which makes pinning cheaper if Kubo already has the blocks
   * @throws ClusterError `pin_failed` as soon as too few peers without an error are left; `not_enough_peers` if for ten seconds fewer
   * members than the minimum are holders; `not_pinned` if the pin is removed meanwhile
   */
  follow(cid: Cid, options?: FollowOptions): AsyncIterable<PinProgress>

  /**
   * Has every holder of `cid` check that its Kubo has all blocks, and fetch missing ones. Returns when all have checked, or after a minute;
   * a longer check goes on. Fetching may take longer: the status says what is missing. `local` asks only this peer.
   * @throws ClusterError `not_pinned`, `not_ready`
   */
  recover(cid: Cid, options?: { local?: boolean | undefined } & Abortable): Promise<PinStatus>

  /**
   * Has the holders of `cid` stop fetching it. The pin stays agreed, with the status `pin_error`, until {@link recover} or another
   * {@link pin}. Complete copies stay. `local` asks only this peer.
   * @throws ClusterError `not_pinned`, `not_ready`
   */
  cancel(cid: Cid, options?: { local?: boolean | undefined } & Abortable): Promise<PinStatus>

  /**
   * Has every peer retry what failed, and scrub all its pins without the usual throttling. Returns at once, with the pins that are known to
   * be incomplete.
   */
  recoverAll(options?: { local?: boolean | undefined } & Abortable): AsyncIterable<PinStatus>

  /**
   * The latest decisions and observations of the peers, the oldest first. Each peer keeps its latest 5,000 events; peers that do not answer
   * are left out. With `follow`, new events arrive until the caller stops reading.
   * @throws ClusterError `invalid` if `before` is neither an id nor a time
   */
  events(options?: EventsOptions): AsyncIterable<ClusterEvent>

  /**
   * The change feed, until the caller stops reading. A reader can resume after its last page, also on another peer. Delivery is at least
   * once: where the peer cannot guarantee that, an item of the kind `reset` says which lists to read again.
   * @throws ClusterError `not_ready`, also later if this peer cannot continue
   */
  feed(options?: FeedOptions & Scoped): AsyncIterable<FeedPage>

  /** The size of each Kubo repository, one item for each peer when it answers. */
  repositories(options?: RepositoriesOptions): AsyncIterable<RepositorySize>

  /**
   * Runs garbage collection in all Kubos, and lists blocks as they are removed. A peer that fails or does not answer is an item with an
   * error. The collection stops if the caller stops reading.
   */
  collectGarbage(options?: CollectOptions & Signed): AsyncIterable<Collected>

  /**
   * All agreed pins, from one consistent snapshot and with constant memory. With `linearizable` no change is missing that was agreed before
   * the call; otherwise the export has what this peer has applied.
   * @throws ClusterError `not_ready`; with `linearizable` also `no_leader` and `timeout`
   */
  exportState(options?: ReadOptions): Promise<StateExport>

  /**
   * Pins many CIDs, about a hundred in each log entry. Each pin keeps its options but gets holders of this cluster, and by default it never
   * expires earlier than the existing pin. Expired requests are left out, and other pins and requests of the cluster stay. An import is idempotent; a CID
   * must not occur twice. Progress is yielded at least once a second.
   *
   * @param pins is read as fast as the pins are agreed; an error that it throws ends the import
   * @throws ClusterError as {@link pin}; pins that were counted until then are agreed
   */
  importPins(pins: AsyncIterable<Pin>, options?: ImportOptions & Signed): AsyncIterable<ImportProgress>

  /**
   * What a backup saves beside the pins: tokens, deny rules, published pinsets and names, as of one moment. No change is missing that was
   * agreed before the call. The last page has `done`.
   * @throws ClusterError `no_leader`, `not_ready`
   */
  saveState(options?: SaveStateOptions & Signed): AsyncIterable<SavedPage>

  /**
   * Adds the items of one page of {@link saveState} that the cluster lacks, and tells what became of each. It replaces and removes nothing,
   * and is idempotent. Restore published pinsets only after the pins: followers drop what a list lacks.
   * @throws ClusterError `invalid` before anything is changed; `older_peers`, `no_leader`, `not_ready`
   */
  restoreState(page: SavedState, options?: RestoreStateOptions & Signed): Promise<readonly RestoredItem[]>

  /** Records the end of a backup for {@link overview}. A limited one is ignored. @throws ClusterError `older_peers`, `no_leader`, `not_ready` */
  reportBackup(report: BackupReport, options?: Signed): Promise<void>

  /**
   * Yields each wanted block, verified, from whichever member has it, or says why it is missing. The holders of its `root` are asked
   * first. The order is arbitrary, and CIDs come in version 1. No Kubo fetches anything.
   *
   * @param wanted at most 1,000
   * @throws ClusterError `invalid`, `overloaded`, `not_ready` before the first item
   */
  readBlocks(wanted: readonly WantedBlock[], options?: ReadBlocksOptions): AsyncIterable<Block | MissingBlock>

  /**
   * Those of the blocks that one member's Kubo has, with their links, by CIDs in version 1. A block that is denied, or that Kubo has
   * damaged, is a `MissingBlock`; one that it lacks is left out.
   *
   * @param cids at most 1,000
   * @throws ClusterError as {@link readBlocks}; `peer_unreachable`, `kubo_unreachable`, `timeout` if that member or its Kubo fails
   */
  findBlocks(cids: readonly Cid[], options?: KuboOfPeer): AsyncIterable<FoundBlock | MissingBlock>

  /**
   * Stores blocks in one member's Kubo, without a pin: a garbage collection may take them until they are pinned.
   *
   * @param blocks at most 16 MiB
   * @returns those that were refused, because they are denied
   * @throws ClusterError as {@link findBlocks}; `kubo_error` if a block does not match its CID
   */
  writeBlocks(blocks: readonly Block[], options?: KuboOfPeer): Promise<readonly MissingBlock[]>

  /**
   * Sets how long the cluster waits for the end of the next backup before that is a problem. `null`: no backups are expected.
   * @throws ClusterError `invalid`; as {@link reportBackup}
   */
  expectBackups(withinMs: number | null, options?: Signed): Promise<void>

  /** Whether the secret of the network is being replaced, and how far each member is. The secret itself is not in the answer. */
  secretStatus(options?: Abortable): Promise<SecretStatus>

  /**
   * Rotates the secret of the network without a restart; for a moment both secrets are valid. Afterwards only the current members know the
   * secret, even if an earlier call was interrupted. A repeated call continues an interrupted one.
   *
   * @param options.keepOld leaves the old secret valid until {@link endOldSecret} or the next call
   * @throws ClusterError `refused` with the members that cannot take part, and the reasons: the old secret then stays valid; `no_leader`,
   * `not_ready`, `conflict`
   */
  replaceSecret(options?: { keepOld?: boolean | undefined } & Signed): Promise<SecretStatus>

  /** Invalidates the old secret if it is still valid. @throws ClusterError as {@link replaceSecret} */
  endOldSecret(options?: Signed): Promise<SecretStatus>

  /** The state of the whole cluster, with problems as sentences. Works without a quorum. */
  overview(options?: Abortable): Promise<Overview>

  /**
   * How many pins are under-replicated; for a token with a prefix, how many of its own. `null` while they are being counted. Works without
   * a quorum, and is cheap.
   */
  shortage(options?: Abortable): Promise<Shortage | null>

  /** Pins added and copies completed in the last day, in ten-minute buckets, the oldest first. */
  activity(options?: Abortable): Promise<readonly ActivitySlot[]>
}

/** An authenticated caller and its rights. Servers obtain one for each request. */
export interface Caller {
  readonly author: Author
  readonly may: Right
  /** The caller sees and changes only pins whose names begin with this prefix. Empty: all pins. */
  readonly prefix: string
  /** The cluster, as this caller may see and change it. Calls beyond its rights throw ClusterError `unauthorized`. */
  readonly api: ClusterApi
  /** Absent for a caller without a token. */
  readonly allowance?: () => Promise<TokenAllowance>
  /** Only for a token with a quota of bytes. A server calls it before each upload, pinned or not. */
  readonly beginUpload?: (options?: Abortable) => Promise<UploadLimit>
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
}

export interface BalanceOptions {
  /** Also moves pins of which it is not known whether they were placed by hand: those of earlier releases, and imported ones. */
  readonly includesOlder?: boolean | undefined
}
