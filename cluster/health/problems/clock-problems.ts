/** Compares the clocks of the members, which their reports carry. */
import { formatDuration } from '../../../src/text/codec.ts'
import { counted } from '../../../src/text/counted.ts'
import { peerNames } from '../../../src/text/name-lists.ts'
import type { PeerHealth, PeerId } from '../../../src/types.ts'
import { boundsOf, clockOf } from '../../reports/cluster-time.ts'
import type { LastReport } from '../../reports/monitor.ts'
import { type DetectedProblem, detected, ofPeer } from '../problem.ts'

/** A report that is delayed makes its clock seem behind, but not by this much. */
const toleranceMs = 60_000
const dayMs = 86_400_000
const advice = 'Set the time, and keep it right with NTP ("timedatectl set-ntp true")'

/** Names each member whose clock differs from the median, or all of them if no majority shows which are right. */
export function wrongClocks(peers: readonly PeerHealth[], known: (peer: PeerId) => LastReport | undefined): readonly DetectedProblem[] {
  const readings = peers.flatMap(({ id, name, role }) => {
    const ms = clockOf(known(id))
    return ms === undefined ? [] : [{ id, name, ms, isLive: role !== 'unreachable' }]
  })
  const { earliestMs, latestMs } = boundsOf(readings)
  const gapMs = latestMs - earliestMs
  if (gapMs > toleranceMs) {
    const what = `The clocks of ${peerNames(readings)} differ by ${describeOffset(gapMs)}, so pins, holds and tokens may end late`
    const figures = { offset_seconds: Math.round(gapMs / 1_000) }
    return [detected('clock-wrong', { urgency: 'act', peers: readings.map(({ id }) => id), figures }, what, advice)]
  }
  return readings.flatMap(({ id, name, ms, isLive }) => {
    const offsetMs = ms - earliestMs
    if (!isLive || Math.abs(offsetMs) <= toleranceMs) return []
    const what = `${name}: its clock is ${describeOffset(Math.abs(offsetMs))} ${offsetMs > 0 ? 'ahead of' : 'behind'} those of the other peers`
    return detected('clock-wrong', ofPeer(id, 'act', { offset_seconds: Math.round(offsetMs / 1_000) }), what, advice)
  })
}

function describeOffset(ms: number): string {
  return ms >= 2 * dayMs ? counted(Math.round(ms / dayMs), 'day') : formatDuration(Math.round(ms / 1_000) * 1_000)
}
