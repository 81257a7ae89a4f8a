/** Sends the report of this peer to the members: at intervals, soon after a change, and at once to a member that has just connected. */

import { messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { PeerId } from '../../src/types.ts'
import type { Rpc } from '../net/rpc.ts'
import type { Monitor } from './monitor.ts'
import { decodeReport, encodeReport, type Report } from './report.ts'

export interface ReporterParts {
  readonly rpc: Pick<Rpc, 'self' | 'send' | 'receive' | 'onConnection'>
  /** Forgets peers that are no members. */
  readonly monitor: Pick<Monitor, 'keep'>
  readonly clock: Clock
  readonly log: Log
  readonly report: () => Report
  readonly heard: (peer: PeerId, report: Report) => void
  readonly members: () => readonly PeerId[]
}

const channel = 'health'
/** Changes within this time share a report. */
const debounceMs = 500
/** Longest time between two reports that say the same. */
const sameMs = 6_000
/** With more members than this, each peer reports less often, so that the reports it gets in a second do not grow with their number. */
const membersMax = 10
const endLengthMax = 500
const another = new Error('another report comes first')

export class Reporter implements Disposable {
  readonly #parts: ReporterParts
  readonly #intervalMs: number
  readonly #subscriptions = new DisposableStack()
  /** Sends the next report. */
  #timer = new AbortController()
  #isDue = true
  #isStarted = false
  #end: string | undefined
  /** What the last report said, and when. */
  #told = { content: '', atMs: 0 }

  constructor(parts: ReporterParts, { intervalMs }: { intervalMs: number }) {
    this.#parts = parts
    this.#intervalMs = intervalMs
  }

  start(): void {
    const { rpc, heard, log } = this.#parts
    rpc.receive(channel, (from, payload) => {
      try {
        heard(from, decodeReport(payload))
      } catch (error) {
        log.warn({ peer: from, reason: messageOf(error) }, 'report refused')
      }
    })
    this.#subscriptions.use(rpc.onConnection((peer, isUp) => isUp && rpc.send(peer, channel, encodeReport(this.#report()))))
    this.#subscriptions.defer(() => this.#timer.abort())
    this.#isStarted = true
    this.#tellAfter(debounceMs)
  }

  /** Something changed: send a report soon. */
  touch(): void {
    if (this.#isDue || !this.#isStarted) return
    this.#isDue = true
    this.#tellAfter(debounceMs)
  }

  /** Tells the members why this peer stops: at once, because it may be gone before the next report. Never throws. */
  sayWhy(end: string): void {
    this.#end = end.slice(0, endLengthMax)
    try {
      this.#tell()
    } catch (error) {
      this.#parts.log.warn({ reason: messageOf(error) }, 'the members do not hear why this peer stops')
    }
  }

  [Symbol.dispose](): void {
    this.#subscriptions.dispose()
  }

  #tellAfter(ms: number): void {
    this.#timer.abort(another)
    const timer = new AbortController()
    this.#timer = timer
    const share = Math.max(1, this.#parts.members().length / membersMax)
    this.#parts.clock.sleep(ms * share, { signal: timer.signal }).then(
      () => timer === this.#timer && this.#tell(),
      () => {} // another report comes first, or none any more
    )
  }

  #tell(): void {
    const { rpc, monitor, members, clock } = this.#parts
    const wasAsked = this.#isDue
    this.#isDue = false
    this.#tellAfter(this.#intervalMs)
    monitor.keep(new Set(members()))
    const report = this.#report()
    const content = contentOf(report)
    const atMs = clock.monotonicMs()
    if (!wasAsked && this.#end === undefined && content === this.#told.content && atMs - this.#told.atMs < sameMs - this.#intervalMs / 2)
      return
    this.#told = { content, atMs }
    const bytes = encodeReport(report)
    for (const peer of members()) if (peer !== rpc.self) rpc.send(peer, channel, bytes)
  }

  #report(): Report {
    return { ...this.#parts.report(), ...(this.#end !== undefined && { end: this.#end }) }
  }
}

/** The report without what changes by itself: the time, and ages. */
function contentOf({ wallMs: _wallMs, inspectionAgeMs, recordsAgeMs, kuboGoneMs, away, shortage, ...rest }: Report): string {
  const ages = [inspectionAgeMs, recordsAgeMs, kuboGoneMs].map(age => typeof age === 'number')
  return JSON.stringify([rest, ages, away?.map(([id, _ms, isHeard]) => [id, isHeard]), shortage && { ...shortage, ageMs: 0 }])
}
