/**
 * The time at which this peer was removed, for messages only. Its log lacks the entry that removes it, so it asks the members, and stores the
 * answer because they may be gone when an operator looks. A peer that leaves voluntarily stores the time itself.
 */

import { z } from 'zod'
import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Tasks } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'
import type { ConsensusStatus } from '../consensus/consensus.ts'
import { empty, endpoint } from '../net/endpoint.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Pinset } from '../state/pinset.ts'
import { key, numberKey, numberOf } from '../state/store/keys.ts'
import type { Store } from '../state/store/store.ts'

export interface RemovalTimeParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly store: Pick<Store, 'get' | 'write'>
  readonly pinset: Pick<Pinset, 'admission'>
  readonly tasks: Pick<Tasks, 'run'>
  readonly clock: Clock
  readonly log: Log
}

/** Open, because the caller is not a member any more. It learns only its own removal time. */
const removalTime = endpoint('members/removal-time', { request: empty, response: z.number().nullable(), timeoutMs: 3_000, isOpen: true })
const row = key('p/removal')
const retryMs = 5_000

export class RemovalTime {
  readonly #parts: RemovalTimeParts
  #atMs: number | null = null
  #isAsking = false

  constructor(parts: RemovalTimeParts) {
    this.#parts = parts
  }

  /** In Unix milliseconds. `null` if it is not known, and for a member. */
  get atMs(): number | null {
    return this.#atMs
  }

  async start(): Promise<void> {
    const { rpc, store, pinset } = this.#parts
    removalTime.serve(rpc, (_, { from }) => pinset.admission.removed.get(from)?.at ?? null)
    const value = await store.get(row)
    if (value !== undefined) this.#atMs = numberOf('', value)
  }

  /** Call it when this peer has left voluntarily. */
  async left(): Promise<void> {
    await this.#save(this.#parts.clock.wallMs())
  }

  /** Call it with each status: asks the members once this peer is removed, and forgets the time once it is a member again. */
  onStatus({ removedAt, isReady, isAvailable, members }: ConsensusStatus): void {
    const { rpc, store, tasks } = this.#parts
    // Being ready is not enough: a stale state may still list this peer as a member.
    if (isReady && isAvailable && this.#atMs !== null) {
      this.#atMs = null
      tasks.run('removal time', () => store.write([{ type: 'delete', key: row }], { sync: false }))
    }
    if (removedAt === null || this.#atMs !== null || this.#isAsking) return
    this.#isAsking = true
    const others = members.map(({ id }) => id).filter(id => id !== rpc.self)
    tasks.run('removal time', async stop => {
      try {
        await this.#ask(others, stop)
      } finally {
        this.#isAsking = false
      }
    })
  }

  /** Retries until a member answers. A peer that left voluntarily is not listed as removed. */
  async #ask(others: readonly PeerId[], stop: AbortSignal): Promise<void> {
    const { rpc, clock, log } = this.#parts
    for (let isAnswered = false; !isAnswered; await clock.sleep(retryMs, { signal: stop })) {
      for (const peer of others) {
        try {
          const atMs = await removalTime.call(rpc, peer, null, { signal: stop })
          if (atMs !== null) return await this.#save(atMs)
          isAnswered = true
        } catch (error) {
          stop.throwIfAborted()
          log.debug({ peer, reason: messageOf(error) }, 'does not say when this peer was removed')
        }
      }
    }
  }

  async #save(atMs: number): Promise<void> {
    this.#atMs = atMs
    await this.#parts.store.write([{ type: 'put', key: row, value: numberKey('', atMs) }], { sync: true })
  }
}
