/**
 * Counts how many pins each peer would gain and lose if nothing changed from now on. This is what `repair/repair-loop.ts` will do next, or would do
 * if a peer were drained. For a drained peer it also counts the pins that stay there. `planned-sizes.ts` adds the bytes.
 */

import type { Abortable } from '../../src/runtime/lifetime.ts'
import { namedMax } from '../../src/text/name-lists.ts'
import type { Cid, PeerId, PlannedPeer } from '../../src/types.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'
import type { PinGroups } from '../state/indexes/pin-groups.ts'
import type { Pinset } from '../state/pinset.ts'
import { placementOf, relocate, wouldMove } from './allocator.ts'
import { PlannedSizes, type PlannedSizesParts } from './planned-sizes.ts'
import { asTargets } from './room.ts'
import { predatesMarks, SpreadRules } from './spread-rules.ts'

export interface PlanParts extends PlannedSizesParts {
  readonly pinset: Pick<Pinset, 'list'> & { readonly groups: Pick<PinGroups, 'all' | 'count' | 'ready'> }
  readonly nameOf: (peer: PeerId) => string
  /** Whether lost copies are restored, and pins get as many copies as their maximum. */
  readonly isOn: boolean
  /** See `predatesMarks`. */
  readonly marksSince: number
}

/** Pins that are read before yielding to the event loop, which takes some milliseconds. */
const sliceMax = 200

export async function planned(
  { pinset, candidates, measure, nameOf, isOn, marksSince }: PlanParts,
  { signal }: Abortable = {}
): Promise<readonly PlannedPeer[]> {
  const gains = new Map<PeerId, number>()
  const losses = new Map<PeerId, number>()
  const stuck = new Map<PeerId, number>()
  const named = new Map<PeerId, readonly Cid[]>()
  const drained = new Set(candidates.filter(({ isDraining }) => isDraining).map(({ id }) => id))
  await pinset.groups.ready({ signal })
  const everywhere = pinset.groups.count(({ type, allocations }) => allocations.length === 0 && type !== 'meta-pin')
  const count = (counts: Map<PeerId, number>, peer: PeerId) => counts.set(peer, (counts.get(peer) ?? 0) + 1)
  const isFilling = isOn && candidates.every(({ isAlive, isLost }) => isAlive && !isLost)
  const targets = asTargets(candidates)
  const spread = new SpreadRules(targets)
  const moving = isOn ? ['surplus', 'improvable'] : ['surplus']
  const where = (allocation: Allocation): boolean =>
    allocation.allocations.some(id => drained.has(id)) ||
    moving.includes(spread.verdictOf(allocation) ?? '') ||
    wouldMove(allocation, targets, { isFilling: isFilling && allocation.type === 'pin' })
  const sizes = new PlannedSizes({ candidates, measure }, pinset.groups.all)
  let read = 0
  for await (const pin of pinset.list({ where })) {
    if (++read % sliceMax === 0) await new Promise(resolve => setImmediate(resolve))
    signal?.throwIfAborted()
    const { cid, type, allocations: current } = pin
    const repaired = relocate(placementOf(pin, targets), { isFilling: isFilling && type === 'pin' })
    const holders = spread.finalHolders({ ...pin, allocations: repaired }, { mayAdd: isOn && !predatesMarks(pin, marksSince) })
    for (const peer of holders) {
      if (!drained.has(peer)) continue
      count(stuck, peer)
      const known = named.get(peer) ?? []
      if (known.length < namedMax) named.set(peer, [...known, cid])
    }
    if (holders === current) continue
    const added = holders.filter(peer => !current.includes(peer))
    const removed = current.filter(peer => !holders.includes(peer))
    for (const peer of added) count(gains, peer)
    for (const peer of removed) count(losses, peer)
    sizes.add(pin, { added, removed })
  }
  const sized = await sizes.total({ signal })
  return candidates.map(({ id }) => {
    const bytes = sized?.get(id)
    return {
      peer: id,
      peerName: nameOf(id),
      gains: gains.get(id) ?? 0,
      losses: losses.get(id) ?? 0,
      ...(drained.has(id) && { staying: { stuck: stuck.get(id) ?? 0, named: named.get(id) ?? [], everywhere } }),
      ...(bytes && { bytes })
    }
  })
}
