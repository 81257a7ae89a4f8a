/**
 * Slots make transactions idempotent: each holds a number that the transaction compares and replaces. If the response is lost, the number
 * shows whether it was carried out. Guards alone could not: a pin that was removed meanwhile looks as if it had never been made.
 *
 * No two transactions of a slot write the same number, even if the first is known to have failed. So a transaction counts as carried out
 * only on evidence that it alone can have left, and an error that is mistaken for a refusal cannot confirm a later change.
 *
 * A slot is created before it is used, and expires with the lease of this peer. Then nothing that was sent with it can be carried out.
 */
import { randomBytes } from 'node:crypto'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { EtcdError } from './etcd-error.ts'
import type { Lease } from './lease.ts'
import type { Comparison, Step, Transaction } from './messages.ts'
import type { MirrorContext } from './mirror.ts'
import { transact } from './transactions.ts'

/** What became of the transaction that was sent with a slot's number. `fenced`: it was not carried out, and no longer can be. */
export type SlotOutcome = 'applied' | 'pending' | 'fenced' | 'lost'

/** The two numbers of a transaction, as offsets. They differ, because the response to a fence can be lost too, and it must not pass for the transaction. */
const offsets = { applied: 1, fenced: 2 } as const

export class Slot {
  readonly key: Uint8Array
  readonly lease: number
  /** The number that the slot is known to have had last in etcd. */
  #number = 0
  /** The numbers up to this one belong to earlier transactions. */
  #base = 0

  constructor(key: Uint8Array, lease: number) {
    this.key = key
    this.lease = lease
  }

  /** Reserves new numbers. Call it once for each transaction, and not when the same one is sent again. */
  beginTransaction(): void {
    this.#base += offsets.fenced
  }

  /** True until the next transaction of this slot is carried out. */
  get isUnchanged(): Comparison {
    return { key: this.key, value: encoded(this.#number) }
  }

  /** The step that records this outcome in etcd. */
  stepTo(outcome: keyof typeof offsets): Step {
    return { type: 'put', key: this.key, value: encoded(this.#base + offsets[outcome]), lease: this.lease }
  }

  /** Call it once etcd is known to have this outcome. */
  advance(outcome: keyof typeof offsets): void {
    this.#number = this.#base + offsets[outcome]
  }

  /** @param value of the slot in etcd; `undefined` if it is gone */
  outcomeOf(value: Uint8Array | undefined): SlotOutcome {
    if (value === undefined) return 'lost'
    const number = Buffer.from(value).readUIntBE(0, 6)
    if (number === this.#base + offsets.applied) return 'applied'
    if (number === this.#base + offsets.fenced) return 'fenced'
    return number === this.#number ? 'pending' : 'lost'
  }
}

function encoded(number: number): Uint8Array {
  const bytes = Buffer.alloc(6)
  bytes.writeUIntBE(number, 0, 6)
  return bytes
}

export interface SlotsParts extends Pick<MirrorContext, 'etcd' | 'keys'> {
  readonly lease: Pick<Lease, 'id' | 'failure'>
}

export class TransactionSlots {
  readonly #parts: SlotsParts
  readonly #origin = randomBytes(8).toString('hex')
  #made = 0

  constructor(parts: SlotsParts) {
    this.#parts = parts
  }

  /** @throws EtcdError, also if this peer has no lease */
  async make(): Promise<Slot> {
    const { etcd, keys, lease } = this.#parts
    for (;;) {
      if (lease.id === null)
        throw lease.failure instanceof EtcdError ? lease.failure : new EtcdError('this peer has no lease yet', { endpoint: '' })
      const slot = new Slot(keys.slot(this.#origin, ++this.#made), lease.id)
      const put: Step = { type: 'put', key: slot.key, value: encoded(0), lease: slot.lease }
      const { isDone } = await transact(etcd, { when: [{ key: slot.key, changedAt: 0 }], steps: [put] })
      // In an etcd that was restored from a backup, it may be there already.
      if (isDone) return slot
    }
  }

  /** Makes every transaction of the slot fail from now on. Unlike a fence, it also works while etcd is full. @throws EtcdError */
  async remove({ key }: Pick<Slot, 'key'>, options: Abortable): Promise<void> {
    await transact(this.#parts.etcd, { when: [], steps: [{ type: 'delete', key }] }, options)
  }

  /**
   * Finds out what became of the slot's transaction, and deletes the slot if that is still pending. It writes no key, so it works while etcd
   * is full. If the response to the deletion is lost, the next call can only say `lost`.
   *
   * @returns the outcome, and the revision in which it came about
   * @throws EtcdError
   */
  async settle(slot: Slot, options: Abortable): Promise<{ readonly outcome: SlotOutcome; readonly revision: number }> {
    const { key } = slot
    const transaction: Transaction = { when: [slot.isUnchanged], steps: [{ type: 'delete', key }], otherwise: [{ type: 'range', key }] }
    const { isDone, revision, ranges } = await transact(this.#parts.etcd, transaction, options)
    const found = ranges[0]?.rows[0]
    return { outcome: isDone ? 'fenced' : slot.outcomeOf(found?.value), revision: found?.changedAt ?? revision }
  }

  /** Deletes a slot that is never made. That goes through the log of etcd, but makes no revision. @throws EtcdError */
  async probe(options: Abortable): Promise<void> {
    await this.remove({ key: this.#parts.keys.slot(this.#origin, 0) }, options)
  }

  /** Changes the number, so that a transaction still in transit fails. @returns false if the slot has changed, or is gone */
  async fence(slot: Slot): Promise<boolean> {
    const { isDone } = await transact(this.#parts.etcd, { when: [slot.isUnchanged], steps: [slot.stepTo('fenced')] })
    if (isDone) slot.advance('fenced')
    return isDone
  }
}
