/**
 * The domain types: pins, statuses, peers. Strings are parsed once, where they arrive (`text/codec.ts`). Times are Unix milliseconds and
 * sizes are bytes, unless a name says otherwise.
 */

import type { ProblemCode } from './problem-codes.ts'
import type { Secret } from './secret.ts'

declare const brand: unique symbol
export type Brand<T, Name extends string> = T & { readonly [brand]: Name }

/** Canonical text of a CID: base58btc for version 0, base32 for version 1. Can be used as a map key, in logs and in JSON. */
export type Cid = Brand<string, 'Cid'>
/** Canonical text of a libp2p peer id (`12D3Koo…`, `Qm…`). */
export type PeerId = Brand<string, 'PeerId'>
/** Text of a valid multiaddress. */
export type Multiaddr = Brand<string, 'Multiaddr'>
/** An IPFS path with a namespace: `/ipfs/<cid>/a`, `/ipns/<name>`, `/ipld/<cid>`. */
export type IpfsPath = Brand<string, 'IpfsPath'>

export type PinMode = 'recursive' | 'direct'
/** The pin types of ipfs-cluster. flotilla makes only `pin`, and reads the others from imports. */
export type PinType = 'pin' | 'meta-pin' | 'clusterdag-pin' | 'shard-pin'

/** Options of a new pin. Missing fields take the value of the configuration. */
export interface PinOptions {
  readonly name?: string
  readonly mode?: PinMode
  /** Smallest number of copies, below which the cluster chooses new holders; -1 means every peer, and then `replicationMax` is -1 too. */
  readonly replicationMin?: number
  /** -1 means every peer, also with a minimum of 1 or more. */
  readonly replicationMax?: number
  /** Preferred peers, up to `replicationMax`. Peers that cannot take the pin are skipped. */
  readonly userAllocations?: readonly PeerId[]
  readonly expireAt?: number | null
  /** Lifetime from now, in cluster time; ignored if `expireAt` is given. */
  readonly expireInMs?: number
  readonly metadata?: Readonly<Record<string, string>>
  /** An existing pin from which the new one takes its options. Kubo fetches only the blocks that differ. */
  readonly pinUpdate?: Cid | null
  /** Addresses of nodes that have the content, each with `/p2p/<id>`. */
  readonly origins?: readonly Multiaddr[]
}

/** Who asked for a change. */
export interface Author {
  /** The user, or the name of the token; empty if the port needs neither. */
  readonly name: string
  /** The address from which the call came; empty if it is not known. */
  readonly address: string
  /** Absent if it is not known. */
  readonly port?: Port
}

/** The ports at which pins can be changed: the REST API, the IPFS proxy and the pinning service. */
export const ports = ['rest', 'proxy', 'pinning'] as const
export type Port = (typeof ports)[number]

/** A pin as the cluster agreed on it. */
export interface Pin {
  readonly cid: Cid
  readonly type: PinType
  readonly name: string
  readonly mode: PinMode
  readonly replicationMin: number
  readonly replicationMax: number
  /** The peers that hold the pin, sorted. Empty means every peer. */
  readonly allocations: readonly PeerId[]
  /** `null` if the pin never expires. */
  readonly expireAt: number | null
  readonly metadata: Readonly<Record<string, string>>
  readonly pinUpdate: Cid | null
  readonly origins: readonly Multiaddr[]
  /** -1 is recursive, 0 is direct; shards of ipfs-cluster have 1 or 2. */
  readonly maxDepth: number
  readonly reference: Cid | null
  readonly shardSize: number
  /** Time of the request. */
  readonly timestamp: number
  /** Log index of the entry that last wrote this pin; 0 before it is agreed. */
  readonly version: number
  /** The user or token that created or last changed the pin. Set in REST responses and exports; the cluster stores it in the metadata. */
  readonly createdBy?: string
  /**
   * Only in lists that select by name, metadata or owner: the ids of the requests that match. The pin is shown with only these requests.
   * Absent if it has only a base request, unless the list is of an owner.
   */
  readonly matched?: readonly string[]
  /** Only in the answer to an unpin: the number of other requests that the caller sees, for which the pin stays. */
  readonly requestsLeft?: number
  /** Only in an import: the fields that its source does not state. A pin that exists keeps its own values of these. */
  readonly unstated?: readonly PinField[]
}

/** What an import can change of a pin. `mode` includes the depth, and `replication` is both factors. */
export type PinField = 'name' | 'mode' | 'replication' | 'expireAt' | 'metadata' | 'origins' | 'pinUpdate' | 'timestamp'

/** The statuses of ipfs-cluster (api/types.go of ipfs-cluster 1.1.6). */
export const statuses = [
  'undefined',
  'cluster_error',
  'pin_error',
  'unpin_error',
  'pinned',
  'pinning',
  'unpinning',
  'unpinned',
  'remote',
  'pin_queued',
  'unpin_queued',
  'sharded',
  'unexpectedly_unpinned'
] as const
export type Status = (typeof statuses)[number]

/** The status of one pin on one peer. It is observed, not agreed. */
export interface PeerStatus {
  readonly peerName: string
  readonly ipfsId: string | null
  readonly ipfsAddresses: readonly string[]
  readonly status: Status
  readonly timestamp: number
  /** The reason of the status; empty if there is no error. */
  readonly error: string
  readonly attemptCount: number
  readonly priorityPin: boolean
  /** What Kubo has fetched, while the status is `pinning` and shortly after it became `pinned`. */
  readonly progress: FetchProgress | null
  /** Time of the next attempt for a failed pin or unpin, if known. It may be in the past while an attempt waits or runs. */
  readonly nextAttempt?: number
  /** The peer takes no new copies now, so no call waits for this one beyond its minimum. The REST API does not send this. */
  readonly isUnavailable?: boolean
  /** Why the peer cannot get this copy now, although another one could. The REST API does not send this. */
  readonly fault?: string
}

export interface FetchProgress {
  readonly nodes: number
  /** `null` if Kubo is older than 0.40, which does not report it. */
  readonly bytes: number | null
  /** Size of the whole content in bytes; absent if it is unknown. */
  readonly size?: number | undefined
  /** Time of the last received block, in Unix milliseconds; absent if there was none, or if it is unknown. */
  readonly lastBlock?: number | undefined
  /** Number of providers of the content. Absent until they are looked up, which happens if no blocks arrive. */
  readonly providers?: number | undefined
  /** The recent rate. Absent in the first seconds, and while no blocks arrive. */
  readonly bytesPerSecond?: number | undefined
  /** The estimated time left. Absent without a rate or a size. */
  readonly leftMs?: number | undefined
}

/** The progress of fetching many pins. */
export interface Transfer {
  /** Pins that are done. */
  readonly pins: number
  /** Pins that wait or are being fetched. Absent if their number is not known. */
  readonly pinsLeft?: number | undefined
  /** Bytes done, including blocks that Kubo had before. 0 if Kubo does not report them. */
  readonly bytes: number
  /** The recent rate. Absent while nothing arrives. */
  readonly bytesPerSecond?: number | undefined
  /** The estimated time left. Absent while nothing arrives, and if the rest is unknown. */
  readonly leftMs?: number | undefined
}

export interface PinStatus {
  readonly cid: Cid
  readonly name: string
  readonly allocations: readonly PeerId[]
  readonly origins: readonly Multiaddr[]
  readonly created: number
  readonly metadata: Readonly<Record<string, string>>
  /** One entry for each peer that was asked, sorted by peer id. */
  readonly peers: ReadonlyMap<PeerId, PeerStatus>
  /** The CID is not pinned, but the Kubos keep their copies until this time (`flotilla.unpin_delay`). Only in the status of one CID. */
  readonly heldUntil?: number | undefined
  /** The CID is not pinned, but the Kubos of these peers have a manual pin of it. Only with the option `manual`. */
  readonly manualPinPeers?: readonly PeerId[] | undefined
}

/** Progress of a pin over all its peers. */
export interface PinProgress {
  readonly nodes: number
  readonly bytes: number | null
  /** Peers that have a complete copy now. */
  readonly pinned: number
  /** Copies that are waited for. With {@link hasMajority}, a wait can be `done` with fewer. */
  readonly wanted: number
  readonly done: boolean
  /** A majority has a pin that is on every peer, which is enough. The others are awaited only for a few seconds. */
  readonly hasMajority?: boolean | undefined
  /** The progress of each holder. */
  readonly copies?: readonly CopyProgress[] | undefined
}

export interface CopyProgress {
  readonly peer: PeerId
  readonly peerName: string
  readonly status: Status
  /** The reason of the status; empty if there is no error. */
  readonly error: string
  readonly progress: FetchProgress | null
}

export type { ProblemCode }

/** `act`: an operator has to act. `mending`: the cluster repairs it by itself. `later`: an operator should act, but it can wait. */
export const urgencies = ['act', 'mending', 'later'] as const
export type Urgency = (typeof urgencies)[number]

export interface Help {
  /** One sentence. */
  readonly text: string
  /** A command that applies the remedy, or shows more. */
  readonly command?: string
}

export interface Problem {
  /** The same on all peers, and the same if the problem recurs. */
  readonly id: string
  readonly code: ProblemCode
  readonly urgency: Urgency
  /** When it began, in Unix milliseconds: the same whichever peer is asked. */
  readonly since: number
  /** The peers that have the problem. Empty if it concerns the whole cluster. */
  readonly peers: readonly PeerId[]
  /** Numbers by name, such as `pins`, `free_bytes` or `silent_seconds`. */
  readonly figures: Readonly<Record<string, number>>
  /** What is wrong, in one sentence. */
  readonly text: string
  /** Remedies, or what the cluster does by itself. */
  readonly help: readonly Help[]
  /** For `mass-removal`, if the requests are in the trash: their filter, with the figures `since_ms` and `until_ms`. */
  readonly removedBy?: string
}

/** Identifies the problem that begins or ends with an event. `id` and `since` are the same in both events. */
export type ProblemMark = Pick<Problem, 'id' | 'code' | 'since'>

export const eventKinds = ['decision', 'alert_begins', 'alert_ends'] as const
export type EventKind = (typeof eventKinds)[number]

/** How many pins are under-replicated. Only copies in reachable Kubos count. */
export interface Shortage {
  /** Milliseconds since these pins were counted. */
  readonly ageMs: number
  /** All pins. */
  readonly pins: number
  /** Pins with fewer copies than asked for. */
  readonly short: number
  /** Of these: pins that have or may have a copy, but no reachable one. */
  readonly unreachable: number
  /** Of these: new pins that no peer has fetched yet. */
  readonly arriving: number
  /** Of the unreachable pins: those that once were complete, and that all their holders now lack. Absent if none is known. */
  readonly lost?: number | undefined
  /** Of the arriving pins: those whose content the holders could not find. Absent if none is known. */
  readonly neverArrived?: number | undefined
  /** Only for a token with a prefix: those of the short pins that have a copy in the status `pin_error`. */
  readonly failed?: number
}

/** The counts of {@link Shortage} whose pins can be listed. */
export const shortageKinds = ['short', 'unreachable', 'arriving'] as const
export type ShortageKind = (typeof shortageKinds)[number]

/** Those, and the pins of the problems `pins-cannot-move` (`stuck`) and `too-few-peers-for-pins` (`unplaced`). */
export const shortageFilters = [...shortageKinds, 'stuck', 'unplaced'] as const
export type ShortageFilter = (typeof shortageFilters)[number]

/** The activity of the whole cluster in one ten-minute bucket. */
export interface ActivitySlot {
  /** Start of the bucket, in Unix milliseconds. */
  readonly start: number
  /** Pins that were added. Pins that existed before do not count. */
  readonly pins: number
  /** Copies that have become complete. */
  readonly copies: number
}

/** A decision or an observation of a peer, with its reason. */
export interface ClusterEvent {
  /** The id is the same whichever peer is asked. */
  readonly id?: string
  readonly peer: PeerId
  readonly peerName: string
  readonly timestamp: number
  readonly kind: EventKind
  readonly text: string
  /** Who caused it. Absent if it was the cluster itself, or if it is not known. */
  readonly author?: Author
  /** The problem that begins or ends. */
  readonly problem?: ProblemMark
}

/** The size of the Kubo repository of one peer. */
export interface RepositorySize {
  readonly peer: PeerId
  readonly repoBytes: bigint
  /** `Datastore.StorageMax`; 2^64 - 1 is no limit. */
  readonly maxBytes: bigint
  /** 0 if the objects were not counted. */
  readonly objects: bigint
  /** The reason why the sizes are missing; empty if they are known. */
  readonly error: string
}

/** One block that the Kubo of a peer has removed; if `cid` is `null`, an error. */
export interface Collected {
  readonly peer: PeerId
  readonly cid: Cid | null
  readonly error: string
}

export interface KuboIdentity {
  /** `null` while Kubo does not answer; `error` says why. */
  readonly id: string | null
  readonly addresses: readonly string[]
  readonly error: string
}

/** A peer as it describes itself. If `error` is set, the peer was not reached. */
export interface PeerInfo {
  readonly id: PeerId
  readonly name: string
  readonly addresses: readonly Multiaddr[]
  readonly clusterPeers: readonly PeerId[]
  readonly clusterPeersAddresses: readonly Multiaddr[]
  readonly version: string
  readonly rpcProtocolVersion: string
  readonly error: string
  readonly ipfs: KuboIdentity
  /** Absent if the peer was not reached. */
  readonly links?: PeerLinks
  /** Absent like `links`, and until the ports are open. */
  readonly services?: PeerServices
}

/** The ports of a peer for clients. `proxy` is the IPFS proxy, which speaks Kubo's RPC. */
export const serviceNames = ['rest', 'proxy', 'pinning', 'gateway', 'metrics'] as const
export type ServiceName = (typeof serviceNames)[number]

/**
 * Addresses on which a peer listens, with `/https` at the end if it speaks HTTPS. A closed port is missing. `public` is the `public_url` of
 * its gateway.
 */
export type PeerServices = Readonly<Partial<Record<ServiceName | 'public', readonly Multiaddr[]>>>

/** Current connections of a peer. */
export interface PeerLinks {
  /** Other members that the peer reaches. */
  readonly peers: readonly PeerId[]
  /** Kubos of other members to which the Kubo of this peer is connected, by id. */
  readonly kubos: readonly string[]
}

export const invitationStates = ['open', 'used', 'expired'] as const

/** An invitation to become a member, for one peer. Times are Unix milliseconds. */
export interface ListedInvitation {
  /** The id is not secret, and cannot be used to join. */
  readonly id: string
  readonly state: (typeof invitationStates)[number]
  readonly createdAt: number
  readonly expireAt: number
  /** The member that made the invitation. */
  readonly madeBy: PeerId
  /** The only peer that may use the invitation; `null`: any peer, once. */
  readonly peer: PeerId | null
  readonly usedBy: PeerId | null
}

/** A new invitation with its token, which only its creator receives. A new peer also needs the secret of the cluster. */
export interface MadeInvitation extends ListedInvitation {
  readonly token: Secret<Uint8Array>
  /** Everything that a new peer needs, in one line. Present only with `withLine`. */
  readonly line?: Secret<string>
}

/** The role in Raft. `learner`: a member without a vote yet. `unreachable`: a member that does not answer this peer. */
export type Role = 'leader' | 'follower' | 'candidate' | 'learner' | 'unreachable'

export interface PeerHealth {
  readonly id: PeerId
  readonly name: string
  readonly role: Role
  readonly isVoter: boolean
  readonly duty?: MachineDuty
  /** Location for placement, such as `region` and `zone`. Absent if the peer does not report it. */
  readonly tags?: Readonly<Record<string, string>>
  /** Committed entries that the peer has not applied yet; `null` if it does not answer. */
  readonly lagEntries: number | null
  /** Index of the last applied entry, as the peer last reported it. Peers with the same index have the same `stateHash`. */
  readonly appliedIndex: number | null
  /** Empty if it is not known. */
  readonly stateHash: string
  readonly freeBytes: number | null
  /** The size of its Kubo's repository, with garbage. Absent if that is unknown, and for a token with a prefix. */
  readonly usedBytes?: number
  /** What its Kubo may store: `Datastore.StorageMax`, or less if its disk ends sooner. Absent if `usedBytes` is. */
  readonly totalBytes?: number
  /** Set if small files use up the `blocks` or the `inodes` of its disk first. `usedBytes` is then their used share of `totalBytes`. */
  readonly scarceResource?: string
  readonly queued: number
  readonly pinning: number
  readonly failed: number
  readonly pinned: number
  /** Set for a token with a prefix. The four counts above cover all owners, so they are 0 and mean nothing. */
  readonly hasHiddenCounts?: boolean
  /** Empty while its Kubo answers. */
  readonly kuboError: string
  /** Set if its Kubo passes the heartbeat in spite of `kuboError`, so that its copies count. */
  readonly isKuboUp?: boolean
  /**
   * Scrub age: within this time, the blocks of all the peer's pins were verified or fetched. `null` until all were, or if it is unknown.
   */
  readonly inspectionAgeMs: number | null
  /** Time since the peer's records, which status lists show, were reconciled with its Kubo; `null` if it is unknown. */
  readonly recordsAgeMs: number | null
  /** Milliseconds since the last message from the peer; 0 for the answering peer. */
  readonly silentMs: number
  /** Its part of {@link HeldSpace.bytes}. Absent if its Kubo keeps no content of removed pins, or if it does not answer. */
  readonly heldBytes?: number
  /** Absent unless something needs its block index, and it answers. */
  readonly blockIndex?: IndexProgress
  /** Since its queue was last empty. Absent unless it has been fetching for some seconds. */
  readonly fetching?: Transfer
  /** It has replaced its former self or lost its Kubo's content, and is not ready until it has its copies. Absent otherwise. */
  readonly isRefilling?: boolean
  /** What its running scrub has read. Absent between two scrubs. */
  readonly scrubbing?: Transfer
  /** Time since its last scrub ended. Absent if none has, or if that is unknown. */
  readonly scrubEndAgeMs?: number
}

/** How far a peer has indexed the blocks of its copies. */
export interface IndexProgress {
  /** Only the copies of the last seconds may be missing, and those that Kubo cannot read. */
  readonly isCurrent: boolean
  /** Copies whose blocks are all in the index. */
  readonly indexed: number
  /** Copies that have not been read yet. An estimate. */
  readonly waiting: number
  readonly blocks: number
}

/** Content of removed pins that the Kubos keep for `flotilla.unpin_delay`. */
export interface HeldSpace {
  /** Removals whose content is held. A CID that was removed twice counts twice. */
  readonly pins: number
  /** Copies that the Kubos keep for that reason alone. */
  readonly copies: number
  /** The sum of the sizes of these copies. Blocks that they share with other pins are included, so less may become free. */
  readonly bytes: number
  /** `false`: there are at least that many copies and bytes. A peer does not answer or is still counting, or some sizes are unknown. */
  readonly isComplete: boolean
}

/** A reason for which members do not collect garbage by themselves (`flotilla.auto_gc`). */
export interface GcPause {
  /** A clause that follows "because". */
  readonly reason: string
  readonly peers: readonly PeerId[]
  /** When it ends on the last of them, in Unix milliseconds. `null` if it lasts as long as its cause. */
  readonly until: number | null
}

/** The state of the whole cluster, for administrators. */
export interface Overview {
  readonly clusterId: string
  readonly answeredBy: PeerId
  readonly leader: PeerId | null
  readonly term: number
  readonly voters: number
  readonly votersReached: number
  /** How many more voters may fail at once, and pins can still be changed. Absent with etcd, and without a majority. */
  readonly spareVoters?: number
  readonly peers: readonly PeerHealth[]
  /** Number of agreed pins. */
  readonly pins: number
  /** Number of copies by status, over all peers that answer. */
  readonly copies: Readonly<Partial<Record<Status, number>>>
  /** Problems with their reasons as sentences, the worst first. Empty if the cluster is healthy. */
  readonly problems: readonly string[]
  /** The same problems as data, in the same order. */
  readonly problemDetails?: readonly Problem[]
  /** Information that is not a problem, as sentences. Absent if there is none. */
  readonly notes?: readonly string[]
  /** Pins that the leader gives to new holders: a repair, a drain or a balance. Absent if there are none, and for a token with a prefix. */
  readonly moves?: Transfer
  /** Absent while copies are being counted, if no pin has arrived, and for a token with a prefix. */
  readonly tolerance?: FaultTolerance
  /** Absent if the space of no member is known, and for a token with a prefix. */
  readonly capacity?: Capacity
  /** Absent if nothing is held, and for a token with a prefix. */
  readonly held?: HeldSpace
  /** Absent if there are none, and for a token with a prefix. */
  readonly gcPauses?: readonly GcPause[]
  /** Absent for a token with a prefix. */
  readonly backup?: BackupStatus
  /** Only while a balance is running. Absent for a token with a prefix. */
  readonly balance?: BalanceStatus
}

/** What can fail without losing a pin, by the copies that the last count has found. Pins that have not arrived are left out. */
export interface FaultTolerance {
  /** Any this many machines, besides those that are down already. */
  readonly machines: number
  /** The same for each tag of `allocate_by` that tells members apart, the widest first. */
  readonly domains: readonly { readonly tag: string; readonly failures: number }[]
  /** The number of pins with copies in the fewest domains, and among those on the fewest machines. */
  readonly weakest: number
}

/** Estimates of the room in the cluster, for pins with the default replication factors. Garbage counts as used. */
export interface Capacity {
  /** The copies that a new pin gets, as long as no member is full. */
  readonly copies: number
  /** The new content that fits with that many copies. */
  readonly fitBytes: number
  /** The part of it that fits before a full member keeps copies from being spread over regions and zones. */
  readonly spreadBytes: number
  /** The fewest copies with which a new pin is accepted, and the new content that fits until not even those can be made. */
  readonly minCopies: number
  readonly minCopiesFitBytes: number
  /** The members whose room is left out, because it is unknown or they take no new pins. */
  readonly uncounted: readonly PeerId[]
  /**
   * The room that the others lack to replace the copies of one machine, in the worst case. 0 if they can replace any. Absent if that is
   * unknown, as during an outage or a drain, and if every pin is on all machines.
   */
  readonly missingBytes?: number
  /** That machine. Absent unless room is missing. */
  readonly hardestToReplace?: PeerId
}

/** What would happen if some members and their Kubos were stopped now. */
export interface StopPlan {
  /** Changes would go on, and no pin would become unreadable. */
  readonly isSafe: boolean
  readonly takesChanges: boolean
  /** Both are 0 with etcd. */
  readonly voters: number
  /** The most voters that would store changes and still reach each other. */
  readonly votersLeft: number
  /** Pins that could no longer be read. Those that have no copy anyway are left out. */
  readonly unreadable: number
  /** `false` if there may be more. */
  readonly isCountExact: boolean
  /** The first few of them. */
  readonly named: readonly Cid[]
}

/** How a run of `flotilla backup create` has ended. */
export interface BackupReport {
  readonly durationMs: number
  /** `limited`: to a prefix, or by the rights of its token. Such a backup does not count as one of the cluster. */
  readonly scope: 'whole' | 'limited'
  readonly isComplete: boolean
  readonly pins: number
  /** Pins whose content was not saved. */
  readonly missingPins: number
  /** `folder`, or `s3://` and the bucket. */
  readonly target: string
  /** Eight hexadecimal digits that tell targets apart. With it, the cluster follows this target by itself. */
  readonly targetId?: string | undefined
  /** The report is of this command, and its `scope` is `limited`. It counts only for a target that the cluster knows. */
  readonly command?: 'check' | 'prune' | undefined
  readonly failure?: BackupFailure | undefined
  /** The snapshots in the target that are damaged or unreadable. Absent if the run has not found out. */
  readonly damagedSnapshots?: number | undefined
  /** The snapshots that a prune has kept only because many pins went after them. */
  readonly heldSnapshots?: number | undefined
}

/** Why a command has failed on a target. `unrecorded`: a check could not write down the damage that it found. */
export const backupFailures = ['full', 'denied', 'unreadable', 'empty', 'passphrase', 'unrecorded', 'failed'] as const
export type BackupFailure = (typeof backupFailures)[number]

/** The backups to one target. */
export interface BackupTargetStatus extends Pick<BackupStatus, 'completeAt' | 'dueAt'>, Pick<BackupReport, 'target'> {
  readonly id: string
  /** When it last got a snapshot, complete or not. */
  readonly savedAt: number | null
}

/** The backups of the whole cluster. Times are Unix milliseconds of cluster time. */
export interface BackupStatus {
  /** When the last complete backup began: later changes may be missing in it. `null` if there was none. */
  readonly completeAt: number | null
  /** The time since then. */
  readonly ageMs: number | null
  /** The last run, complete or not. `null` if there was none. */
  readonly last: (Pick<BackupReport, 'durationMs' | 'isComplete' | 'pins' | 'missingPins' | 'target'> & { readonly endedAt: number }) | null
  /** From then on, backups count as stopped. `null` if none is expected. */
  readonly dueAt: number | null
  /** Absent if the cluster knows none. */
  readonly targets?: readonly BackupTargetStatus[] | undefined
}

/** Which secrets of the network a member knows. */
export interface PeerSecret {
  readonly id: PeerId
  readonly name: string
  /**
   * `new`: only the new secret, as it should be. `new_and_old`, `old_and_new`: both, and the first one is used for outgoing connections.
   * `old`: the peer does not know the secret that the others use. `none`: the network has no secret. `unknown`: the peer does not report
   * it.
   */
  readonly knows: (typeof secretsKnown)[number]
  /** Why this peer blocks a rotation of the secret: the end of a sentence that begins with its name. Empty if it does not. */
  readonly hindrance: string
}

export const secretsKnown = ['new', 'new_and_old', 'old_and_new', 'old', 'none', 'unknown'] as const

export interface SecretStatus {
  /** Whether an old secret is still valid on a peer. */
  readonly isReplacing: boolean
  readonly peers: readonly PeerSecret[]
}

/**
 * The scheduling state of a member. `cordoned`: keeps its pins and gets no new ones; `drained`: its pins move to other peers;
 * `maintenance`: cordoned for a limited time, during which its absence is not reported as a problem.
 */
export const machineDuties = ['full', 'cordoned', 'drained', 'maintenance'] as const
export type MachineDuty = (typeof machineDuties)[number]

/** Why a pin is on the peers that it is on. */
export interface PinPlacement {
  readonly cid: Cid
  /** If false, the placement is what a new pin would get. */
  readonly isPinned: boolean
  readonly replicationMin: number
  readonly replicationMax: number
  /** The reason why the CID cannot be pinned now; empty if it can be, or is pinned. */
  readonly problem: string
  /** Every member, and holders that are not members. */
  readonly peers: readonly PeerPlacement[]
}

/** Whether nodes outside the cluster can fetch a pin from one holder. `null` means unknown. */
export interface HolderReach {
  /** The Kubo of another member finds it as a provider of the root. */
  readonly isAnnounced: boolean | null
  readonly isDialable: boolean | null
  /** Empty if both are true. */
  readonly advice: string
}

export interface PeerPlacement {
  /** Only for a holder, and if the option `network` was set. */
  readonly reach?: HolderReach | undefined
  readonly peer: PeerId
  readonly peerName: string
  readonly isChosen: boolean
  readonly reason: string
  /** `null` if the Kubo of the peer does not report it. */
  readonly freeBytes: number | null
  /** The failure domains of this peer: its values of the tags over which copies are spread. */
  readonly places: Readonly<Record<string, string>>
}

/** How many pins a peer is about to receive and to give away. */
export interface PlannedPeer {
  readonly peer: PeerId
  readonly peerName: string
  /** Numbers of pins. */
  readonly gains: number
  readonly losses: number
  /** Only for a drained peer, and only if the version of the answering peer counts them. */
  readonly staying?: StayingPins
  /** Absent if the size of some pins that move is unknown. */
  readonly bytes?: PlannedBytes
}

/** The estimated sizes of the copies that a peer is about to receive and to give away. */
export interface PlannedBytes {
  readonly gains: number
  readonly losses: number
  /** What moves may still bring to it. They stop before it is full. */
  readonly room: number
  /** The part of `gains` that fits neither there nor on another peer. */
  readonly excess: number
}

/** A disk in a balance. Its bytes in use leave out `garbageBytes`. */
export interface BalancedPeer {
  readonly peer: PeerId
  readonly peerName: string
  /** `Datastore.StorageMax`, or less if its disk is smaller. */
  readonly capacityBytes: number
  readonly beforeBytes: number
  /** While a balance runs: so far. */
  readonly afterBytes: number
  /** Moved copies that its Kubo keeps until a garbage collection. */
  readonly garbageBytes: number
  /** Numbers of copies. */
  readonly gains: number
  readonly losses: number
}

/** The last four are ends. `uneven`: no further pin may move or fits. `stopped`: by an operator. `interrupted`: by a fault or a drain. */
export const balanceStates = ['running', 'stopping', 'even', 'uneven', 'stopped', 'interrupted'] as const
export type BalanceState = (typeof balanceStates)[number]

export interface BalanceStatus {
  readonly state: BalanceState
  /** The state for people, with what the balance waits for or why it has ended. */
  readonly text: string
  /** Unix milliseconds. */
  readonly startedAt: number
  readonly endedAt: number | null
  /** What has moved so far. */
  readonly copies: number
  readonly bytes: number
  /** The surplus at the start. */
  readonly bytesMax: number
  /** Moves that were taken back, because the new copy could not be fetched. */
  readonly failed: number
  readonly peers: readonly BalancedPeer[]
  /** Set if `flotilla.auto_balance` has started it. */
  readonly isAutomatic?: boolean
}

/** The pins that a drained peer keeps. */
export interface StayingPins {
  /** Pins that no other peer can take. */
  readonly stuck: number
  /** The first few of them. */
  readonly named: readonly Cid[]
  /** Pins that are on every peer. */
  readonly everywhere: number
}

/** Selects and orders pins. A pin must match all given fields; name, owner and time must fit the same request. */
export interface PinFilter {
  /** The name of a token with a prefix: selects the requests under that prefix. Without a time or an order, they come by name. */
  readonly owner?: string | undefined
  readonly types?: readonly PinType[] | undefined
  /** The exact name. */
  readonly name?: string | undefined
  /** Selects names that begin with it, in the order of names. */
  readonly namePrefix?: string | undefined
  /** Limits for the time of the request, in Unix milliseconds, both inclusive. */
  readonly after?: number | undefined
  readonly before?: number | undefined
  /** Order by the time of the request. Default: by time if a name or a time is given, else by CID. */
  readonly order?: 'oldest' | 'newest' | undefined
  readonly limit?: number | undefined
}

/** `name`: pins without a name come last, in both directions. */
export const pinOrders = ['newest', 'oldest', 'name', 'name-descending'] as const
export type PinOrder = (typeof pinOrders)[number]

/** Selects and orders pins. A pin must match all given fields; name, metadata, owner and time must fit the same request. */
export interface PinQuery {
  /** The name of a token with a prefix: selects the requests under that prefix. */
  readonly owner?: string | undefined
  /** A substring of the name, case-insensitive. */
  readonly search?: string | undefined
  /** Entries that the metadata must have. */
  readonly metadata?: Readonly<Record<string, string>> | undefined
  /** A peer that should hold the pin. */
  readonly peer?: PeerId | undefined
  /** Pins with a copy in one of these states: on `peer` if that is given, else on any holder. */
  readonly status?: readonly Status[] | undefined
  /** The pins that {@link Shortage} or a problem counts under this name. For an operator they come in the order of their CIDs, so `order` must be absent. */
  readonly shortage?: ShortageFilter | undefined
  /** The pins that {@link FaultTolerance} counts as the weakest, in the same order. Not beside `shortage`, nor for a token with a prefix. */
  readonly isWeakest?: boolean | undefined
  /** A prefix of the CID, optionally followed by `...` or `…` and a suffix. The order is as for `shortage`. */
  readonly cid?: string | undefined
  /** Limits for the time of the request, in Unix milliseconds, both inclusive. */
  readonly after?: number | undefined
  readonly before?: number | undefined
  /** Default: `newest`. */
  readonly order?: PinOrder | undefined
  /** Pins on a page, at most {@link pageLimitMax}. Default: 50. */
  readonly limit?: number | undefined
  /** {@link PinsPage.next} of the previous page of the same query. */
  readonly cursor?: string | undefined
}

export const pageLimitMax = 200

export interface PinsPage {
  readonly pins: readonly ShownPin[]
  /** Number of all pins that match, on all pages. */
  readonly total: number
  /** If false, there are at least {@link total}. */
  readonly isTotalExact: boolean
  /**
   * The cursor of the next page; `null` after the last one. A page may have fewer pins than the limit, or none, and still not be the last
   * one, because each call has a time budget.
   */
  readonly next: string | null
}

export interface ShownPin extends Pin {
  /** Bytes that a holder has measured, or until then those that the root of the content states. `null` if no holder knows. */
  readonly size: number | null
  /** The status of each copy. For a peer that does not answer it is `cluster_error`, which means unknown. */
  readonly copies: ReadonlyMap<PeerId, PeerStatus>
  /** The first three owners of the pin, whatever the query selects. Empty text stands for callers without a name. Only for operators. */
  readonly owners?: readonly string[]
  /** The number of all its owners. */
  readonly ownerCount?: number
}

/** One pin or unpin of a batch, see `changePins`. */
export interface WishedChange {
  /** `null` if the input could not be parsed. */
  readonly cid: Cid | null
  /** `null` removes the pin. */
  readonly options: PinOptions | null
  /** The id of the one request that is changed or removed. */
  readonly request?: string
  /** Why the input could not be parsed. */
  readonly error?: string
}

export interface ChangeOutcome {
  readonly cid: Cid | null
  readonly change: 'pin' | 'unpin'
  readonly isDone: boolean
  /** An earlier call with the same key has made the change. */
  readonly isRepeated: boolean
  /** The code of the fault; `null` if the change was made. */
  readonly fault: string | null
  readonly error: string
}

/** Options of an import. */
export interface ImportOptions {
  /** What to do with an existing pin that differs. `replace` keeps the later expiry; `replace-all` also shortens it. Default: `replace`. */
  readonly existing?: 'replace' | 'replace-all' | 'keep'
  /** Replication factors that override those of all pins; give both or none. */
  readonly replicationMin?: number
  readonly replicationMax?: number
  /** With `keep`: existing pins get these factors all the same. */
  readonly setsFactors?: boolean
  /** A new pin gets holders up to its maximum, beside those that it names. Otherwise these are enough if they reach its minimum. */
  readonly isFilling?: boolean
  /** A dry run: only reports what would change. */
  readonly isTrial?: boolean
}

/** Progress of an import. */
export interface ImportProgress {
  /** Pins that are agreed so far: the sum of the next three fields. */
  readonly pins: number
  readonly added: number
  readonly replaced: number
  /** Those among `replaced` that only got more requests, such as that of another owner; missing if there are none. */
  readonly extended?: number
  /** Existing pins that are equal or were kept. */
  readonly unchanged: number
  /** Existing pins that keep a later expiry than that of a line with only some fields; missing if there are none. */
  readonly keptExpiry?: number
  /** Expired pins that were left out; missing if there are none. */
  readonly expired?: number
  /** The first three of them. */
  readonly expiredFirst?: readonly Cid[]
  /** Fields of the input that this version does not know and has left out; missing if there are none. */
  readonly unknownFields?: readonly string[]
  readonly done: boolean
}

/** The agreed pins as of one index of the log. */
export interface StateExport {
  /** Index of the last entry that is part of the export. All earlier entries are part of it, later ones are not. */
  readonly index: number
  /** In the order of CID bytes. Reading to the end, or leaving the loop, releases the snapshot. */
  readonly pins: AsyncIterable<Pin>
}

/** One owner's wish to keep a CID pinned. */
export interface OwnedRequest {
  readonly cid: Cid
  /** Unique among the requests of the CID. */
  readonly id: string
  /** The token under whose prefix the name is. Without one: the user that made the request, or empty. */
  readonly owner: string
  readonly name: string
  readonly metadata: Readonly<Record<string, string>>
  readonly origins: readonly Multiaddr[]
  readonly replicationMin: number
  readonly replicationMax: number
  /** `null` if it never expires. */
  readonly expireAt: number | null
  readonly createdAt: number
  /** The user or the token that made it; empty if the port needed neither. */
  readonly createdBy: string
}
