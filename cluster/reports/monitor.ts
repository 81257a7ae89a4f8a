/**
 * The last report of each other peer, with its age. Reports never expire, because placement must not stop when they are late; only
 * consensus decides who is a member.
 */

import type { Clock } from '../../src/runtime/clock.ts'
import { Listeners } from '../../src/runtime/listeners.ts'
import type { PeerId } from '../../src/types.ts'
import type { Report } from './report.ts'

export interface LastReport {
  readonly report: Report
  /** Milliseconds since the report arrived. */
  readonly ageMs: number
}

export class Monitor {
  readonly #clock: Clock
  readonly #reports = new Map<PeerId, { readonly report: Report; readonly atMs: number }>()
  readonly #listeners = new Listeners<[peer: PeerId, report: Report]>()

  constructor({ clock }: { clock: Clock }) {
    this.#clock = clock
  }

  receive(peer: PeerId, report: Report): void {
    this.#reports.set(peer, { report, atMs: this.#clock.monotonicMs() })
    this.#listeners.notify(peer, report)
  }

  /** Called after each report. Must neither throw nor wait. */
  onReport(listener: (peer: PeerId, report: Report) => void): Disposable {
    return this.#listeners.add(listener)
  }

  /** The last report of `peer`, however old. */
  of(peer: PeerId): LastReport | undefined {
    const last = this.#reports.get(peer)
    return last && { report: last.report, ageMs: this.#clock.monotonicMs() - last.atMs }
  }

  /** Forgets peers that are no longer members. */
  retain(members: ReadonlySet<PeerId>): void {
    for (const peer of this.#reports.keys()) if (!members.has(peer)) this.#reports.delete(peer)
  }
}
