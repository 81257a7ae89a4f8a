/** Sends the report of this peer to the members: at intervals, soon after a change, and at once to a member that has just connected or started. */

import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Monitor } from './monitor.ts'
import { decodeReport, encodeReport, type Report } from './report.ts'
import type { SectionSource } from './report-section.ts'

export interface ReportSenderParts {
  readonly rpc: Pick<Rpc, 'self' | 'send' | 'receive' | 'onConnection'>
  /** Forgets peers that are no members. */
  readonly monitor: Pick<Monitor, 'retain'>
  readonly sections: () => readonly SectionSource[]
  readonly clock: Clock
  readonly log: Log
  readonly report: () => Report
  readonly onReport: (peer: PeerId, report: Report) => void
  readonly members: () => readonly PeerId[]
}

const channel = 'health'
/** An empty message here asks for a report. */
const requestChannel = 'health-request'
/** Changes within this time share a report. */
const debounceMs = 500
/** An unchanged report is repeated at least this often. */
const unchangedMsMax = 6_000
/** Above this many members, each peer reports less often, so that the rate of incoming reports stays constant. */
const membersMax = 10
const errorLengthMax = 500
const superseded = new Error('superseded by another report')

export class ReportSender implements Disposable {
  readonly #parts: ReportSenderParts
  readonly #intervalMs: number
  readonly #subscriptions = new DisposableStack()
  /** Cancels the pending report. */
  #timer = new AbortController()
  #isDue = true
  #isStarted = false
  #fatalError: string | undefined
  /** The content of the last report that was sent, and when. */
  #lastSent = { content: '', atMs: 0 }

  constructor(parts: ReportSenderParts, { intervalMs }: { intervalMs: number }) {
    this.#parts = parts
    this.#intervalMs = intervalMs
  }

  start(): void {
    const { rpc, onReport, members, log } = this.#parts
    rpc.receive(channel, (from, payload) => {
      try {
        onReport(from, decodeReport(payload, this.#parts.sections()))
      } catch (error) {
        log.warn({ peer: from, reason: messageOf(error) }, 'report refused')
      }
    })
    const sendTo = (peer: PeerId) => rpc.send(peer, channel, encodeReport(this.#report()))
    rpc.receive(requestChannel, sendTo)
    this.#subscriptions.use(rpc.onConnection((peer, isUp) => isUp && sendTo(peer)))
    // Members that connected during the start sent their reports before anything received them. Without a report, a member gets no pin.
    for (const peer of members()) if (peer !== rpc.self) rpc.send(peer, requestChannel, new Uint8Array())
    this.#subscriptions.defer(() => this.#timer.abort())
    this.#isStarted = true
    this.#sendAfter(debounceMs)
  }

  /** Something changed: send a report soon. */
  schedule(): void {
    if (this.#isDue || !this.#isStarted) return
    this.#isDue = true
    this.#sendAfter(debounceMs)
  }

  /** Sends a report without delay, for a change that the members must know even if this peer stops right afterwards. */
  sendNow(): void {
    if (this.#isStarted && !this.#subscriptions.disposed) this.#send()
  }

  /** Reports at once why this peer is stopping, because it may be gone before the next report. Never throws. */
  reportFatal(end: string): void {
    this.#fatalError = end.slice(0, errorLengthMax)
    try {
      this.#send()
    } catch (error) {
      this.#parts.log.warn({ reason: messageOf(error) }, 'the fatal error was not reported to the members')
    }
  }

  [Symbol.dispose](): void {
    this.#subscriptions.dispose()
  }

  #sendAfter(ms: number): void {
    this.#timer.abort(superseded)
    const timer = new AbortController()
    this.#timer = timer
    const factor = Math.max(1, this.#parts.members().length / membersMax)
    this.#parts.clock.sleep(ms * factor, { signal: timer.signal }).then(
      () => timer === this.#timer && this.#send(),
      () => {} // superseded, or disposed
    )
  }

  #send(): void {
    const { rpc, monitor, members, clock } = this.#parts
    const wasScheduled = this.#isDue
    this.#isDue = false
    this.#sendAfter(this.#intervalMs)
    monitor.retain(new Set(members()))
    const report = this.#report()
    // A new member has not received the last report.
    const content = `${members().join()} ${contentOf(report)}`
    const atMs = clock.monotonicMs()
    const isRedundant = content === this.#lastSent.content && atMs - this.#lastSent.atMs < unchangedMsMax - this.#intervalMs / 2
    if (isRedundant && !wasScheduled && this.#fatalError === undefined) return
    this.#lastSent = { content, atMs }
    const bytes = encodeReport(report)
    for (const peer of members()) if (peer !== rpc.self) rpc.send(peer, channel, bytes)
  }

  #report(): Report {
    return { ...this.#parts.report(), ...(this.#fatalError !== undefined && { end: this.#fatalError }) }
  }
}

/** The report without the fields that change with time alone. */
function contentOf({ wallMs: _wallMs, inspectionAgeMs, scrubEndAgeMs, recordsAgeMs, kuboGoneMs, away, shortage, ...rest }: Report): string {
  const ages = [inspectionAgeMs, scrubEndAgeMs, recordsAgeMs, kuboGoneMs].map(age => typeof age === 'number')
  return JSON.stringify([rest, ages, away?.map(([id, _ms, hasReported]) => [id, hasReported]), shortage && { ...shortage, ageMs: 0 }])
}
