/**
 * The leader's periodic work: it removes expired pins, and makes sure that every pin has members as holders, at least as many as its
 * minimum if there are enough. A pin may have other holders if a peer was removed at the same moment, or if an imported file names them.
 */

import { ClusterError, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Pause, Worker } from '../../src/runtime/worker.ts'
import { counted } from '../../src/text/counted.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { type CidPage, PinTally } from '../copies/cid-pages.ts'
import type { EmitEvent } from '../health/events.ts'
import { namesOf } from '../health/name-lists.ts'
import { PinSearch, type PinSearchParts } from '../pins/pin-search.ts'
import type { Pins } from '../pins/pins.ts'
import { asPresent, type Candidate, canTake, isUnderReplicated, relocate } from '../placement/allocator.ts'

export interface UpkeepParts {
  readonly pinset: PinSearchParts['pinset']
  readonly pins: Pick<Pins, 'relocate' | 'expire'>
  /** All members, as placement sees them. */
  readonly candidates: () => readonly Candidate[]
  readonly isLeader: () => boolean
  readonly emit: EmitEvent
  readonly clock: Clock
  readonly log: Log
}

/** Time between two checks whether there is something to do. */
const idleMs = 1_000
/** All pins are checked again after this time, even if nothing changed. */
const roundMs = 3_600_000
/** The same while some pins have too few holders, so that their number stays up to date. */
const shortRoundMs = 60_000
/** A round may use this share of one processor. A round through a million pins then takes about two minutes. */
const dutyCycle = 0.1

export function expiryWorker({ pins, isLeader, emit }: UpkeepParts, { intervalMs }: { readonly intervalMs: number }): Worker {
  const work = async (signal: AbortSignal) => {
    const count = isLeader() ? await pins.expire({ signal }) : 0
    if (count > 0) emit('expired pins removed', `${count} expired ${count === 1 ? 'pin was' : 'pins were'} removed`)
  }
  return { name: 'expiry', intervalMs, isDelayed: true, work }
}

export class Upkeep {
  readonly #parts: UpkeepParts
  /** The members at the last step. `null` while this peer does not lead. */
  #candidates: readonly Candidate[] | null = null
  #kubos: ReadonlyMap<PeerId, string | null> = new Map()
  /** The result of the last full round. */
  #short = new PinTally()
  /** The result of the running round so far. */
  #shortSoFar = new PinTally()
  /** A pin has changed and has too few members. The next round counts it. */
  #hasNewShort = false
  #roundAtMs = 0
  #roundTookMs = 0

  constructor(parts: UpkeepParts) {
    this.#parts = parts
  }

  /** Pins with fewer holders than their minimum, which no other member can take. None are known if this peer does not lead. */
  get short(): PinTally['summary'] {
    return this.#candidates === null ? { count: 0, named: [] } : this.#short.summary
  }

  /** One page of the pins that {@link short} counts. */
  listShort(after: Cid | null): Promise<CidPage> {
    const matches = (pin: Pin) => isUnderReplicated(pin, this.#kubos) && !this.#canMove(pin)
    return this.#short.page(after, { pinset: this.#parts.pinset, select: pins => pins.filter(matches) })
  }

  readonly worker: Worker<PinSearch> = {
    name: 'upkeep',
    intervalMs: idleMs,
    setUp: () => new PinSearch({ pinset: this.#parts.pinset, matches: (pin, isListed) => this.#isMisplaced(pin, isListed) }),
    work: (stop, search) => this.#work(search, stop),
    tearDown: search => search[Symbol.dispose]()
  }

  async #work(search: PinSearch, stop: AbortSignal): Promise<Pause> {
    const { clock } = this.#parts
    if (this.#isRoundDue()) {
      search.again()
      this.#shortSoFar = new PinTally()
      this.#hasNewShort = false
      this.#roundAtMs = clock.monotonicMs()
    }
    return this.#candidates === null ? idleMs : await this.#step(search, { signal: stop })
  }

  #isMisplaced(pin: Pin, isListed: boolean): boolean {
    if (this.#candidates === null) return false
    const isLacking = isUnderReplicated(pin, this.#kubos)
    if (!isLacking && pin.allocations.every(id => this.#kubos.has(id))) return false
    if (this.#canMove(pin)) return true
    if (isLacking && !isListed) this.#hasNewShort = true
    else if (isLacking) this.#shortSoFar.add(pin.cid)
    return false
  }

  #canMove({ cid, allocations: current, replicationMin, replicationMax }: Pin): boolean {
    return relocate({ cid, replicationMin, replicationMax, current, preferred: [], candidates: this.#candidates ?? [] }) !== current
  }

  /** Updates the members, and decides whether to check all pins again. */
  #isRoundDue(): boolean {
    const { isLeader, candidates, clock } = this.#parts
    const before = this.#candidates
    // The peer that removes a member also moves its pins, so ignore that here.
    this.#candidates = isLeader() ? candidates().map(candidate => asPresent({ ...candidate, isLeaving: false })) : null
    if (this.#candidates === null) return false
    this.#kubos = new Map(this.#candidates.map(({ id, kuboId = null }) => [id, kuboId]))
    if (before === null || membersKeyOf(this.#candidates) !== membersKeyOf(before)) return true
    const isAnyShort = this.#hasNewShort || this.short.count > 0
    if (isAnyShort && spaceKeyOf(this.#candidates) !== spaceKeyOf(before)) return true
    const waitMs = isAnyShort ? Math.max(shortRoundMs, this.#roundTookMs / dutyCycle) : roundMs
    return clock.monotonicMs() - this.#roundAtMs > this.#roundTookMs + waitMs
  }

  /** @returns milliseconds until the next step */
  async #step(search: PinSearch, { signal }: Abortable): Promise<number> {
    const { pins, emit, clock, log } = this.#parts
    const startedMs = clock.monotonicMs()
    const isUnderWay = search.isUnderWay
    const found = await search.next()
    const tookMs = clock.monotonicMs() - startedMs
    if (isUnderWay && !search.isUnderWay) {
      this.#short = this.#shortSoFar
      this.#roundTookMs = clock.monotonicMs() - this.#roundAtMs
    }
    if (found === undefined) return idleMs
    try {
      const moved = found.length === 0 ? 0 : await pins.relocate(found, { signal })
      const what = counted(moved, 'pin')
      if (moved > 0) emit('pins given to members', `${what} got new holders, because some were missing: ${namesOf(found)}`)
    } catch (error) {
      signal?.throwIfAborted()
      if (!(error instanceof ClusterError)) throw error
      // There is no leader, or it is overloaded. The next round finds these pins.
      log.info({ reason: messageOf(error) }, 'pins not given to members yet')
      search.again()
      return idleMs
    }
    return tookMs * (1 / dutyCycle - 1)
  }
}

/** A fingerprint of the members, and of which of them share a Kubo. */
function membersKeyOf(candidates: readonly Candidate[]): string {
  return candidates.map(({ id, kuboId }) => `${id} ${candidates.findIndex(other => kuboId != null && other.kuboId === kuboId)}`).join()
}

/** A fingerprint of which members can take new pins. */
function spaceKeyOf(candidates: readonly Candidate[]): string {
  return candidates.map(canTake).join()
}
