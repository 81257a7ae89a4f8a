/**
 * Notifies an external receiver when a problem begins and when it ends. Every member with a receiver subscribes to its own episodes, and one
 * of them sends. What is due is derived from the current episodes and from what has been sent, so an outage of the sender or the receiver
 * loses nothing; only problems that came and went meanwhile have to be queued.
 */

import { type Notice, type NoticedProblem, type NoticeReceiver, NoticeRefusedError } from '../../../src/api/notice.ts'
import { messageOf } from '../../../src/errors.ts'
import { problemTitles } from '../../../src/problem-codes.ts'
import { backoffAfter } from '../../../src/runtime/backoff.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { type PeerId, type Problem, urgencies } from '../../../src/types.ts'
import type { Report } from '../../reports/report.ts'
import type { Episode, Episodes, Membership } from '../episodes.ts'
import { isImmediate, problemCodeOf } from '../problem.ts'
import { Resends } from './resends.ts'
import type { SentNotification, SentNotifications } from './sent-notifications.ts'

export interface NotifierParts extends Membership {
  readonly self: PeerId
  readonly name: string
  readonly clusterId: () => string
  readonly episodes: Pick<Episodes, 'subscribe'>
  readonly receiver: NoticeReceiver
  readonly sent: SentNotifications
  /** Sends the report of this peer to the members now. */
  readonly sendReport: () => void
  /** Subscribes to the arrival of the members' reports. */
  readonly onReport: (listener: () => void) => void
  readonly clock: Clock
}

/** Shorter problems, such as the restart of a peer, cause no notification, unless they are immediate. */
const durationMsMin = 30_000
/** A problem that recurs within this time has not ended. The time doubles with each recurrence, which damps flapping. */
const quietMs = 60_000
const quietMsMax = 3_600_000
/** Least time between two notices. Changes in between are batched. */
const paceMs = 10_000
const retryMsMax = 300_000
/** Problems per notice, so that each gets a full sentence. */
const problemsMax = 10
const incidentsMax = 200

/** A problem from its first episode until its end has been sent. It spans episodes that follow each other closely. */
interface Incident {
  /** As it was last seen. `null` if that was before this process started. */
  problem: Problem | null
  readonly firstSeenMs: number
  /** The end of its latest episode. */
  end: Episode['end']
  /** How often the receiver has refused a notice that contained it. */
  refusals: number
  /** The receiver knew of it before this peer did, possibly with an urgency that this peer has not seen. */
  readonly isInherited: boolean
}

export class Notifier {
  readonly #parts: NotifierParts
  readonly #incidents = new Map<string, Incident>()
  readonly #resends = new Resends()
  #failure: { readonly error: string; readonly at: number; readonly since: number; readonly times: number } | null = null
  readonly #wakeup = new Wakeup()
  /** As of the last check. */
  #ongoing: readonly Readonly<Episode>[] = []
  #nextMs = 0

  constructor(parts: NotifierParts) {
    this.#parts = parts
    // Delivery has its own loop, so that a slow receiver does not delay the other subscriber.
    parts.episodes.subscribe(episodes => {
      this.#ongoing = episodes.filter(({ end }) => end === null)
      this.#wakeup.wake()
    })
    // The next delivery would be too late: a sender that restarts reports no rows until it has read its file.
    parts.onReport(() => this.#adoptSent())
  }

  get reportSection(): NonNullable<Report['notices']> {
    const { told = [], toldRemovals = [] } = Object.groupBy(this.#parts.sent.rows, ([id]) =>
      problemCodeOf(id) === 'mass-removal' ? 'toldRemovals' : 'told'
    )
    return { told, toldRemovals, ...(this.#failure && { error: this.#failure.error, failedAt: this.#failure.at }) }
  }

  readonly worker: Worker = {
    name: 'notices',
    intervalMs: retryMsMax,
    isDelayed: true,
    wakeup: this.#wakeup,
    setUp: () => this.#parts.sent.read(),
    work: async signal => {
      await this.deliver({ signal })
      await this.#parts.sent.write()
    }
  }

  /** Sends what is due, if this peer is the sender. */
  async deliver({ signal }: Abortable = {}): Promise<void> {
    const { clock, receiver } = this.#parts
    // A removed peer no longer speaks for the cluster.
    if (this.#ongoing.some(({ problem }) => problem.code === 'removed')) return
    this.#adoptSent()
    this.#updateIncidents()
    if (!this.#isSender()) return this.#resends.settle(clock.monotonicMs())
    const due = this.#due()
    const isUrgent = this.#failure === null && due.some(({ code, status }) => status === 'begins' && isImmediate(code))
    if (clock.monotonicMs() < this.#nextMs && !isUrgent) return
    const batch = this.#batchOf(due)
    const isLate = this.#failure !== null
    if ((batch.length > 0 || isLate) && (await this.#send(batch, { signal }))) this.#markSent(batch)
    if (receiver.needsRepeats && this.#failure === null) await this.#resend({ signal })
  }

  /** Learns from the last reports what the other members have sent. */
  #adoptSent(): void {
    const { others, sent, clock } = this.#parts
    for (const { report } of others()) if (report?.notices) sent.merge([...report.notices.told, ...(report.notices.toldRemovals ?? [])])
    sent.forget(clock.wallMs())
  }

  #updateIncidents(): void {
    const { sent, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    const end = { ms: nowMs, at: clock.wallMs() }
    const present = new Set<string>()
    for (const { problem, firstSeenMs } of this.#ongoing) {
      const { id, code } = problem
      // A notification about undelivered notifications could not arrive.
      if (code === 'notices-undelivered') continue
      present.add(id)
      const incident = this.#incidents.get(id) ?? { problem, firstSeenMs, end: null, refusals: 0, isInherited: this.#isOpen(id) }
      this.#incidents.set(id, incident)
      if (this.#isOpen(id) && incident.problem !== null && incident.problem.urgency !== problem.urgency)
        this.#resends.noteEnd(this.#describe(id, { ...incident, end }), nowMs)
      incident.problem = problem
      incident.end = null
    }
    for (const [id, { isOver }] of sent.byProblem)
      if (!isOver && !this.#incidents.has(id))
        this.#incidents.set(id, { problem: null, firstSeenMs: nowMs, end, refusals: 0, isInherited: true })
    for (const [id, incident] of this.#incidents) {
      if (present.has(id)) continue
      incident.end ??= end
      if (this.#isSettled(id, incident)) this.#close(id, incident)
    }
    // The oldest are first.
    for (const [id, { end }] of this.#incidents) if (this.#incidents.size > incidentsMax && end !== null) this.#incidents.delete(id)
  }

  /** Whether the receiver has been notified of its beginning, and not yet of its end. */
  #isOpen(id: string): boolean {
    return this.#parts.sent.byProblem.get(id)?.isOver === false
  }

  #close(id: string, incident: Incident): void {
    const { sent, clock } = this.#parts
    this.#incidents.delete(id)
    if ((sent.byProblem.get(id)?.at ?? 0) < (incident.end?.at ?? 0)) return
    const ended = this.#describe(id, incident)
    const alerts = incident.isInherited ? urgencies.map(urgency => ({ ...ended, urgency })) : [ended]
    for (const alert of alerts) this.#resends.noteEnd(alert, clock.monotonicMs())
  }

  /** Whether a problem is gone and needs no further notification. */
  #isSettled(id: string, { firstSeenMs, end }: Incident): boolean {
    const last = this.#parts.sent.byProblem.get(id)
    if (end === null || (last !== undefined && !last.isOver)) return false
    const wasShort = end.ms - firstSeenMs < durationMsOf(id) && this.#parts.clock.monotonicMs() - end.ms >= quietMs
    return wasShort || (last !== undefined && last.at >= end.at)
  }

  /** What the receiver does not know yet, beginnings first. */
  #due(): readonly NoticedProblem[] {
    const { sent, leader, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    const begins: NoticedProblem[] = []
    const ends: NoticedProblem[] = []
    for (const [id, incident] of this.#incidents) {
      const last = sent.byProblem.get(id)
      const isOpen = this.#isOpen(id)
      if (incident.end === null) {
        if (!isOpen && nowMs - incident.firstSeenMs >= durationMsOf(id)) begins.push(this.#describe(id, incident))
        continue
      }
      const hasLasted = isOpen || incident.end.ms - incident.firstSeenMs >= durationMsOf(id)
      // Without a leader this peer sees fewer problems than others, so a missing one may not be over.
      if (hasLasted && leader() !== null && nowMs - incident.end.ms >= quietMsOf(last) && !this.#isHidden(incident))
        ends.push(this.#describe(id, incident))
    }
    return [...begins, ...ends]
  }

  /** Problems that the receiver has refused go last and alone, the second time with only their title, so that they block no others. */
  #batchOf(due: readonly NoticedProblem[]): readonly NoticedProblem[] {
    const refusalsOf = ({ id }: NoticedProblem) => this.#incidents.get(id)?.refusals ?? 0
    const [first] = due.toSorted((one, other) => refusalsOf(one) - refusalsOf(other))
    if (first === undefined || refusalsOf(first) === 0) return due.filter(problem => refusalsOf(problem) === 0).slice(0, problemsMax)
    if (refusalsOf(first) === 1) return [first]
    return [{ ...first, text: titleOf(first.id), peers: [], help: [{ text: 'The health of the cluster has the details.' }] }]
  }

  async #resend({ signal }: Abortable): Promise<void> {
    const { clock } = this.#parts
    // This includes problems that are gone, until their end has been sent.
    const open = [...this.#incidents].flatMap(([id, incident]) =>
      this.#isOpen(id) && incident.problem !== null ? [this.#describe(id, { ...incident, end: null })] : []
    )
    const due = this.#resends.due(open, clock.monotonicMs())
    if (due.length > 0 && (await this.#send(due, { signal }))) this.#resends.settle(clock.monotonicMs())
  }

  /** Whether the problem concerns an unreachable peer, which cannot report it but may still have it. */
  #isHidden({ problem }: Incident): boolean {
    const unreachable = this.#parts.others().filter(({ isConnected }) => !isConnected)
    return unreachable.some(({ id }) => problem?.peers.includes(id))
  }

  /** Elects the sender among peers with a receiver: no failed delivery or the oldest failure first, then the leader, then the lowest id. */
  #isSender(): boolean {
    const { self, others, leader } = this.#parts
    const rivals = others().flatMap(({ id, isConnected, report }) =>
      isConnected && report?.notices ? [{ id, failedAt: report.notices.failedAt ?? 0 }] : []
    )
    const own = { id: self, failedAt: this.#failure?.at ?? 0 }
    const [first] = [own, ...rivals].sort(
      (a, b) => a.failedAt - b.failedAt || Number(b.id === leader()) - Number(a.id === leader()) || (a.id < b.id ? -1 : 1)
    )
    return first === own
  }

  /** @returns whether the notice was delivered */
  async #send(problems: readonly NoticedProblem[], { signal }: Abortable): Promise<boolean> {
    const { self, name, clusterId, receiver, sendReport, clock } = this.#parts
    const since = this.#failure?.since
    const notice: Notice = {
      clusterId: clusterId(),
      peer: self,
      peerName: name,
      problems,
      ...(since !== undefined && { undeliveredSince: since })
    }
    try {
      await receiver.send(notice, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      const at = clock.wallMs()
      const times = (this.#failure?.times ?? 0) + 1
      this.#failure = { error: messageOf(error), at, since: since ?? at, times }
      this.#nextMs = clock.monotonicMs() + backoffAfter(times, { firstMs: paceMs, maxMs: retryMsMax })
      for (const { id } of error instanceof NoticeRefusedError ? problems : []) {
        const incident = this.#incidents.get(id)
        if (incident !== undefined) incident.refusals++
      }
      sendReport()
      return false
    }
    this.#failure = null
    this.#nextMs = clock.monotonicMs() + paceMs
    return true
  }

  #markSent(problems: readonly NoticedProblem[]): void {
    const { sent, sendReport, clock } = this.#parts
    for (const { id, since, status } of problems) {
      sent.note(id, { since, isOver: status === 'ends' }, clock.wallMs())
      const incident = this.#incidents.get(id)
      if (status === 'ends' && incident !== undefined) this.#close(id, incident)
    }
    // This peer may stop at any moment, and the next sender would repeat what no report has mentioned.
    sendReport()
  }

  #describe(id: string, { problem, end }: Incident): NoticedProblem {
    const { self, name, others, sent } = this.#parts
    const nameOf = (peer: PeerId) => (peer === self ? name : (others().find(({ id }) => id === peer)?.name ?? peer))
    const known = problem ?? { since: sent.byProblem.get(id)?.since ?? 0, text: titleOf(id), peers: [], help: [] }
    return {
      id,
      status: end === null ? 'begins' : 'ends',
      code: problemCodeOf(id) ?? id,
      ...(problem && { urgency: problem.urgency }),
      since: known.since,
      ...(end && { until: end.at }),
      peers: known.peers.map(nameOf),
      text: known.text,
      help: end === null ? known.help : []
    }
  }
}

/** How long a problem must last before it is sent. */
function durationMsOf(id: string): number {
  return isImmediate(problemCodeOf(id)) ? 0 : durationMsMin
}

function titleOf(id: string): string {
  const code = problemCodeOf(id)
  return `${code === undefined ? id : problemTitles[code]}.`
}

/** How long a problem must be gone before it counts as over. */
function quietMsOf(last: SentNotification | undefined): number {
  return Math.min(quietMs * 2 ** ((last?.times ?? 1) - 1), quietMsMax)
}
