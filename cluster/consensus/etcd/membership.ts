/**
 * The members of the cluster in etcd. A peer creates its own key if it is admitted, and updates its name and addresses there. Only a
 * removal deletes the key: however long a member is offline, it stays one.
 */
import { randomBytes } from 'node:crypto'
import { cannotStart } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import { stampKey } from '../../state/tables/invitations.ts'
import type { ClusterMember, RejoinOutcome } from '../consensus.ts'
import type { PeerAdmissions } from '../members/changes.ts'
import { decodeCluster, encodeCluster, encodeMember } from './cluster-metadata.ts'
import { rangeRequest, readRange, type Step } from './messages.ts'
import { type MirrorContext, rangeMethod } from './mirror.ts'
import type { EtcdReads } from './reads.ts'
import { newHead, transact } from './transactions.ts'

export interface MembershipParts extends MirrorContext {
  readonly reads: Pick<EtcdReads, 'barrier'>
  readonly admissions: PeerAdmissions
}

/** For removals while etcd is full. The leader adds more. */
const firstSpares = 100

export class EtcdMembership {
  readonly #parts: MembershipParts
  readonly #self: ClusterMember

  /** @param self name and addresses of this peer, for the others */
  constructor(parts: MembershipParts, self: ClusterMember) {
    this.#parts = parts
    this.#self = self
  }

  /** The id of the cluster in etcd. Founds it if there is none. @throws EtcdError */
  async cluster(options: Abortable): Promise<string> {
    const { etcd, keys } = this.#parts
    const id = randomBytes(16).toString('hex')
    const spares = Array.from({ length: firstSpares }, (_, at): Step => ({ type: 'put', key: keys.spare(at), value: new Uint8Array() }))
    const steps: Step[] = [{ type: 'put', key: keys.cluster, value: encodeCluster(id) }, newHead(keys), ...spares]
    const { isDone } = await transact(etcd, { when: [{ key: keys.cluster, changedAt: 0 }], steps }, options)
    if (isDone) return id
    const found = readRange(await etcd.call(rangeMethod, rangeRequest({ key: keys.cluster }), options)).rows[0]
    return found === undefined ? this.cluster(options) : decodeCluster(found.value)
  }

  /**
   * Makes this peer a member. Its mirror must be running.
   *
   * @param options.token of the invitation, if there is one
   * @returns `false` if it was a member already
   * @throws ClusterError `cannot_start` if it may not become one; EtcdError
   */
  async join({ token, signal }: { readonly token?: Uint8Array | undefined } & Abortable): Promise<boolean> {
    const { reads, admissions } = this.#parts
    const { id } = this.#self
    await reads.barrier({ signal })
    if (this.#isMember) return false
    if (token !== undefined) await admissions.admit(id, token, { signal })
    const objection = await this.#enter(() => admissions.objection(id, { isInvited: token !== undefined }), { signal })
    if (objection !== undefined) throw cannotStart(objection)
    return true
  }

  /** See `Consensus.rejoin`. @throws EtcdError */
  async rejoin(options: Abortable): Promise<RejoinOutcome> {
    const findObjection = (): RejoinOutcome | undefined => {
      const outcome = this.#parts.admissions.readmission(this.#self)
      return outcome === 'admitted' ? undefined : outcome
    }
    return (await this.#enter(findObjection, options)) ?? 'admitted'
  }

  /** Publishes a changed name or address of this member. */
  async renew(options: Abortable): Promise<void> {
    const { mirror, keys } = this.#parts
    const { id, name, addresses } = this.#self
    const known = mirror.metadata.members.find(member => member.id === id)
    if (known === undefined || (known.name === name && known.addresses.join() === addresses.join())) return
    await transact(this.#parts.etcd, { when: [{ key: keys.member(id), isThere: true }], steps: [this.#own, newHead(keys)] }, options)
  }

  async remove(id: PeerId, { signal }: Abortable): Promise<void> {
    const { mirror, reads, keys } = this.#parts
    const key = keys.member(id)
    const steps: Step[] = [{ type: 'delete', key }, newHead(keys)]
    const { isDone, revision } = await transact(this.#parts.etcd, { when: [{ key, isThere: true }], steps }, { signal })
    if (isDone) await mirror.reached(revision, { signal })
    else await reads.barrier({ signal })
  }

  /** Creates the key of this peer, unless the latest state gives an objection. @returns that objection */
  async #enter<T>(findObjection: () => T | undefined, { signal }: Abortable): Promise<T | undefined> {
    const { etcd, mirror, reads, keys } = this.#parts
    while (!this.#isMember) {
      const stamp = keys.row(stampKey)
      const found = readRange(await etcd.call(rangeMethod, rangeRequest({ key: stamp }), { signal })).rows[0]
      await reads.barrier({ signal })
      const objection = findObjection()
      if (objection !== undefined) return objection
      // A removal that is agreed meanwhile changes the stamp.
      const when = [{ key: stamp, changedAt: found?.changedAt ?? 0 }]
      const { isDone, revision } = await transact(etcd, { when, steps: [this.#own, newHead(keys)] }, { signal })
      if (isDone) await mirror.reached(revision, { signal })
    }
    return undefined
  }

  get #isMember(): boolean {
    return this.#parts.mirror.metadata.members.some(({ id }) => id === this.#self.id)
  }

  get #own(): Step {
    return { type: 'put', key: this.#parts.keys.member(this.#self.id), value: encodeMember(this.#self) }
  }
}
