/**
 * Capacity: estimates of how much more content fits, and of whether the others could take over from a machine that fails.
 *
 * A lack of room for that is advice and no problem: nothing has failed yet, and it comes and goes with the garbage in the Kubos.
 */
import { adviceNote } from '../../../src/status/advice.ts'
import { shortfallText } from '../../../src/status/capacity.ts'
import { nameOf, peerNames } from '../../../src/text/name-lists.ts'
import type { Capacity } from '../../../src/types.ts'
import type { HealthView } from '../../health/feature-health.ts'
import { afterCollection, unavailabilityOf } from '../../reports/availability.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { roomForNewContent } from './new-content.ts'
import { roomForReplacement } from './replacement-room.ts'

/** The change feed reads the overview every second. So while only sizes change, an estimate serves for a multiple of the time that it took. */
const reuse = { factor: 50, msMax: 10_000 } as const

export function buildCapacity({ settings, pinset, peers, clock }: Core): Feature {
  const { groups } = pinset
  let last: { readonly state: string; readonly capacity: Capacity | undefined; readonly untilMs: number } | undefined
  const estimate = (): Capacity | undefined => {
    const startMs = clock.monotonicMs()
    const members = peers.candidates()
    const factors = { min: settings.pins.replicationMin, max: settings.pins.replicationMax }
    const state = JSON.stringify([factors, members.map(member => unavailabilityOf(afterCollection(member))?.text)])
    if (last?.state === state && startMs < last.untilMs) return last.capacity
    const room = roomForNewContent(members, factors)
    const capacity = room && { ...room, ...(groups.isReady && roomForReplacement(members, [...groups.all])) }
    last = { state, capacity, untilMs: startMs + Math.min(reuse.msMax, reuse.factor * (clock.monotonicMs() - startMs)) }
    return capacity
  }
  return {
    api: {},
    health: {
      notes: view => replacementNotes(estimate(), view),
      overviewFields() {
        const capacity = estimate()
        return capacity ? { capacity } : {}
      }
    }
  }
}

function replacementNotes(capacity: Capacity | undefined, { peers }: HealthView): readonly string[] {
  if (capacity?.hardestToReplace === undefined) return []
  const name = nameOf(peers, capacity.hardestToReplace)
  const cordoned = peers.filter(({ id, duty }) => duty === 'cordoned' && id !== capacity.hardestToReplace)
  const sentences = [
    `if ${shortfallText(name, capacity.missingBytes ?? 0)}`,
    ...(cordoned.length > 0 ? [`Cordoned peers take none: ${peerNames(cordoned)}.`] : []),
    'Garbage counts as used, and "flotilla ipfs gc" frees it.',
    `If that is not enough, add a peer as large as ${name}, give the other Kubos more space, or remove pins.`
  ]
  return [adviceNote({ subject: 'the cluster', text: sentences.join(' ') })]
}
