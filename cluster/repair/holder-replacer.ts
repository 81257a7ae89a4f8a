/**
 * Deals with a holder that cannot make its copy. The callers only find such holders, and name the cause; `failure-rules.ts` decides.
 *
 * A chosen peer stays a holder beside its stand-in. So its own tracker keeps trying, and the pin changes again only once that has succeeded:
 *
 * | event | holders of a pin that was placed on A and B |
 * |---|---|
 * | B cannot make its copy | A, B, S |
 * | nor can the stand-in | A, B, T |
 * | B has its copy, and `spreader.ts` takes the surplus holder off | A, B |
 */
import { chosenPeersOf } from '../../src/pin-requests.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, MachineDuty, PeerId, Pin } from '../../src/types.ts'
import type { Pins } from '../pins/pins.ts'
import { type Candidate, replaceHolders, withoutHolders, withSurplus } from '../placement/allocator.ts'
import { asTargets, type CopyToPlace } from '../placement/room.ts'
import { FailedMoves } from './failed-moves.ts'
import { type FailureCause, failureRules } from './failure-rules.ts'

export interface HolderReplacerParts {
  readonly pins: Pick<Pins, 'setHolders'>
  readonly candidates: () => readonly Candidate[]
  readonly dutyOf: (peer: PeerId) => MachineDuty
  readonly isRepinningEnabled: () => boolean
  readonly clock: Pick<Clock, 'monotonicMs'>
}

export interface HolderFailure {
  readonly cause: FailureCause
  /** The holders that cannot make their copies. It may also name former holders, which do not get the pin back. */
  readonly peers: readonly PeerId[]
  /** Further holders that cannot make their copies. The stand-ins that the pin already has count as theirs. */
  readonly alsoFailed?: readonly PeerId[]
  /** Holders that had the pin before it was pinned again. They stay beside their stand-ins. */
  readonly kept?: readonly PeerId[]
  /** A call waits for the copies. */
  readonly isAwaited?: boolean
  /** What is known of the space that the copy needs. */
  readonly copy?: Omit<CopyToPlace, 'stopsAt'>
}

export class HolderReplacer {
  readonly failedMoves: FailedMoves
  readonly #parts: HolderReplacerParts

  constructor(parts: HolderReplacerParts) {
    this.#parts = parts
    this.failedMoves = new FailedMoves(parts)
  }

  /**
   * @param pin with a version, only that version is changed
   * @returns whether the pin has other holders now
   * @throws ClusterError if the change cannot be agreed
   */
  async replace(pin: { readonly cid: Cid; readonly version?: number }, failure: HolderFailure, options: Abortable = {}): Promise<boolean> {
    const { pins, candidates } = this.#parts
    let before: Pin | undefined
    const holdersOf = (latest: Pin): readonly PeerId[] | undefined => {
      before = latest
      const isOutdated = pin.version !== undefined && pin.version !== latest.version
      return isOutdated ? undefined : this.holdersAfter(latest, failure, candidates())
    }
    const isChanged = await pins.setHolders(pin.cid, holdersOf, options)
    if (isChanged && before) this.failedMoves.note(before, failure)
    return isChanged
  }

  /** Whether the rules allow a change, whichever members could take the copy. */
  allows(pin: Pick<Pin, 'cid' | 'timestamp'>, { cause, peers, isAwaited = false }: HolderFailure): boolean {
    const { isRepinningEnabled, dutyOf } = this.#parts
    const { needsRepinning, sparesMaintenance } = failureRules[cause]
    if (needsRepinning && !isRepinningEnabled()) return false
    if (sparesMaintenance && !isAwaited && peers.some(peer => dutyOf(peer) === 'maintenance')) return false
    return !this.failedMoves.hasReachedLimit(pin, cause)
  }

  /** The holders that {@link replace} would choose. `undefined` if the pin stays as it is. */
  holdersAfter(pin: Pin, failure: HolderFailure, candidates: readonly Candidate[]): readonly PeerId[] | undefined {
    const { cause, peers, kept = [] } = failure
    const { action } = failureRules[cause]
    if (!peers.some(peer => pin.allocations.includes(peer)) || !this.allows(pin, failure)) return undefined
    if (action === 'take off') return withoutHolders(pin, peers)

    // The repair loop has dealt with the lost holders. A chosen one that is named again counts, or it would get a second stand-in.
    const isLost = (peer: PeerId): boolean => candidates.some(one => one.id === peer && one.isLost)
    const counted = pin.allocations.filter(peer => !isLost(peer) || (peers.includes(peer) && chosenPeersOf(pin).includes(peer)))
    const surplus = pin.replicationMax === -1 ? 0 : Math.max(0, counted.length - pin.replicationMax)
    const chosen = chosenPeersOf(pin).filter(peer => counted.includes(peer))
    const covered = inOrderOfFailure(chosen, failure).slice(0, surplus)
    // Any other surplus holder is part of a move, and the pin keeps its old copies until the new one is complete.
    const isMoving = covered.length < surplus
    const holders = isMoving ? undefined : this.#withReplacements(pin, failure, { covered, candidates })
    if (holders !== undefined) return withSurplus(holders, action === 'replace' ? [...chosen, ...kept] : covered, pin.allocations)
    const needsNoReplacement = isMoving || peers.every(peer => covered.includes(peer))
    return action === 'give away' && needsNoReplacement ? withoutHolders(pin, peers) : undefined
  }

  /** @param options.covered holders that already have stand-ins. The result leaves them out */
  #withReplacements(
    pin: Pin,
    { cause, peers, copy }: HolderFailure,
    { covered, candidates }: { readonly covered: readonly PeerId[]; readonly candidates: readonly Candidate[] }
  ): readonly PeerId[] | undefined {
    const { cid } = pin
    const placement = {
      cid,
      current: pin.allocations.filter(id => !covered.includes(id)),
      preferred: [...chosenPeersOf(pin), ...(copy?.having ?? [])],
      candidates: asTargets(candidates, { ...copy, stopsAt: failureRules[cause].stopsAt })
    }
    const avoiding = (avoided: readonly PeerId[]): readonly PeerId[] | undefined =>
      replaceHolders(placement, [...peers, ...covered], ({ id }) => !avoided.includes(id))
    const failed = this.failedMoves.peersOf(cid)
    const backedOff = failed.filter(peer => this.failedMoves.isBackedOff(cid, peer, cause))
    return avoiding(failed) ?? (backedOff.length < failed.length ? avoiding(backedOff) : undefined)
  }
}

/** A pin does not record which holders its stand-ins are for. This order puts the most likely ones first. */
function inOrderOfFailure(holders: readonly PeerId[], { peers, alsoFailed = [] }: HolderFailure): readonly PeerId[] {
  const earlier = alsoFailed.filter(peer => !peers.includes(peer))
  return [...new Set([...earlier, ...peers, ...holders])].filter(peer => holders.includes(peer))
}
