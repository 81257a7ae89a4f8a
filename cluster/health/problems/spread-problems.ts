/** What `health` says about pins that are not in their best places. Only those that need a person are a problem. */
import { counted } from '../../../src/text/counted.ts'
import { namesOf } from '../../../src/text/name-lists.ts'
import type { HealthView } from '../feature-health.ts'
import { type DetectedProblem, detected } from '../problem.ts'

export function unspreadPins({ leaderReport }: HealthView): readonly DetectedProblem[] {
  const { count = 0, named = [] } = leaderReport?.restoring?.spread?.blocked ?? {}
  if (count === 0) return []
  const what = `${counted(count, 'pin')} (${namesOf(named, count)}) cannot be placed as allocate_by or --allocations ask, because the peers in those places are down, full or failing`
  const advice = [
    'Bring those peers back, free up space there, or add a peer in the same place',
    'For the state of each peer, run "flotilla pin explain <cid>"'
  ]
  return [detected('pins-not-spread', { urgency: 'later', figures: { pins: count } }, what, ...advice)]
}

export function spreadNotes({ leaderReport }: HealthView): readonly string[] {
  const { spread, delayMs } = leaderReport?.restoring ?? {}
  const { moving = 0, staying = 0 } = spread ?? {}
  const reason =
    delayMs === null
      ? 'cluster.disable_repinning is set'
      : 'pins that were placed by hand stay where they are, as do those that are older than this cluster. "flotilla config set spread_older_pins=true" lets the older ones move'
  const notes: string[] = []
  if (moving > 0) notes.push(`${counted(moving, 'pin')} will move to the places that were asked for: "flotilla peers plan" shows where.`)
  if (staying > 0) notes.push(`${counted(staying, 'pin')} could be spread better, but ${reason}.`)
  return notes
}
