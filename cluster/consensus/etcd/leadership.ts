/**
 * Elects the member that runs the cluster-wide tasks. The leader's key is under the lease of its process, so another peer takes over if it
 * falls silent. Every change needs the peer's lease too (`slots.ts`), which fences off a former leader that wakes up.
 */
import { messageOf } from '../../../src/errors.ts'
import { deadline } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { type Pause, Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Lease } from './lease.ts'
import type { Comparison, Step } from './messages.ts'
import type { MirrorContext } from './mirror.ts'
import { isNotRestored, newHead, transact } from './transactions.ts'

export interface LeadershipParts extends MirrorContext {
  readonly self: PeerId
  readonly lease: Pick<Lease, 'id'>
  readonly log: Log
  /** Whether this peer may lead. */
  readonly isEligible: () => boolean
  /** Called when this peer has gained or lost the leadership. */
  readonly onChange: () => void
}

/** Interval of the checks while there is something to do, and otherwise. */
const pollMs = 200
const idleMs = 2_000
/** Jitter, so that peers that notice a vacancy at the same moment do not all campaign at once. */
const jitterMs = 200
/** In an idle cluster the head is rewritten after this time, so that etcd does not compact the revision of the mirrors. */
const headRefreshMs = 60_000
/** Spare keys that there should be, and how many are made at a time. */
const spares = 1_000
const sparesPerTransaction = 100

export class Leadership {
  readonly #parts: LeadershipParts
  readonly #wakeup = new Wakeup()
  #isEnding = false
  #wasLeader = false
  #head: Uint8Array = new Uint8Array()
  #headMs = 0

  constructor(parts: LeadershipParts) {
    this.#parts = parts
  }

  /** Read from the mirror, because the response to the election may have been lost. */
  get isLeader(): boolean {
    const { mirror, lease } = this.#parts
    return mirror.metadata.leader?.lease === lease.id
  }

  /** `null` if no peer leads, and also if the key is still that of an earlier process of this peer. */
  get leader(): PeerId | null {
    const { mirror, self } = this.#parts
    const id = mirror.metadata.leader?.id ?? null
    return id === self && !this.isLeader ? null : id
  }

  get worker(): Worker {
    return { name: 'etcd leadership', intervalMs: idleMs, wakeup: this.#wakeup, work: stop => this.#step(stop) }
  }

  async #step(stop: AbortSignal): Promise<Pause> {
    const { mirror, log, onChange } = this.#parts
    try {
      if (this.#isVacant) await this.#campaign(stop)
      else if (this.isLeader) await this.#maintain(stop)
    } catch (error) {
      stop.throwIfAborted()
      log.debug({ reason: messageOf(error) }, 'cannot lead yet')
    }
    if (this.isLeader !== this.#wasLeader) {
      this.#wasLeader = this.isLeader
      onChange()
    }
    const isBusy = mirror.metadata.leader === null || (this.isLeader && this.#lacksSpares)
    // Only a wakeup during the pause counts, so that a campaign that fails is not repeated at once.
    void this.#wakeup.reset()
    return isBusy ? pollMs : idleMs
  }

  /** Call it if the mirror may name another leader. */
  wake(): void {
    this.#wakeup.wake()
  }

  /** Resigns. Returns once another peer leads, or when `signal` aborts. */
  async handOver({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { keys, mirror, clock, self } = this.#parts
    this.#isEnding = true
    if (!this.isLeader || mirror.metadata.members.every(({ id }) => id === self)) return
    try {
      await transact(this.#parts.etcd, { when: this.#isStillLeader, steps: [{ type: 'delete', key: keys.leader }, newHead(keys)] })
      while (this.leader === null) await clock.sleep(20, { signal })
    } catch {
      // Then the others notice when the lease ends.
    }
  }

  get #isStillLeader(): readonly Comparison[] {
    const { keys, mirror } = this.#parts
    return [{ key: keys.leader, createdAt: mirror.metadata.leader?.since ?? 0 }, ...isNotRestored(keys, mirror.metadata)]
  }

  get #lacksSpares(): boolean {
    const { spare, lastSpare } = this.#parts.mirror.metadata
    return (spare === null ? 0 : lastSpare - spare + 1) < spares
  }

  get #isVacant(): boolean {
    const { mirror, lease, isEligible } = this.#parts
    return mirror.metadata.leader === null && lease.id !== null && isEligible() && !this.#isEnding
  }

  async #campaign(stop: AbortSignal): Promise<void> {
    const { keys, mirror, lease, self, clock } = this.#parts
    await clock.sleep(jitterMs * Math.random(), { signal: stop })
    if (!this.#isVacant || lease.id === null) return
    const put: Step = { type: 'put', key: keys.leader, value: Buffer.from(self), lease: lease.id }
    const { isDone, revision } = await transact(this.#parts.etcd, {
      when: [{ key: keys.leader, changedAt: 0 }, ...isNotRestored(keys, mirror.metadata)],
      steps: [put, newHead(keys)]
    })
    if (isDone) await mirror.reached(revision, { signal: deadline(idleMs, stop) })
  }

  async #maintain(stop: AbortSignal): Promise<void> {
    const { mirror, keys, clock } = this.#parts
    const { head, lastSpare } = mirror.metadata
    if (Buffer.compare(head, this.#head) !== 0) {
      this.#head = head
      this.#headMs = clock.monotonicMs()
    }
    const isFew = this.#lacksSpares
    if (!isFew && clock.monotonicMs() - this.#headMs < headRefreshMs) return
    const made = isFew ? Array.from({ length: sparesPerTransaction }, (_, at) => keys.spare(lastSpare + 1 + at)) : []
    const puts = made.map((key): Step => ({ type: 'put', key, value: new Uint8Array() }))
    const { isDone, revision } = await transact(this.#parts.etcd, { when: this.#isStillLeader, steps: [...puts, newHead(keys)] })
    if (isDone) await mirror.reached(revision, { signal: deadline(headRefreshMs, stop) })
  }
}
