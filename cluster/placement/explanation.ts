/** Explains where a pin is: for every member, why it holds the pin or why not. For a CID that is not pinned, where it would go. */

import { isFault } from '../../src/errors.ts'
import { chosenPeersOf, requestedFactors } from '../../src/pin-requests.ts'
import { formatDuration } from '../../src/text/codec.ts'
import type { Cid, PeerId, PeerPlacement, Pin, PinPlacement } from '../../src/types.ts'
import { allocate, type Candidate, canTake, exclusionOf, placementOf, relocate } from './allocator.ts'
import type { Factors } from './replication.ts'

export interface ExplanationParts {
  /** The pin as the caller sees it. Only its choice of peers is named. */
  readonly seen: Pin | undefined
  readonly candidates: readonly Candidate[]
  readonly nameOf: (peer: PeerId) => string
  /** How long a member has been away. 0 if it is there. */
  readonly awayMs: (peer: PeerId) => number
  /** How long a member may be away before others take its pins. `null` if they never do. */
  readonly delayMs: number | null
  /** Names of the tags whose values are in {@link Candidate.location}. */
  readonly spreadOver: readonly string[]
  /** The replication factors to use for a CID that is not pinned. */
  readonly factors: Factors
}

export function explained(cid: Cid, pin: Pin | undefined, parts: ExplanationParts): PinPlacement {
  const { seen, candidates, nameOf, spreadOver, factors } = parts
  const { min, max } = pin ? { min: requestedFactors(pin).replicationMin, max: pin.replicationMax } : factors
  const isEverywhere = pin ? pin.allocations.length === 0 : max === -1
  const { chosen, problem } =
    pin || isEverywhere ? { chosen: pin?.allocations ?? [], problem: '' } : tryAllocate(cid, { min, max }, candidates)
  const next = pin && !isEverywhere ? nextOf(pin, candidates) : []
  const staying = pin && !isEverywhere ? relocate(placementOf(pin, candidates)) : chosen
  const formerMembers = chosen.filter(id => !candidates.some(candidate => candidate.id === id))
  const peers = candidates.map((candidate): PeerPlacement => {
    const { id, freeBytes, location = [] } = candidate
    const isChosen = isEverywhere || chosen.includes(id)
    const untagged = spreadOver.filter((_, at) => location[at] == null)
    const unknown =
      untagged.length === 0 ? '' : `; it has no tag ${untagged.join(', ')} (informer.tags.tags), so it counts as a place of its own`
    const byHand = seen && !isEverywhere && chosenPeersOf(seen).includes(id) ? '; it was chosen by hand' : ''
    const reason = isChosen
      ? reasonOfHolder(candidate, { isPinned: pin !== undefined, isEverywhere, stays: staying.includes(id) }, parts)
      : reasonOfOther(candidate, { chosen, next, max, candidates })
    return {
      peer: id,
      peerName: nameOf(id),
      isChosen,
      reason: `${reason}${byHand}${unknown}`,
      freeBytes,
      places: Object.fromEntries(spreadOver.flatMap((name, at) => (location[at] == null ? [] : [[name, location[at]]])))
    }
  })
  const gone = formerMembers.map(
    (peer): PeerPlacement => ({
      peer,
      peerName: '',
      isChosen: true,
      reason: 'has left the cluster: another peer will replace it',
      freeBytes: null,
      places: {}
    })
  )
  return { cid, isPinned: pin !== undefined, replicationMin: min, replicationMax: max, problem, peers: [...peers, ...gone] }
}

function tryAllocate(
  cid: Cid,
  { min, max }: Factors,
  candidates: readonly Candidate[]
): { readonly chosen: readonly PeerId[]; readonly problem: string } {
  try {
    const placement = { cid, replicationMin: min, replicationMax: max, current: [], isUnchanged: false, preferred: [], candidates }
    return { chosen: allocate(placement), problem: '' }
  } catch (error) {
    if (!isFault(error, 'not_enough_peers')) throw error
    return { chosen: [], problem: error.message }
  }
}

/** The peers that would hold one more copy. */
function nextOf(pin: Pin, candidates: readonly Candidate[]): readonly PeerId[] {
  const placement = { ...placementOf(pin, candidates), replicationMax: pin.allocations.length + 1 }
  return relocate(placement, { isFilling: true }).filter(id => !pin.allocations.includes(id))
}

interface HolderState {
  readonly isPinned: boolean
  readonly isEverywhere: boolean
  /** No other peer would replace it now. */
  readonly stays: boolean
}

function reasonOfHolder(
  candidate: Candidate,
  { isPinned, isEverywhere, stays }: HolderState,
  { awayMs, delayMs }: ExplanationParts
): string {
  const { id, isLeaving, isDraining, isLost, freeBytes } = candidate
  const away = awayMs(id) === 0 ? '' : `has been away for ${formatDuration(Math.round(awayMs(id) / 1_000) * 1_000)}`
  if (!isPinned) return 'would get it'
  if (isEverywhere) return `should hold it, as every peer${away && `, but ${away}`}`
  if (isDraining && stays) return 'should hold it; it is being drained, but no other peer can take the pin'
  if (isLeaving) return 'should hold it, but is leaving: another peer will replace it'
  if (isDraining) return 'should hold it, but is being drained: another peer will replace it'
  if (isLost) return `should hold it, but ${away}: another peer will replace it if the pin has too few copies without it`
  if (away !== '') return `should hold it, but ${away}: it stays a holder${delayMs === null ? '' : ` for ${formatDuration(delayMs)}`}`
  return freeBytes === 0 ? 'should hold it; it is full, but keeps its pins' : 'should hold it'
}

function reasonOfOther(
  candidate: Candidate,
  { chosen, next, max, candidates }: { chosen: readonly PeerId[]; next: readonly PeerId[]; max: number; candidates: readonly Candidate[] }
): string {
  const exclusion = exclusionOf(candidate, candidates)
  if (exclusion !== undefined) return `${exclusion}, so it gets no new pins`
  if (!canTake(candidate)) return 'gets no new pins now'
  // Placement knows the holders. Whether they have their copies is a matter of the status.
  const why = chosen.length >= max ? 'not chosen, because the pin has as many holders as asked for' : 'not chosen now'
  return next.includes(candidate.id) ? `${why}; it would be the next` : `${why}; others come first`
}
