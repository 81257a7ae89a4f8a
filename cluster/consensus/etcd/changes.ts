/**
 * Gets changes agreed by etcd. Each is planned on the copy of this peer, and carried out only if the copy was right. Changes that wait go together, in
 * groups that etcd takes whole or not at all; a few groups are under way at a time. A change is answered once the copy of this peer has it.
 */
import { setImmediate as endOfTurn } from 'node:timers/promises'
import { ClusterError, messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Plan, RowMachine } from '../../state/state-machine.ts'
import type { Proposed } from '../consensus.ts'
import type { ProposalLimits } from '../proposals/proposals.ts'
import type { EtcdConnection } from './connection.ts'
import { codes, EtcdError } from './etcd-error.ts'
import { comparisonsOf, Group, stepsOf } from './groups.ts'
import type { Keys } from './keys.ts'
import type { Lease } from './lease.ts'
import type { Transaction, TransactionAnswer } from './messages.ts'
import type { Copy } from './mirror.ts'
import type { Reads } from './reads.ts'
import type { Slot, Slots } from './slots.ts'
import { isNotRestored, newHead, transact } from './transactions.ts'
import { type Change, unknown, Waiting } from './waiting.ts'

export interface ChangesParts {
  readonly machine: Pick<RowMachine, 'plan'>
  readonly copy: Copy
  readonly reads: Pick<Reads, 'barrier'>
  readonly slots: Slots
  readonly lease: Pick<Lease, 'id' | 'renewNow'>
  readonly etcd: Pick<EtcdConnection, 'call'>
  readonly keys: Keys
  readonly clock: Clock
  /** Nothing can be agreed now. */
  readonly noTouch: () => ClusterError
  /** Called when etcd refuses to store anything, because it is full, and with `false` when it has stored something again. */
  readonly onFull: (isFull: boolean) => void
}

/** Groups under way. More would wait in etcd, and the plans behind them would be older. */
const groupsMax = 6
/** Bytes of some dozen pins. Fewer wait for the group that is under way, because a transaction costs as much as ten pins in it. */
const furtherBytes = 2_048
/** Changes that a group leaves out because they touch the same rows. */
const leftOutMax = 64
/** A pause before the same group is sent again, and as much again at random. */
const againMs = 60

export class Changes {
  readonly #parts: ChangesParts
  readonly #waiting: Waiting
  readonly #stopping = new AbortController()
  readonly #running = new Set<Promise<void>>()
  /** Slots that no group uses now. */
  #free: Slot[] = []
  #isGathering = false

  constructor(parts: ChangesParts, limits: ProposalLimits) {
    this.#parts = parts
    this.#waiting = new Waiting(parts.clock, limits)
  }

  propose(data: Uint8Array, options: Abortable): Promise<Proposed> {
    if (this.#stopping.signal.aborted) return Promise.reject(this.#stopping.signal.reason)
    const answer = this.#waiting.add(data, { ...options, lease: this.#parts.lease.id })
    this.#wake()
    return answer
  }

  /** Whether any is not answered yet. */
  get areOpen(): boolean {
    return this.#waiting.areOpen
  }

  /** Fails those that have waited for `timeoutMs`. Call it regularly while some are open. */
  expire(timeoutMs: number): void {
    this.#waiting.expire(timeoutMs, this.#parts.noTouch)
  }

  /** Fails all that wait, but takes new ones. */
  rejectAll(error: ClusterError): void {
    this.#waiting.rejectAll(error)
  }

  async stop(error: ClusterError): Promise<void> {
    this.#stopping.abort(error)
    this.#waiting.rejectAll(error)
    await Promise.all(this.#running)
  }

  #wake(): void {
    if (this.#isGathering || this.#running.size >= groupsMax || this.#stopping.signal.aborted) return
    if (!this.#waiting.has(this.#running.size === 0 ? 0 : furtherBytes)) return
    const work = this.#work().finally(() => {
      this.#running.delete(work)
      this.#wake()
    })
    this.#running.add(work)
  }

  /** Never rejects. */
  async #work(): Promise<void> {
    this.#isGathering = true
    // Changes that come in the same turn of the event loop share the group.
    await endOfTurn()
    const group = await this.#gather()
    this.#isGathering = false
    this.#wake()
    if (group.changes.length === 0) return
    let slot: Slot | undefined
    try {
      slot = await this.#slot()
    } catch (error) {
      if (error instanceof EtcdError && error.isFull) return this.#whileFull(group)
      if (!this.#isPointless(group, error)) await this.#pause()
      this.#waiting.giveBack(group.changes)
      return
    }
    const { lease } = slot
    if (group.changes.some(change => change.lease !== lease)) {
      // They were decided before this peer was away for long, so they may be out of date.
      for (const change of group.changes) if (change.lease !== lease) change.fail(this.#parts.noTouch())
      this.#free.push(slot)
      this.#waiting.giveBack(group.changes)
      return
    }
    try {
      if (await this.#commit(slot, group)) this.#free.push(slot)
    } catch (error) {
      for (const change of group.changes) change.reject(error)
    }
  }

  /** @throws EtcdError */
  async #slot(): Promise<Slot> {
    const { lease, slots } = this.#parts
    this.#free = this.#free.filter(slot => slot.lease === lease.id)
    return this.#free.pop() ?? slots.make()
  }

  /** Plans what waits, as far as it fits into one group. */
  async #gather(): Promise<Group> {
    const { machine, copy } = this.#parts
    const group = new Group()
    const leftOut: Change[] = []
    while (!group.isFull && leftOut.length < leftOutMax) {
      const change = this.#waiting.take()
      if (change === undefined) break
      try {
        const plan = await machine.plan(change.data, copy.seen.index + 1)
        if (plan.writes.length === 0) this.#answerUnchanged(change, plan)
        else if (!group.add(change, plan)) {
          if (group.changes.length === 0)
            change.reject(new ClusterError({ code: 'invalid' }, 'the change has too many parts for etcd: make several of it'))
          else leftOut.push(change)
        }
      } catch (error) {
        change.reject(error)
      }
    }
    this.#waiting.giveBack(leftOut)
    return group
  }

  /** Without a change, etcd cannot say whether the plan was right. So it has to be made on a fresh copy. */
  #answerUnchanged(change: Change, { result }: Plan): void {
    const { copy, reads } = this.#parts
    if (change.isFresh) return change.resolve({ index: copy.seen.index, result })
    const wait = async () => {
      try {
        await reads.barrier({ signal: this.#stopping.signal })
        change.isFresh = true
      } catch {
        await this.#pause()
      }
      this.#waiting.giveBack([change])
      this.#wake()
    }
    void wait()
  }

  /** @returns whether the slot can be used again */
  async #commit(slot: Slot, group: Group): Promise<boolean> {
    const { copy, slots, keys, onFull } = this.#parts
    const { changes, plans } = group
    const { seen } = copy
    const transaction: Transaction = {
      when: [slot.isFree, ...isNotRestored(keys, seen), ...plans.flatMap(({ guards }) => comparisonsOf(guards, keys))],
      steps: [slot.taken, newHead(keys), ...plans.flatMap(({ writes }) => stepsOf(writes, keys))],
      otherwise: [
        { type: 'range', key: slot.key },
        { type: 'range', key: keys.head }
      ]
    }
    for (let isUnsure = false; ; ) {
      let isSent = false
      const onSend = () => {
        // Somebody may have been told that his change will not be made, because it had waited too long.
        if (!isUnsure && changes.some(({ isOver }) => isOver)) return false
        isSent = true
        // At once, because a caller may be told the outcome before etcd answers.
        for (const change of changes) change.isSent = true
        return true
      }
      try {
        const { isDone, revision, ranges } = await this.#ask(transaction, { onSend })
        const [found, head] = ranges.map(({ rows }) => rows[0])
        const ahead = isDone ? 1 : slot.ahead(found?.value)
        if (ahead === 1) {
          slot.number++
          onFull(false)
          this.#agreed(group, isDone ? revision : (found?.changedAt ?? revision))
          return true
        }
        if (ahead !== 0) {
          // The lease has ended, so this peer was away for long; or etcd was restored from a backup.
          this.#free = []
          this.#parts.lease.renewNow()
          for (const change of changes) {
            change.isSent = isUnsure
            change.fail(this.#parts.noTouch())
          }
          return false
        }
        // An earlier one that got no answer may still be on its way. It must not be carried out after the next plan.
        if (isUnsure && !(await slots.burn(slot))) continue
        if ((head?.writes ?? 0) < seen.heads) await this.#pause()
        else await copy.reached(head?.changedAt ?? 0, { signal: this.#stopping.signal })
        for (const change of changes) {
          change.isSent = false
          change.isFresh = true
        }
        this.#waiting.giveBack(changes)
        return true
      } catch (error) {
        if (this.#stopping.signal.aborted) return false
        if (isSent && !(error instanceof EtcdError && error.isRefusal)) isUnsure = true
        for (const change of changes) change.isSent = isUnsure
        if (error instanceof EtcdError && error.isFull && !isUnsure) {
          await this.#whileFull(group)
          return true
        }
        if (this.#isPointless(group, error)) return !isUnsure
        if (!isUnsure && changes.some(({ isOver }) => isOver)) {
          this.#waiting.giveBack(changes)
          return true
        }
        if (changes.every(({ isOver }) => isOver)) return false
        await this.#pause()
      }
    }
  }

  /** Answers the changes once the copy has them. */
  #agreed({ changes, plans }: Group, index: number): void {
    for (const change of changes) change.isSent = true
    this.#parts.copy.reached(index, { signal: this.#stopping.signal }).then(
      () => {
        for (const [at, change] of changes.entries()) change.resolve({ index, result: plans[at]?.result ?? new Uint8Array() })
      },
      error => {
        for (const change of changes) change.reject(unknown(error))
      }
    )
  }

  /** While etcd is full, it takes transactions that only delete. Each change goes alone. */
  async #whileFull({ changes, plans }: Group): Promise<void> {
    this.#parts.onFull(true)
    await Promise.all(
      changes.map((change, at) => {
        const plan = plans[at]
        if (plan?.writes.every(({ type }) => type === 'delete')) return this.#remove(change, plan)
        const message = 'etcd is full, so nothing new can be stored; unpinning works. "flotilla health" has the steps that make room'
        return change.fail(new ClusterError({ code: 'overloaded', retryAfterMs: 30_000 }, message))
      })
    )
  }

  /** A deletion cannot write a new head. It deletes a spare key instead, by which others notice it. */
  async #remove(change: Change, { guards, writes, result }: Plan): Promise<void> {
    const { copy, keys } = this.#parts
    const { spare, lastSpare } = copy.seen
    // The last one stays, because the next ones are counted from it.
    if (spare === null || spare === lastSpare)
      return change.fail(
        new ClusterError(
          { code: 'overloaded', retryAfterMs: 30_000 },
          'etcd is full, and has no spare keys left for removals: make room there first'
        )
      )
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
      change.isSent = !change.isOver
      return change.isSent
    }
    try {
      const { isDone, revision, ranges } = await this.#ask(transaction, { onSend })
      if (isDone) {
        await copy.reached(revision, { signal: this.#stopping.signal })
        return change.resolve({ index: revision, result })
      }
      // Another one has used this key, or the pin was changed.
      change.isSent = false
      const isSpareGone = ranges[1]?.rows.length === 0
      if (isSpareGone && copy.seen.spare === spare) await copy.reached(copy.seen.index + 1, { signal: this.#stopping.signal })
      await copy.reached(ranges[0]?.rows[0]?.changedAt ?? 0, { signal: this.#stopping.signal })
      this.#waiting.giveBack([change])
    } catch (error) {
      // A deletion needs no slot, because an index never comes back. But nobody can say then whose deletion it was.
      if (error instanceof EtcdError && error.isRefusal) change.isSent = false
      change.fail(new ClusterError({ code: 'no_leader', voters: 0, reached: 0 }, messageOf(error)))
    }
  }

  /** Fails the changes if no repetition can help. @returns whether it did */
  #isPointless({ changes }: Group, error: unknown): boolean {
    if (!(error instanceof EtcdError && error.isRefusal)) return false
    if (error.code === codes.invalid && /too large|too many operations/.test(error.message)) {
      const message =
        changes.length > 1 ? 'these changes are too large for etcd together' : `the change is too large for etcd: ${error.message}`
      for (const change of changes) change.fail(new ClusterError({ code: 'invalid' }, message))
      return true
    }
    // Without the lease of this peer there are no slots.
    if (error.code !== codes.denied && error.code !== codes.notFound) return false
    if (error.code === codes.notFound) this.#parts.lease.renewNow()
    for (const change of changes) change.fail(this.#parts.noTouch())
    return true
  }

  #ask(transaction: Transaction, { onSend }: { readonly onSend: () => boolean }): Promise<TransactionAnswer> {
    return transact(this.#parts.etcd, transaction, { signal: this.#stopping.signal, onSend })
  }

  async #pause(): Promise<void> {
    await this.#parts.clock.sleep(againMs * (1 + Math.random()), { signal: this.#stopping.signal }).catch(() => {})
  }
}
