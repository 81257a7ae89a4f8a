/** What the overview says about the content that the Kubos keep for `flotilla.unpin_delay`. */

import { z } from 'zod'
import { removedPins } from '../../../src/text/name-lists.ts'
import type { HeldSpace, PeerHealth } from '../../../src/types.ts'
import type { FeatureHealth } from '../../health/feature-health.ts'
import type { ReportOf } from '../../health/problem.ts'
import { reportSection } from '../../reports/report-section.ts'

/** The member's `flotilla.unpin_delay`, unless that is 0. */
export const unpinDelaySection = reportSection('unpinDelayMs', z.number())

/** @param heldPins counts the removals whose content is held */
export function heldHealth(heldPins: () => number): FeatureHealth {
  return {
    notes: ({ peers, reportOf }) => heldNotes(peers, reportOf),
    overviewFields: ({ peers, reportOf }) => (heldPins() > 0 ? { held: heldSpace(heldPins(), peers, reportOf) } : {})
  }
}

function heldSpace(pins: number, peers: readonly PeerHealth[], reportOf: ReportOf): HeldSpace {
  const space = { pins, copies: 0, bytes: 0, isComplete: true }
  for (const { id, role, lagEntries, recordsAgeMs } of peers) {
    const report = role === 'unreachable' ? undefined : reportOf(id)
    const { copies = 0, bytes = 0, unsized = 0 } = report?.held ?? {}
    space.copies += copies
    space.bytes += bytes
    // A copy is counted once its peer has applied the removal, and has run the operation for it.
    space.isComplete &&= unsized === 0 && lagEntries === 0 && recordsAgeMs !== null && report?.counts.unpinning === 0
  }
  return space
}

function heldNotes(peers: readonly PeerHealth[], reportOf: ReportOf): readonly string[] {
  // A drained peer with held content shows no pinned copies, and looks as if its disk could be wiped.
  return peers.flatMap(({ id, name, duty }) => {
    const copies = duty === 'drained' ? reportOf(id)?.held?.copies : undefined
    return copies ? `${name} is drained, but held content does not move: its Kubo still keeps that of ${removedPins(copies)}.` : []
  })
}
