/**
 * Membership changes: joining, rejoining, updating name and addresses, promotion to voter, demotion to learner, removal. Any member accepts a request
 * and forwards it to the leader, which carries them out one at a time.
 */

import { z } from 'zod'
import { ClusterError, cannotStart, isFault, refused } from '../../../src/errors.ts'
import { type Abortable, deadline } from '../../../src/runtime/lifetime.ts'
import { Semaphore } from '../../../src/runtime/semaphore.ts'
import { parseMultiaddr, parsePeerId } from '../../../src/text/codec.ts'
import type { PeerId } from '../../../src/types.ts'
import { bytes, converted, type Decoded, type Endpoint, empty, endpoint, tuple, uint } from '../../net/endpoint.ts'
import { hasMember, hasVoter } from '../../raft/membership.ts'
import type { Configuration, FollowerProgress } from '../../raft/types.ts'
import { configurationBytes } from '../codec.ts'
import { type RejoinOutcome, rejoinOutcomes, type SilentMembers, type VoteChange } from '../consensus.ts'
import type { Driver } from '../driver.ts'
import type { DriverParts } from '../settings.ts'
import { fromConfiguration, type Newcomer, withNewcomer, withoutMember, withRole } from './member-codec.ts'
import { removedError } from './view.ts'
import { nextVoteChange } from './vote-changes.ts'

/** Decides which peers may become members, by what the cluster has agreed. */
export interface PeerAdmissions {
  /** Redeems the invitation of `peer`. @throws ClusterError `cannot_start` with the reason if it does not admit this peer */
  admit(peer: PeerId, token: Uint8Array, options: Abortable): Promise<void>
  /** The reason why `peer` may not become a member, in a sentence; `undefined` if it may. */
  objection(peer: PeerId, options: { readonly isInvited: boolean }): string | undefined
  /** Whether a former member may come back with its folder. */
  readmission(member: Newcomer): RejoinOutcome
}

export interface MemberChangesParts extends Pick<DriverParts, 'storage' | 'rpc' | 'clock'> {
  readonly driver: Driver
  readonly clusterId: () => string
  readonly admissions: PeerAdmissions
  /** Asks a member for its version. @throws ClusterError `refused` if this peer is going to refuse that member */
  readonly requireSupported: (peer: PeerId, options: Abortable) => Promise<void>
}

/** A membership request on its way to the leader. */
interface MemberRequest {
  /** How often it was forwarded so far. */
  readonly hops: number
  readonly member: Newcomer
  /** Token of the invitation, if the peer has one. */
  readonly token?: Uint8Array | undefined
}

const fields = [uint, z.string(), z.string().max(256), z.array(z.string().max(512)).max(64)] as const
const request = converted(z.union([z.tuple(fields), z.tuple([...fields, bytes])]), {
  decode: ([hops, id, name, addresses, token]): MemberRequest => ({
    hops,
    member: { id: parsePeerId(id), name, addresses: addresses.map(parseMultiaddr) },
    token
  }),
  encode: ({ hops, member: { id, name, addresses }, token }) =>
    token === undefined ? ([hops, id, name, addresses] as const) : ([hops, id, name, addresses, token] as const)
})

/** The response to a newcomer: the configuration that the log begins with, and the present one, whose members it dials. */
const welcome = tuple({ clusterId: z.string(), founding: configurationBytes, present: configurationBytes })
export type Welcome = Decoded<typeof welcome>

/** Timeout of one request, including its retries. */
const changeMs = 15_000

/** A peer with an empty folder calls `join`, or `admit` if it has an invitation. */
export const join = endpoint('consensus/join', { request, response: welcome, timeoutMs: changeMs, isOpen: true })
export const admit = endpoint('consensus/admit', { request, response: welcome, timeoutMs: changeMs, isOpen: true })
/** A former member calls this, with the folder that it had. */
export const rejoin = endpoint('consensus/rejoin', { request, response: z.enum(rejoinOutcomes), timeoutMs: changeMs, isOpen: true })
const renew = endpoint('consensus/renew', { request, response: empty, timeoutMs: null })
const promote = endpoint('consensus/promote', { request, response: empty, timeoutMs: null })
const demote = endpoint('consensus/demote', { request, response: empty, timeoutMs: null })
const remove = endpoint('consensus/remove', { request, response: empty, timeoutMs: null })
type Answer = Welcome | RejoinOutcome | null
type Change = Endpoint<MemberRequest, Answer>

/** Entries that a learner may lag behind when it is promoted. It gets them while the promotion is being committed. */
const promotionLag = 256
const retryMs = 250
/** A join fails after this time without a leader, which is longer than an election. The newcomer can then ask a better connected peer. */
const leaderlessMs = 2_000
/** Pause before a change that had to wait for another one is retried. */
const pendingMs = 20
/** Timeout for transferring leadership away from a leader that is to be removed. */
const transferMs = 2_000
/** Times that a request may be forwarded in search of the leader. */
const hopsMax = 3

export class MemberChanges {
  readonly #parts: MemberChangesParts
  /** The leader makes one change at a time. */
  readonly #changes = new Semaphore(1)
  /** When this peer last transferred leadership because it is to be removed, on the monotonic clock. */
  #transferredMs = Number.NEGATIVE_INFINITY

  constructor(parts: MemberChangesParts) {
    this.#parts = parts
  }

  serve(): void {
    for (const change of [join, admit, rejoin, renew, promote, demote, remove] as Change[]) {
      change.serve(this.#parts.rpc, (request, { from, signal }) => {
        this.#requireAuthorized(from, request)
        return this.#atLeader(change, request, deadline(changeMs, signal))
      })
    }
  }

  /** Adds a learner, or updates its name and addresses. @throws ClusterError `no_leader` */
  async renew(member: Newcomer, { signal }: Abortable): Promise<void> {
    await this.#atLeader(renew, { hops: 0, member }, deadline(changeMs, signal), signal)
  }

  /** Promotes a learner to voter. @throws ClusterError `refused` if it is far behind, `no_leader` */
  async promote(member: Newcomer, { signal }: Abortable): Promise<void> {
    await this.#atLeader(promote, { hops: 0, member }, deadline(changeMs, signal), signal)
  }

  /** See `Consensus.adjustVotes`. It is not forwarded, because the next leader may reach those members. */
  async adjustVotes({ demotable, promotable }: SilentMembers, { signal }: Abortable): Promise<VoteChange | undefined> {
    let change: VoteChange | undefined
    // The change is chosen when its turn has come, because an earlier one may have changed the voters.
    const next = (present: Configuration): Configuration | undefined => {
      const isSilent = (id: PeerId): boolean => this.#isSilent(id)
      change = nextVoteChange(fromConfiguration(present), {
        demotable: demotable.filter(isSilent),
        promotable: promotable.filter(isSilent)
      })
      return change && withRole(present, change.id, change.role)
    }
    try {
      await this.#change(next, deadline(changeMs, signal))
      return change
    } catch (error) {
      signal?.throwIfAborted()
      throw error instanceof ClusterError ? error : noLeader('the change of the voters was not agreed in time')
    }
  }

  /** See `Consensus.demoteReplaced`. */
  async demoteReplaced(id: PeerId, { signal }: Abortable): Promise<void> {
    const member = { id, name: '', addresses: [] }
    await this.#atLeader(demote, { hops: 0, member }, deadline(changeMs, signal), signal)
  }

  /** Removes a member. @throws ClusterError `refused` for the last voter, `no_leader` */
  async remove(id: PeerId, { signal }: Abortable): Promise<void> {
    const member = { id, name: '', addresses: [] }
    await this.#atLeader(remove, { hops: 0, member }, deadline(changeMs, signal), signal)
  }

  /** A peer that is not a member may ask only for itself. A member may forward the requests of others. */
  #requireAuthorized(from: PeerId, { member }: MemberRequest): void {
    if (from === member.id || this.#parts.driver.status().members.some(({ id }) => id === from)) return
    throw new ClusterError({ code: 'not_a_member' }, `peer ${from} is no member and cannot ask for ${member.id}`)
  }

  /** Carries out the request if this peer leads, else forwards it. Retries until it is done or `changeMs` is over. */
  async #atLeader(change: Change, request: MemberRequest, signal: AbortSignal, callerSignal?: AbortSignal): Promise<Answer> {
    const { driver, clock } = this.#parts
    let lastLeaderMs = clock.monotonicMs()
    try {
      for (;;) {
        signal.throwIfAborted()
        const answer = await this.#attempt(change, request, signal)
        if (answer !== undefined) return answer
        if (driver.status().leader !== null) lastLeaderMs = clock.monotonicMs()
        else if ((change === join || change === admit || change === rejoin) && clock.monotonicMs() - lastLeaderMs > leaderlessMs)
          throw driver.members.reach.noLeader()
        await clock.sleep(retryMs, { signal })
      }
    } catch (error) {
      if (!signal.aborted || error instanceof ClusterError) throw error
      callerSignal?.throwIfAborted()
      throw noLeader('no leader stayed for long enough to change the members')
    }
  }

  /** @returns `undefined` if it has to be retried */
  async #attempt(change: Change, request: MemberRequest, signal: AbortSignal): Promise<Answer | undefined> {
    const { driver, rpc } = this.#parts
    const { leader, removedAt } = driver.status()
    if (removedAt !== null) {
      // This peer asked for its own removal, and the answer was lost, because the others close their links to a removed peer.
      if (change === remove && request.member.id === rpc.self) return null
      // The caller should ask another peer at once.
      throw removedError(removedAt)
    }
    try {
      if (leader === rpc.self) return await this.#execute(change, request, signal)
      const { hops } = request
      if (leader === null || hops >= hopsMax) return undefined
      return await change.call(rpc, leader, { ...request, hops: hops + 1 }, { signal })
    } catch (error) {
      // The leader may have changed or stopped during the call, or may be starting. Every request can be repeated.
      const isTemporary = (['no_leader', 'peer_unreachable', 'not_a_member', 'not_ready'] as const).some(code => isFault(error, code))
      if (!isTemporary) throw error
      return undefined
    }
  }

  async #execute(change: Change, { member, token }: MemberRequest, signal: AbortSignal): Promise<Answer> {
    const { driver, storage, clusterId } = this.#parts
    switch (change) {
      case join:
      case admit:
        await this.#join(member, token, signal)
        return { clusterId: clusterId(), founding: await storage.founding(), present: driver.core.configuration }
      case rejoin:
        return this.#rejoin(member, signal)
      case renew:
        await this.#change(present => {
          this.#requireAdmitted(present, member.id, { isInvited: false })
          return withNewcomer(present, member)
        }, signal)
        return null
      case promote:
        // A voter that is refused afterwards would raise the majority, which stops a cluster of one.
        await this.#parts.requireSupported(member.id, { signal })
        await this.#change(present => {
          this.#requireCaughtUp(member.id)
          return withRole(present, member.id, 'voter')
        }, signal)
        return null
      case demote:
        await this.#change(present => (this.#isSilent(member.id) ? withRole(present, member.id, 'learner') : undefined), signal)
        return null
      default:
        await this.#remove(member.id, signal)
        return null
    }
  }

  async #join(member: Newcomer, token: Uint8Array | undefined, signal: AbortSignal): Promise<void> {
    const { driver, admissions } = this.#parts
    // If the peer is a member already, it used its invitation before, and the answer got lost.
    const isInvited = token !== undefined && !hasMember(driver.core.configuration, member.id)
    this.#requireNew(driver.core.configuration, member.id)
    if (isInvited) await admissions.admit(member.id, token, { signal })
    // The decision has to see every removal that was acknowledged before this request, by whichever peer.
    else await driver.readBarrier({ signal })
    await this.#change(present => {
      this.#requireNew(present, member.id)
      this.#requireAdmitted(present, member.id, { isInvited })
      return withNewcomer(present, member)
    }, signal)
  }

  async #rejoin(member: Newcomer, signal: AbortSignal): Promise<RejoinOutcome> {
    const { driver, admissions } = this.#parts
    let outcome: RejoinOutcome = 'admitted'
    // As in a join, the decision has to see every acknowledged removal.
    await driver.readBarrier({ signal })
    await this.#change(present => {
      if (hasMember(present, member.id)) return undefined
      outcome = admissions.readmission(member)
      return outcome === 'admitted' ? withNewcomer(present, member) : undefined
    }, signal)
    return outcome
  }

  /** A leader that is cut off reaches nobody, so it must reach a majority of the other voters. */
  #isSilent(id: PeerId): boolean {
    const { driver, rpc } = this.#parts
    return id !== rpc.self && !rpc.isConnected(id) && driver.members.reach.objectionToRemoval(id) === null
  }

  /**
   * Removes a member. A leader that is to be removed first transfers leadership, so that the others need no election timeout, and the
   * next leader removes it. If it cannot, or leads again soon after, it removes itself: two leaders that are to be removed would
   * otherwise transfer to each other for ever.
   */
  async #remove(id: PeerId, signal: AbortSignal): Promise<void> {
    const { driver, rpc, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    if (id === rpc.self && nowMs - this.#transferredMs > changeMs) {
      this.#transferredMs = nowMs
      if (await driver.transferLeadership(deadline(transferMs, signal)))
        throw noLeader('the leader handed over, because it is being removed')
    }
    await this.#change(present => withoutMember(present, id), signal)
  }

  /**
   * Refuses a peer that is a member already but comes with an empty folder. It may have lost entries that it acknowledged, and with its
   * old name it could help to elect a leader without them (Raft thesis, 11.7.2).
   */
  #requireNew(present: Configuration, id: PeerId): void {
    if (!hasVoter(present, id) && (this.#progress(id)?.highestMatch ?? 0) === 0) return
    const advice = 'restore its data folder, or give it a new identity and let it join as a new peer'
    throw cannotStart(`peer ${id} is a member already, but comes with an empty data folder: ${advice}`)
  }

  #requireAdmitted(present: Configuration, id: PeerId, options: { readonly isInvited: boolean }): void {
    const objection = hasMember(present, id) ? undefined : this.#parts.admissions.objection(id, options)
    if (objection !== undefined) throw cannotStart(objection)
  }

  /**
   * A vote for a member that cannot use it would raise the majority. So the member must have acknowledged the present configuration over
   * its present connection: the request may be old, or have come by way of a third member.
   */
  #requireCaughtUp(id: PeerId): void {
    const { driver, rpc } = this.#parts
    const follower = this.#progress(id)
    if (follower === undefined || follower.isVoter) return
    const { commit, configurationIndex } = driver.core
    if (rpc.isConnected(id) && follower.match >= Math.max(configurationIndex, commit - promotionLag)) return
    throw refused(`peer ${id} is ${commit - follower.match} entries behind: it gets its vote when it has caught up`)
  }

  #progress(id: PeerId): FollowerProgress | undefined {
    return this.#parts.driver.core.followers.find(follower => follower.id === id)
  }

  /** Appends one configuration at a time. If another change is pending, it waits and retries. */
  async #change(next: (present: Configuration) => Configuration | undefined, signal: AbortSignal): Promise<void> {
    using _turn = await this.#changes.acquire()
    for (;;) {
      signal.throwIfAborted()
      const { driver, clock } = this.#parts
      // The entry that bans a removed peer precedes its removal in the log. So once the latest configuration is applied, the ban is too.
      if (driver.isBehindMembers) {
        await clock.sleep(pendingMs, { signal })
        continue
      }
      // A stopping peer waits for nothing. Its latest configuration may never be committed, so "it is so already" would be no answer.
      if (driver.core.configurationIndex > driver.core.commit) throw noLeader('the leader is stopping')
      const wanted = next(driver.core.configuration)
      const refusal = wanted === undefined ? null : await driver.change(wanted, { signal })
      if (refusal === null) return
      if (refusal === 'not_leader') throw noLeader('the leader changed meanwhile')
      if (refusal === 'no_voters') throw refused('this is the last peer with a vote: it cannot be removed')
      await clock.sleep(pendingMs, { signal })
    }
  }
}

function noLeader(message: string): ClusterError {
  return new ClusterError({ code: 'no_leader', voters: 0, reached: 0 }, message)
}
