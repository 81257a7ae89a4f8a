/** Finds the pins that the forced removal of a peer leaves without a copy. It reads records, because asking the Kubos could take hours. */
import { batches } from '../../src/runtime/batches.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import { holds } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import type { Arrivals } from './arrivals.ts'
import { PinTally } from './cid-pages.ts'
import { type CopyCountParts, type CopyHolder, countCopies, groupCounter, isLostEverywhere, kindOf } from './copy-counts.ts'
import { doubtfulPins } from './doubtful-pins.ts'
import { queryPinsMax } from './endpoints.ts'
import type { CopiesView } from './view.ts'

export interface GivenUpParts extends CopyCountParts {
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'index'>
  readonly view: Pick<CopiesView, 'snapshot' | 'recorded'>
  readonly arrivals: Pick<Arrivals, 'of' | 'assumeArrived'>
  readonly members: () => readonly CopyHolder[]
  /** Whether `peer`, which does not answer, may have a copy of the pin. */
  readonly mayHave: (peer: PeerId, pin: Pin) => boolean
}

/** Call it before the pins of `peer` move. A recent pin that only it may have received counts as lost from now on. */
export async function giveUpCopiesOf(peer: PeerId, parts: GivenUpParts, options: Abortable): Promise<PinTally['summary']> {
  const { pinset, view, arrivals, mayHave } = parts
  const members = parts.members().filter(({ id }) => id !== peer)
  const answering = members.flatMap(({ id, isSilent }) => (isSilent ? [] : [id]))
  let isAnswering = parts.members().some(({ id, isSilent }) => id === peer && !isSilent)
  const snapshot = await view.snapshot(answering, { detail: 'lack' }, { ...options, applied: pinset.index })
  const tally = new PinTally()
  const copiesOf = groupCounter({ members, peers: snapshot.peers })
  const doubtful = doubtfulPins(pinset, snapshot.peers, { where: allocation => copiesOf(allocation).intact === 0 })
  for await (const pins of batches(doubtful, queryPinsMax)) {
    options.signal?.throwIfAborted()
    const counts = await countCopies(parts, { members, peers: await snapshot.about(pins) }, pins, options)
    const lacking = counts.filter(count => kindOf(count) === 'unreachable' || kindOf(count) === 'arriving')
    // A pin that was removed during the count has no copy either.
    const latest = await Promise.all(lacking.map(({ pin }) => pinset.get(pin.cid)))
    const withoutCopy = lacking.filter((_, at) => latest[at] !== undefined)
    for (const count of withoutCopy)
      if (count.arrival === 'arrived' && (isLostEverywhere(count) || holds(peer, count.pin))) tally.add(count.pin.cid)

    const recent = withoutCopy.map(({ pin }) => pin).filter(pin => arrivals.of(pin) === 'unknown')
    if (recent.length === 0) continue
    const recorded = isAnswering ? await view.recorded(peer, recent, options) : undefined
    isAnswering = recorded !== undefined
    const received = recent.filter(pin => recorded?.has(pin.cid) ?? mayHave(peer, pin)).map(({ cid }) => cid)
    await arrivals.assumeArrived(received, options)
    for (const cid of received) tally.add(cid)
  }
  return tally.summary
}
