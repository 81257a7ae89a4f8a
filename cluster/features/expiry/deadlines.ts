/**
 * When the end of something is announced: as advice from two weeks before, and as a problem from three days before until two weeks after.
 * Things with a short lifetime get a share of it instead, because they are near their end from the start.
 */
import { Recent } from '../../../src/runtime/recent.ts'

/** Something that ends by date. Times are Unix milliseconds. */
export interface Deadline {
  readonly kind: 'certificate' | 'token'
  /** Such as "the token uploader". It is the same on all members. */
  readonly subject: string
  /** Sentences that say what to do, without the last full stop. */
  readonly remedy: string
  /** What this deadline has in common with those that renew it. */
  readonly series: string
  readonly from: number
  readonly until: number
  /** If not, it stays advice. */
  readonly canBeProblem: boolean
}

/** A deadline that is near or past, as a member reports it. */
export interface Announcement extends Pick<Deadline, 'subject' | 'remedy' | 'until'> {
  /** A later version may report other kinds. */
  readonly kind: string
  readonly isOver: boolean
  readonly isProblem: boolean
}

export const dayMs = 86_400_000
const adviceMs = 14 * dayMs
const problemMs = 3 * dayMs
/** A weekly job has failed at least once by then. */
const problemAfterMs = 14 * dayMs
/** Something with a shorter lifetime would be announced for most of it. */
const shortLifetimeMs = 2 * adviceMs
/** Bounds the size of a report. */
export const announcementsMax = 20
const seriesMax = 2_000

/** How long before its end a deadline becomes a problem. Automatic renewals come earlier than the last tenth of a lifetime. */
export function problemLeadMs({ from, until }: Pick<Deadline, 'from' | 'until'>): number {
  return Math.min(problemMs, (until - from) / 10)
}

export class Announcer {
  /** When the first short-lived deadline of each series began. */
  readonly #firstFrom = new Recent<string, number>(seriesMax)

  /** @returns the problems first, and then the earliest ends */
  due(deadlines: readonly Deadline[], nowMs: number): Announcement[] {
    const due = deadlines.flatMap((deadline): Announcement | [] => {
      const { kind, subject, remedy, until, canBeProblem } = deadline
      if (nowMs < until - this.#adviceLeadMs(deadline)) return []
      const isProblem = canBeProblem && nowMs >= until - problemLeadMs(deadline) && nowMs < until + problemAfterMs
      return { kind, subject, remedy, until, isOver: nowMs >= until, isProblem }
    })
    return due.sort((one, other) => Number(other.isProblem) - Number(one.isProblem) || one.until - other.until).slice(0, announcementsMax)
  }

  /** A short lifetime is announced from its start until a renewal has shown that it is meant to be short, and then only in its last fifth. */
  #adviceLeadMs({ series, from, until }: Deadline): number {
    const lifetimeMs = until - from
    if (lifetimeMs >= shortLifetimeMs) return adviceMs
    const firstFrom = Math.min(from, this.#firstFrom.get(series) ?? from)
    this.#firstFrom.set(series, firstFrom)
    // Two that were made at about the same time do not renew each other.
    return from - firstFrom >= lifetimeMs / 4 ? lifetimeMs / 5 : adviceMs
  }
}
