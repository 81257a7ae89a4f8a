/**
 * The members as this peer sees them: from its own log and, if that is behind, from later lists that other peers proved to it. They decide
 * which peers it accepts messages from, whether it is a member itself, and how many voters it reaches.
 */

import { ClusterError } from '../../../src/errors.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Rpc } from '../../net/rpc.ts'
import { hasMember, sorted } from '../../raft/membership.ts'
import type { Configuration, IndexedConfiguration, NodeId } from '../../raft/types.ts'
import type { Rows, WriteOp } from '../../state/store/store.ts'
import { encodeConfiguration } from '../codec.ts'
import { fromConfiguration, type RaftMember } from './member-codec.ts'
import { Reach } from './reach.ts'
import { type SignatureRequest, type SignedList, SignedMemberLists } from './signed-member-lists.ts'

/** The member configurations in the Raft log. */
export interface KnownLog {
  /** The latest configuration that is known to be committed, then the later ones. Never empty. */
  readonly configurations: readonly IndexedConfiguration[]
  readonly commit: number
  readonly leader: NodeId | null
}

export interface MembersViewParts {
  readonly rpc: Pick<Rpc, 'self' | 'signatures' | 'isConnected' | 'setMembers'>
  readonly log: () => KnownLog
  /** Stores rows in the background. */
  readonly writeLater: (writes: readonly WriteOp[]) => void
  /** Once this is true, the view no longer changes. */
  readonly isStopped: () => boolean
  /** Called when the members change. */
  readonly onChange: () => void
  /** Called when other peers prove that this peer was removed, or added again. */
  readonly onRemovalChange: () => void
}

export class MembersView {
  readonly reach: Reach
  readonly #parts: MembersViewParts
  readonly #removal: Removal
  readonly #signedLists: SignedMemberLists
  /** The latest and the committed configuration at the last call of `syncWithLog`. */
  #lastLatest: Configuration | undefined
  #lastCommitted: Configuration | undefined
  #members: readonly RaftMember[] = []
  /** The members when this folder was created. A newcomer trusts the peer that admitted it, until its own log shows it as a member. */
  #membersAtJoin: Configuration | undefined
  /** The latest list that was proven, while the log is behind it. */
  #proven: IndexedConfiguration | undefined

  constructor(parts: MembersViewParts) {
    this.#parts = parts
    this.#signedLists = new SignedMemberLists(parts.rpc)
    this.reach = new Reach(
      parts.rpc,
      () => this.#members,
      () => this.#newerMembers()
    )
    this.#removal = new Removal(parts.rpc.self)
  }

  /** By the latest configuration in the log, committed or not. */
  get all(): readonly RaftMember[] {
    return this.#members
  }

  get hasOneVoter(): boolean {
    return this.#members.filter(({ isVoter }) => isVoter).length === 1
  }

  /** Index of the entry that removed this peer; `null` for a member, and for a peer that is not a member yet. */
  get removedAt(): number | null {
    return this.#removal.at
  }

  /** The latest configuration that is known to be committed. */
  get committed(): IndexedConfiguration {
    return this.#parts.log().configurations[0] as IndexedConfiguration // there is always one
  }

  /** @throws Error for a damaged row */
  load(store: Rows, clusterId: string): Promise<void> {
    return this.#signedLists.load(store, clusterId)
  }

  /**
   * @param options.present the members when the folder was made
   * @param options.wasMember this peer has been a member, even if its log does not show it any more
   */
  begin({ present, wasMember }: { readonly present: Configuration; readonly wasMember: boolean }): void {
    if (wasMember) this.#removal.wasMember()
    else this.#membersAtJoin = present
  }

  /** Applies what changed in the log. Cheap if nothing did. */
  syncWithLog(): void {
    const log = this.#parts.log()
    const { configurations } = log
    const latest = configurations.at(-1)
    const committed = configurations[0]?.configuration
    const isPassed = this.#proven !== undefined && this.#hasReached(this.#proven)
    if (latest === undefined || (latest.configuration === this.#lastLatest && committed === this.#lastCommitted && !isPassed)) return
    this.#lastLatest = latest.configuration
    this.#lastCommitted = committed
    this.#members = fromConfiguration(latest.configuration)
    if (isPassed) this.#proven = undefined
    if (committed !== undefined && hasMember(committed, this.#parts.rpc.self)) this.#membersAtJoin = undefined
    this.#updateNetworkMembers()
    this.#removal.syncWithLog(log, { hasReachedProven: isPassed })
    // A newcomer may hear of its removal before its own log says that it was a member.
    if (this.#proven && this.#removal.proven(this.#proven)) this.#parts.onRemovalChange()
    this.#parts.onChange()
  }

  /** Signs configurations that are on disk in this peer's log. */
  sign(lists: readonly IndexedConfiguration[]): void {
    this.#parts.writeLater(this.#signedLists.sign(lists))
  }

  // ---- what other peers say ----

  /** `peer` says that `indexed` is the latest committed configuration. */
  introduced(peer: PeerId, indexed: IndexedConfiguration): void {
    if (this.#parts.isStopped() || !this.#lists().some(({ configuration }) => hasMember(configuration, peer))) return
    this.#signedLists.noteCommitted(peer, indexed)
    this.#prove()
  }

  /**
   * Whether `peer`, which says that `indexed` is the latest committed configuration, may have signatures that this peer needs. Without a leader any
   * member may: it may have signed a later list than the one that it knows to be committed.
   */
  needsSignaturesOf(peer: PeerId, indexed: IndexedConfiguration): boolean {
    // A voter can be removed before it learns that a list is committed. Without its signature, the chain of lists may have a gap.
    if (this.#signedLists.awaits(peer)) return true
    if (this.#isMember(peer)) return this.#parts.log().leader === null || this.#signedLists.lacks(peer, indexed)
    return indexed.index > this.#provenIndex()
  }

  /** What to request from `peer`: from a present or former member all that it has, to pass it on; from any other peer only proof of later lists. */
  signatureRequestFor(peer: PeerId): SignatureRequest {
    const isKnown = this.#isMember(peer) || this.#signedLists.awaits(peer)
    return isKnown ? this.#signedLists.request : { beyond: this.#provenIndex(), known: new Map() }
  }

  /** The signed member lists that answer another peer's request. */
  answer(request: SignatureRequest): readonly SignedList[] {
    return this.#signedLists.answer(request)
  }

  /** Adds the response of `peer`. @returns whether anything in it was new @throws ClusterError `invalid` for a wrong signature */
  addSignedLists(peer: PeerId, lists: readonly SignedList[]): boolean {
    if (this.#parts.isStopped()) return false
    const before = this.#provenIndex()
    const { writes, isNew } = this.#signedLists.add(this.#storableOf(peer, lists))
    this.#parts.writeLater(writes)
    this.#prove(lists)
    return isNew || this.#provenIndex() > before
  }

  /** Only a member may add lists, or any peer could displace the true ones. A former voter may add signatures to those that are stored. */
  #storableOf(peer: PeerId, lists: readonly SignedList[]): readonly SignedList[] {
    if (this.#isMember(peer)) return lists
    return this.#signedLists.awaits(peer) ? lists.filter(list => this.#signedLists.has(list)) : []
  }

  /** Members of every list that this peer trusts, without this peer. */
  get trusted(): readonly RaftMember[] {
    const members = this.#lists().flatMap(({ configuration }) => fromConfiguration(configuration))
    return [...new Map(members.filter(({ id }) => id !== this.#parts.rpc.self).map(member => [member.id, member])).values()]
  }

  /** The newest list that a connected peer calls committed, if the log has not reached it. */
  #newerMembers(): readonly RaftMember[] | undefined {
    if (this.#members.length === 0) return undefined
    const connected = this.trusted.filter(({ id }) => this.#parts.rpc.isConnected(id))
    const [newest] = connected.flatMap(({ id }) => this.#signedLists.committedBy(id) ?? []).toSorted((a, b) => b.index - a.index)
    return newest === undefined || this.#hasReached(newest) ? undefined : fromConfiguration(newest.configuration)
  }

  /** Looks for a proven list that the log has not reached, also among `more`. */
  #prove(more: readonly SignedList[] = []): void {
    const proven = this.#signedLists.proven(this.#lists(), { beyond: this.#provenIndex(), more })
    if (proven === undefined || this.#hasReached(proven)) return
    this.#proven = proven
    this.#updateNetworkMembers()
    if (this.#removal.proven(proven)) this.#parts.onRemovalChange()
  }

  /** Up to this index the peer knows the members: a list that its log does not have up to the commit index was never committed. */
  #provenIndex(): number {
    return Math.max(this.#parts.log().commit, this.committed.index, this.#proven?.index ?? 0)
  }

  /**
   * Whether the log has this list, or is committed beyond it. An uncommitted list with a higher index is not enough: an isolated leader may
   * have appended it, and nothing replaces that entry in a peer that was removed, or that does not know the new leader.
   */
  #hasReached({ index, configuration }: IndexedConfiguration): boolean {
    const { configurations, commit } = this.#parts.log()
    if (Math.max(commit, this.committed.index) >= index) return true
    const own = configurations.find(list => list.index === index)?.configuration
    return own !== undefined && Buffer.compare(encodeConfiguration(sorted(own)), encodeConfiguration(sorted(configuration))) === 0
  }

  /** Whether `peer` is a member by this peer's own log. */
  #isMember(peer: PeerId): boolean {
    return this.#parts.log().configurations.some(({ configuration }) => hasMember(configuration, peer))
  }

  /** Accepts the members of every trusted list. By its own log alone, a peer that is behind might ignore the leader that could help it. */
  #updateNetworkMembers(): void {
    this.#parts.rpc.setMembers(this.trusted)
  }

  /** The lists that this peer trusts, the most recent last. */
  #lists(): readonly IndexedConfiguration[] {
    const { configurations } = this.#parts.log()
    const first = configurations[0]?.index ?? 0
    const present = this.#membersAtJoin && { index: first, configuration: this.#membersAtJoin }
    return [...(present ? [present] : []), ...configurations, ...(this.#proven ? [this.#proven] : [])]
  }
}

/**
 * Whether this peer was removed. The entry that removes a peer is not sent to that peer. It learns of it from the others, which it asks
 * when it has no leader (`introductions.ts`), and accepts what they can prove. A removed peer does not campaign, takes no writes, and keeps
 * its data. If it is added again, its log says so.
 */
class Removal {
  readonly #self: NodeId
  /** A newcomer's log begins without the newcomer, which is not a removal. */
  #wasMember = false
  /** Index of the removal by its own log. */
  #loggedAt: number | null = null
  /** Index of the removal by a later list, which was proven to this peer. */
  #provenAt: number | null = null

  constructor(self: NodeId) {
    this.#self = self
  }

  /** Called at the start: a compacted log may not show any more that this peer was a member. */
  wasMember(): void {
    this.#wasMember = true
  }

  /** Index of the entry that removed this peer; `null` for a member, and for a peer that is not a member yet. */
  get at(): number | null {
    return this.#loggedAt ?? this.#provenAt
  }

  syncWithLog({ configurations }: KnownLog, { hasReachedProven }: { readonly hasReachedProven: boolean }): void {
    const [committed] = configurations
    const isMember = configurations.some(({ configuration }) => hasMember(configuration, this.#self))
    this.#wasMember ||= isMember
    this.#loggedAt = !isMember && this.#wasMember && committed !== undefined ? committed.index : null
    if (hasReachedProven) this.#provenAt = null
  }

  /** @param indexed the latest proven list, which the log has not reached @returns whether it changes anything */
  proven(indexed: IndexedConfiguration): boolean {
    const before = this.#provenAt
    if (hasMember(indexed.configuration, this.#self)) this.#provenAt = null
    else if (this.#wasMember) this.#provenAt = indexed.index
    return this.#provenAt !== before
  }
}

export function removedError(at: number): ClusterError {
  return new ClusterError({ code: 'not_ready' }, `this peer was removed from the cluster by entry ${at}: ask another peer`)
}
