/** What members report of their automatic collections, and what `status` and `health` make of it. */
import { z } from 'zod'
import type { GcPause, PeerHealth } from '../../../src/types.ts'
import type { HealthView } from '../../health/feature-health.ts'
import { type DetectedProblem, detected, ofPeer } from '../../health/problem.ts'
import { hasReached } from '../../reports/member-space.ts'
import type { Report } from '../../reports/report.ts'
import { reportSection } from '../../reports/report-section.ts'
import type { OperatorDecision } from './pause-table.ts'
import { isInForce, operatorPause, type Pause } from './pauses.ts'

const shape = z.object({
  /** See `GcClaim`. */
  claimedAt: z.number().optional(),
  /** Those that the cluster keeps by itself. */
  pauses: z.array(z.object({ reason: z.string(), since: z.number(), until: z.number().nullable() })).readonly(),
  failure: z.string().optional()
})
/** Only from a member that collects by itself. */
export const autoGcSection = reportSection('autoGc', shape)

/** The agreed decision is newer than any report. */
interface Moment {
  readonly decision: OperatorDecision | undefined
  readonly nowMs: number
}

/** One entry for each reason. An operator's pause is shown even if no member collects, because it applies to later ones too. */
export function gcPausesOf({ peers, answering, reportOf }: HealthView, moment: Moment): readonly GcPause[] {
  const ofOperator = operatorPause(moment.decision, moment.nowMs).flatMap(pause => peers.map(({ id }) => ({ ...pause, id })))
  const automatic = answering.flatMap(({ id }) => reportedPauses(reportOf(id), moment).map(pause => ({ ...pause, id })))
  return Array.from(
    Map.groupBy([...ofOperator, ...automatic], ({ reason }) => reason),
    ([reason, pauses]) => {
      const ends = pauses.flatMap(({ until }) => until ?? [])
      return { reason, peers: [...new Set(pauses.map(({ id }) => id))], until: ends.length === 0 ? null : Math.max(...ends) }
    }
  )
}

/** Only the operator knows whether the blocks without a pin are still needed. */
export function blockedCollection({ id, name }: PeerHealth, report: Report, moment: Moment): readonly DetectedProblem[] {
  const section = autoGcSection.of(report)
  if (section === undefined || !hasReached('nearly full', report)) return []
  const [ofOperator] = operatorPause(moment.decision, moment.nowMs)
  const pause = ofOperator ?? reportedPauses(report, moment)[0]
  const what = `${name}: its Kubo is running out of space`
  if (pause !== undefined) {
    const advice = [
      'If no content without a pin is needed any more, run "flotilla ipfs gc"',
      ofOperator
        ? 'To lift the pause, run "flotilla ipfs gc resume"'
        : 'To give up only the blocks that pauses protect, run "flotilla ipfs gc resume --all"'
    ]
    return [detected('auto-gc-blocked', ofPeer(id, 'act'), `${what}, and collects no garbage, because ${pause.reason}`, ...advice)]
  }
  if (section.failure === undefined) return []
  const failed = `${what}, and its last garbage collection has failed: ${section.failure}`
  return [detected('auto-gc-blocked', ofPeer(id, 'act'), failed, 'It tries again')]
}

function reportedPauses(report: Report | undefined, { decision, nowMs }: Moment): readonly Pause[] {
  return autoGcSection.of(report)?.pauses.filter(pause => isInForce(pause, decision, nowMs)) ?? []
}
