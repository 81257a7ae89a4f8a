/**
 * The repair loop, in which the leader gives pins the holders that they lack.
 *
 * **The fault.** When a machine dies, each of its pins is one failure closer to being lost, and there may be millions. So the repair must
 * be quick, and begin with the pins that have one copy left. But most absent members come back within minutes, and copying everything at
 * once would saturate the links. The loop therefore waits for `repin_delay`, orders the pins by urgency, and limits the moves that are
 * under way.
 *
 * A *move* only changes the holders of a pin, by an agreed change. No content passes through here: the tracker of the new holder sees that
 * it has a new pin, and fetches it. A former holder removes its copy only after the others have verified theirs (`tracker/desired.ts`).
 *
 * **States.** Each run of the loop looks at the members, and then does the first of these that has work. After work it runs again at once,
 * and otherwise after a second. So a member that returns, or a more urgent pin, takes effect after one batch.
 *
 * | state | what a run does |
 * |---|---|
 * | not leading, or the index of pins is being built | nothing, and it forgets its queue |
 * | pins are *misplaced*: their holders are no members, or too few | gives a batch new holders, without any limit |
 * | a need of `holder-rules.ts` has work: `last copy`, `short`, `without source`, `filling` | see below |
 * | no copy is missing | lets `spreader.ts` move copies to better places |
 *
 * For the most urgent need, a run replaces holders whose copies keep failing (`failing-copies.ts`), or else moves the pins that are ready,
 * or else has `repair-queue.ts` read the next ones. Moves wait for the limits of `moves.ts`, and count until the new holder has its copy,
 * fails or stalls.
 *
 * A holder is *away* while it or its Kubo does not answer, and *lost* after `repin_delay` of that, unless it is in maintenance
 * (`peers/roster.ts`). One that is only away keeps its pins. A drained holder is replaced, and a lost one if the pin is below its minimum
 * without it; if it is better placed, or the other holders are short of space, it stays listed beside its replacement
 * (`placement/allocator.ts`). A pin moves only where it fits (`placement/room.ts`). A new leader also waits for up to 30 s,
 * and pins are filled up to their maximum only after all members have run for as long.
 *
 * **Invariants.**
 *
 * - The loop stores nothing. The work is derived from the pinset and the members, so a new leader goes on where the last one stopped. It
 *   only does not know that leader's running moves and failing copies.
 * - It reads only pins that need a move. The index groups pins by their holders and factors, and the rules judge whole groups.
 * - The queue may be stale. So each pin is judged again right before its move, and the move is agreed only for the version that was read.
 *
 * **An example.** Members A to E hold pins with two copies each, and C dies. For ten minutes nothing moves. Then C is lost, and the four
 * groups that include it get the need `last copy`. One run reads a page of their pins, and asks the other holders which of them they really
 * have: pin X is on A and becomes ready, while Y never arrived at B and is left for `without source`. The next run moves X from A and C to
 * A and D, in one batch with as many others as the limits allow. That takes X out of its group. D fetches X from A, which frees the slot
 * for the next pin. If C now returns, no group has a need any more, and the ready pins fail the second check. C is no holder of X, and
 * removes its copy.
 */

import { ClusterError, messageOf } from '../../src/errors.ts'
import { isPlacedByHand } from '../../src/pin-requests.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import type { Pause, Worker } from '../../src/runtime/worker.ts'
import { formatDuration } from '../../src/text/codec.ts'
import { counted } from '../../src/text/counted.ts'
import { namedMax, namesOf } from '../../src/text/name-lists.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { type CidPage, type PinTally, pinsOf, scanPage } from '../copies/cid-pages.ts'
import type { CopyCount } from '../copies/copy-counts.ts'
import { findMax } from '../copies/endpoints.ts'
import type { CountObserver } from '../copies/shortage.ts'
import type { EmitEvent } from '../events/events.ts'
import type { Relocator } from '../pins/relocator.ts'
import type { Report, SpreadReport } from '../reports/report.ts'
import type { Allocation } from '../state/indexes/group-rows.ts'
import { groupNameOf } from '../state/indexes/pin-groups.ts'
import type { Pinset } from '../state/pinset.ts'
import { FailingCopies, type FailingCopiesParts } from './failing-copies.ts'
import { HolderRules, type Need, needs } from './holder-rules.ts'
import type { MoveLimits } from './move-progress.ts'
import { MoveSteps } from './move-steps.ts'
import { Moves, type MovesParts, type MoveWeight } from './moves.ts'
import { notLeading, RepairQueue, type RepairQueueParts } from './repair-queue.ts'
import { Spreader, type SpreaderParts } from './spreader.ts'

export interface RepairLoopParts
  extends MovesParts,
    SpreaderParts,
    Pick<RepairQueueParts, 'estimateMissing'>,
    Pick<FailingCopiesParts, 'rpc'> {
  readonly pinset: Pick<Pinset, 'get' | 'list' | 'count' | 'groups'>
  readonly relocator: Pick<Relocator, 'relocate' | 'agree' | 'findOtherCopies'>
  readonly isLeader: () => boolean
  /** How long a member has been away. 0 if it is there. */
  readonly awayMs: (peer: PeerId) => number
  readonly nameOf: (peer: PeerId) => string
  /** What a running balance still has to move. */
  readonly balanceBytes: () => number | undefined
  readonly emit: EmitEvent
  readonly log: Log
}

export interface RepairLoopSettings extends MoveLimits {
  /**
   * A member may be away for this time before other members get its pins. `null` means that this never happens, that failing copies stay,
   * and that no pin gets more copies than it has.
   */
  readonly delayMs: number | null
}

/** Pins that no member can take. `HolderRules` explains both kinds. */
type Immovable = 'unplaced' | 'stuck'

/** Time between two checks of the members, also while moves wait for the limits. */
const idleMs = 1_000
/** A new leader waits at most this long before it begins, because holders that the last leader has chosen are still fetching. */
const settleMsMax = 30_000
const repairNeeds = needs.filter(need => need !== 'filling')
const failingCopy: MoveWeight = { bytes: null, hasSource: true }
const none: PinTally['summary'] = { count: 0, named: [] }

export class RepairLoop implements CountObserver {
  readonly moves: Moves
  readonly steps: MoveSteps
  readonly failing: FailingCopies
  readonly #parts: RepairLoopParts
  readonly #settings: RepairLoopSettings
  /** The moved pins that are in no event yet, by reason. */
  readonly #unreported = new Map<string, Cid[]>()
  /** Set while this peer leads, and has its index. */
  #queue: RepairQueue | undefined
  #spreader: Spreader | undefined
  #spread: SpreadReport | undefined
  /** When each member was last seen lost, for `repin_delay`. Every peer notes this, because any may be the next leader. */
  readonly #lostAtMs = new Map<PeerId, number>()
  #immovable: Readonly<Record<Immovable, PinTally['summary']>> = { unplaced: none, stuck: none }
  #situation = notLeading
  #ledSinceMs: number | null = null
  /** Since when all members have been running. `null` while one is down. */
  #stableSinceMs: number | null = null
  #reportedMs = Number.NEGATIVE_INFINITY
  #moved = 0

  constructor(parts: RepairLoopParts, settings: RepairLoopSettings) {
    this.#parts = parts
    this.#settings = settings
    this.moves = new Moves(parts, settings)
    this.steps = new MoveSteps({ ...parts, moves: this.moves })
    this.failing = new FailingCopies({ ...parts, candidates: () => this.#situation.rules.candidates })
  }

  /** `undefined` while this peer does not lead. */
  get reportSection(): Report['restoring'] {
    if (this.#situation === notLeading) return undefined
    const { rules } = this.#situation
    const lost = rules.candidates.filter(({ isLost }) => isLost).map(({ id }) => id)
    const stuck = rules.isDegraded && this.#immovable.stuck.count > 0 ? { stuck: this.#immovable.stuck } : {}
    const balanceBytes = this.#parts.balanceBytes()
    const spreading = this.#spread?.moving ?? 0
    const moves = this.moves.progress.read((this.#queue?.count(...needs) ?? 0) + spreading, balanceBytes)
    const hasMore = this.isRepairing || spreading > 0 || balanceBytes !== undefined
    const progress = { ...(moves && { moves }), ...(hasMore && { hasMore }), ...(this.#spread && { spread: this.#spread }) }
    return { delayMs: this.#settings.delayMs, lost, moved: this.#moved, running: this.moves.running.size, ...stuck, ...progress }
  }

  /** Whether failing copies, or pins of a lost or drained member, are getting new holders or are about to. */
  get isRepairing(): boolean {
    const { rules, mayRepair } = this.#situation
    const mayHaveMore = !mayRepair || this.#queue === undefined || this.#queue.count(...repairNeeds) > 0
    return (rules.isDegraded && mayHaveMore) || Object.values(this.failing.due).some(({ size }) => size > 0)
  }

  /** Pins with fewer holders than their minimum, which no other member can take. None are known if this peer does not lead. */
  get short(): PinTally['summary'] {
    return this.#immovable.unplaced
  }

  /** One page of the pins that {@link short} counts, or that {@link reportSection} counts as stuck. */
  async list(kind: Immovable, after: Cid | null): Promise<CidPage> {
    const { rules } = this.#situation
    const total = this.#immovable[kind].count
    if (total === 0 || (kind === 'stuck' && !rules.isDegraded)) return { cids: [], next: null, total: 0 }
    const groupNames = new Set(this.#queue?.groupsOf(kind).map(groupNameOf))
    const where = (allocation: Allocation): boolean => groupNames.has(groupNameOf(allocation))
    return { ...(await scanPage(after, { candidates: from => this.#parts.pinset.list({ where, after: from }) })), total }
  }

  get isWatching(): boolean {
    return this.failing.isWatching
  }

  onCounted(count: CopyCount): void {
    this.failing.onCounted(count)
    this.#queue?.onCounted(count)
  }

  onCountEnd(): void {
    this.failing.onCountEnd()
  }

  readonly worker: Worker = {
    name: 'copies',
    intervalMs: idleMs,
    work: signal => this.#work({ signal }),
    tearDown: async () => {
      this.#situation = notLeading
      this.#rest()
      await Promise.all(this.moves.running)
    }
  }

  async #work({ signal }: Abortable): Promise<Pause> {
    const { pinset, clock, log } = this.#parts
    this.#refresh()
    this.moves.bursts.watchClients()
    if (this.#situation === notLeading || !pinset.groups.isReady) {
      this.#rest()
      return idleMs
    }
    const queue = (this.#queue ??= new RepairQueue(this.#parts))
    queue.refresh(this.#situation)
    this.#immovable = { unplaced: await this.#summaryOf(queue, 'unplaced'), stuck: await this.#summaryOf(queue, 'stuck') }
    this.#spreader ??= this.#newSpreader(queue)
    this.#spread = await this.#spreader.report({ mayAdd: this.#settings.delayMs !== null })
    let pause: Pause = idleMs
    try {
      pause = await this.#step(queue, { signal })
    } catch (error) {
      signal?.throwIfAborted()
      if (!(error instanceof ClusterError)) throw error
      // There is no leader, or it is overloaded.
      log.info({ reason: messageOf(error) }, 'copies not restored yet')
    }
    if (pause !== 'none' || clock.monotonicMs() - this.#reportedMs >= idleMs) this.#reportMoves()
    return pause
  }

  /** Pins with one copy left go first, whatever has cost them the others. */
  async #step(queue: RepairQueue, options: Abortable): Promise<Pause> {
    if (queue.count('misplaced') > 0 && (await this.#placeMisplaced(queue, options))) return 'none'
    for (const need of needs) {
      const failing = need === 'last copy' || need === 'short' ? this.failing.due[need] : undefined
      if (failing?.size) return this.#replaceFailing(failing, options)
      if (queue.ready[need].length > 0) return this.#repin(queue, need, options)
      if (!queue.hasUnread(need)) continue
      await queue.fill(need, options)
      // A first pass ends by itself. Any other would repeat at once.
      const hasAdvanced = failing !== undefined || needs.some(found => queue.ready[found].length > 0)
      return hasAdvanced ? 'none' : idleMs
    }
    const mayAdd = this.#settings.delayMs !== null && this.#hasSettled(this.#ledSinceMs)
    return (await this.#spreader?.step({ ...options, mayAdd })) ? 'none' : idleMs
  }

  #newSpreader(queue: RepairQueue): Spreader {
    return new Spreader(this.#parts, {
      queue,
      steps: this.steps,
      admit: (next, options) => this.#admit(next, options),
      rules: () => this.#situation.rules.spread,
      onMoved: pin => this.#noteMove(pin.cid, isPlacedByHand(pin) ? 'a chosen peer is available' : 'that spreads the copies better')
    })
  }

  /** These wait for no limit. @returns whether any has moved */
  async #placeMisplaced(queue: RepairQueue, options: Abortable): Promise<boolean> {
    const { relocator, emit } = this.#parts
    const moved = await Array.fromAsync(relocator.relocate(await queue.sample('misplaced', findMax), options), ({ after }) => after.cid)
    if (moved.length > 0)
      emit('pins given to members', `${counted(moved.length, 'pin')} got new holders, because some were missing: ${namesOf(moved)}`)
    return moved.length > 0
  }

  /** Moves as many of the ready pins as the limits allow. If that cannot be agreed, they stay ready. */
  async #repin(queue: RepairQueue, need: Need, { signal }: Abortable): Promise<Pause> {
    const { pinset, relocator, space } = this.#parts
    const ready = queue.ready[need]
    const admitted = await this.#admit(ready.slice(0, findMax), { signal })
    if (admitted === 0) return 'none'
    const repairs = new Map(ready.slice(0, admitted).map(repair => [repair.cid, repair]))
    // Lost members may be back, and another peer may lead.
    queue.refresh(this.#situation)
    const isDue = (now: Need | null): boolean => now !== null && (now === 'filling') === (need === 'filling')
    const cids = (await Array.fromAsync(pinsOf(pinset, repairs.keys()))).filter(pin => isDue(queue.needOf(pin))).map(({ cid }) => cid)
    const cheap = new Set(repairs.values().flatMap(repair => (repair.hasSource && this.moves.isSmall(repair) ? [repair.cid] : [])))
    let moved = 0
    const room = { members: space.members, sizeOf: (cid: Cid) => repairs.get(cid) }
    for await (const { before, after } of relocator.relocate(cids, { cause: need === 'filling' ? need : 'lost', cheap, room, signal })) {
      moved++
      this.#moved++
      this.#noteMove(after.cid, need === 'filling' ? 'there is room for more copies' : this.#absencesOf(before))
      void this.moves.trackFetch(after, before, { ...repairs.get(after.cid), signal })
    }
    ready.splice(0, admitted)
    return cids.length > 0 && moved === 0 ? idleMs : 'none'
  }

  async #replaceFailing(due: Set<Cid>, options: Abortable): Promise<Pause> {
    const next = Array.from(due.values().take(findMax), () => failingCopy)
    const cids = [...due.values().take(await this.#admit(next, options))]
    for (const cid of cids) due.delete(cid)
    const pins = await Array.fromAsync(pinsOf(this.#parts.pinset, cids))
    await inParallel(pins, pin => this.#replaceHolder(pin, options), { concurrency: pins.length, afterError: 'await' })
    return 'none'
  }

  async #replaceHolder(before: Pin, options: Abortable): Promise<void> {
    const { pinset, nameOf } = this.#parts
    const { cid } = before
    const replaced = await this.failing.replace(before, options)
    if (replaced === undefined) return
    this.#noteMove(cid, `${nameOf(replaced.peer)} keeps failing to make its copy`)
    const after = await pinset.get(cid)
    const confirm = (isComplete: boolean) => (isComplete ? this.failing.confirm(cid, replaced, options) : undefined)
    if (after) void this.moves.trackFetch(after, before, options).then(confirm)
  }

  /** Waits for the limits, for a second at most, because more urgent pins may come. @returns how many of `next` may begin */
  async #admit(next: readonly MoveWeight[], { signal }: Abortable): Promise<number> {
    const admitted = await this.moves.admit(next, { untilMs: this.#parts.clock.monotonicMs() + idleMs, signal })
    this.#refresh()
    return this.#situation === notLeading ? 0 : admitted
  }

  async #summaryOf(queue: RepairQueue, kind: Immovable): Promise<PinTally['summary']> {
    const count = queue.count(kind)
    return count === 0 ? none : { count, named: await queue.sample(kind, namedMax) }
  }

  #refresh(): void {
    const { isLeader, space, clock } = this.#parts
    const { delayMs } = this.#settings
    const nowMs = clock.monotonicMs()
    const members = space.members()
    for (const { id, isLost } of members) if (isLost) this.#lostAtMs.set(id, nowMs)
    for (const [id, atMs] of this.#lostAtMs) if (nowMs - atMs > (delayMs ?? 0)) this.#lostAtMs.delete(id)
    this.#ledSinceMs = isLeader() ? (this.#ledSinceMs ?? nowMs) : null
    const rules = this.#ledSinceMs === null ? notLeading.rules : new HolderRules(members, new Set(this.#lostAtMs.keys()))
    const areAllUp = rules.candidates.length > 0 && rules.candidates.every(({ isAlive, isLost }) => isAlive && !isLost)
    this.#stableSinceMs = areAllUp ? (this.#stableSinceMs ?? nowMs) : null
    const mayRepair = rules.isDegraded && this.#hasSettled(this.#ledSinceMs)
    const mayFill = delayMs !== null && this.#hasSettled(this.#stableSinceMs)
    this.#situation = this.#ledSinceMs === null ? notLeading : { rules, mayRepair, mayFill }
    if (!rules.isDegraded) this.#moved = 0
  }

  #hasSettled(sinceMs: number | null): boolean {
    return sinceMs !== null && this.#parts.clock.monotonicMs() - sinceMs >= Math.min(settleMsMax, this.#settings.delayMs ?? settleMsMax)
  }

  #rest(): void {
    this.#spreader = undefined
    this.#spread = undefined
    this.#queue = undefined
    this.#immovable = { unplaced: none, stuck: none }
    this.failing.clear()
    this.#reportMoves()
  }

  #noteMove(cid: Cid, reason: string): void {
    this.#unreported.getOrInsert(reason, []).push(cid)
  }

  #reportMoves(): void {
    for (const [reason, cids] of this.#unreported)
      this.#parts.emit('pins given to new holders', `${counted(cids.length, 'pin')} got new holders, because ${reason}: ${namesOf(cids)}`)
    this.#unreported.clear()
    this.#reportedMs = this.#parts.clock.monotonicMs()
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
