/** Says whether members may be stopped now: which pins could no longer be read, and whether changes would go on. */
import { ClusterError, invalid } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId, StopPlan } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import type { Majority } from '../health/problems/majority.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import { PinTally, pinsOf } from './cid-pages.ts'
import { type CopyCount, type CopyCountParts, type CopyHolder, countCopies, groupCounter } from './copy-counts.ts'
import { doubtfulPins } from './doubtful-pins.ts'
import { queryPinsMax } from './endpoints.ts'
import type { CopiesView } from './view.ts'

export interface StopPlanParts extends CopyCountParts {
  readonly consensus: Pick<Consensus, 'status' | 'readBarrier'>
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'index'>
  readonly view: Pick<CopiesView, 'snapshot' | 'recorded'>
  readonly members: () => readonly CopyHolder[]
  readonly majority: () => Pick<Majority, 'without'>
}

/** The search ends after this many unreadable pins, because the answer is clear, and a script asks again and again. */
const unreadableMax = 10_000

/** @throws ClusterError `invalid` if no peer is given, or one that is not a member */
export async function planStop(stopped: readonly PeerId[], parts: StopPlanParts, options: Abortable): Promise<StopPlan> {
  const { members, majority } = parts
  if (stopped.length === 0) throw invalid('name at least one peer to stop')
  const unknown = stopped.find(peer => !members().some(({ id }) => id === peer))
  if (unknown !== undefined) throw invalid(`${unknown} is not a member of this cluster: "flotilla peers ls" lists the members`)

  const isCurrent = await catchUp(parts, options)
  const { count, named } = await findUnreadable(stopped, parts, options)
  const { takesChanges: hasMajority, voters, votersLeft } = majority().without(stopped)
  const takesChanges = isCurrent && hasMajority
  const pins = { unreadable: count, isCountExact: count < unreadableMax, named }
  return { isSafe: takesChanges && count === 0, takesChanges, voters, votersLeft, ...pins }
}

/** @returns whether this peer has all agreed changes now. Without a leader that is unknown */
async function catchUp({ consensus }: StopPlanParts, options: Abortable): Promise<boolean> {
  if (!consensus.status().isAvailable) return false
  try {
    await consensus.readBarrier(options)
    return true
  } catch (error) {
    if (!(error instanceof ClusterError)) throw error
    return false
  }
}

/** A pin that has no copy anyway is left out, or one dead CID would keep every machine from being stopped. */
async function findUnreadable(stopped: readonly PeerId[], parts: StopPlanParts, options: Abortable): Promise<PinTally['summary']> {
  const { pinset, view } = parts
  const members = parts.members()
  // A machine is stopped with its Kubo, which another member may share.
  const stoppedKubos = members.filter(({ id }) => stopped.includes(id)).map(({ kubo }) => kubo)
  const remaining = members.filter(({ kubo }) => !stoppedKubos.includes(kubo))
  const remains = ({ peer }: { readonly peer: PeerId }): boolean => remaining.some(({ id }) => id === peer)
  const answering = members.flatMap(({ id, isSilent }) => (isSilent ? [] : [id]))
  const snapshot = await view.snapshot(answering, { detail: 'lack' }, { ...options, applied: pinset.index })
  const copiesOf = groupCounter({ members, peers: snapshot.peers.filter(remains) })
  const doubtful = doubtfulPins(pinset, snapshot.peers.filter(remains), { where: allocation => copiesOf(allocation).intact === 0 })
  const tally = new PinTally()
  for await (const pins of batches(doubtful, queryPinsMax)) {
    options.signal?.throwIfAborted()
    const peers = await snapshot.about(pins)
    const now = await countCopies(parts, { members, peers }, pins, options)
    // While its holders are silent, the only readable copy of a pin may be that of a former holder.
    const uncertain = now.filter(count => !isReadable(count) && count.isUncertain).map(({ pin }) => pin)
    const recorded = await Promise.all(
      stopped.map(peer => (answering.includes(peer) ? view.recorded(peer, uncertain, options) : undefined))
    )
    const mayBeOnStopped = uncertain.filter(pin => stopped.some((peer, at) => recorded[at]?.has(pin.cid) ?? holds(peer, pin)))
    const atStake = [...now.filter(isReadable).map(({ pin }) => pin), ...mayBeOnStopped]
    const afterwards = { members: remaining, peers: peers.filter(remains) }
    const counts = await countCopies(parts, afterwards, atStake, options)
    const unreadable = counts.flatMap(count => (count.wanted > 0 && !isReadable(count) ? [count.pin.cid] : []))
    // A pin that was removed during the count has no copy either.
    for await (const { cid } of pinsOf(pinset, unreadable)) tally.add(cid)
    if (tally.count >= unreadableMax) break
  }
  return tally.summary
}

function isReadable({ intact, isMoving }: CopyCount): boolean {
  return intact > 0 || isMoving
}
