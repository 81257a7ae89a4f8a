/** Detects denied blocks that a Kubo still has. Tokens that may only read see problems, so these name no reason and no path in MFS. */

import { z } from 'zod'
import { keeperKinds } from '../../../src/api/takedown.ts'
import { namesOf } from '../../../src/text/name-lists.ts'
import { type DetectedProblem, detected, ofPeer, type PeerCheck } from '../../health/problem.ts'
import { reportSection } from '../../reports/report-section.ts'

const progressShape = z.object({
  /** The rules whose blocks the member's Kubo may still have. */
  pending: z.number(),
  /** Unix milliseconds. */
  pendingSince: z.number().nullable(),
  /** The rules whose blocks a manual pin or MFS keeps. `examples` has the first few. */
  kept: z.number(),
  examples: z.array(z.object({ cid: z.string(), keptBy: z.array(z.object({ kind: z.enum(keeperKinds), name: z.string() })) }))
})

export type TakedownProgress = z.infer<typeof progressShape>

/** A member sends this section only while there are deny rules. */
export const takedownSection = reportSection('takedown', progressShape)

/** This is far longer than a takedown takes on a peer whose index is current. */
const pendingMaxMs = 10 * 60_000

export const unfinishedTakedown: PeerCheck = ({ id, name, kuboError }, report) => {
  const takedown = takedownSection.of(report)
  const { wallMs } = report
  // A Kubo that is down serves nothing, and has its own problem.
  if (takedown === undefined || kuboError !== '') return []
  const { kept, examples, pending, pendingSince } = takedown
  const problems: DetectedProblem[] = []
  if (kept > 0) {
    const cids = examples.map(({ cid }) => cid)
    const what = `${name}: its Kubo still gives ${deniedCids(kept)} to other nodes (${namesOf(cids, kept)}), because a manual pin or MFS keeps the blocks`
    const advice = '"flotilla deny ls" prints the commands that remove them'
    problems.push(detected('denied-content-kept', ofPeer(id, 'act', { cids: kept }), what, advice))
  }
  // Both times are from the clock of that peer.
  if (pendingSince !== null && wallMs !== undefined && wallMs - pendingSince > pendingMaxMs) {
    const what = `${name}: its Kubo may still have the blocks of ${deniedCids(pending)} after more than ten minutes, and give them to other nodes`
    const advice = ['"flotilla deny ls" says what the peer waits for', 'The gateways refuse these CIDs meanwhile']
    problems.push(detected('takedown-pending', ofPeer(id, 'mending', { cids: pending }), what, ...advice))
  }
  return problems
}

function deniedCids(count: number): string {
  return `${count} denied ${count === 1 ? 'CID' : 'CIDs'}`
}
