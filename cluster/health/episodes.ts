/**
 * The one list of ongoing problems, each with the time at which it began. Every peer keeps it. The leader's start times win, and travel in
 * the reports, so a new leader continues with them. There are two subscribers: `emitAlerts` below, and `notifications/notifier.ts`.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import { Wakeup, type Worker } from '../../src/runtime/worker.ts'
import type { PeerId, Problem, ProblemCode } from '../../src/types.ts'
import type { EmitEvent } from '../events/events.ts'
import type { Report } from '../reports/report.ts'
import { type DetectedProblem, isImmediate, problemIdOf } from './problem.ts'

/** This peer's view of the other members. */
export interface Membership {
  /** `null` if this peer knows no leader. */
  readonly leader: () => PeerId | null
  /** All members but this peer, with their last reports. */
  readonly others: () => readonly {
    readonly id: PeerId
    readonly name: string
    readonly isConnected: boolean
    readonly report?: Pick<Report, 'problems' | 'notices' | 'arrivals'> | undefined
  }[]
}

export interface EpisodesParts extends Membership {
  readonly detect: () => readonly DetectedProblem[]
  readonly clock: Clock
}

/** One uninterrupted occurrence of a problem. */
export interface Episode {
  /** As it was last seen. */
  problem: Problem & DetectedProblem
  /** When this peer first saw it, on the monotonic clock. */
  readonly firstSeenMs: number
  /** The number of checks that have seen it. */
  checks: number
  /** When a check no longer saw it, on the monotonic clock and in Unix milliseconds. */
  end: { readonly ms: number; readonly at: number } | null
}

/** Called after each check, with the ongoing episodes and then those that have just ended. */
type Subscriber = (episodes: readonly Readonly<Episode>[]) => void

/** Problems in a report. */
const reportedMax = 50
/** A new leader also announces problems this recent, because the previous leader may have failed before it announced them. */
const inheritedMsMax = 60_000

export class Episodes {
  /** Causes a check now. */
  readonly wakeup = new Wakeup()
  readonly worker: Worker = { name: 'problems', intervalMs: 5_000, isDelayed: true, wakeup: this.wakeup, work: () => this.check() }
  readonly #parts: EpisodesParts
  readonly #ongoing = new Map<string, Episode>()
  readonly #subscribers: Subscriber[] = []

  constructor(parts: EpisodesParts) {
    this.#parts = parts
  }

  get reportSection(): NonNullable<Report['problems']> {
    return [...this.#ongoing.entries().take(reportedMax)].map(([id, { problem }]) => [id, problem.since])
  }

  subscribe(subscriber: Subscriber): void {
    this.#subscribers.push(subscriber)
  }

  /** Adds the id and the start time. Opens an episode if the problem is newer than the last check. */
  dated(problem: DetectedProblem): Problem {
    const { id, code, urgency, since, peers, figures, text, help, removedBy } = this.#observe(problem).problem
    return { id, code, urgency, since, peers, figures, text, help, ...(removedBy !== undefined && { removedBy }) }
  }

  check(): void {
    const { detect, clock } = this.#parts
    const present = new Set(detect().map(problem => this.#observe(problem)))
    for (const episode of present) episode.checks++
    const ended = [...this.#ongoing.values()].filter(episode => !present.has(episode))
    for (const episode of ended) {
      episode.end = { ms: clock.monotonicMs(), at: clock.wallMs() }
      this.#ongoing.delete(episode.problem.id)
    }
    for (const subscriber of this.#subscribers) subscriber([...present, ...ended])
  }

  #observe(detected: DetectedProblem): Episode {
    const { leader, others, clock } = this.#parts
    const id = problemIdOf(detected)
    const connected = others().filter(({ isConnected }) => isConnected)
    const sinceOf = (member?: (typeof connected)[number]) => member?.report?.problems?.find(([other]) => other === id)?.[1]
    const leaderId = leader()
    const known = this.#ongoing.get(id)
    const since =
      sinceOf(connected.find(member => member.id === leaderId)) ??
      known?.problem.since ??
      Math.min(clock.wallMs(), ...connected.flatMap(member => sinceOf(member) ?? []))
    const problem = { ...detected, id, since }
    const episode = known ?? { problem, firstSeenMs: clock.monotonicMs(), checks: 0, end: null }
    episode.problem = problem
    this.#ongoing.set(id, episode)
    return episode
  }
}

/** The subscriber that emits an event when a problem begins and when it ends. Only the leader emits, so each event appears once. */
export function emitAlerts({
  isLeader,
  emit,
  clock
}: {
  isLeader: (code: ProblemCode) => boolean
  emit: EmitEvent
  clock: Clock
}): Subscriber {
  const announced = new WeakSet<Episode>()
  return episodes => {
    for (const episode of episodes) {
      const { id, code, since, text, sentences } = episode.problem
      // Most problems count only if two checks have seen them.
      if (!isLeader(code) || (episode.checks < 2 && !isImmediate(code))) continue
      if (episode.end !== null) emit('alert ends', text.replace(/\.$/, ''), { kind: 'alert_ends', problem: { id, code, since } })
      else if (!announced.has(episode) && clock.monotonicMs() - episode.firstSeenMs <= inheritedMsMax)
        emit('alert begins', sentences, { kind: 'alert_begins', problem: { id, code, since } })
      announced.add(episode)
    }
  }
}
