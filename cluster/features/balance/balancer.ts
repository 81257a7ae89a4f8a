/**
 * Carries out the running balance. The leader does this for all, a few moves at a time: it has them agreed, makes them, and has them
 * counted. So the next leader makes the same moves, and none twice.
 *
 * A move adds the new holder, and takes the old one off the pin only when the new copy is whole. If that fails, it takes the new one off.
 * The old holder then removes its copy as after a drain (`desired.ts`). Moves share the limits of repairs and drains, and wait for these.
 */

import { ClusterError, messageOf } from '../../../src/errors.ts'
import { isPlacedByHand } from '../../../src/pin-requests.ts'
import { type Abortable, AbortScope } from '../../../src/runtime/lifetime.ts'
import type { Pause, Worker } from '../../../src/runtime/worker.ts'
import type { BalanceState, Cid, PeerId, Pin } from '../../../src/types.ts'
import { fingerprint, notStarted } from '../../copies/copy.ts'
import type { MeasureOptions } from '../../copies/holder-sizes.ts'
import type { CopiesView } from '../../copies/view.ts'
import type { HolderGrace } from '../../repair/holder-grace.ts'
import type { RepairLoop, RepairLoopParts, RepairLoopSettings } from '../../repair/repair-loop.ts'
import { unavailabilityOf } from '../../reports/availability.ts'
import type { Pinset } from '../../state/pinset.ts'
import type { AutoBalancer, Hindrance } from './auto-balancer.ts'
import { isSettled, Leveller, withMoves } from './balance-plan.ts'
import { type BalancePlannerParts, type MeasuredMember, measuredMembers } from './balance-planner.ts'
import { type BalanceRecord, movedTotalsOf } from './balance-record.ts'
import { type AgreedBalance, type Move, movesMax } from './balance-table.ts'

export interface BalancerParts
  extends Pick<RepairLoopParts, 'candidates' | 'isLeader' | 'emit' | 'clock' | 'log'>,
    Pick<BalancePlannerParts, 'sizes' | 'reportOf'> {
  readonly record: BalanceRecord
  readonly automatic: Pick<AutoBalancer, 'hindrance'>
  readonly pinset: Pick<Pinset, 'get' | 'list'>
  readonly repinner: Pick<RepairLoop, 'moves' | 'steps' | 'isRepairing'>
  readonly view: Pick<CopiesView, 'copy' | 'manual'>
  readonly grace: Pick<HolderGrace, 'applies'>
  /** The bytes of pins; `null` where no holder knows them. Calls `onMeasuring` if one of those is still being measured. */
  readonly measure: (pins: readonly Pin[], options: MeasureOptions) => Promise<readonly (number | null)[]>
  readonly nameOf: (peer: PeerId) => string
  readonly nowMs: () => number
}

/** `open`: it is tried again. `dropped`: the pin has changed, or the balance ends. */
type Outcome = 'moved' | 'failed' | 'dropped' | 'open'

/** `signal` stops the peer. `cancelled` also aborts if this peer no longer leads, or the balance is to end. */
interface Step {
  readonly signal: AbortSignal
  readonly cancelled: AbortSignal
  /** The moves that this peer has begun, and not yet counted. */
  readonly running: Map<Cid, { readonly outcome: Promise<Outcome>; readonly hasEnded: boolean }>
  /** The last {@link movesMax} moves that it has made. */
  readonly latest: Move[]
  /** The last peer whose copy was passed over because it is a manual pin. */
  keeper?: PeerId
}

/** Time between two checks whether there is something to do. */
const idleMs = 2_000
const watchMs = 500
/** The most pins that one step reads. */
const scanMax = 10_000
/** Reading all pins may use this share of one processor. */
const dutyCycle = 0.1
/** After this many failures in a row, the fault is not in single pins. */
const failedInRowMax = 50
/** How often a fetch may stall or fail, or its peer not answer, before the move is taken back. */
const fetchWaitsMax = 3
/** If less than this share of the counted bytes has arrived, that is given as the reason for an uneven end. */
const arrivedShareMin = 0.9
/** The longest wait for the old holders to remove the last copies. */
const removalMs = 30_000
const waitMs = 5_000
/** Large pins fill the links, so an automatic balance leaves those to clients by moving only a few at once. */
const largeMoves = { bytes: 16 << 20, automaticMax: 2 } as const

export class Balancer {
  readonly #parts: BalancerParts
  readonly #settings: RepairLoopSettings

  constructor(parts: BalancerParts, settings: RepairLoopSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  readonly worker: Worker = { name: 'balance', intervalMs: idleMs, work: stop => this.#leadIfRunning(stop) }

  async #leadIfRunning(stop: AbortSignal): Promise<Pause> {
    const { record, isLeader } = this.#parts
    if (record.row?.endedAt === null && isLeader()) await this.#lead(record.row, stop)
    return record.row?.state === 'stopping' ? watchMs : idleMs
  }

  /** Takes steps until this peer no longer leads, or the balance is to end. After that, one step, which takes open moves back. */
  async #lead({ startedAt }: AgreedBalance, signal: AbortSignal): Promise<void> {
    const { record, isLeader, clock, log } = this.#parts
    using limit = new AbortScope([signal])
    const check = () => {
      const { row } = record
      if (isLeader() && row?.startedAt === startedAt && row.state === 'running' && !this.#hindrance(row).ends) return
      limit.abort(new Error('the balance does not go on here'))
    }
    let noting: Promise<unknown> | undefined
    using _watching = clock.every(watchMs, () => {
      check()
      // A step may wait for hours. After a failure the next call tries again.
      if (isLeader())
        noting ??= this.#noteHindrance(signal)
          .catch(() => {})
          .finally(() => (noting = undefined))
    })
    const step: Step = { signal, cancelled: limit.signal, running: new Map(), latest: [] }
    try {
      do {
        check()
        const restMs = await this.#step(step).catch(error => {
          signal.throwIfAborted()
          if (!(error instanceof ClusterError)) throw error
          log.info({ reason: messageOf(error) }, 'balance waits')
          return idleMs
        })
        await clock.sleep(restMs, { signal })
      } while (!limit.signal.aborted)
    } finally {
      limit.abort(new Error('the balance does not go on here'))
      // The next step finds out from the pins what has become of the running moves.
      await Promise.allSettled([noting, ...[...step.running.values()].map(({ outcome }) => outcome)])
    }
  }

  /** @returns milliseconds until the next step */
  async #step(step: Step): Promise<number> {
    const { record } = this.#parts
    await this.#noteHindrance(step.signal)
    if (record.row?.moves.length) await this.#makeMoves(record.row, step)
    const { row } = record
    if (row?.endedAt !== null) return 0
    if (row.state === 'stopping' && row.moves.length === 0)
      return this.#end(row, row.reason === '' ? 'stopped' : 'interrupted', step.signal)
    if (step.cancelled.aborted || row.reason !== '') return watchMs
    return row.moves.length > this.#movesMax / 2 ? 0 : this.#chooseMoves(row, step)
  }

  /** The limit of open moves. It is more than may fetch at once, so that the next ones are agreed when they can begin. */
  get #movesMax(): number {
    return Math.min(movesMax, 4 * this.#settings.pinsAtOnce)
  }

  /** Records in the agreed row what the balance waits for, or that it ends. */
  async #noteHindrance(signal: AbortSignal): Promise<void> {
    const noted = (row: AgreedBalance | null) => {
      if (row?.state !== 'running') return undefined
      const { reason, ends } = this.#hindrance(row)
      return reason === row.reason ? undefined : { ...row, reason, ...(ends && { state: 'stopping' as const }) }
    }
    await this.#parts.record.change(noted, { signal })
  }

  /** Why no move may begin. The reason is empty if one may. */
  #hindrance({ disks, failedInRow }: AgreedBalance): Hindrance {
    const { candidates, nameOf, repinner, automatic } = this.#parts
    const members = new Map(candidates().map(candidate => [candidate.id, candidate]))
    if (failedInRow >= failedInRowMax) return { reason: unfetched(failedInRow), ends: true }
    let reason = repinner.isRepairing ? 'a repair or a drain comes first' : ''
    for (const { peer } of disks) {
      const member = members.get(peer)
      if (member === undefined || member.isLeaving) return { reason: `${nameOf(peer)} has left the cluster`, ends: true }
      if (member.isLost) return { reason: `${nameOf(peer)} has been away for too long`, ends: true }
      if (member.isDraining) return { reason: `${nameOf(peer)} is being drained`, ends: true }
      const unavailable = unavailabilityOf(member)
      if (!isSettled(member)) reason = `${nameOf(peer)} or its Kubo does not answer`
      else if (unavailable?.isSick) reason = `${nameOf(peer)} ${unavailable.text}`
      else if (member.isCordoned) reason = `${nameOf(peer)} is cordoned or in maintenance`
    }
    const ofAutomatic = automatic.hindrance
    return ofAutomatic && (ofAutomatic.ends || reason === '') ? ofAutomatic : { reason, ends: false }
  }

  #leveller({ disks, movesSince }: AgreedBalance, candidates = this.#parts.candidates()): Leveller {
    return new Leveller(disks, { candidates, movesSince, isFilling: this.#settings.delayMs !== null })
  }

  /** Changes the row, unless it has been changed since it was read. */
  async #replace(row: AgreedBalance, fields: Partial<AgreedBalance>, signal: AbortSignal | undefined): Promise<number> {
    await this.#parts.record.change(now => (now?.revision === row.revision ? { ...row, ...fields } : undefined), { signal })
    return 0
  }

  async #end(row: AgreedBalance, state: BalanceState, signal: AbortSignal | undefined): Promise<number> {
    const { record, nowMs, emit } = this.#parts
    await this.#replace(row, { state, endedAt: nowMs() }, signal)
    const { status } = record
    const advice = status?.copies ? '. "flotilla ipfs gc" frees the space of the old copies' : ''
    if (status?.state === state) emit('balance ended', `${status.text}${advice}`)
    return 0
  }

  /** Ends a balance that has nothing left to move. Pins were counted with their whole size, so less may have arrived. */
  async #conclude(row: AgreedBalance, members: readonly MeasuredMember[], step: Step): Promise<number> {
    const { signal } = step
    // After an automatic balance each giver waits for that by itself, and the next balance may be due.
    if (!this.#parts.record.isAutomatic) await this.#awaitRemovals(step)
    const disks = row.disks.map(disk => {
      const repoBytes = members.find(({ id }) => id === disk.peer)?.repoBytes ?? Number.POSITIVE_INFINITY
      return { ...disk, movedBytes: Math.min(disk.movedBytes, Math.max(0, repoBytes - disk.usedBytes)) }
    })
    const { isEven } = this.#leveller({ ...row, disks }, members)
    if (!isEven && row.failedInRow > 1) return this.#end({ ...row, disks, reason: unfetched(row.failedInRow) }, 'interrupted', signal)
    const isLess = movedTotalsOf(disks).bytes < arrivedShareMin * movedTotalsOf(row.disks).bytes
    const manual = step.keeper && `${this.#parts.nameOf(step.keeper)} has copies that are manual pins in its Kubo, and so cannot be removed`
    const reason = isEven ? '' : (manual ?? (isLess ? 'less has arrived than was counted, as happens if pins share blocks' : ''))
    return this.#end({ ...row, disks, reason }, isEven ? 'even' : 'uneven', signal)
  }

  async #chooseMoves(row: AgreedBalance, step: Step): Promise<number> {
    const { pinset, clock } = this.#parts
    const members = await measuredMembers(this.#parts, step)
    // A peer that has just gone would end the balance, or its pins would be passed over.
    if (!row.disks.every(({ peer }) => members.some(member => member.id === peer && isSettled(member) && !member.isCordoned)))
      return watchMs
    const leveller = this.#leveller({ ...row, disks: withMoves(row.disks, row.moves, members) }, members)
    const isBusy = row.moves.length > 0
    if (!leveller.hasWork) return isBusy ? watchMs : this.#conclude(row, members, step)
    const startedMs = clock.monotonicMs()
    const pins: Pin[] = []
    let cursor: Cid | null = null
    let read = 0
    for await (const pin of pinset.list({ after: row.cursor ?? undefined })) {
      cursor = pin.cid
      if (leveller.moveOf(pin, 0) !== null) pins.push(pin)
      if (++read === scanMax || row.moves.length + pins.length >= this.#movesMax) break
    }
    const restMs = (clock.monotonicMs() - startedMs) * (1 / dutyCycle - 1)
    const [sizes, manual] = await Promise.all([this.#measure(pins, step), this.#manualCopies(row, pins, step)])
    if (step.cancelled.aborted || this.#hindrance(row).reason !== '') return watchMs
    // A pass ends with its last move, so that the next does not choose the same pin.
    if (cursor === null && isBusy) return watchMs
    if (cursor === null && !row.hasMoved) return this.#conclude(row, members, step)
    const moves = pins.flatMap((pin, at) => {
      const move = sizes[at] ? leveller.moveOf(pin, sizes[at]) : null
      if (move === null) return []
      if (manual.get(move.from)?.has(pin.cid)) {
        step.keeper = move.from
        return []
      }
      leveller.choose(move)
      return move
    })
    await this.#replace(row, { cursor, moves: [...row.moves, ...moves], hasMoved: row.hasMoved && cursor !== null }, step.signal)
    return restMs
  }

  /** No peer removes a manual pin, so moving such a copy would free nothing. */
  async #manualCopies({ disks }: AgreedBalance, pins: readonly Pin[], { signal }: Step): Promise<ReadonlyMap<PeerId, ReadonlySet<Cid>>> {
    const manualOf = async ({ peer }: { readonly peer: PeerId }) => {
      const held = pins.filter(({ allocations }) => allocations.includes(peer)).map(({ cid }) => cid)
      return [peer, new Set(held.length === 0 ? [] : await this.#parts.view.manual(peer, held, { signal }))] as const
    }
    return new Map(await Promise.all(disks.map(manualOf)))
  }

  async #measure(pins: readonly Pin[], { signal, cancelled }: Step): Promise<readonly (number | null)[]> {
    for (;;) {
      let isMeasuring = false
      const sizes = await this.#parts.measure(pins, { signal, isExact: false, onMeasuring: () => (isMeasuring = true) })
      if (!isMeasuring || cancelled.aborted) return sizes
      await this.#parts.clock.sleep(watchMs, { signal })
    }
  }

  /** Begins moves and waits for them, but not for long: a large pin holds up no others. Then has those counted that have ended. */
  async #makeMoves(row: AgreedBalance, step: Step): Promise<void> {
    const { record, candidates, clock } = this.#parts
    const { running, signal } = step
    const endMs = clock.monotonicMs() + watchMs
    for (const move of row.moves.filter(({ cid }) => !running.has(cid))) {
      const begun = await this.#begin(move, row, step)
      const outcome = typeof begun === 'string' ? Promise.resolve(begun) : this.#finish(move, begun, row, step)
      const one = { outcome, hasEnded: false }
      const end = () => (one.hasEnded = true)
      // The error of a move is thrown below.
      outcome.then(end, end)
      running.set(move.cid, one)
      if (clock.monotonicMs() >= endMs) break
    }
    await clock.sleep(Math.max(0, endMs - clock.monotonicMs()), { signal })
    const outcomes = new Map<Cid, Outcome>()
    for (const [cid, { outcome, hasEnded }] of running) if (hasEnded && running.delete(cid)) outcomes.set(cid, await outcome)
    // Only moves that are still in the row are counted, because another leader may have counted the others.
    const counted = (now: AgreedBalance | null) => {
      if (now?.startedAt !== row.startedAt) return undefined
      const those = (outcome: Outcome) => now.moves.filter(({ cid }) => (outcomes.get(cid) ?? 'open') === outcome)
      const [moved, failed, moves] = [those('moved'), those('failed').length, those('open')]
      if (moves.length === now.moves.length) return undefined
      return {
        ...now,
        moves,
        disks: withMoves(now.disks, moved, candidates()),
        hasMoved: now.hasMoved || moved.length > 0,
        failed: now.failed + failed,
        failedInRow: moved.length > 0 ? 0 : now.failedInRow + failed
      }
    }
    await record.change(counted, { signal })
  }

  /** Adds the new holder, unless an earlier leader has. @returns the pin with both holders, or else what has become of the move */
  async #begin(move: Move, row: AgreedBalance, step: Step): Promise<Pin | Outcome> {
    const { pinset, repinner } = this.#parts
    const { signal, cancelled } = step
    const isHeldBack = () => cancelled.aborted || this.#hindrance(row).reason !== ''
    if (!(await pinset.get(move.cid))?.allocations.includes(move.to)) {
      // Moves that have ended are counted during a pause for the limit of the rate.
      using limit = new AbortScope([cancelled], { ms: watchMs })
      const mayBegin =
        !isHeldBack() &&
        this.#hasSlotFor(move, row, step) &&
        (await repinner.moves.awaitCapacity({ signal: limit.signal }).then(
          () => true,
          () => false
        ))
      if (!mayBegin || isHeldBack()) return row.state === 'stopping' ? 'dropped' : 'open'
      const before = await pinset.get(move.cid)
      if (before === undefined || !(await this.#haveOthersTheirCopies(before, move, { signal }))) return 'dropped'
      if (!cancelled.aborted && this.#leveller(row).allows(before, move)) {
        const agreed = await Array.fromAsync(repinner.steps.add([[before, move.to]], { isSorted: true, signal }))
        // The pin has changed since it was read, so the next step judges it again.
        if (agreed.length === 0) return 'open'
      }
    }
    const pin = await pinset.get(move.cid)
    return pin && hasBoth(pin, move) ? pin : isMoved(pin, move) ? 'moved' : isHeldBack() ? 'open' : 'dropped'
  }

  /** A pin that another holder is still fetching would have too few copies among its holders once the old one is taken off. */
  async #haveOthersTheirCopies(pin: Pin, { from }: Move, options: Abortable): Promise<boolean> {
    const { view } = this.#parts
    const copies = await Promise.all(pin.allocations.filter(id => id !== from).map(id => view.copy(id, pin, options)))
    return copies.every(({ status }) => status === 'pinned')
  }

  #hasSlotFor(move: Move, { moves }: AgreedBalance, { running }: Step): boolean {
    if (!this.#parts.record.isAutomatic || move.bytes < largeMoves.bytes) return true
    return (
      moves.filter(({ cid, bytes }) => bytes >= largeMoves.bytes && running.get(cid)?.hasEnded === false).length < largeMoves.automaticMax
    )
  }

  /** Waits for the new copy, and takes one of the two holders off the pin. */
  async #finish(move: Move, begun: Pin, row: AgreedBalance, step: Step): Promise<Outcome> {
    const { pinset, view, repinner, candidates, isLeader, clock } = this.#parts
    const { signal, cancelled } = step
    let { version } = begun
    let waits = 1
    const awaitCopy = (pin: Pin): Promise<boolean> => repinner.steps.awaitCopy([pin, move.to], { isBalance: true, signal: cancelled })
    await awaitCopy(begun)
    for (;;) {
      signal.throwIfAborted()
      // The next leader goes on with the fetch.
      if (!isLeader()) return 'open'
      const pin = await pinset.get(move.cid)
      if (pin === undefined || !hasBoth(pin, move)) return isMoved(pin, move) ? 'moved' : 'dropped'
      // The pin may need both holders now: it has lost another holder, or an owner has asked for more or for these.
      const needed = isPlacedByHand(pin) ? pin.replicationMax : Math.max(pin.replicationMin, Math.min(move.holders, pin.replicationMax))
      if (pin.allocations.length <= needed) return 'dropped'
      const isWhole = (await view.copy(move.to, pin, { signal })).status === 'pinned'
      const isSick = candidates().some(member => member.id === move.to && unavailabilityOf(member)?.isSick)
      const isWaitedFor = isSick && this.#parts.grace.applies(move.to, move.cid)
      if (!isWhole && !cancelled.aborted && (pin.version !== version || isWaitedFor || waits++ < fetchWaitsMax)) {
        version = pin.version
        await clock.sleep(idleMs, { signal })
        await awaitCopy(pin)
        continue
      }
      const isInterrupted = cancelled.aborted || this.#hindrance(row).reason !== ''
      const outcome = await this.#takeOneOff(move, pin, { isWhole, isInterrupted, signal })
      if (outcome === 'moved' && step.latest.push(move) > movesMax) step.latest.shift()
      if (outcome !== undefined) return outcome
    }
  }

  /** @returns `undefined` if the pin has changed since it was read */
  async #takeOneOff(
    { from, to }: Move,
    pin: Pin,
    { isWhole, isInterrupted, signal }: { readonly isWhole: boolean; readonly isInterrupted: boolean } & Abortable
  ): Promise<Outcome | undefined> {
    const { repinner, candidates } = this.#parts
    if (!isWhole && !isInterrupted) return (await repinner.steps.takeBack([pin, to], { signal })) ? 'failed' : undefined
    // The removal of a peer counts on the other holders.
    const isStaying = candidates().some(({ id, isLeaving, isDraining }) => id === to && !isLeaving && !isDraining)
    const gone = isWhole && isStaying && !isPlacedByHand(pin) ? from : to
    if ((await repinner.steps.takeOff([[pin, gone]], { signal })) === 0) return undefined
    if (gone === from) return 'moved'
    return isWhole ? 'dropped' : 'open'
  }

  /**
   * Waits for the old holders to remove the last moved copies, so that a garbage collection after the end of the balance frees the space.
   */
  async #awaitRemovals({ latest, signal, cancelled }: Step): Promise<void> {
    const { pinset, view, clock } = this.#parts
    const endMs = clock.monotonicMs() + removalMs
    for (const { cid, from } of latest.splice(0)) {
      const pin = await pinset.get(cid)
      for (let known = notStarted; pin !== undefined && !cancelled.aborted && clock.monotonicMs() < endMs;) {
        const copy = await view.copy(from, pin, { known, waitMs, signal })
        if (!['pin_queued', 'unpin_queued', 'unpinning'].includes(copy.status)) break
        known = fingerprint(copy)
      }
    }
  }
}

function unfetched(count: number): string {
  return `${count} new copies in a row could not be fetched`
}

function hasBoth({ allocations }: Pin, { from, to }: Move): boolean {
  return allocations.includes(from) && allocations.includes(to)
}

function isMoved(pin: Pin | undefined, { from, to }: Move): boolean {
  return pin?.allocations.includes(to) === true && !pin.allocations.includes(from)
}
