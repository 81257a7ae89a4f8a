/** Builds the answer to `GET /health/ready`, and the refill that it waits for. */
import { Refill } from '../copies/refill.ts'
import { refillSection } from '../health/problems/refill-health.ts'
import { cannotWrite } from '../health/problems/write-problems.ts'
import { ReadinessProbe } from '../health/readiness-probe.ts'
import { HolderRules } from '../repair/holder-rules.ts'
import type { CopiesParts } from './copies.ts'
import type { LowerLayers } from './lower-layers.ts'
import type { PeersParts } from './peers.ts'

export function buildReadiness(
  lower: LowerLayers,
  { candidates, replacement, absences }: PeersParts,
  { view }: CopiesParts,
  areChangesStalled: () => boolean
): { readonly refill: Refill; readonly probe: ReadinessProbe } {
  const { self, pinset, monitor, later } = lower
  const { tracker, verifier } = lower.ipfs
  /** The pins that a successor could not take get their holders from the leader. */
  const hasMisplacedPins = (): boolean => {
    const rules = new HolderRules(candidates())
    return pinset.groups.count(pin => pin.allocations.some(id => !rules.byId.has(id)) && rules.isMisplaced(pin)) > 0
  }
  const refill = new Refill({
    ...lower,
    tracker,
    verifier,
    view,
    candidates,
    isReassigning: () => replacement.isPending || !pinset.groups.isReady || hasMisplacedPins(),
    onChange: () => later.parts.reporter.schedule()
  })
  const probe = new ReadinessProbe({
    ...lower,
    // A member with a hung disk is not ready, although it falls behind only with the next change.
    members: () =>
      candidates().map(member => (cannotWrite(monitor.of(member.id)?.report.writes) ? { ...member, isStalled: true } : member)),
    areChangesStalled,
    isReplacing: () => replacement.isPending,
    lossCheck: tracker.lossCheck,
    isRefilling: peer => (peer === self ? refill.isActive : monitor.of(peer) && refillSection.of(monitor.of(peer)?.report) === true),
    awayMs: peer => absences.of(peer)
  })
  return { refill, probe }
}
