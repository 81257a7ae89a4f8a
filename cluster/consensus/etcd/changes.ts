/**
 * Commits changes to etcd with optimistic concurrency. Each is planned on this peer's mirror, and carried out only if what the plan read is
 * unchanged. Waiting changes are grouped into transactions, a few of which run at a time. A change is answered once the mirror has it.
 */
import { setImmediate as endOfTurn } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { ClusterError, invalid, messageOf } from '../../../src/errors.ts'
import { type Abortable, unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Plan, RowMachine } from '../../state/state-machine.ts'
import type { Proposed } from '../consensus.ts'
import type { ProposalLimits } from '../proposals/proposals.ts'
import { codes, EtcdError } from './etcd-error.ts'
import { comparisonsOf, Group, stepsOf } from './groups.ts'
import type { Lease } from './lease.ts'
import type { Transaction, TransactionResponse } from './messages.ts'
import type { MirrorContext } from './mirror.ts'
import { type Change, PendingChanges, unknown } from './pending-changes.ts'
import type { EtcdReads } from './reads.ts'
import type { Slot, TransactionSlots } from './slots.ts'
import { isNotRestored, newHead, transact } from './transactions.ts'

export interface ChangesParts extends MirrorContext {
  readonly machine: Pick<RowMachine, 'plan'>
  readonly reads: Pick<EtcdReads, 'barrier'>
  readonly slots: TransactionSlots
  readonly lease: Pick<Lease, 'id' | 'renewNow'>
  /** The error for callers while nothing can be agreed. */
  readonly unavailable: () => ClusterError
  /** Called when etcd refuses to store anything, because it is full, and with `false` when it has stored something again. */
  readonly onFull: (isFull: boolean) => void
}

/** Transactions in flight. More would queue in etcd, and their plans would be staler. */
const groupsMax = 6
/** Bytes of a few dozen pins. Fewer wait for the group in flight, because a transaction costs as much as ten pins in it. */
const concurrentGroupBytes = 2_048
/** Changes that a group leaves out because they touch the same rows. */
const leftOutMax = 64
/** Pause before the same group is sent again; up to as much is added as jitter. */
const retryMs = 60

export class Changes {
  readonly #parts: ChangesParts
  readonly #pending: PendingChanges
  readonly #stopping = new AbortController()
  readonly #running = new Set<Promise<void>>()
  /** Slots that no group uses now. */
  #free: Slot[] = []
  /** The groups in flight, each with the end of its attempts. */
  readonly #committing = new Map<Group, Promise<void>>()
  /** Slots whose last transaction got no answer, and may still be in transit. */
  readonly #abandoned = new Set<Slot>()
  #isPlanning = false

  constructor(parts: ChangesParts, limits: ProposalLimits) {
    this.#parts = parts
    this.#pending = new PendingChanges(parts.clock, limits)
  }

  propose(data: Uint8Array, options: Abortable): Promise<Proposed> {
    if (this.#stopping.signal.aborted) return Promise.reject(this.#stopping.signal.reason)
    const answer = this.#pending.add(data, { ...options, lease: this.#parts.lease.id })
    this.#wake()
    return answer
  }

  /** See `Consensus.fenceAbandoned`. @throws EtcdError */
  async fenceAbandoned({ signal }: Abortable): Promise<void> {
    // A group is sent again while any of its callers waits, together with the changes of those that have left.
    for (const [group, ended] of [...this.#committing])
      if (group.changes.some(({ isSettled }) => isSettled)) await unlessAborted(ended, signal)
    for (const slot of [...this.#abandoned]) {
      await this.#parts.slots.remove(slot, { signal })
      this.#abandoned.delete(slot)
    }
  }

  /** Whether any is not answered yet. */
  get hasPending(): boolean {
    return this.#pending.hasPending
  }

  /** Fails the changes that have waited for `timeoutMs`. Call it regularly while any are pending. */
  expire(timeoutMs: number): void {
    this.#pending.expire(timeoutMs, this.#parts.unavailable)
  }

  /** Fails all that wait, but takes new ones. */
  rejectAll(error: ClusterError): void {
    this.#pending.rejectAll(error)
  }

  async stop(error: ClusterError): Promise<void> {
    this.#stopping.abort(error)
    this.#pending.rejectAll(error)
    await Promise.all(this.#running)
  }

  #wake(): void {
    if (this.#isPlanning || this.#running.size >= groupsMax || this.#stopping.signal.aborted) return
    if (!this.#pending.has(this.#running.size === 0 ? 0 : concurrentGroupBytes)) return
    const work = this.#work().finally(() => {
      this.#running.delete(work)
      this.#wake()
    })
    this.#running.add(work)
  }

  /** Never rejects. */
  async #work(): Promise<void> {
    this.#isPlanning = true
    // Changes that come in the same turn of the event loop share the group.
    await endOfTurn()
    const group = await this.#planGroup()
    this.#isPlanning = false
    this.#wake()
    if (group.changes.length === 0) return
    let slot: Slot | undefined
    try {
      slot = await this.#slot()
    } catch (error) {
      if (error instanceof EtcdError && error.isFull) return this.#whileFull(group)
      if (!this.#failIfPermanent(group, error)) await this.#pause()
      this.#pending.requeue(group.changes)
      return
    }
    const { lease } = slot
    if (group.changes.some(change => change.lease !== lease)) {
      // They were decided under a lease that has expired, so they may be stale.
      for (const change of group.changes) if (change.lease !== lease) change.fail(this.#parts.unavailable())
      this.#free.push(slot)
      this.#pending.requeue(group.changes)
      return
    }
    const committing = this.#commitAndRelease(slot, group)
    this.#committing.set(group, committing)
    await committing
    this.#committing.delete(group)
  }

  /** Never rejects. */
  async #commitAndRelease(slot: Slot, group: Group): Promise<void> {
    try {
      if (await this.#commit(slot, group)) return void this.#free.push(slot)
    } catch (error) {
      for (const change of group.changes) change.reject(error)
    }
    this.#abandoned.add(slot)
  }

  /** @throws EtcdError */
  async #slot(): Promise<Slot> {
    const { lease, slots } = this.#parts
    this.#free = this.#free.filter(slot => slot.lease === lease.id)
    for (const slot of this.#abandoned) if (lease.id !== null && slot.lease !== lease.id) this.#abandoned.delete(slot)
    return this.#free.pop() ?? slots.make()
  }

  /** Plans what waits, as far as it fits into one group. */
  async #planGroup(): Promise<Group> {
    const { machine, mirror } = this.#parts
    const group = new Group()
    const leftOut: Change[] = []
    while (!group.isFull && leftOut.length < leftOutMax) {
      const change = this.#pending.take()
      if (change === undefined) break
      try {
        const plan = await machine.plan(change.data, mirror.metadata.index + 1)
        if (plan.writes.length === 0) this.#answerUnchanged(change, plan)
        else if (!group.add(change, plan)) {
          if (group.changes.length === 0) change.reject(invalid('the change has too many parts for etcd: make several of it'))
          else leftOut.push(change)
        }
      } catch (error) {
        change.reject(error)
      }
    }
    this.#pending.requeue(leftOut)
    return group
  }

  /** A plan without writes has no transaction in which etcd could check it. So it has to be made on a mirror that is up to date. */
  #answerUnchanged(change: Change, { result }: Plan): void {
    const { mirror, reads } = this.#parts
    if (change.isFresh) return change.resolve({ index: mirror.metadata.index, result })
    const wait = async () => {
      try {
        await reads.barrier({ signal: this.#stopping.signal })
        change.isFresh = true
      } catch {
        await this.#pause()
      }
      this.#pending.requeue([change])
      this.#wake()
    }
    void wait()
  }

  /** @returns whether the slot can be used again */
  async #commit(slot: Slot, group: Group): Promise<boolean> {
    const { mirror, slots, onFull } = this.#parts
    const { changes } = group
    const { metadata } = mirror
    slot.beginTransaction()
    const transaction = this.#transactionOf(slot, group)
    for (let mayBeApplied = false; ;) {
      let isSent = false
      const onSend = () => {
        // A caller may have been answered that its change will not be made, because it timed out.
        if (!mayBeApplied && changes.some(({ isSettled }) => isSettled)) return false
        isSent = true
        // Set at once, because a caller may time out before etcd answers.
        for (const change of changes) change.isSent = true
        return true
      }
      try {
        const { isDone, revision, ranges } = await this.#ask(transaction, { onSend })
        const [found, head] = ranges.map(({ rows }) => rows[0])
        const outcome = isDone ? 'applied' : slot.outcomeOf(found?.value)
        if (outcome === 'applied') {
          slot.advance(outcome)
          onFull(false)
          this.#agreed(group, isDone ? revision : (found?.changedAt ?? revision))
          return true
        }
        if (outcome === 'lost') {
          this.#failWithLostSlots(group, { mayBeApplied })
          return false
        }
        // An earlier attempt that got no answer may still be in transit. It must not be carried out after the next plan.
        if (outcome === 'fenced') slot.advance(outcome)
        else if (mayBeApplied && !(await slots.fence(slot))) continue
        if ((head?.writes ?? 0) < metadata.headVersion) await this.#pause()
        else await mirror.reached(head?.changedAt ?? 0, { signal: this.#stopping.signal })
        // Not awaited, because errors of the next transaction must not count for this one.
        return this.#retryAfterConflict(slot, group)
      } catch (error) {
        if (this.#stopping.signal.aborted) return false
        if (isSent && !(error instanceof EtcdError && error.isRefusal)) mayBeApplied = true
        for (const change of changes) change.isSent = mayBeApplied
        if (error instanceof EtcdError && error.isFull) return this.#settleWhileFull(slot, group)
        const end = this.#endAfterError(group, error, { mayBeApplied })
        if (end !== undefined) return end.isSlotUsable
        await this.#pause()
      }
    }
  }

  #transactionOf(slot: Slot, { plans }: Group): Transaction {
    const { keys, mirror } = this.#parts
    return {
      when: [slot.isUnchanged, ...isNotRestored(keys, mirror.metadata), ...plans.flatMap(({ guards }) => comparisonsOf(guards, keys))],
      steps: [slot.stepTo('applied'), newHead(keys), ...plans.flatMap(({ writes }) => stepsOf(writes, keys))],
      otherwise: [
        { type: 'range', key: slot.key },
        { type: 'range', key: keys.head }
      ]
    }
  }

  /** Ends the attempts if the error is permanent, or if callers have stopped waiting. @returns `undefined` to send the transaction again */
  #endAfterError(
    group: Group,
    error: unknown,
    { mayBeApplied }: { readonly mayBeApplied: boolean }
  ): { isSlotUsable: boolean } | undefined {
    const { changes } = group
    if (this.#failIfPermanent(group, error)) return { isSlotUsable: !mayBeApplied }
    if (!mayBeApplied && changes.some(({ isSettled }) => isSettled)) {
      this.#pending.requeue(changes)
      return { isSlotUsable: true }
    }
    return changes.every(({ isSettled }) => isSettled) ? { isSlotUsable: false } : undefined
  }

  #failWithLostSlots({ changes }: Group, { mayBeApplied }: { readonly mayBeApplied: boolean }): void {
    // The lease has expired, so this peer was cut off for long; or etcd was restored from a backup.
    this.#free = []
    this.#parts.lease.renewNow()
    for (const change of changes) {
      change.isSent = mayBeApplied
      change.fail(this.#parts.unavailable())
    }
  }

  /**
   * Queues the changes whose guards have failed, so that they are planned on the newer state. The rest of the group is sent without them,
   * because a row that other peers keep changing must not hold up unrelated changes.
   *
   * @returns whether the slot can be used again
   */
  async #retryAfterConflict(slot: Slot, failed: Group): Promise<boolean> {
    const { changes } = failed
    for (const change of changes) {
      change.isSent = false
      change.isFresh = true
    }
    const unaffected = changes.length > 1 ? await this.#unaffectedIn(failed) : new Group()
    // Only a smaller group skips the queue, so that its attempts end.
    const rest = unaffected.changes.length < changes.length ? unaffected : new Group()
    this.#pending.requeue(changes.filter(change => !rest.changes.includes(change)))
    return rest.changes.length === 0 || this.#commit(slot, rest)
  }

  /** The changes whose guards are still the same on the newer state, with new plans. */
  async #unaffectedIn({ changes, plans }: Group): Promise<Group> {
    const { machine, mirror } = this.#parts
    const group = new Group()
    for (const [at, change] of changes.entries()) {
      // A change that cannot be planned goes back to the queue, where its caller gets the error.
      const plan = await machine.plan(change.data, mirror.metadata.index + 1).catch(() => undefined)
      if (plan === undefined || plan.writes.length === 0 || change.isSettled) continue
      if (isDeepStrictEqual(plan.guards, plans[at]?.guards)) group.add(change, plan)
    }
    return group
  }

  /** Answers the changes once the mirror has them. */
  #agreed({ changes, plans }: Group, index: number): void {
    for (const change of changes) change.isSent = true
    this.#parts.mirror.reached(index, { signal: this.#stopping.signal }).then(
      () => {
        for (const [at, change] of changes.entries()) change.resolve({ index, result: plans[at]?.result ?? new Uint8Array() })
      },
      error => {
        for (const change of changes) change.reject(unknown(error))
      }
    )
  }

  /**
   * etcd may apply a transaction and then report that it is full. It would refuse the same one again, so the slot has to tell the outcome.
   *
   * @returns whether the slot can be used again
   */
  async #settleWhileFull(slot: Slot, group: Group): Promise<boolean> {
    const { slots, onFull } = this.#parts
    onFull(true)
    while (group.changes.some(({ isSettled }) => !isSettled)) {
      const settled = await slots.settle(slot, { signal: this.#stopping.signal }).catch(() => undefined)
      switch (settled?.outcome) {
        case 'applied':
          slot.advance('applied')
          this.#agreed(group, settled.revision)
          return true
        case 'fenced':
          for (const change of group.changes) change.isSent = false
          await this.#whileFull(group)
          return false
        case 'lost':
          this.#failWithLostSlots(group, { mayBeApplied: true })
          return false
        default:
          await this.#pause()
      }
    }
    return false
  }

  /** While etcd is full, it takes transactions that only delete. Each change goes alone. */
  async #whileFull({ changes, plans }: Group): Promise<void> {
    this.#parts.onFull(true)
    await Promise.all(
      changes.map((change, at) => {
        const plan = plans[at]
        if (plan?.writes.every(({ type }) => type === 'delete')) return this.#remove(change, plan)
        const message = 'etcd is full, so nothing new can be stored; unpinning works. "flotilla health" has the steps that make room'
        return change.fail(fullError(message))
      })
    )
  }

  /** A deletion cannot write a new head. It deletes a spare key instead, by which others notice it. */
  async #remove(change: Change, { guards, writes, result }: Plan): Promise<void> {
    const { mirror, keys } = this.#parts
    const { spare, lastSpare } = mirror.metadata
    // The last one stays, because the next ones are counted from it.
    if (spare === null || spare === lastSpare)
      return change.fail(fullError('etcd is full, and has no spare keys left for removals: make room there first'))
    const spareKey = keys.spare(spare)
    const transaction: Transaction = {
      when: [{ key: spareKey, isThere: true }, ...comparisonsOf(guards, keys)],
      steps: [{ type: 'delete', key: spareKey }, ...stepsOf(writes, keys)],
      otherwise: [
        { type: 'range', key: keys.head },
        { type: 'range', key: spareKey }
      ]
    }
    const onSend = () => {
      change.isSent = !change.isSettled
      return change.isSent
    }
    try {
      const { isDone, revision, ranges } = await this.#ask(transaction, { onSend })
      if (isDone) {
        await mirror.reached(revision, { signal: this.#stopping.signal })
        return change.resolve({ index: revision, result })
      }
      // Another change has used this spare key, or the pin was changed.
      change.isSent = false
      const isSpareGone = ranges[1]?.rows.length === 0
      if (isSpareGone && mirror.metadata.spare === spare) await mirror.reached(mirror.metadata.index + 1, { signal: this.#stopping.signal })
      await mirror.reached(ranges[0]?.rows[0]?.changedAt ?? 0, { signal: this.#stopping.signal })
      this.#pending.requeue([change])
    } catch (error) {
      // A deletion needs no slot, because a revision never recurs. But after a lost answer it is unknown whose deletion took effect.
      if (error instanceof EtcdError && error.isRefusal) change.isSent = false
      change.fail(new ClusterError({ code: 'no_leader', voters: 0, reached: 0 }, messageOf(error)))
    }
  }

  /** Fails the changes if a retry cannot help. @returns whether it did */
  #failIfPermanent({ changes }: Group, error: unknown): boolean {
    if (!(error instanceof EtcdError && error.isRefusal)) return false
    if (error.code === codes.invalid && /too large|too many operations/.test(error.message)) {
      const message =
        changes.length > 1 ? 'these changes are too large for etcd together' : `the change is too large for etcd: ${error.message}`
      for (const change of changes) change.fail(invalid(message))
      return true
    }
    // Without the lease of this peer there are no slots.
    if (error.code !== codes.denied && error.code !== codes.notFound) return false
    if (error.code === codes.notFound) this.#parts.lease.renewNow()
    for (const change of changes) change.fail(this.#parts.unavailable())
    return true
  }

  #ask(transaction: Transaction, { onSend }: { readonly onSend: () => boolean }): Promise<TransactionResponse> {
    return transact(this.#parts.etcd, transaction, { signal: this.#stopping.signal, onSend })
  }

  async #pause(): Promise<void> {
    await this.#parts.clock.sleep(retryMs * (1 + Math.random()), { signal: this.#stopping.signal }).catch(() => {})
  }
}

function fullError(message: string): ClusterError {
  return new ClusterError({ code: 'overloaded', retryAfterMs: 30_000, isFull: true }, message)
}
