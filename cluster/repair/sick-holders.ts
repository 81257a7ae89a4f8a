/**
 * Gives the copies of new pins to other members if their holders become sick before they have them. `repin_delay` applies only as far
 * as a holder has fetched the pin (`holder-grace.ts`). The leader does this for all, and a call that waits for a pin does it too
 * (`copies/wait.ts`). Every peer remembers the recent pins, because the sick member may be the leader.
 *
 * A former holder that has got the copy after all keeps it until the new holders have theirs (`tracker/desired.ts`).
 */

import { ClusterError, messageOf } from '../../src/errors.ts'
import { chosenPeersOf } from '../../src/pin-requests.ts'
import { batches } from '../../src/runtime/batches.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Worker } from '../../src/runtime/worker.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import type { Copy } from '../copies/copy.ts'
import { faultOf, type KnownPeer } from '../copies/enough-copies.ts'
import { justChangedMs } from '../copies/renewals.ts'
import type { Assignment, ReportedCopies } from '../copies/reported-copies.ts'
import type { CopiesView } from '../copies/view.ts'
import type { EmitEvent } from '../events/events.ts'
import { isFaultOfKubo } from '../kubo/copy-errors.ts'
import { reasons } from '../reports/availability.ts'
import type { PinChange } from '../state/draft.ts'
import type { Pinset } from '../state/pinset.ts'
import type { HolderGrace } from './holder-grace.ts'
import type { HolderFailure, HolderReplacer } from './holder-replacer.ts'

export interface SickHoldersParts {
  readonly pinset: Pick<Pinset, 'onChange'>
  readonly replacer: HolderReplacer
  readonly view: Pick<CopiesView, 'read'>
  readonly grace: HolderGrace
  readonly members: () => readonly KnownPeer[]
  readonly reported: Pick<ReportedCopies, 'copyOf'>
  readonly isLeader: () => boolean
  readonly emit: EmitEvent
  readonly clock: Clock
  readonly log: Log
}

interface RecentPin extends Pick<Pin, 'cid' | 'version' | 'timestamp' | 'allocations' | 'replicationMax'> {
  /** When this version was applied, on the monotonic clock. */
  readonly changedMs: number
  /** The holders that got the pin recently, and are not known to have their copies. */
  pending: readonly Assignment[]
}

/** Older pins are left to `repair-loop.ts`, as are those that this peer got with a snapshot. */
const recentPinsMax = 10_000
/** Pins that are moved in parallel, so that their entries share writes of the log. */
const batchMax = 100

export class SickHolders {
  readonly worker: Worker
  readonly #parts: SickHoldersParts
  readonly #recent = new Recent<Cid, RecentPin>(recentPinsMax)
  /** The members that were sick at the last run. One must be sick at two runs in a row, because a broken connection is restored sooner. */
  #sickBefore: ReadonlySet<PeerId> = new Set()

  constructor(parts: SickHoldersParts) {
    this.#parts = parts
    this.worker = { name: 'failover', intervalMs: 1_000, work: signal => this.#work({ signal }) }
  }

  start(): Disposable {
    return this.#parts.pinset.onChange(changes => {
      for (const change of changes) this.#remember(change)
    })
  }

  hasJustChanged(cid: Cid): boolean {
    const pin = this.#recent.get(cid)
    return pin !== undefined && this.#parts.clock.monotonicMs() - pin.changedMs < justChangedMs
  }

  /**
   * Replaces holders of one version of a pin, as far as other members can take it.
   *
   * @param faults for each member that must not hold the pin, a clause that names it and says why
   * @returns whether the pin has other holders now
   */
  async replace(
    { cid, version }: Pick<Pin, 'cid' | 'version'>,
    faults: ReadonlyMap<PeerId, string>,
    { signal, ...details }: Abortable & Pick<HolderFailure, 'kept' | 'isAwaited' | 'alsoFailed'>
  ): Promise<boolean> {
    const { replacer, emit, log } = this.#parts
    try {
      const isMoved = await replacer.replace({ cid, version }, { ...details, cause: 'sick', peers: [...faults.keys()] }, { signal })
      if (isMoved) emit('pins given away', `${cid} goes to another peer, because ${[...faults.values()].join(' and ')}`)
      return isMoved
    } catch (error) {
      signal?.throwIfAborted()
      if (!(error instanceof ClusterError)) throw error
      log.debug({ cid, reason: messageOf(error) }, 'sick holder not replaced yet')
      return false
    }
  }

  #remember({ cid, before, after }: PinChange): void {
    if (after === undefined || after.allocations.length === 0) return void this.#recent.delete(cid)
    const { version, timestamp, allocations, replicationMax } = after
    const known = this.#recent.get(cid)
    const added = allocations.filter(peer => !before?.allocations.includes(peer))
    const changedMs = this.#parts.clock.monotonicMs()
    const assigned = added.filter(peer => isNeededHolder(peer, after)).map(peer => ({ peer, version, atMs: changedMs }))
    const pending = [...(known?.pending.filter(({ peer }) => allocations.includes(peer)) ?? []), ...assigned]
    this.#recent.set(cid, { cid, version, timestamp, allocations, replicationMax, pending, changedMs })
    // The limit of moves holds for all peers together, and the cause of another peer's move is unknown.
    if (known && before?.timestamp === timestamp && added.length > 0)
      this.#parts.replacer.failedMoves.note(before, { cause: 'sick', peers: before.allocations.filter(id => !allocations.includes(id)) })
  }

  async #work(options: Abortable): Promise<void> {
    const { members, isLeader, grace } = this.#parts
    const sick = members().filter(mayFailPins)
    const stillSick = sick.filter(({ id }) => this.#sickBefore.has(id))
    this.#sickBefore = new Set(sick.map(({ id }) => id))
    grace.noteSick([...this.#sickBefore])
    if (isLeader()) await Promise.all(stillSick.map(({ id }) => this.#relieve(id, options)))
  }

  async #relieve(peer: PeerId, options: Abortable): Promise<void> {
    const { members, isLeader, grace, replacer } = this.#parts
    const available = members().filter(({ unavailable }) => unavailable === undefined)
    const canMove = (pin: RecentPin): boolean =>
      pin.pending.some(one => one.peer === peer) &&
      pin.allocations.filter(id => !this.#sickBefore.has(id)).length < pin.replicationMax &&
      available.some(({ id }) => !pin.allocations.includes(id)) &&
      !grace.applies(peer, pin.cid) &&
      replacer.allows(pin, { cause: 'sick', peers: [peer] })
    for await (const batch of batches([...this.#recent.values()].filter(canMove), batchMax)) {
      const member = members().find(({ id }) => id === peer)
      if (!member?.unavailable || !mayFailPins(member) || !isLeader()) return
      const faults = new Map([[peer, `${member.name || peer} ${member.unavailable.text}`]])
      const lacking = member.isAlive ? await this.#askLacking(member, batch, options) : batch.filter(pin => this.#mayLack(peer, pin))
      await Promise.all(lacking.map(pin => this.replace(pin, faults, { ...options, alsoFailed: this.#sickPending(pin) })))
    }
  }

  /** The sick holders that are not known to have their copies. */
  #sickPending({ pending }: RecentPin): readonly PeerId[] {
    return pending.map(({ peer }) => peer).filter(peer => this.#sickBefore.has(peer))
  }

  /** The pins that a running peer neither has nor is receiving. It answers from its records, so its Kubo is not needed. */
  async #askLacking(member: KnownPeer, pins: readonly RecentPin[], options: Abortable): Promise<readonly RecentPin[]> {
    const copies = await this.#parts.view.read(member.id, { pins: [...pins], detail: 'lack' }, options)
    if (!copies.isKnown) return []
    const lacking: RecentPin[] = []
    for (const pin of pins) {
      const exception = copies.exceptions.get(pin.cid)
      if (pin.pending.some(({ peer, version }) => peer === member.id && !copies.hasApplied(version))) lacking.push(pin)
      else if (exception?.lack !== 'missing' || hasFailedByItself(exception.status))
        pin.pending = pin.pending.filter(({ peer }) => peer !== member.id)
      else if (faultOf(member, exception.status) !== undefined) lacking.push(pin)
    }
    return lacking
  }

  /** Whether an unreachable peer lacked the pin at its last report, or may have lacked it without naming it yet. */
  #mayLack(peer: PeerId, { cid, allocations, pending }: RecentPin): boolean {
    const assignment = pending.find(one => one.peer === peer)
    const copy = assignment && this.#parts.reported.copyOf(cid, assignment)
    // A sole holder may have the only copy. Without it the pin would look as if it were arriving, and no alert would call it unreachable.
    return copy === 'missing' || (copy === 'too recent' && allocations.length > 1)
  }
}

/** A new holder beyond the maximum stands in for a chosen peer, or else is part of an optional move, which the leader watches. */
function isNeededHolder(peer: PeerId, pin: Pin): boolean {
  const chosen = chosenPeersOf(pin)
  return pin.allocations.length <= pin.replicationMax || (chosen.length > 0 && !chosen.includes(peer))
}

/** A full member is not among these, because it gives away by itself what does not fit (`tracker/space-guard.ts`). */
function mayFailPins({ unavailable }: KnownPeer): boolean {
  return unavailable !== undefined && (unavailable.isSick || unavailable === reasons.kuboFailing)
}

/** Another member would fail too, and a new version would restart a fetch that a user has cancelled. */
function hasFailedByItself({ status, errorCode }: Copy): boolean {
  return status === 'pin_error' && !isFaultOfKubo(errorCode)
}
