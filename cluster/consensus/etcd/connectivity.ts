/** Whether this peer is in touch with etcd, for how long clients wait if not, and what people are told. */
import { ClusterError } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Outage } from '../consensus.ts'
import { EtcdError, whyNoAnswer } from './etcd-error.ts'
import { UnfitError } from './mirror.ts'
import type { EtcdSettings } from './settings.ts'
import { WatchGapError } from './watch-gaps.ts'

/** Without any answer for so long, this peer is cut off. A choice of a new leader in etcd is no such silence: then its members answer. */
const cutOffMs = 1_500
/** Refusals for longer than this are no election, and do not end by themselves. */
const electionMs = 10_000

export class Connectivity {
  readonly #settings: EtcdSettings
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #onChange: () => void
  #lookError: unknown = null
  #followError: unknown = null
  #cutOffSinceMs: number | null = null
  /** Reads without an answer since the last one with. Each has gone to the next endpoint. */
  #silentReads = 0
  #failingSinceMs: number | null = null
  #hasCaughtUp = false

  constructor(settings: EtcdSettings, { clock, onChange }: { readonly clock: Pick<Clock, 'monotonicMs'>; readonly onChange: () => void }) {
    this.#settings = settings
    this.#clock = clock
    this.#onChange = onChange
  }

  get isIn(): boolean {
    return this.#hasCaughtUp && this.#lookError === null && this.#followError === null
  }

  get hasCaughtUp(): boolean {
    return this.#hasCaughtUp
  }

  /** @param error of the last small read, or `null` */
  looked(error: unknown): void {
    const isSilent = error !== null && !(error instanceof EtcdError && error.isRefusal)
    const nowMs = this.#clock.monotonicMs()
    this.#cutOffSinceMs = isSilent ? (this.#cutOffSinceMs ?? nowMs) : null
    this.#failingSinceMs = error === null ? null : (this.#failingSinceMs ?? nowMs)
    this.#silentReads = isSilent ? this.#silentReads + 1 : 0
    // While the peer goes round the members, the answer of one says more than the silence of another.
    if (isSilent && this.#lookError !== null && !this.#areAllSilent) return
    this.#change(() => {
      this.#lookError = error
    })
  }

  /** One round is not enough: each member is silent until it has noticed that the leader is lost. */
  get #areAllSilent(): boolean {
    return this.#silentReads > this.#settings.endpoints.length
  }

  /** @param error that has ended the watch, or `null` while it goes on */
  followed(error: unknown): void {
    this.#change(() => {
      this.#followError = error
    })
  }

  caughtUp(): void {
    this.#change(() => {
      this.#hasCaughtUp = true
    })
  }

  /** How long a change or a read may wait. */
  patienceMs(timeoutMs: number): number {
    const isCutOff = this.#cutOffSinceMs !== null && this.#clock.monotonicMs() - this.#cutOffSinceMs >= cutOffMs
    return isCutOff && this.#areAllSilent ? Math.min(cutOffMs, timeoutMs) : timeoutMs
  }

  /** @param receivedBytes of the state, if it is being read */
  outage(receivedBytes: number | undefined): Outage {
    const rest = { missing: [] }
    if (this.#followError instanceof UnfitError) {
      const why = this.#followError.message
      return { what: 'This peer does not follow etcd', until: 'it can follow etcd', why, isMending: false, ...rest }
    }
    const error = this.#lookError ?? this.#followError
    if (error !== null) {
      const why = error instanceof WatchGapError ? `${error.message}, so this peer asks again` : whyNoAnswer(error, this.#settings)
      const isBrief = this.#clock.monotonicMs() - (this.#failingSinceMs ?? Number.POSITIVE_INFINITY) < electionMs
      return {
        what: 'etcd cannot be used',
        until: 'etcd can be used',
        why,
        isMending: error instanceof WatchGapError || (error instanceof EtcdError && error.isRefusal && isBrief),
        ...rest
      }
    }
    const why = receivedBytes === undefined ? 'it has just started' : `${(receivedBytes / 2 ** 20).toFixed(1)} MiB so far`
    return { what: 'This peer reads the state from etcd', until: 'it has read the state from etcd', why, isMending: true, ...rest }
  }

  noTouch(): ClusterError {
    const { what, why } = this.outage(undefined)
    return new ClusterError(
      { code: 'no_leader', voters: 0, reached: 0 },
      this.isIn ? 'this peer was away from etcd for a while: try again' : `${what}: ${why}`
    )
  }

  #change(change: () => void): void {
    const before = this.isIn
    const errorBefore = this.#followError
    change()
    if (before !== this.isIn || (this.#followError === null) !== (errorBefore === null)) this.#onChange()
  }
}
