/**
 * Slots make transactions idempotent: each holds a counter that the transaction compares and increments. If the response is lost, the counter
 * shows whether it was carried out. Guards alone could not: a pin that was removed meanwhile looks as if it had never been made.
 *
 * A slot is created before it is used, and expires with the lease of this peer. Then nothing that was sent with it can be carried out.
 */
import { randomBytes } from 'node:crypto'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { EtcdError } from './etcd-error.ts'
import type { Lease } from './lease.ts'
import type { Comparison, Step } from './messages.ts'
import type { MirrorContext } from './mirror.ts'
import { transact } from './transactions.ts'

/** What became of the transaction that was sent with a slot's number. `fenced`: it was not carried out, and no longer can be. */
export type SlotOutcome = 'applied' | 'pending' | 'fenced' | 'lost'

/** What is added to the counter. The two differ, because the response to a fence can be lost too, and it must not pass for the transaction. */
const increments = { applied: 1, fenced: 2 } as const

export class Slot {
  readonly key: Uint8Array
  readonly lease: number
  #number = 0

  constructor(key: Uint8Array, lease: number) {
    this.key = key
    this.lease = lease
  }

  /** True until the next transaction of this slot is carried out. */
  get isUnchanged(): Comparison {
    return { key: this.key, value: encoded(this.#number) }
  }

  /** The step that records this outcome in etcd. */
  stepTo(outcome: keyof typeof increments): Step {
    return { type: 'put', key: this.key, value: encoded(this.#number + increments[outcome]), lease: this.lease }
  }

  /** Call it once etcd is known to have this outcome. */
  advance(outcome: keyof typeof increments): void {
    this.#number += increments[outcome]
  }

  /** @param value of the slot in etcd; `undefined` if it is gone */
  outcomeOf(value: Uint8Array | undefined): SlotOutcome {
    if (value === undefined) return 'lost'
    const ahead = Buffer.from(value).readUIntBE(0, 6) - this.#number
    if (ahead === increments.applied) return 'applied'
    if (ahead === increments.fenced) return 'fenced'
    return ahead === 0 ? 'pending' : 'lost'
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

  /** Deletes a slot that is never made. That goes through the log of etcd, but makes no revision. @throws EtcdError */
  async probe(options: Abortable): Promise<void> {
    await this.remove({ key: this.#parts.keys.slot(this.#origin, 0) }, options)
  }

  /** Increments the counter, so that a transaction still in transit fails. @returns false if the slot has changed, or is gone */
  async fence(slot: Slot): Promise<boolean> {
    const { isDone } = await transact(this.#parts.etcd, { when: [slot.isUnchanged], steps: [slot.stepTo('fenced')] })
    if (isDone) slot.advance('fenced')
    return isDone
  }
}
