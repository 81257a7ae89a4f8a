/** The calls of the core: peers, pins and their copies. */

import type { Block, FindBlocksOptions, FoundBlock, KuboOfPeer, MissingBlock, ReadBlocksOptions, WantedBlock } from '../blocks/types.ts'
import type { Requested, RequestFilter } from '../pin-requests.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import type { Turn } from '../runtime/turn.ts'
import type {
  ActivitySlot,
  Author,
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
  OwnedRequest,
  PeerId,
  PeerInfo,
  Pin,
  PinFilter,
  PinOptions,
  PinPlacement,
  PinProgress,
  PinStatus,
  PlannedPeer,
  RepositorySize,
  SecretStatus,
  Shortage,
  StateExport,
  Status,
  WishedChange
} from '../types.ts'
import type { ListOptions, OfOwner, ReadOptions, Scoped, Signed, Staging, UnconfirmedOptions } from './call-options.ts'
import type { PinPage } from './pin-page.ts'
import type { Right } from './rights.ts'

export interface CoreApi {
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
   * @throws ClusterError `refused` for a member, and if too many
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
   * Cordons or drains a member, starts its maintenance, or returns it to service. New pins go only to members with the duty `full`.
   *
   * @param options.forMs length of the `maintenance`, after which the duty is `full` again
   * @throws ClusterError `invalid` for a peer that is not a member, `no_leader`, `not_ready`
   */
  setDuty(peer: PeerId, duty: MachineDuty, options?: { forMs?: number | undefined } & Signed): Promise<void>

  /**
   * How many pins each member is about to receive or to give away. Reads those pins, which takes a minute for each million.
   *
   * @param options.drained calculates as if this peer were drained
   * @throws ClusterError `not_ready`; `invalid` for a peer that is not a member
   */
  plan(options?: { drained?: PeerId | undefined } & Abortable): Promise<readonly PlannedPeer[]>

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
   * Moves the request that a pin of the same caller makes into the trash, or else those that the options name. With the last request the
   * pin is removed, and every peer has its Kubo remove it.
   * @returns the pin with the removed requests, and with `requestsLeft` if it stays
   * @throws ClusterError `not_pinned`, `conflict` if the pin has another version, and as {@link pin}
   */
  unpin(target: Cid | IpfsPath, options?: UnpinCall): Promise<Pin>

  /** Who wants `cid`, the oldest request first. @throws ClusterError `not_pinned`, `not_ready` */
  requests(cid: Cid, options?: ReadOptions & Scoped): Promise<readonly OwnedRequest[]>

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
   * @throws ClusterError `refused` if the key belongs to a call with other changes; `not_ready`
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
   * Why `cid` is on its peers, and why not on the others. For a CID that is not pinned: where it would go.
   * @throws ClusterError `not_ready`
   */
  explain(cid: Cid, options?: Abortable & Scoped & { network?: boolean | undefined }): Promise<PinPlacement>

  /**
   * Requests of the pinning service, the newest first. They are read lazily. Not available over HTTP.
   * @throws ClusterError `not_ready` before the first item
   */
  requested(options?: RequestFilter & Scoped & ReadOptions): AsyncIterable<Requested>

  /**
   * The status of `cid` on each peer; `unpinned` everywhere if the CID is not pinned. `local` asks only this peer. `manual` asks the Kubos
   * for manual pins of a CID that is not pinned, and is ignored for a token with a prefix.
   */
  status(cid: Cid, options?: StatusOptions): Promise<PinStatus>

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
   * Has every peer retry what failed, and scrub all its pins. Returns at once, with the pins that are known to be incomplete.
   *
   * @param options.scrub `background`, the default, keeps the usual throttling. It starts no scrub while one runs, or for a day after the
   * end of one that it has started. `full` scrubs at full speed, and `none` only retries.
   */
  recoverAll(
    options?: { local?: boolean | undefined; scrub?: 'background' | 'full' | 'none' | undefined } & Abortable
  ): AsyncIterable<PinStatus>

  /**
   * The latest decisions and observations of the peers, the oldest first. Each peer keeps its latest 5,000 events; peers that do not answer
   * are left out. With `follow`, new events arrive until the caller stops reading.
   * @throws ClusterError `invalid` if `before` is neither an id nor a time
   */
  events(options?: EventsOptions): AsyncIterable<ClusterEvent>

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
  exportState(options?: ReadOptions & UnconfirmedOptions): Promise<StateExport>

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
  findBlocks(cids: readonly Cid[], options?: FindBlocksOptions): AsyncIterable<FoundBlock | MissingBlock>

  /**
   * Stores blocks in one member's Kubo, without a pin: a garbage collection may take them until they are pinned.
   *
   * @param blocks at most 16 MiB
   * @returns those that were refused, because they are denied, and replaceable ones that are still `damaged`
   * @throws ClusterError as {@link findBlocks}; `kubo_error` if a block does not match its CID
   */
  writeBlocks(blocks: readonly Block[], options?: KuboOfPeer): Promise<readonly MissingBlock[]>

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

export interface PinCall extends PinOptions, RequestCall, Scoped, Abortable {
  /**
   * What the caller's existing request for the CID keeps: with `replace`, the default, nothing; with `renew`, every option that the call leaves out.
   * The expiry is not kept: without a new one the pin is permanent. A call with `request` keeps all that it leaves out, also the expiry.
   * With `keep`, the request keeps all its options, and those of the call are only for a new one. The table is in docs/reference/pins.md.
   */
  readonly existing?: 'replace' | 'renew' | 'keep' | undefined
  /**
   * The Kubo of the answering peer has stored the content without a pin. The peer pins it there first, and removes that pin if the call
   * fails, or when other peers hold the content. The answering peer becomes a holder, unless `userAllocations` are enough.
   */
  readonly isUploaded?: boolean | undefined
  /** The name without `name`, unless it would give the request to another owner. Not available over HTTP. */
  readonly defaultName?: string | undefined
  /** Kubo has stored that upload without decoding it, so the peer checks it first. Not available over HTTP. */
  readonly isUnchecked?: boolean | undefined
  /** Kubo has made every block of that upload itself, so none is to be waited for. Not available over HTTP. */
  readonly isComplete?: boolean | undefined
  /** `false` if `userAllocations` are only taken over from another pin, so that a balance may move this one. Not available over HTTP. */
  readonly isPlacedByHand?: boolean | undefined
  /** The peers that a client had chosen for that other pin. They are remembered for this one too. Not available over HTTP. */
  readonly chosenPeers?: readonly PeerId[] | undefined
  /** The pin from which a new version of a name takes over the choice of peers. Not available over HTTP. */
  readonly previousVersion?: Cid | undefined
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
  /** The files and folders in an upload, so that a denied one is refused at once, and by its path. Not available over HTTP. */
  readonly uploadedPaths?: ReadonlyMap<Cid, string> | undefined
  /** The Kubo of the answering peer does not provide the root to the DHT after pinning it. The other Kubos use their own settings. */
  readonly isQuiet?: boolean | undefined
  /** The caller, who is recorded as the pin's author. */
  readonly author?: Author | undefined
}

/** Selects a request of a pin, and makes a change conditional. */
export interface RequestCall {
  /** The id of the one request that is changed or removed, see {@link CoreApi.requests}. */
  readonly request?: string | undefined
  /** Compare-and-set: changes the pin only if it still has this version; 0: only if there is no pin. */
  readonly version?: number | undefined
  /** With `version`: a pin that others want too may have another version, if the request still has this time. Not available over HTTP. */
  readonly seenCreated?: number | undefined
  /** Makes the change one of several roots of a call, which are agreed in batches. Not available over HTTP. */
  readonly turn?: Turn | undefined
  /** Refuses to remove or replace a customer's request for a caller without a prefix. Not available over HTTP. */
  readonly sparesCustomers?: boolean | undefined
}

export interface UnpinCall extends RequestCall, OfOwner, Signed {
  /** Removes every request that the caller sees. Without a prefix, that needs the right to administer. */
  readonly isAll?: boolean | undefined
  /** The caller's right, set by the cluster. Not available over HTTP. Default: `administer` */
  readonly may?: Right | undefined
  /** Takes back the caller's own pin of a call that has failed. It does not go into the trash. Not available over HTTP. */
  readonly isRollback?: boolean | undefined
}

/** Makes a call a new request of the pinning service, beside those that the caller has. */
export interface ServiceRequest {
  readonly key: string
  readonly user: string
  /** The request that it replaces. If that is for another CID, the caller removes it afterwards, and it is not counted for quotas. */
  readonly replaces?: { readonly cid: Cid; readonly key: string } | undefined
  /** For a new version of a name: the CIDs of the versions that it pushes out, each once. They are not counted for quotas. */
  readonly drops?: readonly Cid[] | undefined
}

/** A pin that was just agreed. */
export interface AgreedPin extends Pin {
  /** The pin that was replaced; `null` if there was none. It is absent in an answer over HTTP. */
  readonly replaced?: Pin | null | undefined
}

export interface FollowOptions extends Scoped, Abortable {
  readonly until?: WaitLevel | undefined
  /**
   * Beyond the minimum, also waits for every holder that can take a copy now, however slow it is. Without `until`, the default is whether
   * `flotilla.pin_wait` is `available`.
   */
  readonly awaitsAvailable?: boolean | undefined
  readonly isBlind?: boolean | undefined
  /** The key of the one request whose minimum counts. Not available over HTTP. */
  readonly request?: string | undefined
}

/** The number of copies that a call waits for: `min` is the replication minimum of the caller's request, `all` every allocated peer. */
export type WaitLevel = 'min' | 'all'

export interface StatusOptions extends ReadOptions {
  readonly local?: boolean | undefined
  readonly manual?: boolean | undefined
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
  /** With `follow`: the prefix of the customer whose limit of streams applies. It hides no event. Not available over HTTP. */
  readonly customer?: string | undefined
  /** The newest ones only. Default: about a thousand of each peer. */
  readonly limit?: number | undefined
  /** Only events before this one, by its id, or before a time like `2026-05-11T10:17:41Z`. */
  readonly before?: string | undefined
  /** Selects events before `limit` counts them. It is set by the cluster, and not available over HTTP. */
  readonly accepts?: ((event: ClusterEvent) => boolean) | undefined
}

/** Which peers are asked: every member, this one, or all but this one. */
export type Which = 'all' | 'local' | 'others'

export interface RepositoriesOptions extends Abortable {
  readonly which?: Which | undefined
  /** Leaves out the number of objects, which Kubo is slow to count. */
  readonly sizeOnly?: boolean | undefined
  /** Timeout for each peer, in milliseconds; a slower peer is an item with an error. Default: a minute. */
  readonly limitMs?: number | undefined
}

export type CollectOptions = Pick<RepositoriesOptions, 'which' | 'signal'>

export interface InviteOptions {
  /** Validity in milliseconds. Default: a day; at most a year. */
  readonly forMs?: number | undefined
  /** The only peer that may use the invitation. A removed peer needs an invitation that names it. */
  readonly peer?: PeerId | undefined
  /** Also returns the whole text for `flotilla init --join`, which contains the secret of the cluster. */
  readonly withLine?: boolean | undefined
}
