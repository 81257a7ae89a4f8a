/**
 * Chooses new holders for pins of members that are lost or drained, and more holders for pins below their maximum. The leader does this
 * for all. A member that is away keeps its pins for a while, because most members come back. If it does, this stops.
 *
 * The new holders fetch the content by themselves. A former holder removes its copy only after that (`desired.ts`), so no pin loses a copy.
 * The number of pins in flight is limited, and a pin counts until its new holders have it. So a slow Kubo slows this down.
 */

import { ClusterError, messageOf } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Pause, Worker } from '../../src/runtime/worker.ts'
import { formatDuration } from '../../src/text/codec.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { type CidPage, PinTally } from '../copies/cid-pages.ts'
import { fingerprint, notStarted } from '../copies/copy.ts'
import type { CopiesView } from '../copies/view.ts'
import { namesOf } from '../health/name-lists.ts'
import type { Report } from '../health/report.ts'
import { PinSearch, type PinSearchParts } from '../pins/pin-search.ts'
import type { Cause, Pins } from '../pins/pins.ts'
import { type Candidate, canTake, relocate } from '../placement/allocator.ts'
import type { Pinset } from '../state/pinset.ts'
import { type Move, MoveProgress } from './move-progress.ts'
import type { UpkeepParts } from './upkeep.ts'

export interface RepinnerParts extends Omit<UpkeepParts, 'pins'> {
  readonly pinset: PinSearchParts['pinset'] & Pick<Pinset, 'get'>
  readonly pins: Pick<Pins, 'relocate'>
  readonly view: Pick<CopiesView, 'copy'>
  /** How long a member has been away. 0 if it is there. */
  readonly awayMs: (peer: PeerId) => number
  readonly nameOf: (peer: PeerId) => string
  /** What a running balance still has to move. */
  readonly balanceBytes: () => number | undefined
}

export interface RepinnerSettings {
  /**
   * A member may be away for this time before other members get its pins. `null` means that this never happens, and that no pin gets more
   * copies than it has.
   */
  readonly delayMs: number | null
  /** The most pins that new holders are fetching at the same time. */
  readonly pinsAtOnce: number
  /** The average rate at which all peers together fetch content for this. 0 means no limit. */
  readonly bytesPerSecond: number
}

/**
 * The pins that a round looks for, in this order. `short`: a running holder has the content. `without source`: no running holder has it, so
 * these come later, or they would delay the others. `filling`: the pin is below its maximum. `all`: any of these.
 */
type Stage = 'short' | 'without source' | 'filling' | 'all'

/** Time between two checks of the members. */
const idleMs = 1_000
/** All pins are checked again after this time, even if nothing changed. */
const roundMs = 3_600_000
/** The most pins in one event. */
const eventPinsMax = 100
/** Reading all pins may use this share of one processor. */
const dutyCycle = 0.1
/** A new leader waits at most this long before it begins, because holders that the last leader has chosen are still fetching. */
const settleMsMax = 30_000
/** Time limit of one call to a new holder. */
const waitMs = 5_000
/** After this time without progress a pin no longer counts as in flight, because it may have no provider. */
const stalledMs = 15_000

interface MoveOptions extends Abortable {
  readonly isBalance?: boolean
}

export class Repinner {
  readonly #parts: RepinnerParts
  readonly #settings: RepinnerSettings
  readonly #progress: MoveProgress
  readonly #running = new Set<Promise<void>>()
  /** Those among them that are moves of a balance. */
  #balancing = 0
  /** The members at the last check. Empty while this peer does not lead. */
  #candidates: readonly Candidate[] = []
  #byId: ReadonlyMap<PeerId, Candidate> = new Map()
  /** A fingerprint of the members. If it changes, all pins are checked again. Empty while there is nothing to do. */
  #membersKey = ''
  #stage: Stage = 'all'
  #ledSinceMs: number | null = null
  /** Since when all members have been running. `null` while one is down. */
  #stableSinceMs: number | null = null
  #roundAtMs = 0
  #throttledUntilMs = 0
  #moved = 0
  /** Pins that lack copies or are on a drained peer, and that no other peer can take. From the last complete search. */
  #stuck = new PinTally()
  /** The same for the running search. */
  #stuckSoFar = new PinTally()

  constructor(parts: RepinnerParts, settings: RepinnerSettings) {
    this.#parts = parts
    this.#settings = settings
    this.#progress = new MoveProgress(parts, settings)
  }

  /** `undefined` while this peer does not lead. */
  get reportSection(): Report['restoring'] {
    if (this.#ledSinceMs === null) return undefined
    const lost = this.#candidates.filter(({ isLost }) => isLost).map(({ id }) => id)
    const { summary } = this.#stuck
    const stuck = this.#isDegraded && summary.count > 0 ? { stuck: summary } : {}
    const balanceBytes = this.#parts.balanceBytes()
    const moves = this.#progress.read(balanceBytes)
    const progress = { ...(moves && { moves }), ...((this.isRepairing || balanceBytes !== undefined) && { hasMore: true }) }
    return { delayMs: this.#settings.delayMs, lost, moved: this.#moved, running: this.#running.size, ...stuck, ...progress }
  }

  /** Whether pins of a lost or drained member are getting new holders, or are about to. */
  get isRepairing(): boolean {
    return this.#isDegraded && (this.#membersKey === '' || this.#stage !== 'all')
  }

  /** One page of the pins that {@link reportSection} counts as stuck. */
  async listStuck(after: Cid | null): Promise<CidPage> {
    if (!this.#isDegraded) return { cids: [], next: null, total: 0 }
    const matches = (pin: Pin) => this.#causeOf(pin) === null && this.#isStuck(pin)
    return this.#stuck.page(after, { pinset: this.#parts.pinset, select: pins => pins.filter(matches) })
  }

  readonly worker: Worker<PinSearch> = {
    name: 'copies',
    intervalMs: idleMs,
    setUp: () => new PinSearch({ pinset: this.#parts.pinset, matches: (pin, isListed) => this.#needsMove(pin, isListed) }),
    work: (stop, search) => this.#searchAndRepin(search, stop),
    tearDown: async search => {
      search[Symbol.dispose]()
      this.#progress.dropCount()
      await Promise.all(this.#running)
    }
  }

  async #searchAndRepin(search: PinSearch, stop: AbortSignal): Promise<Pause> {
    const { clock } = this.#parts
    if (this.#isRoundDue()) search.again()
    const startedMs = clock.monotonicMs()
    const found = this.#membersKey === '' ? undefined : await search.next()
    const tookMs = clock.monotonicMs() - startedMs
    if (found !== undefined) {
      if (!(await this.#repin(found, { signal: stop }))) search.again()
      return tookMs * (1 / dutyCycle - 1)
    }
    if (this.#running.size === 0) this.#progress.dropCount()
    if (this.#membersKey !== '' && this.#stage !== 'all') this.#beginNextStage(search)
    return idleMs
  }

  #beginNextStage(search: PinSearch): void {
    if (this.#stage === 'without source') this.#stuck = this.#stuckSoFar
    this.#stuckSoFar = new PinTally()
    this.#stage = this.#stage === 'short' ? 'without source' : this.#stage === 'without source' && this.#isStable ? 'filling' : 'all'
    if (this.#stage !== 'all') search.again()
  }

  get #isDegraded(): boolean {
    return this.#candidates.some(({ isLost, isDraining }) => isLost || isDraining)
  }

  get #settleMs(): number {
    return Math.min(settleMsMax, this.#settings.delayMs ?? settleMsMax)
  }

  get #isStable(): boolean {
    const { delayMs } = this.#settings
    return delayMs !== null && this.#stableSinceMs !== null && this.#parts.clock.monotonicMs() - this.#stableSinceMs >= this.#settleMs
  }

  #isRoundDue(): boolean {
    const nowMs = this.#parts.clock.monotonicMs()
    const before = this.#membersKey
    this.#refreshMembers()
    const isSettled = this.#ledSinceMs !== null && nowMs - this.#ledSinceMs >= this.#settleMs
    this.#membersKey = isSettled && (this.#isDegraded || this.#isStable) ? [this.#isStable, ...this.#candidates.map(keyOf)].join() : ''
    if (this.#membersKey !== before) this.#progress.dropCount()
    if (this.#membersKey === '' || (this.#membersKey === before && nowMs - this.#roundAtMs < roundMs)) return false
    this.#roundAtMs = nowMs
    this.#stage = this.#isDegraded ? 'short' : 'filling'
    return true
  }

  #refreshMembers(): void {
    const { isLeader, candidates, clock } = this.#parts
    const nowMs = clock.monotonicMs()
    this.#ledSinceMs = isLeader() ? (this.#ledSinceMs ?? nowMs) : null
    this.#candidates = this.#ledSinceMs === null ? [] : candidates()
    this.#byId = new Map(this.#candidates.map(candidate => [candidate.id, candidate]))
    const areAllUp = this.#candidates.length > 0 && this.#candidates.every(({ isAlive, isLost }) => isAlive && !isLost)
    this.#stableSinceMs = areAllUp ? (this.#stableSinceMs ?? nowMs) : null
    if (!this.#isDegraded) this.#moved = 0
  }

  #needsMove(pin: Pin, isListed: boolean): boolean {
    if (this.#causeOf(pin) !== null) return true
    // In this stage a pin that needs new holders and gets none has no peer that can take it.
    if (!isListed || this.#stage !== 'without source' || !this.#isStuck(pin)) return false
    this.#stuckSoFar.add(pin.cid)
    return false
  }

  /** Whether a pin needs new holders. */
  #isStuck({ allocations, replicationMin }: Pin): boolean {
    if (this.#membersKey === '' || allocations.length === 0) return false
    const holders = allocations.map(id => this.#byId.get(id))
    const eligible = holders.filter(holder => holder && !holder.isLost && !holder.isDraining).length
    return holders.some(holder => holder?.isDraining) || eligible < Math.max(1, replicationMin)
  }

  /** Why a pin gets new holders now, or `null` if it needs none. Must be fast, because it runs for every pin and every change. */
  #causeOf(pin: Pin): Cause | null {
    const { cid, allocations: current, replicationMin, replicationMax } = pin
    if (this.#membersKey === '' || current.length === 0) return null
    const placement = { cid, replicationMin, replicationMax, current, preferred: [], candidates: this.#candidates }
    const holders = current.map(id => this.#byId.get(id))
    if (holders.some(holder => holder?.isLost || holder?.isDraining)) {
      const hasSource = holders.some(holder => holder?.isAlive && !holder.isLost)
      if (!hasSource && this.#stage === 'short') return null
      if (relocate(placement) !== current) return 'lost'
    }
    return this.#mayFill(pin) && relocate(placement, { isFilling: true }) !== current ? 'filling' : null
  }

  /** Whether a pin may get more copies. Not while a member is away, because its pins would end up with more copies than asked for. */
  #mayFill({ allocations, replicationMax, type }: Pin): boolean {
    if (type !== 'pin' || allocations.length >= replicationMax || (this.#stage !== 'filling' && this.#stage !== 'all') || !this.#isStable)
      return false
    return this.#candidates.some(candidate => canTake(candidate) && !allocations.includes(candidate.id))
  }

  /** @returns whether all pins were dealt with */
  async #repin(cids: readonly Cid[], { signal }: Abortable): Promise<boolean> {
    const { pinset, pins, log } = this.#parts
    const moved = new Map<string, Cid[]>()
    try {
      for (const cid of cids) {
        await this.awaitCapacity({ signal })
        // Lost members may be back, and another peer may lead.
        this.#refreshMembers()
        const before = await pinset.get(cid)
        const cause = before === undefined ? null : this.#causeOf(before)
        if (before === undefined || cause === null || (await pins.relocate([cid], { cause, signal })) === 0) continue
        this.#moved++
        this.#progress.onMoved(cid, { key: `${this.#stage} ${this.#membersKey}`, matches: pin => this.#causeOf(pin) !== null })
        const reason = this.#reasonOf(before, cause)
        const batch = moved.get(reason) ?? []
        moved.set(reason, [...batch, cid])
        if (batch.length + 1 >= eventPinsMax) this.#recordEvents(moved)
        const after = await pinset.get(cid)
        if (after) void this.trackFetch(after, before, { signal })
      }
      return true
    } catch (error) {
      signal?.throwIfAborted()
      if (!(error instanceof ClusterError)) throw error
      log.info({ reason: messageOf(error) }, 'copies not restored yet')
      return false
    } finally {
      this.#recordEvents(moved)
    }
  }

  #recordEvents(moved: Map<string, readonly Cid[]>): void {
    for (const [reason, cids] of moved) {
      const what = cids.length === 1 ? '1 pin got new holders' : `${cids.length} pins got new holders`
      this.#parts.emit('pins given to new holders', `${what}, because ${reason}: ${namesOf(cids)}`)
    }
    moved.clear()
  }

  #reasonOf({ allocations }: Pin, cause: Cause): string {
    if (cause === 'filling') return 'there is room for more copies'
    const { nameOf, awayMs } = this.#parts
    const reasons = allocations.flatMap(id => {
      const holder = this.#byId.get(id)
      // Round to minutes, so that pins with the same reason share an event.
      if (holder?.isLost) return [`${nameOf(id)} has been away for ${formatDuration(Math.floor(awayMs(id) / 60_000) * 60_000)}`]
      return holder?.isDraining ? [`${nameOf(id)} is being drained`] : []
    })
    return reasons.join(' and ')
  }

  /** Returns once the limits allow another pin. A repair does not wait for the moves of a balance, whose peer may be off for maintenance. */
  async awaitCapacity({ signal, isBalance }: MoveOptions): Promise<void> {
    const { clock } = this.#parts
    while (this.#running.size - (isBalance ? 0 : this.#balancing) >= this.#settings.pinsAtOnce) await Promise.race(this.#running)
    const restMs = this.#throttledUntilMs - clock.monotonicMs()
    if (restMs > 0) await clock.sleep(restMs, { signal })
  }

  /** Counts the pin as in flight until the new holders have it, or have failed. Resolves then, and never rejects. */
  trackFetch(pin: Pin, before: Pin, { signal, isBalance }: MoveOptions): Promise<void> {
    const added = pin.allocations.filter(id => !before.allocations.includes(id))
    const move = this.#progress.begin(added)
    const running = Promise.all(added.map(peer => this.#fetched(peer, pin, { ...move, signal })))
      .then(copies => {
        if (copies.every(({ isPinned }) => isPinned)) move.meter.add({ pins: 1 })
        this.#throttle(copies.reduce((sum, { bytes }) => sum + bytes, 0))
      })
      // This fails only if `signal` aborts.
      .catch(() => {})
      .finally(() => {
        this.#running.delete(running)
        if (isBalance) this.#balancing--
        this.#progress.end(move, this.#throttledUntilMs)
      })
    this.#running.add(running)
    if (isBalance) this.#balancing++
    return running
  }

  #throttle(bytes: number): void {
    const { bytesPerSecond } = this.#settings
    if (bytesPerSecond === 0) return
    this.#throttledUntilMs = Math.max(this.#throttledUntilMs, this.#parts.clock.monotonicMs()) + (1_000 * bytes) / bytesPerSecond
  }

  /** @returns how many bytes `peer` has fetched for the pin, as far as its Kubo says */
  async #fetched(
    peer: PeerId,
    pin: Pin,
    { meter, copies, signal }: Move & Abortable
  ): Promise<{ readonly bytes: number; readonly isPinned: boolean }> {
    const { view, clock, pinset } = this.#parts
    let known = notStarted
    let progressMs = clock.monotonicMs()
    let bytes = 0
    for (;;) {
      const copy = await view.copy(peer, pin, { known, waitMs, signal })
      copies.set(peer, copy)
      const added = (copy.progress?.bytes ?? 0) - bytes
      if (added > 0) meter.add({ bytes: added })
      bytes += Math.max(0, added)
      if (copy.status !== 'pinning' && copy.status !== 'pin_queued') return { bytes, isPinned: copy.status === 'pinned' }
      const now = fingerprint(copy)
      const nowMs = clock.monotonicMs()
      // A pin that is still queued on the new holder does not count as stalled.
      if (now !== known || copy.status === 'pin_queued') progressMs = nowMs
      known = now
      if (nowMs - progressMs >= stalledMs || (await pinset.get(pin.cid))?.version !== pin.version) return { bytes, isPinned: false }
    }
  }
}

/** The properties of a member that decide which pins it gets. If one changes, all pins are checked again. */
function keyOf(candidate: Candidate): string {
  const { id, isLost, isDraining, isLeaving, kuboId } = candidate
  return [id, kuboId, ...[isLost, isDraining, isLeaving, canTake(candidate)].map(Number)].join(' ')
}
