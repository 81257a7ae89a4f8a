/**
 * The leader gives pins the holders that they lack. A pin whose holders are no members, or too few, gets others at once. The other moves
 * keep to the limits of `moves.ts`: those away from lost and drained members, those of copies that keep failing, and those up to a pin's
 * maximum. A member that is away keeps its pins for a while, because most members come back. If it does, this stops.
 *
 * The new holders fetch the content by themselves. A former holder removes its copy only after that (`desired.ts`), so no pin loses a copy.
 */

import { ClusterError, messageOf } from '../../src/errors.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Pause, Worker } from '../../src/runtime/worker.ts'
import { formatDuration } from '../../src/text/codec.ts'
import { counted } from '../../src/text/counted.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { type CidPage, type PinTally, pinsOf } from '../copies/cid-pages.ts'
import type { EmitEvent } from '../health/events.ts'
import { namesOf } from '../health/name-lists.ts'
import type { Report } from '../health/report.ts'
import type { PinSearchParts } from '../pins/pin-search.ts'
import type { Pins } from '../pins/pins.ts'
import type { Candidate } from '../placement/allocator.ts'
import { FailingCopies, type FailingCopiesParts } from './failing-copies.ts'
import { HolderRules } from './holder-rules.ts'
import type { MoveLimits } from './move-progress.ts'
import { Moves, type MovesParts } from './moves.ts'
import { RepinSearch, type Situation } from './repin-search.ts'

export interface RepinnerParts extends MovesParts, Pick<FailingCopiesParts, 'rpc' | 'dutyOf'> {
  readonly pinset: PinSearchParts['pinset'] & MovesParts['pinset']
  readonly pins: Pick<Pins, 'relocate' | 'setHolders'>
  readonly view: MovesParts['view'] & FailingCopiesParts['view']
  /** All members, as placement sees them. */
  readonly candidates: () => readonly Candidate[]
  readonly isLeader: () => boolean
  /** How long a member has been away. 0 if it is there. */
  readonly awayMs: (peer: PeerId) => number
  readonly nameOf: (peer: PeerId) => string
  /** What a running balance still has to move. */
  readonly balanceBytes: () => number | undefined
  readonly emit: EmitEvent
  readonly log: Log
}

export interface RepinnerSettings extends MoveLimits {
  /**
   * A member may be away for this time before other members get its pins. `null` means that this never happens, that failing copies stay,
   * and that no pin gets more copies than it has.
   */
  readonly delayMs: number | null
}

/** Time between two checks of the members, also while moves wait for the limits. */
const idleMs = 1_000
/** The most pins in one event. */
const eventPinsMax = 100
/** Reading all pins may use this share of one processor. A pass through a million pins then takes about a minute. */
const dutyCycle = 0.2
/** A new leader waits at most this long before it begins, because holders that the last leader has chosen are still fetching. */
const settleMsMax = 30_000
/** Another pass finds the pins beyond this number. */
const waitingMax = 10_000
const notLeading: Situation = { rules: new HolderRules([]), mayRepair: false, mayFill: false }

export class Repinner {
  readonly moves: Moves
  readonly failing: FailingCopies
  readonly #parts: RepinnerParts
  readonly #settings: RepinnerSettings
  /** The pins that the search has found, and that wait for the limits. */
  readonly #waiting = new Set<Cid>()
  /** The moved pins that are in no event yet, by reason. */
  readonly #unreported = new Map<string, Cid[]>()
  /** Set while this peer leads. */
  #search: RepinSearch | undefined
  #situation = notLeading
  #ledSinceMs: number | null = null
  /** Since when all members have been running. `null` while one is down. */
  #stableSinceMs: number | null = null
  #moved = 0

  constructor(parts: RepinnerParts, settings: RepinnerSettings) {
    this.#parts = parts
    this.#settings = settings
    this.moves = new Moves(parts, settings)
    this.failing = new FailingCopies({ ...parts, candidates: () => (settings.delayMs === null ? [] : this.#situation.rules.candidates) })
  }

  /** `undefined` while this peer does not lead. */
  get reportSection(): Report['restoring'] {
    if (this.#search === undefined) return undefined
    const { rules } = this.#situation
    const lost = rules.candidates.filter(({ isLost }) => isLost).map(({ id }) => id)
    const { summary } = this.#search.tallies.stuck
    const stuck = rules.isDegraded && summary.count > 0 ? { stuck: summary } : {}
    const balanceBytes = this.#parts.balanceBytes()
    const moves = this.moves.progress.read(balanceBytes)
    const progress = { ...(moves && { moves }), ...((this.isRepairing || balanceBytes !== undefined) && { hasMore: true }) }
    return { delayMs: this.#settings.delayMs, lost, moved: this.#moved, running: this.moves.running.size, ...stuck, ...progress }
  }

  /** Whether failing copies, or pins of a lost or drained member, are getting new holders or are about to. */
  get isRepairing(): boolean {
    const { rules, mayRepair } = this.#situation
    const isSearching = !mayRepair || this.#search?.pass !== undefined
    return (rules.isDegraded && isSearching) || Object.values(this.failing.due).some(({ size }) => size > 0)
  }

  /** Pins with fewer holders than their minimum, which no other member can take. None are known if this peer does not lead. */
  get short(): PinTally['summary'] {
    return this.#search?.tallies.unplaced.summary ?? { count: 0, named: [] }
  }

  /** One page of the pins that {@link short} counts, or that {@link reportSection} counts as stuck. */
  async list(kind: 'unplaced' | 'stuck', after: Cid | null): Promise<CidPage> {
    const { rules } = this.#situation
    if (this.#search === undefined || (kind === 'stuck' && !rules.isDegraded)) return { cids: [], next: null, total: 0 }
    const matches = (pin: Pin) => (kind === 'stuck' ? rules.isStuck(pin) : rules.isUnplaced(pin))
    return this.#search.tallies[kind].page(after, { pinset: this.#parts.pinset, select: pins => pins.filter(matches) })
  }

  readonly worker: Worker = {
    name: 'copies',
    intervalMs: idleMs,
    work: signal => this.#work({ signal }),
    tearDown: async () => {
      this.#endSearch()
      await Promise.all(this.moves.running)
    }
  }

  async #work({ signal }: Abortable): Promise<Pause> {
    const { pinset, clock, log } = this.#parts
    this.#refresh()
    if (this.#situation === notLeading) {
      this.#endSearch()
      return idleMs
    }
    const search = (this.#search ??= new RepinSearch({ pinset, clock, situation: () => this.#situation }))
    if (search.restartIfDue()) this.#dropWaiting()
    try {
      return await this.#step(search, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      if (!(error instanceof ClusterError)) throw error
      // There is no leader, or it is overloaded.
      log.info({ reason: messageOf(error) }, 'copies not restored yet')
      search.again()
      return idleMs
    }
  }

  async #step(search: RepinSearch, { signal }: Abortable): Promise<Pause> {
    const { clock } = this.#parts
    const startedMs = clock.monotonicMs()
    const found = await search.next({ isBusy: this.#waiting.size > 0 })
    const restMs = (clock.monotonicMs() - startedMs) * (1 / dutyCycle - 1)
    await this.#sortOut(search, found, { signal })
    // While the pass can go on, moves only use its rest.
    const canSearch = search.pass === 'misplaced' || (search.pass !== undefined && this.#waiting.size === 0)
    const untilMs = clock.monotonicMs() + (canSearch ? Math.max(1, restMs) : idleMs)
    for (let queue = this.#nextQueue(search); queue !== undefined; queue = this.#nextQueue(search)) {
      if (!(await this.moves.admitsRepair({ untilMs, signal }))) return 'none'
      await this.#moveFirst(search, queue, { signal })
    }
    this.#reportMoves()
    if (search.pass !== undefined) return restMs
    if (this.moves.running.size === 0) this.moves.progress.dropCount()
    return idleMs
  }

  /** Gives the misplaced pins new holders, and queues the others. */
  async #sortOut(search: RepinSearch, found: readonly Cid[], { signal }: Abortable): Promise<void> {
    const { pinset, pins, emit } = this.#parts
    const misplaced: Cid[] = []
    for await (const pin of pinsOf(pinset, found)) {
      if (this.#situation.rules.isMisplaced(pin)) misplaced.push(pin.cid)
      else if (this.#waiting.size < waitingMax) this.#waiting.add(pin.cid)
      // The pass for misplaced pins is followed by others anyway.
      else if (search.pass !== 'misplaced') search.again()
    }
    const moved = misplaced.length === 0 ? 0 : await pins.relocate(misplaced, { signal })
    if (moved > 0)
      emit('pins given to members', `${counted(moved, 'pin')} got new holders, because some were missing: ${namesOf(misplaced)}`)
  }

  /** The pins whose turn it is. Those with one copy left go first, whatever has cost them the others. */
  #nextQueue({ pass }: RepinSearch): Set<Cid> | undefined {
    const { due } = this.failing
    const findsLastCopies = pass === 'misplaced' || pass === 'last copy'
    const queues = findsLastCopies ? [due['last copy'], this.#waiting, due.short] : [due['last copy'], due.short, this.#waiting]
    return queues.find(({ size }) => size > 0)
  }

  async #moveFirst(search: RepinSearch, queue: Set<Cid>, options: Abortable): Promise<void> {
    const [cid] = queue
    if (cid === undefined) return
    queue.delete(cid)
    // Lost members may be back, and another peer may lead.
    this.#refresh()
    const pin = await this.#parts.pinset.get(cid)
    if (pin !== undefined) await (queue === this.#waiting ? this.#repin(search, pin, options) : this.#replaceFailing(pin, options))
  }

  async #repin(search: RepinSearch, before: Pin, { signal }: Abortable): Promise<void> {
    const { pinset, pins } = this.#parts
    const { cid } = before
    const need = search.needOf(before)
    if (need === null || (await pins.relocate([cid], { cause: need === 'filling' ? need : 'lost', signal })) === 0) return
    this.#moved++
    // The pins that have a source are one piece of work to an operator.
    const key = need === 'last copy' ? 'short' : need
    this.moves.progress.onMoved(cid, { key, matches: pin => search.needOf(pin, key) !== null })
    this.#noteMove(cid, need === 'filling' ? 'there is room for more copies' : this.#absencesOf(before))
    const after = await pinset.get(cid)
    if (after) void this.moves.trackFetch(after, before, { signal })
  }

  async #replaceFailing(before: Pin, options: Abortable): Promise<void> {
    const { pinset, nameOf } = this.#parts
    const { cid } = before
    const replaced = await this.failing.replace(before, options)
    if (replaced === undefined) return
    this.#noteMove(cid, `${nameOf(replaced.peer)} keeps failing to make its copy`)
    const after = await pinset.get(cid)
    const confirm = (isComplete: boolean) => (isComplete ? this.failing.confirm(cid, replaced, options) : undefined)
    if (after) void this.moves.trackFetch(after, before, options).then(confirm)
  }

  #refresh(): void {
    const { isLeader, candidates, clock } = this.#parts
    const { delayMs } = this.#settings
    const nowMs = clock.monotonicMs()
    const hasSettled = (sinceMs: number | null) => sinceMs !== null && nowMs - sinceMs >= Math.min(settleMsMax, delayMs ?? settleMsMax)
    this.#ledSinceMs = isLeader() ? (this.#ledSinceMs ?? nowMs) : null
    const rules = this.#ledSinceMs === null ? notLeading.rules : new HolderRules(candidates())
    const areAllUp = rules.candidates.length > 0 && rules.candidates.every(({ isAlive, isLost }) => isAlive && !isLost)
    this.#stableSinceMs = areAllUp ? (this.#stableSinceMs ?? nowMs) : null
    const mayRepair = rules.isDegraded && hasSettled(this.#ledSinceMs)
    const mayFill = delayMs !== null && hasSettled(this.#stableSinceMs)
    this.#situation = this.#ledSinceMs === null ? notLeading : { rules, mayRepair, mayFill }
    if (!rules.isDegraded) this.#moved = 0
  }

  #endSearch(): void {
    this.#search?.[Symbol.dispose]()
    this.#search = undefined
    this.failing.clear()
    this.#dropWaiting()
    this.#reportMoves()
  }

  #dropWaiting(): void {
    this.#waiting.clear()
    this.moves.progress.dropCount()
  }

  #noteMove(cid: Cid, reason: string): void {
    const cids = this.#unreported.get(reason) ?? []
    this.#unreported.set(reason, cids)
    if (cids.push(cid) >= eventPinsMax) this.#reportMoves()
  }

  #reportMoves(): void {
    for (const [reason, cids] of this.#unreported)
      this.#parts.emit('pins given to new holders', `${counted(cids.length, 'pin')} got new holders, because ${reason}: ${namesOf(cids)}`)
    this.#unreported.clear()
  }

  #absencesOf({ allocations }: Pin): string {
    const { nameOf, awayMs } = this.#parts
    const reasons = allocations.flatMap(id => {
      const holder = this.#situation.rules.byId.get(id)
      // Round to minutes, so that pins with the same reason share an event.
      if (holder?.isLost) return [`${nameOf(id)} has been away for ${formatDuration(Math.floor(awayMs(id) / 60_000) * 60_000)}`]
      return holder?.isDraining ? [`${nameOf(id)} is being drained`] : []
    })
    return reasons.join(' and ')
  }
}
