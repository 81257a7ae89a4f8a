/**
 * The lease of this process in etcd. Its slots, and the leader's key, expire with it. So a peer that was paused for longer can neither lead
 * nor commit what it had decided before.
 */
import { messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Log } from '../../../src/runtime/log.ts'
import { type Pause, Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import type { EtcdConnection } from './connection.ts'
import { grantRequest, leaseRequest, readLease } from './messages.ts'

export interface LeaseParts {
  readonly etcd: Pick<EtcdConnection, 'call'>
  readonly clock: Clock
  readonly log: Log
  /** A whole number from 0 to `below` - 1. */
  readonly random: (below: number) => number
}

const method = (verb: 'Grant' | 'Revoke' | 'KeepAlive') => `/etcdserverpb.Lease/Lease${verb}`
/** Keep-alives within the time to live. */
const renewals = 4
const retryMs = 500

export class Lease {
  readonly #parts: LeaseParts
  readonly #seconds: number
  #id: number | null = null
  #endMs = Number.NEGATIVE_INFINITY
  #failure: unknown
  readonly #wakeup = new Wakeup()

  /** @param options.seconds the time to live */
  constructor(parts: LeaseParts, { seconds }: { readonly seconds: number }) {
    this.#parts = parts
    this.#seconds = seconds
  }

  /** `null` if it may have expired. */
  get id(): number | null {
    return this.#parts.clock.monotonicMs() < this.#endMs ? this.#id : null
  }

  /** Why there is no lease. */
  get failure(): unknown {
    return this.#failure
  }

  /** Gets a lease, and another one whenever it is lost. */
  readonly worker: Worker = { name: 'etcd lease', intervalMs: retryMs, wakeup: this.#wakeup, work: stop => this.#keepAlive(stop) }

  async #keepAlive(stop: AbortSignal): Promise<Pause> {
    const { clock, log } = this.#parts
    try {
      await this.#renew()
      this.#failure = undefined
      // This renewal has served those who asked for one while it ran.
      void this.#wakeup.reset()
      return (1_000 * this.#seconds) / renewals
    } catch (error) {
      stop.throwIfAborted()
      this.#failure = error
      log.debug({ reason: messageOf(error) }, 'lease not renewed yet')
      // A wakeup must not shorten the pause after a failure.
      await clock.sleep(retryMs, { signal: stop })
      return 'none'
    }
  }

  /**
   * Call it if etcd does not know a slot or the lease. Changes fail until there is another one, which should not wait for the next renewal.
   * A leader of etcd that wakes from a long pause can revoke leases that the others have renewed meanwhile.
   */
  renewNow(): void {
    this.#wakeup.wake()
  }

  /** Revokes it, so that other peers need not wait for it to expire. */
  async end(): Promise<void> {
    const id = this.#id
    this.#endMs = Number.NEGATIVE_INFINITY
    this.#id = null
    if (id !== null) await this.#parts.etcd.call(method('Revoke'), leaseRequest(id), { timeoutMs: 1_000 })
  }

  async #renew(): Promise<void> {
    const { etcd, clock, random } = this.#parts
    // Counted from the request, because etcd may have started its timer then.
    const askedMs = clock.monotonicMs()
    const known = this.#id
    const id = known ?? 1 + random(2 ** 47)
    const answer =
      known === null
        ? await etcd.call(method('Grant'), grantRequest({ id, seconds: this.#seconds }))
        : await etcd.call(method('KeepAlive'), leaseRequest(id))
    const seconds = readLease(answer)
    // It may have been ended meanwhile.
    if (known !== this.#id) return
    this.#id = seconds > 0 ? id : null
    this.#endMs = askedMs + 1_000 * Math.min(seconds, this.#seconds)
    if (seconds === 0) await this.#renew()
  }
}
