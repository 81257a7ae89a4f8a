/**
 * The members as this peer sees them: by its own log, and by later lists that others proved to it if its log is behind. From that follow the peers that it
 * listens to, whether it is a member itself, and how many voters it reaches.
 */
import { ClusterError } from '../../../src/errors.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Rpc } from '../../net/rpc.ts'
import type { Placed } from '../../raft/membership.ts'
import type { Configuration, NodeId } from '../../raft/types.ts'
import type { Rows, WriteOp } from '../../state/store.ts'
import { fromConfiguration, type RaftMember } from './member-codec.ts'
import { Reach } from './reach.ts'
import { type Question, SignedMemberLists, type Voucher } from './signed-member-lists.ts'

/** What the core knows of its log. */
export interface KnownLog {
  /** The latest configuration that is known to be committed, then the later ones. Never empty. */
  readonly configurations: readonly Placed[]
  readonly commit: number
  readonly leader: NodeId | null
}

export interface MembersViewParts {
  readonly rpc: Pick<Rpc, 'self' | 'signatures' | 'isConnected' | 'setMembers'>
  readonly log: () => KnownLog
  /** Stores rows in the background. */
  readonly writeLater: (writes: readonly WriteOp[]) => void
  /** After that nothing changes here any more. */
  readonly isStopped: () => boolean
  /** The members changed. */
  readonly onChange: () => void
  /** This peer was removed, or added again, as others proved to it. */
  readonly onPlaceChange: () => void
}

export class MembersView {
  readonly reach: Reach
  readonly #parts: MembersViewParts
  readonly #removal: Removal
  readonly #vouchers: SignedMemberLists
  /** The latest and the committed configuration at the last call of `follow`. */
  #followed: Configuration | undefined
  #followedSettled: Configuration | undefined
  #members: readonly RaftMember[] = []
  /** The members when this folder was made. A newcomer believes the peer that let it in, until its own log says that it is a member. */
  #present: Configuration | undefined
  /** The latest list that was proven, while the log is behind it. */
  #proven: Placed | undefined

  constructor(parts: MembersViewParts) {
    this.#parts = parts
    this.#vouchers = new SignedMemberLists(parts.rpc)
    this.reach = new Reach(parts.rpc, () => this.#members)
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
  get settled(): Placed {
    return this.#parts.log().configurations[0] as Placed // there is always one
  }

  /** @throws Error for a damaged row */
  load(store: Rows, clusterId: string): Promise<void> {
    return this.#vouchers.load(store, clusterId)
  }

  /**
   * @param options.present the members when the folder was made
   * @param options.wasMember this peer has been a member, even if its log does not show it any more
   */
  begin({ present, wasMember }: { readonly present: Configuration; readonly wasMember: boolean }): void {
    if (wasMember) this.#removal.wasMember()
    else this.#present = present
  }

  /** Takes over what changed in the log. Cheap if nothing did. */
  follow(): void {
    const log = this.#parts.log()
    const { configurations, commit } = log
    const latest = configurations.at(-1)
    const settled = configurations[0]?.configuration
    const isPassed = this.#proven !== undefined && Math.max(commit, latest?.index ?? 0) >= this.#proven.index
    if (latest === undefined || (latest.configuration === this.#followed && settled === this.#followedSettled && !isPassed)) return
    this.#followed = latest.configuration
    this.#followedSettled = settled
    this.#members = fromConfiguration(latest.configuration)
    if (isPassed) this.#proven = undefined
    if (settled !== undefined && includes(settled, this.#parts.rpc.self)) this.#present = undefined
    this.#listen()
    this.#removal.follow(log)
    // A newcomer may hear of its removal before its own log says that it was a member.
    if (this.#proven && this.#removal.proven(this.#proven)) this.#parts.onPlaceChange()
    this.#parts.onChange()
  }

  /** Signs configurations that are on disk in this peer's log. */
  sign(lists: readonly Placed[]): void {
    this.#parts.writeLater(this.#vouchers.sign(lists))
  }

  // ---- what other peers say ----

  /** `peer` says that `placed` is the latest committed configuration. */
  introduced(peer: PeerId, placed: Placed): void {
    if (this.#parts.isStopped() || !this.#lists().some(({ configuration }) => includes(configuration, peer))) return
    this.#vouchers.hear(peer, placed)
    this.#prove()
  }

  /**
   * Whether `peer`, which says that `placed` is the latest committed configuration, may have signatures that this peer needs. Without a leader any
   * member may: it may have signed a later list than the one that it knows to be committed.
   */
  needsSignaturesOf(peer: PeerId, placed: Placed): boolean {
    if (this.#isMember(peer)) return this.#parts.log().leader === null || this.#vouchers.lacks(peer, placed)
    return placed.index > this.#provenIndex()
  }

  /** What to ask `peer` for: a member for all that it has, to pass it on; a stranger for proof of later lists only. */
  questionFor(peer: PeerId): Question {
    return this.#isMember(peer) ? this.#vouchers.question : { beyond: this.#provenIndex(), known: new Map() }
  }

  /** The answer to such a question from another peer. */
  answer(question: Question): readonly Voucher[] {
    return this.#vouchers.answer(question)
  }

  /** Takes over what `peer` answered. @returns whether anything in it was new @throws ClusterError `invalid` for a wrong signature */
  vouched(peer: PeerId, vouchers: readonly Voucher[]): boolean {
    if (this.#parts.isStopped()) return false
    const before = this.#provenIndex()
    let hasNew = false
    if (this.#isMember(peer)) {
      const { writes, isNew } = this.#vouchers.add(vouchers)
      this.#parts.writeLater(writes)
      hasNew = isNew
    }
    this.#prove(vouchers)
    return hasNew || this.#provenIndex() > before
  }

  /** Members of every list that this peer believes, without this peer. */
  get believed(): readonly RaftMember[] {
    const members = this.#lists().flatMap(({ configuration }) => fromConfiguration(configuration))
    return [...new Map(members.filter(({ id }) => id !== this.#parts.rpc.self).map(member => [member.id, member])).values()]
  }

  /** Looks for a list that is later than those in the log and proven by now, also with `more` vouchers. */
  #prove(more: readonly Voucher[] = []): void {
    const proven = this.#vouchers.proven(this.#lists(), { beyond: this.#provenIndex(), more })
    if (proven === undefined) return
    this.#proven = proven
    this.#listen()
    if (this.#removal.proven(proven)) this.#parts.onPlaceChange()
  }

  /** Up to this index the peer knows the members: a list that its log does not have up to the commit index was never committed. */
  #provenIndex(): number {
    return Math.max(this.#parts.log().commit, ...this.#lists().map(({ index }) => index))
  }

  /** Whether `peer` is a member by this peer's own log. */
  #isMember(peer: PeerId): boolean {
    return this.#parts.log().configurations.some(({ configuration }) => includes(configuration, peer))
  }

  /** Listens to the members of every believed list. By its own log alone, a peer that is behind might ignore the leader that could help it. */
  #listen(): void {
    this.#parts.rpc.setMembers(this.believed)
  }

  /** The lists that this peer believes, in the order of the log. */
  #lists(): readonly Placed[] {
    const { configurations } = this.#parts.log()
    const first = configurations[0]?.index ?? 0
    const present = this.#present && { index: first, configuration: this.#present }
    return [...(present ? [present] : []), ...configurations, ...(this.#proven ? [this.#proven] : [])]
  }
}

/**
 * Whether this peer was removed. Nobody sends the entry that removes a peer to that peer. It learns of it from the others, which it asks if it misses its
 * leader (`introductions.ts`), and believes what they can prove. A removed peer does not campaign, takes no writes, and keeps its data. If it is added
 * again, its log says so.
 */
class Removal {
  readonly #self: NodeId
  /** The log of a newcomer begins without it: that is no removal. */
  #wasMember = false
  #latest: Placed | undefined
  /** Index of the removal by its own log. */
  #logged: number | null = null
  /** Index of the removal by a later list, which was proven to this peer. */
  #heard: number | null = null

  constructor(self: NodeId) {
    this.#self = self
  }

  /** Called at the start: a compacted log may not show any more that this peer was a member. */
  wasMember(): void {
    this.#wasMember = true
  }

  /** Index of the entry that removed this peer; `null` for a member, and for a peer that is not a member yet. */
  get at(): number | null {
    return this.#logged ?? this.#heard
  }

  follow({ configurations, commit }: Pick<KnownLog, 'configurations' | 'commit'>): void {
    const [settled] = configurations
    this.#latest = configurations.at(-1)
    const isMember = configurations.some(({ configuration }) => includes(configuration, this.#self))
    this.#wasMember ||= isMember
    this.#logged = !isMember && this.#wasMember && settled !== undefined ? settled.index : null
    if (Math.max(commit, this.#latest?.index ?? 0) >= (this.#heard ?? 0)) this.#heard = null
  }

  /** @param placed a list that was proven to this peer @returns whether it changes anything */
  proven(placed: Placed): boolean {
    if (placed.index <= Math.max(this.#latest?.index ?? 0, this.#heard ?? 0)) return false
    const before = this.#heard
    if (includes(placed.configuration, this.#self)) this.#heard = null
    else if (this.#wasMember) this.#heard = placed.index
    return this.#heard !== before
  }
}

export function removedError(at: number): ClusterError {
  return new ClusterError({ code: 'not_ready' }, `this peer was removed from the cluster by entry ${at}: ask another peer`)
}

function includes({ members }: Configuration, peer: NodeId): boolean {
  return members.some(({ id }) => id === peer)
}
