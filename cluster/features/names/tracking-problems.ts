/** Detects tracked names whose sources do not resolve, or whose new versions are too large or cannot be fetched. */

import { z } from 'zod'
import { namesOf } from '../../../src/text/name-lists.ts'
import { type DetectedProblem, detected } from '../../health/problem.ts'
import { reportSection } from '../../reports/report-section.ts'

const behindShape = z.object({ behind: z.number(), examples: z.array(z.object({ label: z.string(), reason: z.string() })) })

/** How many tracked names cannot follow their sources, and the first few of them. */
export type NamesBehind = z.infer<typeof behindShape>

/** Only the leader sends this section. */
export const trackedNamesSection = reportSection('trackedNames', behindShape)

export function trackedNamesBehind(section: NamesBehind | undefined): DetectedProblem[] {
  const first = section?.examples[0]
  if (section === undefined || first === undefined) return []
  const { behind, examples } = section
  const labels = examples.map(({ label }) => label)
  const subject =
    behind === 1 ? `The tracked name ${first.label}` : `Of ${behind} tracked names (${namesOf(labels, behind)}), ${first.label}`
  const advice = [
    'The versions that are pinned stay, and the leader tries again',
    'To correct the source or raise the limit, run "flotilla name track SOURCE --name NAME --max-bytes SIZE"'
  ]
  const what = `${subject} cannot follow its source: ${first.reason}`
  return [detected('name-behind-source', { urgency: 'act', figures: { names: behind } }, what, ...advice)]
}
