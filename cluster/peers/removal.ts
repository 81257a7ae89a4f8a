/**
 * Removes a peer from the cluster: another one, this one, or the leader, even if it does not answer. Unless it is forced, this is refused
 * if it would cost the majority or the only copy of a pin, also of a removed one that the trash holds.
 *
 * First the peer is marked as leaving, so that it gets no new pins. Then its pins are reallocated, and the new holders fetch what only it
 * has. Once it holds no pins, it loses its membership. If a peer that has not seen the mark allocates a pin to it at the last moment, the
 * leader repairs that pin (`repair/repair-loop.ts`).
 */

import type { Signed } from '../../src/api/call-options.ts'
import { refused } from '../../src/errors.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { Counts } from '../../src/runtime/counts.ts'
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import { counted } from '../../src/text/counted.ts'
import { nameOf, namesOf } from '../../src/text/name-lists.ts'
import type { PeerId } from '../../src/types.ts'
import type { Consensus } from '../consensus/consensus.ts'
import type { LastCopies, LastCopiesOptions } from '../copies/last-copies.ts'
import type { EmitEvent } from '../events/events.ts'
import type { Relocator } from '../pins/relocator.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'
import type { PinGroups } from '../state/indexes/pin-groups.ts'
import type { StoreCheck } from '../state/store-check.ts'

export interface PeerRemovalParts {
  readonly self: PeerId
  readonly consensus: Pick<Consensus, 'status' | 'removeMember' | 'readBarrier' | 'objectionToRemoval'>
  readonly relocator: Pick<Relocator, 'relocate'>
  readonly pinset: { readonly groups: Pick<PinGroups, 'select' | 'count' | 'ready' | 'verify'> }
  readonly storeCheck: Pick<StoreCheck, 'passed'>
  /** The pins that would be lost with a peer. */
  readonly lastCopies: (peer: PeerId, options: LastCopiesOptions) => Promise<LastCopies>
  /** The pins that no other member has, for a forced removal. */
  readonly giveUpCopiesOf: (peer: PeerId, options: Abortable) => Promise<Pick<LastCopies, 'count' | 'named'>>
  readonly isConnected: (peer: PeerId) => boolean
  /** Commits that a peer stays out until it is invited again. */
  readonly exclude: (peer: PeerId, options: Abortable) => Promise<void>
  /** Called if {@link PeerRemoval.leaving} has changed, so that the next report is sent soon. */
  readonly onLeavingChange: () => void
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
  readonly emit: EmitEvent
  /** Stores the time at which this peer has left. */
  readonly saveLeaveTime: () => Promise<void>
  /** Called once this peer has left and may stop. */
  readonly onLeft: () => void
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
}

/** If the other peers complete no pin in this time, they may need hours. The call then fails with the reason, and can be repeated. */
const stalledMs = 15_000
const vacatedAtOnce = 200
/** Time between two checks, which ask the Kubos for every copy that the peer still has. */
const pollMs = 1_000
/** For this long, other Kubos verify a copy by reading it before it counts. Reading all copies could take days. */
const readingMs = 3_000
/** If a peer that does not answer may have the only copy of up to this many pins, these are checked again a few times. */
const arriving = { pinsMax: 1_000, checks: 3 } as const

export class PeerRemoval {
  readonly #parts: PeerRemovalParts
  /** For each peer, the number of running calls that remove it. */
  readonly #leaving = new Counts<PeerId>()
  #hasLeft = false

  constructor(parts: PeerRemovalParts) {
    this.#parts = parts
  }

  /** Peers that this one is removing. */
  get leaving(): readonly PeerId[] {
    return [...this.#leaving.keys()]
  }

  /**
   * Removes this peer from the cluster, and lets it stop. If another peer has removed it already, it only stops.
   *
   * @throws ClusterError as {@link remove}. This peer then stays
   */
  async leave(options: { force?: boolean | undefined } & Signed = {}): Promise<void> {
    const { self, consensus, saveLeaveTime, onLeft } = this.#parts
    // A removed peer does not receive the log entry that removes it, so it has to remember this itself.
    if (!this.#hasLeft && consensus.status().removedAt === null) {
      await this.#remove(self, options)
      await saveLeaveTime()
    }
    this.#hasLeft = true
    onLeft()
  }

  /**
   * Removes a peer, which then stays out until it is invited again, even if it had left by itself before. A peer that leaves by itself may
   * come back without an invitation.
   *
   * @throws ClusterError `refused`, `no_leader`, `not_ready`
   */
  async remove(peer: PeerId, options: { force?: boolean | undefined } & Signed = {}): Promise<void> {
    const { exclude } = this.#parts
    // Exclude the peer before it is removed. Otherwise it could join again in between.
    await this.#remove(peer, { ...options, beforeRemoval: () => exclude(peer, options) })
  }

  async #remove(
    peer: PeerId,
    { force = false, beforeRemoval, author, signal }: { force?: boolean | undefined; beforeRemoval?: () => Promise<void> } & Signed
  ): Promise<void> {
    const { consensus, requireState, emit } = this.#parts
    requireState()
    const name = nameOf(consensus.status().members, peer)
    if (!consensus.status().members.some(({ id }) => id === peer)) return beforeRemoval?.()
    const objection = consensus.objectionToRemoval(peer)
    if (objection && !objection.isForceable) throw refused(objection.reason)
    if (objection && !force) throw refused(`${objection.reason}. If they are lost for good: ${byForce(peer)}`)
    // The index says which pins depend on the peer, and the check covers it.
    await unlessAborted(this.#parts.storeCheck.passed(), signal)
    using _marked = this.#mark(peer)
    if (!force) await this.#awaitCopies(peer, { signal })
    if (!force) await this.#requireHeldCopies(peer, { signal })
    const givenUp = force ? await this.#parts.giveUpCopiesOf(peer, { signal }) : undefined
    await this.#vacate(peer, { signal })
    await beforeRemoval?.()
    await consensus.removeMember(peer, { signal })
    const how = force ? 'by force' : 'after its pins had gone to others'
    emit('member removed', `${name} was taken out of the cluster, ${how}`, { author })
    if (givenUp?.count) emit('pins given up', describeGivenUp(peer, givenUp), { author })
  }

  #mark(peer: PeerId): Disposable {
    const change = (by: number) => {
      this.#leaving.add(peer, by)
      this.#parts.onLeavingChange()
    }
    change(1)
    return { [Symbol.dispose]: () => change(-1) }
  }

  /** Reallocates the pins of `peer`, until it holds none, also by everything that was committed meanwhile. */
  async #vacate(peer: PeerId, { signal }: Abortable): Promise<void> {
    const { consensus, relocator, pinset } = this.#parts
    const { groups } = pinset
    const where = ({ allocations }: Allocation): boolean => allocations.includes(peer)
    for (;;) {
      await consensus.readBarrier({ signal })
      await groups.ready({ signal })
      if (groups.count(where) === 0) return
      let listed = 0
      for await (const pins of batches(groups.select({ where }), vacatedAtOnce)) {
        listed += pins.length
        const cids = pins.map(({ cid }) => cid)
        await Array.fromAsync(relocator.relocate(cids, { signal }))
      }
      // Rows that the disk has lost since the last check would make this an endless loop.
      if (listed === 0) await groups.verify()
    }
  }

  /** Returns once other peers have all pins that only this peer had and, if it is still reachable, each pin's minimum of copies. */
  async #awaitCopies(peer: PeerId, { signal }: Abortable): Promise<void> {
    const { self, isConnected, clock } = this.#parts
    const readUntilMs = clock.monotonicMs() + readingMs
    await this.#awaitFetches(peer, { copies: 'one', readMs: () => Math.max(0, Math.ceil(readUntilMs - clock.monotonicMs())), signal })
    if (peer === self || isConnected(peer)) await this.#awaitFetches(peer, { copies: 'minimum', signal })
  }

  /** Held copies do not move, so there is nothing to wait for. Call it last: pins may be removed while the others fetch. */
  async #requireHeldCopies(peer: PeerId, { signal }: Abortable): Promise<void> {
    const { consensus, lastCopies } = this.#parts
    await consensus.readBarrier({ signal })
    const { count, named, isKnown } = await lastCopies(peer, { isHeld: true, signal })
    if (count === 0) return
    throw refused(
      `it ${isKnown ? 'has' : 'does not answer, and may have'} the only copy of ${counted(count, 'removed pin')} (${namesOf(named, count)}) whose content flotilla.unpin_delay holds. ` +
        `Wait until the delay is over, bring ${count === 1 ? 'it' : 'them'} back with "flotilla trash restore", or give the content up with "flotilla trash empty". To remove the peer anyway: ${byForce(peer)}`
    )
  }

  async #awaitFetches(peer: PeerId, options: LastCopiesOptions & { readonly copies: 'one' | 'minimum' }): Promise<void> {
    const { lastCopies, clock } = this.#parts
    const { copies, signal } = options
    let last = await lastCopies(peer, { ...options, namedMax: arriving.pinsMax })
    // While applications pin, there are always a few pins that the others are just fetching.
    for (let check = 0; check < arriving.checks && !last.isKnown && last.count > 0 && last.count === last.named.length; check++) {
      await clock.sleep(pollMs, { signal })
      last = await lastCopies(peer, { ...options, namedMax: arriving.pinsMax, only: last.named })
    }
    if (last.count === 0) return
    if (!last.isKnown) refuseFor(peer, last, copies)
    await this.#vacate(peer, { signal })
    for (let progressMs = clock.monotonicMs(); last.count > 0;) {
      await clock.sleep(pollMs, { signal })
      const next = await lastCopies(peer, options)
      if (next.count < last.count) progressMs = clock.monotonicMs()
      last = next
      if (last.count > 0 && (!last.isKnown || clock.monotonicMs() - progressMs >= stalledMs)) refuseFor(peer, last, copies)
    }
  }
}

function refuseFor(peer: PeerId, { count, named, isKnown }: LastCopies, copies: 'one' | 'minimum'): never {
  const pins = `${counted(count, 'pin')} (${namesOf(named, count)})`
  throw refused(
    isKnown
      ? `${copies === 'one' ? `it has the only copy of ${pins}` : `without it ${pins} would have too few copies`}, which others have not fetched yet, or cannot read: "flotilla status ${named[0]}" says how far they are. Try again when they ` +
          `have. Or remove the peer anyway, and leave its Kubo running until then: ${byForce(peer)}`
      : `it does not answer, and may have the only copy of ${pins}. Start it, and remove it then. If it is lost for good: ${byForce(peer)}`
  )
}

/** `flotilla peers rm` finds this event by the id of the peer. */
function describeGivenUp(peer: PeerId, { count, named }: Pick<LastCopies, 'count' | 'named'>): string {
  return `without ${peer}, no member that answers has a copy of ${counted(count, 'pin')}: ${namesOf(named, count)}`
}

/** How to force the removal. Names both ways, because clients of ipfs-cluster have no command for it. */
function byForce(peer: PeerId): string {
  return `"flotilla peers rm --force ${peer}", or DELETE /peers/${peer}?force=true on the REST API`
}
