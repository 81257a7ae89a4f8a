/**
 * Decides which peers may join. An invitation admits one peer, within a limited time. A removed peer stays out until it is invited again. The leader
 * checks here whenever a peer wants to join. The log and the state contain only the hash of an invitation's token.
 *
 * An invitation also contains the secret of the cluster. So from the first one on the secret alone admits no peer, unless `admission` is
 * set to `secret` for the cluster: see `features/config/config-feature.ts`.
 */
import { createHash, randomBytes } from 'node:crypto'
import type { InviteOptions } from '../../src/api/core.ts'
import { cannotStart, invalid, refused } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Secret } from '../../src/secret.ts'
import { formatTime } from '../../src/text/time.ts'
import type { ListedInvitation, MadeInvitation, PeerId } from '../../src/types.ts'
import type { ClusterMember, Consensus, RejoinOutcome } from '../consensus/consensus.ts'
import type { PeerAdmissions } from '../consensus/members/changes.ts'
import type { DeadlineTime } from '../reports/cluster-time.ts'
import { decodeResult, encodeOperation, type PinOperation } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import {
  type AgreedInvitation,
  type Denial,
  invitedNote,
  type PeerAdmissionChange,
  removalNote,
  replacementNote,
  returnNote
} from '../state/tables/invitations.ts'
import { formerSelvesOf } from './former-selves.ts'

export interface InvitationsParts {
  readonly self: PeerId
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier' | 'members'>
  readonly pinset: Pick<Pinset, 'admission'>
  /** The time that the cluster agrees on, in whole Unix milliseconds. */
  readonly nowMs: () => number
  readonly time: DeadlineTime
  readonly isAlive: (peer: PeerId) => boolean
  /** Whether a peer needs an invitation in addition to the secret. */
  readonly isInvitationNeeded: () => boolean
  /** Whether an operator has chosen that the secret alone admits peers, even beside invitations. */
  readonly isSecretEnough: () => boolean
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
}

const dayMs = 86_400_000
const validityMsMax = 366 * dayMs
const tokenBytes = 32
/** Length of an invitation's id: the first hexadecimal digits of its hash. */
const idDigits = 12

export class Invitations implements PeerAdmissions {
  readonly #parts: InvitationsParts

  constructor(parts: InvitationsParts) {
    this.#parts = parts
  }

  /** @throws ClusterError `refused` if too many are open, `invalid`, `no_leader`, `not_ready` */
  async invite({ forMs = dayMs, peer, signal }: InviteOptions & Abortable = {}): Promise<MadeInvitation> {
    const { self, consensus, time, requireState } = this.#parts
    requireState()
    if (!(forMs >= 1_000 && forMs <= validityMsMax)) throw invalid('an invitation is valid for at least a second and at most a year')
    if (peer !== undefined && consensus.members.some(({ id }) => id === peer)) throw refused(`peer ${peer} is a member already`)
    const token = randomBytes(tokenBytes)
    await time.awaitClocks({ signal })
    const at = time.latestMs()
    await this.#noteInvited({ signal })
    const invitation = { hash: hashOf(token), at, expireAt: at + Math.round(forMs), by: self, peer: peer ?? null }
    if ((await this.#change({ verb: 'invite', ...invitation }, { signal })) === 'full')
      throw refused('too many invitations are open: "flotilla peers revoke" ends those that are not needed')
    return { ...listed({ ...invitation, used: null }, at), token: new Secret<Uint8Array>(token) }
  }

  /** All invitations, the newest last. @throws ClusterError `not_ready`, `no_leader` */
  async list({ signal }: Abortable = {}): Promise<readonly ListedInvitation[]> {
    const { consensus, pinset, nowMs, requireState } = this.#parts
    requireState()
    await consensus.readBarrier({ signal })
    const now = nowMs()
    return [...pinset.admission.invitations.values()].map(invitation => listed(invitation, now))
  }

  /** @throws ClusterError `refused` if no invitation has this id, if it was used, or if its secret admits peers; `no_leader`, `not_ready` */
  async revoke(id: string, { signal }: Abortable = {}): Promise<void> {
    const { consensus, pinset, isSecretEnough, requireState } = this.#parts
    requireState()
    await consensus.readBarrier({ signal })
    const invitation = [...pinset.admission.invitations.values()].find(({ hash }) => idOf(hash) === id)
    if (invitation?.used === null) {
      if (isSecretEnough())
        throw refused(
          'the invitation contains the secret, and admission=secret lets in every peer that has it: first run "flotilla config unset admission", or end all invitations with "flotilla secret replace"'
        )
      await this.#noteInvited({ signal })
    }
    const denial = invitation === undefined ? 'unknown' : await this.#change({ verb: 'revoke', hash: invitation.hash }, { signal })
    if (denial === null) return
    const user = invitation && pinset.admission.invitations.get(invitation.hash)?.used?.by
    throw refused(
      user === undefined
        ? `there is no invitation ${id}: "flotilla peers invitations" lists them`
        : `the invitation was used by ${user}: "flotilla peers rm ${user}" removes that peer`
    )
  }

  /** Commits that `peer` stays out. @throws ClusterError as `propose` */
  async exclude(peer: PeerId, { signal }: Abortable): Promise<void> {
    const { consensus, pinset, nowMs } = this.#parts
    const isMember = consensus.members.some(({ id }) => id === peer)
    if (!isMember && pinset.admission.removed.has(peer)) return
    await this.#propose({ type: 'note', note: removalNote(peer, nowMs()) }, { signal })
  }

  /** Commits that another peer takes the place of `member`, which may then come back without an invitation. @throws as `propose` */
  async noteReplaced(member: ClusterMember, options: Abortable): Promise<void> {
    const { pinset, nowMs } = this.#parts
    if (!pinset.admission.replaced.has(member.id)) await this.#propose({ type: 'note', note: replacementNote(member, nowMs()) }, options)
  }

  /** Commits that this peer has its place back, if it was replaced. @throws as `propose` */
  async noteReturned(options: Abortable): Promise<void> {
    const { self, pinset, nowMs } = this.#parts
    if (pinset.admission.replaced.has(self)) await this.#propose({ type: 'note', note: returnNote(self, nowMs()) }, options)
  }

  // ---- checks on the leader ----

  /** Without a successor, an operator has removed that machine, or the folder runs on another one. */
  readmission(member: ClusterMember): RejoinOutcome {
    const { pinset, consensus, isAlive } = this.#parts
    const { removed, replaced } = pinset.admission
    const successors = formerSelvesOf(member, consensus.members)
    if (removed.has(member.id) || replaced.get(member.id) !== member.name || successors.length === 0) return 'refused'
    return successors.some(({ id }) => isAlive(id)) ? 'superseded' : 'admitted'
  }

  async admit(peer: PeerId, token: Uint8Array, { signal }: Abortable): Promise<void> {
    const hash = hashOf(token)
    const denial = await this.#change({ verb: 'admit', hash, peer, at: this.#parts.nowMs() }, { signal })
    if (denial !== null) throw cannotStart(this.#reason(denial, hash, peer))
  }

  objection(peer: PeerId, { isInvited }: { readonly isInvited: boolean }): string | undefined {
    if (this.#parts.pinset.admission.removed.has(peer)) return this.#removed(peer)
    if (isInvited || !this.#parts.isInvitationNeeded()) return undefined
    return `this cluster lets in only peers with an invitation (flotilla.admission): ${joinAdvice()}. To let in every peer that has the secret, run "flotilla config set admission=secret" there`
  }

  #reason(denial: Denial, hash: string, peer: PeerId): string {
    const invitation = this.#parts.pinset.admission.invitations.get(hash)
    switch (denial) {
      case 'removed':
        return this.#removed(peer)
      case 'expired':
        return `the invitation has expired${invitation ? ` on ${formatTime(invitation.expireAt)}` : ''}: ${joinAdvice()}`
      case 'used':
        return `the invitation was used by ${invitation?.used?.by ?? 'another peer'}, and each lets in one peer: ${joinAdvice()}`
      case 'for_another':
        return `the invitation is for ${invitation?.peer ?? 'another peer'} alone, and this is ${peer}: ${joinAdvice()}`
      case 'unknown':
      case 'full':
        return `the invitation is no longer valid, or is from another cluster: ${joinAdvice()}`
    }
  }

  #removed(peer: PeerId): string {
    const at = this.#parts.pinset.admission.removed.get(peer)?.at ?? 0
    return `peer ${peer} was removed from the cluster on ${formatTime(at)}, and stays out until it is invited again: ${joinAdvice(` --peer ${peer}`)}`
  }

  // ---- changes through the log ----

  async #noteInvited(options: Abortable): Promise<void> {
    const { pinset, nowMs } = this.#parts
    if (!pinset.admission.isInvitedNoted) await this.#propose({ type: 'note', note: invitedNote(nowMs()) }, options)
  }

  async #change(change: PeerAdmissionChange, options: Abortable): Promise<Denial | null> {
    const result = await this.#propose({ type: 'admission', change }, options)
    return result.status === 'denied' ? result.denial : null
  }

  async #propose(operation: PinOperation, options: Abortable) {
    return decodeResult((await this.#parts.consensus.propose(encodeOperation(operation), options)).result)
  }
}

/** Advice for a peer that was refused. */
function joinAdvice(options = ''): string {
  return `"flotilla peers add${options}" on a member prints an invitation for "flotilla init --join" here`
}

function hashOf(token: Uint8Array): string {
  return createHash('sha256').update(token).digest('hex')
}

function idOf(hash: string): string {
  return hash.slice(0, idDigits)
}

function listed({ hash, at, expireAt, by, peer, used }: Omit<AgreedInvitation, 'index'>, nowMs: number): ListedInvitation {
  const state = used !== null ? 'used' : expireAt <= nowMs ? 'expired' : 'open'
  return { id: idOf(hash), state, createdAt: at, expireAt, madeBy: by, peer, usedBy: used?.by ?? null }
}
