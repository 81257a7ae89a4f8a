/** Turns the announcements of all members into problems and advice. What several members report appears once. */
import { z } from 'zod'
import { adviceNote } from '../../../src/status/advice.ts'
import { peerNames } from '../../../src/text/name-lists.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { PeerHealth } from '../../../src/types.ts'
import type { HealthView } from '../../health/feature-health.ts'
import { type DetectedProblem, detected, upperFirst } from '../../health/problem.ts'
import { reportSection } from '../../reports/report-section.ts'
import type { Announcement } from './deadlines.ts'

export const expirySection = reportSection<Announcement[]>(
  'expiring',
  z.array(
    z.object({ kind: z.string(), subject: z.string(), remedy: z.string(), until: z.number(), isOver: z.boolean(), isProblem: z.boolean() })
  )
)

type View = Pick<HealthView, 'answering' | 'reportOf'>

interface Merged extends Announcement {
  /** Identifies it: a renewed one that expires too is another problem. */
  readonly about: string
  readonly peers: readonly PeerHealth[]
}

/** A service with many customers always has some whose tokens end soon, and their advice must not bury all other notes. */
const tokenNotesMax = 5

export function expiryProblems(view: View): readonly DetectedProblem[] {
  return merged(view)
    .filter(({ isProblem }) => isProblem)
    .map(one => {
      const { kind, subject, remedy, about, until, peers } = one
      const attributes = { about, urgency: 'act', peers: peers.map(({ id }) => id), figures: { until_ms: until } } as const
      return detected(
        kind === 'token' ? 'token-expiring' : 'certificate-expiring',
        attributes,
        `${upperFirst(subject)} ${textOf(one)}`,
        remedy
      )
    })
}

export function expiryNotes(view: View): readonly string[] {
  const advice = merged(view).filter(({ isProblem }) => !isProblem)
  const omitted = advice.filter(({ kind }) => kind === 'token').slice(tokenNotesMax)
  const notes = advice
    .filter(one => !omitted.includes(one))
    .map(one => adviceNote({ subject: one.subject, text: `it ${textOf(one)}. ${one.remedy}.` }))
  return omitted.length === 0 ? notes : [...notes, 'More tokens that are in use expire soon: "flotilla token ls" has their dates.']
}

/** The earliest ends come first. The last report of a member that does not answer may be from before a renewal, so it does not count. */
function merged({ answering, reportOf }: View): readonly Merged[] {
  const reported = answering.flatMap(peer => (expirySection.of(reportOf(peer.id)) ?? []).map(announcement => ({ announcement, peer })))
  const known = reported.filter(({ announcement: { kind } }) => kind === 'token' || kind === 'certificate')
  const groups = Map.groupBy(known, ({ announcement: { subject, until } }) => `${subject} ${until}`)
  return Array.from(groups, ([about, group]): Merged => {
    const worst = group.reduce((one, other) => (other.announcement.isProblem && !one.announcement.isProblem ? other : one))
    return { ...worst.announcement, about, peers: [...new Set(group.map(({ peer }) => peer))] }
  }).sort((one, other) => one.until - other.until)
}

/** It follows the subject. */
function textOf({ kind, until, isOver, peers }: Merged): string {
  const use = kind === 'token' ? 'was recently used' : 'is in use'
  return `${isOver ? 'has expired' : 'expires'} on ${formatTime(until - (until % 1_000))}, and ${use} at ${peerNames(peers)}`
}
