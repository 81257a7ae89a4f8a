/** Whether this peer can use etcd, how long clients wait if it cannot, and the explanation for operators. */

import { ClusterError } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { formatSize } from '../../../src/text/size.ts'
import type { Outage } from '../consensus.ts'
import { EtcdError, explainFailure } from './etcd-error.ts'
import { IncompatibleStateError } from './mirror.ts'
import type { EtcdSettings } from './settings.ts'
import { WatchGapError } from './watch-gaps.ts'

/** After this time without any response, this peer is cut off. An election in etcd does not count: its members respond meanwhile. */
const cutOffMs = 1_500
/** Refusals for longer than this are not an election, and will not end by themselves. */
const electionMs = 10_000

export interface ConnectivityParts {
  readonly clock: Pick<Clock, 'monotonicMs'>
  readonly onChange: () => void
  /** Called at the first of consecutive reads without a response. */
  readonly onSilence: () => void
}

export class Connectivity {
  readonly #settings: EtcdSettings
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #onChange: () => void
  readonly #onSilence: () => void
  #readError: unknown = null
  #watchError: unknown = null
  #cutOffSinceMs: number | null = null
  /** Consecutive reads without a response. Each has gone to the next endpoint. */
  #silentReads = 0
  /** During these reads, no member has accepted a connection. */
  #isUnreachable = false
  #failingSinceMs: number | null = null
  #hasCaughtUp = false

  constructor(settings: EtcdSettings, { clock, onChange, onSilence }: ConnectivityParts) {
    this.#settings = settings
    this.#clock = clock
    this.#onChange = onChange
    this.#onSilence = onSilence
  }

  get isConnected(): boolean {
    return this.#hasCaughtUp && this.#readError === null && this.#watchError === null
  }

  get hasCaughtUp(): boolean {
    return this.#hasCaughtUp
  }

  /** @param error of the last read of the head, or `null` */
  noteRead(error: unknown): void {
    const isSilent = error !== null && !(error instanceof EtcdError && error.isAnswer)
    const nowMs = this.#clock.monotonicMs()
    this.#cutOffSinceMs = isSilent ? (this.#cutOffSinceMs ?? nowMs) : null
    this.#failingSinceMs = error === null ? null : (this.#failingSinceMs ?? nowMs)
    this.#silentReads = isSilent ? this.#silentReads + 1 : 0
    if (!isSilent) this.#isUnreachable = false
    if (this.#silentReads === 1) this.#onSilence()
    // While the peer fails over from member to member, the error of one says more than the silence of another.
    if (isSilent && this.#readError !== null && !this.#areAllSilent) return
    this.#change(() => (this.#readError = error))
  }

  /** Call it if no member accepts a connection. The reads would take seconds to find that out, one member after another. */
  noteUnreachable(): void {
    this.#isUnreachable = this.#silentReads > 0
  }

  /** One read per endpoint is not enough: each member is silent until it has noticed that the leader is lost. */
  get #areAllSilent(): boolean {
    return this.#isUnreachable || this.#silentReads > this.#settings.endpoints.length
  }

  /** @param error that has ended the watch, or `null` while it goes on */
  noteWatch(error: unknown): void {
    this.#change(() => (this.#watchError = error))
  }

  caughtUp(): void {
    this.#change(() => (this.#hasCaughtUp = true))
  }

  /** How long a change or a read may wait. */
  proposalTimeoutMs(timeoutMs: number): number {
    const isCutOff = this.#cutOffSinceMs !== null && this.#clock.monotonicMs() - this.#cutOffSinceMs >= cutOffMs
    return isCutOff && this.#areAllSilent ? Math.min(cutOffMs, timeoutMs) : timeoutMs
  }

  /** @param receivedBytes of the state, if it is being read */
  outage(receivedBytes: number | undefined): Outage {
    if (this.#watchError instanceof IncompatibleStateError) {
      const why = this.#watchError.message
      return { what: 'This peer does not follow etcd', until: 'it can follow etcd', why, isTransient: false, missing: [] }
    }
    const error = this.#readError ?? this.#watchError
    if (error !== null) {
      const why = error instanceof WatchGapError ? `${error.message}, so this peer asks again` : explainFailure(error, this.#settings)
      const isBrief = this.#clock.monotonicMs() - (this.#failingSinceMs ?? Number.POSITIVE_INFINITY) < electionMs
      const isTransient = error instanceof WatchGapError || (error instanceof EtcdError && error.isAnswer && isBrief)
      return { what: 'etcd cannot be used', until: 'etcd can be used', why, isTransient, missing: [] }
    }
    const why = receivedBytes === undefined ? 'it has just started' : `${formatSize(receivedBytes)} so far`
    return { what: 'This peer reads the state from etcd', until: 'it has read the state from etcd', why, isTransient: true, missing: [] }
  }

  unavailable(): ClusterError {
    const { what, why } = this.outage(undefined)
    return new ClusterError(
      { code: 'no_leader', voters: 0, reached: 0 },
      this.isConnected ? 'this peer was away from etcd for a while: try again' : `${what}: ${why}`
    )
  }

  #change(change: () => void): void {
    const before = this.isConnected
    const errorBefore = this.#watchError
    change()
    if (before !== this.isConnected || (this.#watchError === null) !== (errorBefore === null)) this.#onChange()
  }
}
