/**
 * One member leads: it does for all what one peer has to do. Its key in etcd is under the lease of its process, so another one follows if it is silent.
 * Every change of a peer needs its lease too (`slots.ts`), so a former leader that wakes up changes nothing.
 */
import { messageOf } from '../../../src/errors.ts'
import { type Clock, sleepUnlessWoken } from '../../../src/runtime/clock.ts'
import { deadline } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { PeerId } from '../../../src/types.ts'
import type { EtcdConnection } from './connection.ts'
import type { Keys } from './keys.ts'
import type { Lease } from './lease.ts'
import type { Comparison, Step } from './messages.ts'
import type { Copy } from './mirror.ts'
import { isNotRestored, newHead, transact } from './transactions.ts'

export interface LeadershipParts {
  readonly self: PeerId
  readonly etcd: Pick<EtcdConnection, 'call'>
  readonly copy: Copy
  readonly keys: Keys
  readonly lease: Pick<Lease, 'id'>
  readonly clock: Clock
  readonly log: Log
  /** Whether this peer may lead. */
  readonly isAble: () => boolean
  /** It leads now, or no more. */
  readonly onChange: () => void
}

/** Time between two looks while there is something to do, and otherwise. */
const lookMs = 200
const restMs = 2_000
/** Peers that notice at the same moment that nobody leads do not all try at once. */
const spreadMs = 200
/** In a quiet cluster the head is renewed, so that the revision of the copies stays in the history that etcd keeps. */
const quietMs = 60_000
/** Spare keys that there should be, and how many are made at a time. */
const spares = 1_000
const sparesAtOnce = 100

export class Leadership {
  readonly #parts: LeadershipParts
  #wake = () => {}
  #isEnding = false
  #wasLeader = false
  #head: Uint8Array = new Uint8Array()
  #headMs = 0

  constructor(parts: LeadershipParts) {
    this.#parts = parts
  }

  /** Read from the copy, because the answer to the election may have been lost. */
  get isLeader(): boolean {
    const { copy, lease } = this.#parts
    return copy.seen.leader?.lease === lease.id
  }

  /** `null` if nobody leads: also if the key is still that of an earlier start of this peer. */
  get leader(): PeerId | null {
    const { copy, self } = this.#parts
    const id = copy.seen.leader?.id ?? null
    return id === self && !this.isLeader ? null : id
  }

  async run(stop: AbortSignal): Promise<void> {
    const { clock, copy, log, onChange } = this.#parts
    for (;;) {
      try {
        if (this.#isVacant) await this.#lead(stop)
        else if (this.isLeader) await this.#tend(stop)
      } catch (error) {
        stop.throwIfAborted()
        log.debug({ reason: messageOf(error) }, 'cannot lead yet')
      }
      if (this.isLeader !== this.#wasLeader) {
        this.#wasLeader = this.isLeader
        onChange()
      }
      const isBusy = copy.seen.leader === null || (this.isLeader && this.#lacksSpares)
      const woken = new Promise<void>(resolve => (this.#wake = resolve))
      await sleepUnlessWoken(clock, isBusy ? lookMs : restMs, { woken, signal: stop })
    }
  }

  /** Call it if the copy may name another leader. */
  look(): void {
    this.#wake()
  }

  /** Has another peer lead. Returns once one does, or when `signal` aborts. */
  async handOver({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { keys, copy, clock, self } = this.#parts
    this.#isEnding = true
    if (!this.isLeader || copy.seen.members.every(({ id }) => id === self)) return
    try {
      await transact(this.#parts.etcd, {
        when: this.#isStillLeader,
        steps: [{ type: 'delete', key: keys.leader }, newHead(keys)]
      })
      while (this.leader === null) await clock.sleep(20, { signal })
    } catch {
      // Then the others notice when the lease ends.
    }
  }

  get #isStillLeader(): readonly Comparison[] {
    const { keys, copy } = this.#parts
    return [{ key: keys.leader, madeAt: copy.seen.leader?.since ?? 0 }, ...isNotRestored(keys, copy.seen)]
  }

  get #lacksSpares(): boolean {
    const { spare, lastSpare } = this.#parts.copy.seen
    return (spare === null ? 0 : lastSpare - spare + 1) < spares
  }

  get #isVacant(): boolean {
    const { copy, lease, isAble } = this.#parts
    return copy.seen.leader === null && lease.id !== null && isAble() && !this.#isEnding
  }

  async #lead(stop: AbortSignal): Promise<void> {
    const { keys, copy, lease, self, clock } = this.#parts
    await clock.sleep(spreadMs * Math.random(), { signal: stop })
    if (!this.#isVacant || lease.id === null) return
    const put: Step = { type: 'put', key: keys.leader, value: Buffer.from(self), lease: lease.id }
    const { isDone, revision } = await transact(this.#parts.etcd, {
      when: [{ key: keys.leader, changedAt: 0 }, ...isNotRestored(keys, copy.seen)],
      steps: [put, newHead(keys)]
    })
    if (isDone) await copy.reached(revision, { signal: deadline(restMs, stop) })
  }

  async #tend(stop: AbortSignal): Promise<void> {
    const { copy, keys, clock } = this.#parts
    const { head, lastSpare } = copy.seen
    if (Buffer.compare(head, this.#head) !== 0) {
      this.#head = head
      this.#headMs = clock.monotonicMs()
    }
    const isFew = this.#lacksSpares
    if (!isFew && clock.monotonicMs() - this.#headMs < quietMs) return
    const made = isFew ? Array.from({ length: sparesAtOnce }, (_, at) => keys.spare(lastSpare + 1 + at)) : []
    const puts = made.map((key): Step => ({ type: 'put', key, value: new Uint8Array() }))
    const { isDone, revision } = await transact(this.#parts.etcd, {
      when: this.#isStillLeader,
      steps: [...puts, newHead(keys)]
    })
    if (isDone) await copy.reached(revision, { signal: deadline(quietMs, stop) })
  }
}
