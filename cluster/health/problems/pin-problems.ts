/** Tells apart pins that are lost or unreachable, pins that have never arrived, and other failed pins. Only those that never arrived are no problem. */

import { counted } from '../../../src/text/counted.ts'
import { namesOf, peerNames } from '../../../src/text/name-lists.ts'
import { isKuboUpIn, type Report } from '../../reports/report.ts'
import type { HealthView } from '../feature-health.ts'
import { type DetectedProblem, detected, ofPeer } from '../problem.ts'

/**
 * Pins that once had a complete copy, and now have none. Each holder reports at once those that its own Kubo has lost. The leader's count
 * takes longer, but also finds those whose holders are gone.
 */
export function lostEverywhere(view: HealthView): readonly DetectedProblem[] {
  const { answering, reportOf } = view
  const holders = answering.filter(({ id }) => reportOf(id)?.lost?.nowhere !== undefined).map(({ id }) => id)
  const ofHolders = holders.flatMap(id => reportOf(id)?.lost?.nowhere ?? [])
  const reported = [...ofHolders, withoutCopyOf(view)?.lost ?? { count: 0, named: [] }]
  const named = [...new Set(reported.flatMap(({ named }) => named))]
  if (named.length === 0) return []
  // Several holders may count one pin, but it is in the share of only one.
  const shares = ofHolders.reduce((sum, { share = 0 }) => sum + share, 0)
  const areAllNamed = reported.every(({ count, named }) => count <= named.length)
  // Shares can overlap for a moment, so they count only where the names do not tell.
  const count = areAllNamed ? named.length : Math.max(shares, named.length, ...reported.map(({ count }) => count))
  const them = count === 1 ? 'it' : 'them'
  const silent = silentPeers(view).map(({ name }) => name)
  const state =
    silent.length === 0 ? 'lost, and complete on no peer' : `complete on no peer that answers (${silent.join(', ')} may have ${them})`
  const what = `${count} ${count === 1 ? 'pin is' : 'pins are'} ${state}: ${namesOf(named, count)}`
  const advice = [
    `Restore ${them} with "flotilla backup restore TARGET --lost", or start a Kubo that still has the content`,
    `Until then, keep the old repositories and do not collect garbage`,
    `To list ${them}, run "flotilla status --filter unreachable"`
  ]
  return [detected('pins-lost-everywhere', { urgency: 'act', peers: holders, figures: { pins: count } }, what, ...advice)]
}

/** Pins whose copies are all on members that do not answer, or whose Kubos do not. No repair can help, because it would need a source. */
export function unreachablePins(view: HealthView): readonly DetectedProblem[] {
  const silent = silentPeers(view)
  const { count, named } = withoutCopyOf(view)?.unreachable ?? { count: 0, named: [] }
  // A holder that has lost its own copy reports such a pin as lost, which says the same.
  const reportedAsLost = (lostEverywhere(view)[0]?.figures.pins ?? 0) - (withoutCopyOf(view)?.lost.count ?? 0)
  if (silent.length === 0 || count <= reportedAsLost) return []
  const [they, them] = count === 1 ? ['It', 'it'] : ['They', 'them']
  const which = named.length === 0 ? '' : `: ${namesOf(named, count)}`
  const what = `${counted(count, 'pin')} cannot be read, because no Kubo that answers has a copy${which}`
  const advice = [
    `${they} cannot be copied to other peers either, so bring back ${peerNames(silent)}`,
    // A restore writes only to the holders of a pin.
    'If that is impossible, start an empty Kubo there, or give the peer up with "flotilla peers rm --force NAME"',
    `Then restore ${them} with "flotilla backup restore TARGET --lost"`,
    'Until then, do not collect garbage: a former holder may still have the blocks',
    `To list ${them}, run "flotilla status --filter unreachable"`
  ]
  return [detected('holders-unreachable', { urgency: 'act', peers: silent.map(({ id }) => id), figures: { pins: count } }, what, ...advice)]
}

/** Pins that a Kubo could not fetch, except those that no member has. For an unreachable peer, as of its last report. */
export function failedPins(view: HealthView): readonly DetectedProblem[] {
  const explained = withoutCopyOf(view)?.failures ?? {}
  return view.peers.flatMap(({ id, name, failed }) => {
    const pins = failed - (explained[id] ?? 0)
    if (pins <= 0) return []
    const what = `${name}: ${counted(pins, 'pin')} failed and will be tried again`
    const advice = ['"flotilla status --filter error" says which and why', '"flotilla pin recover <cid>" retries now']
    return detected('pins-failed', ofPeer(id, 'mending', { pins }), what, ...advice)
  })
}

/** Any customer can pin a CID that nobody provides. As a problem it would never end, and would hide the next failure. */
export function neverArrivedNotes(view: HealthView): readonly string[] {
  const { count = 0, named = [] } = withoutCopyOf(view)?.neverArrived ?? {}
  if (count === 0) return []
  const [pins, their, them] = count === 1 ? ['pin has', 'its', 'it'] : ['pins have', 'their', 'them']
  return [
    `${count} ${pins} never arrived, because nobody has provided ${their} content (${namesOf(named, count)}): "flotilla status --filter arriving" lists ${them}.`
  ]
}

/** These copies take space that no pin explains, and that no garbage collection frees. */
export function oldVersionNotes({ answering, reportOf }: HealthView): readonly string[] {
  return answering.flatMap(({ id, name }) => {
    const kept = reportOf(id)?.oldVersions
    if (kept === undefined) return []
    const until =
      kept.count === 1 ? 'its new version has its copies, or is removed' : 'their new versions have their copies, or are removed'
    return `${name} keeps the content of ${counted(kept.count, 'removed pin')} until ${until}: see "flotilla status ${kept.awaited}".`
  })
}

function silentPeers({ peers, reportOf }: HealthView): HealthView['peers'] {
  return peers.filter(({ id, role }) => role === 'unreachable' || !isKuboUpIn(reportOf(id)))
}

/** The leader counts. Without one, each peer does. */
function withoutCopyOf({ self, leaderReport, reportOf }: HealthView): Report['withoutCopy'] {
  return reportOf(self)?.withoutCopy ?? leaderReport?.withoutCopy
}
