/**
 * Probes each endpoint regularly: whether it works, its version, and whether etcd is full. Failover does not depend on the results. They
 * are for operators, who would otherwise not notice a bad member until a second one fails.
 */
import { messageOf } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Pause, Worker } from '../../../src/runtime/worker.ts'
import type { EtcdMember } from '../consensus.ts'
import { EtcdConnection } from './connection.ts'
import { codes, EtcdError, knownReason } from './etcd-error.ts'
import type { Keys } from './keys.ts'
import { emptyRequest, rangeRequest, readAlarms, readStatus } from './messages.ts'
import { rangeMethod } from './mirror.ts'
import type { EtcdSettings } from './settings.ts'

export interface MemberProbesParts {
  readonly keys: Keys
  readonly clock: Clock
  /** Called with each answer to whether etcd is full. Peers that change nothing would not notice otherwise. */
  readonly onFull: (isFull: boolean) => void
}

const statusMethod = '/etcdserverpb.Maintenance/Status'
const alarmMethod = '/etcdserverpb.Maintenance/Alarm'
/** Time between two probes of a member, and after one that failed. */
const probeMs = 5_000
const retryMs = 1_000
/** A member is reported once it has failed for so long, because all members fail during an election. */
const failingMs = 4_000
/** Unlike the status, the list of alarms is an entry in the Raft log of etcd, so it is asked for rarely. */
const alarmMs = 60_000

interface Probed {
  readonly endpoint: string
  readonly etcd: EtcdConnection
  failingSinceMs: number | undefined
}

export class MemberProbes {
  readonly #parts: MemberProbesParts
  readonly #settings: EtcdSettings
  readonly #members = new Map<string, EtcdMember>()
  #nextAlarmMs = Number.NEGATIVE_INFINITY

  constructor(parts: MemberProbesParts, settings: EtcdSettings) {
    this.#parts = parts
    this.#settings = settings
    for (const endpoint of settings.endpoints) this.#members.set(endpoint, { endpoint })
  }

  get members(): readonly EtcdMember[] {
    return [...this.#members.values()]
  }

  /** One worker for each member, so that a member that hangs does not delay the probes of the others. */
  get workers(): readonly Worker<Probed>[] {
    return Array.from(this.#members.keys(), endpoint => ({
      name: 'etcd probes',
      intervalMs: probeMs,
      setUp: () => ({ endpoint, etcd: this.#connectionTo(endpoint), failingSinceMs: undefined }),
      // A login, and a connection that is being made, ignore the signal. They end when the connection is disposed of.
      work: (signal, probed) => unlessAborted(this.#probe(probed, signal), signal),
      tearDown: ({ etcd }) => etcd[Symbol.dispose]()
    }))
  }

  /** Whether any member accepts a connection. All are tried at the same time. */
  async isAnyReachable(signal: AbortSignal): Promise<boolean> {
    const connections = this.#settings.endpoints.map(endpoint => this.#connectionTo(endpoint))
    try {
      await unlessAborted(Promise.any(connections.map(etcd => etcd.connect())), signal)
      return true
    } catch {
      signal.throwIfAborted()
      return false
    } finally {
      for (const etcd of connections) etcd[Symbol.dispose]()
    }
  }

  #connectionTo(endpoint: string): EtcdConnection {
    return new EtcdConnection({ ...this.#settings, endpoints: [endpoint] })
  }

  async #probe(probed: Probed, signal: AbortSignal): Promise<Pause> {
    const { clock, keys } = this.#parts
    const { endpoint, etcd } = probed
    try {
      // A linearizable read, because a member whose disk hangs still answers a status request.
      await etcd.call(rangeMethod, rangeRequest({ key: keys.head }), { signal })
      const version = await this.#status(etcd, signal)
      this.#members.set(endpoint, { endpoint, ...(version !== undefined && { version }) })
      probed.failingSinceMs = undefined
    } catch (error) {
      signal.throwIfAborted()
      probed.failingSinceMs ??= clock.monotonicMs()
      const fault = this.#faultOf(error)
      if (fault.fault === 'learner' || clock.monotonicMs() - probed.failingSinceMs >= failingMs) {
        const version = this.#members.get(endpoint)?.version
        this.#members.set(endpoint, { endpoint, ...(version !== undefined && { version }), ...fault })
      }
    }
    return probed.failingSinceMs === undefined ? probeMs : retryMs
  }

  /** @returns the version; `undefined` without the permission: in etcd 3.6.0 to 3.6.11 only root has it */
  async #status(etcd: EtcdConnection, signal: AbortSignal): Promise<string | undefined> {
    const { clock, onFull } = this.#parts
    try {
      const { version, isFull } = readStatus(await etcd.call(statusMethod, emptyRequest, { signal }))
      onFull(isFull)
      return version
    } catch (error) {
      if (!(error instanceof EtcdError && error.code === codes.denied)) throw error
    }
    if (clock.monotonicMs() < this.#nextAlarmMs) return undefined
    this.#nextAlarmMs = clock.monotonicMs() + alarmMs
    // Without the permission for this either, a refused change still shows that etcd is full.
    const alarms = await etcd.call(alarmMethod, emptyRequest, { signal }).catch(() => undefined)
    if (alarms) onFull(readAlarms(alarms))
    return undefined
  }

  #faultOf(error: unknown): Pick<EtcdMember, 'fault' | 'reason'> {
    if (error instanceof EtcdError && error.isFromLearner) return { fault: 'learner' }
    if (error instanceof EtcdError && error.hasNoLeader) return { fault: 'no-leader' }
    return { fault: 'unusable', reason: knownReason(error, this.#settings) ?? messageOf(error) }
  }
}
