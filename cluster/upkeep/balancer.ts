/**
 * Carries out the running balance. The leader does this for all, a few moves at a time: it has them agreed, makes them, and has them
 * counted. So the next leader makes the same moves, and none twice.
 *
 * A move adds the new holder, and takes the old one off the pin only when the new copy is whole. If that fails, it takes the new one off.
 * The old holder then removes its copy as after a drain (`desired.ts`). Moves share the limits of repairs and drains, and wait for these.
 */
import { ClusterError, messageOf } from '../../src/errors.ts'
import { isPlacedByHand } from '../../src/pin-requests.ts'
import { type Abortable, Limit } from '../../src/runtime/lifetime.ts'
import type { BalanceState, Cid, PeerId, Pin } from '../../src/types.ts'
import { fingerprint, notStarted } from '../copies/copy.ts'
import type { CopiesView } from '../copies/view.ts'
import type { Pins } from '../pins/pins.ts'
import { isSettled, Leveller, withMoves } from '../placement/balance.ts'
import { type AgreedBalance, type Move, movesMax } from '../state/balance.ts'
import type { Pinset } from '../state/pinset.ts'
import type { BalanceRecord } from './balance-record.ts'
import type { Repinner, RepinnerSettings } from './repinning.ts'
import type { UpkeepParts } from './upkeep.ts'

export interface BalancerParts extends Omit<UpkeepParts, 'pins' | 'pinset'> {
  readonly record: BalanceRecord
  readonly pinset: Pick<Pinset, 'get' | 'list'>
  readonly pins: Pick<Pins, 'setHolders'>
  readonly repinner: Pick<Repinner, 'awaitCapacity' | 'trackFetch' | 'isRepairing'>
  readonly view: Pick<CopiesView, 'copy'>
  /** The bytes of pins; `null` where no holder knows them. Calls `onMeasuring` if one of those is still being measured. */
  readonly measure: (pins: readonly Pin[], options: Abortable & { readonly onMeasuring: () => void }) => Promise<readonly (number | null)[]>
  readonly nameOf: (peer: PeerId) => string
  readonly nowMs: () => number
}

/** `open`: it is tried again. `dropped`: the pin has changed, or the balance ends. */
type Outcome = 'moved' | 'failed' | 'dropped' | 'open'

/** `signal` stops the peer. `cancelled` also aborts if this peer no longer leads, or the balance is to end. */
interface Step extends Abortable {
  readonly cancelled: AbortSignal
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
/** The longest wait for an old holder to remove its copy. */
const removalMs = 30_000
const waitMs = 5_000

export class Balancer {
  readonly #parts: BalancerParts
  readonly #settings: RepinnerSettings
  /** The progress at which a pass has last found nothing to move. */
  #unevenAt = ''

  constructor(parts: BalancerParts, settings: RepinnerSettings) {
    this.#parts = parts
    this.#settings = settings
  }

  async run(stop: AbortSignal): Promise<void> {
    const { record, isLeader, clock, log } = this.#parts
    for (;;) {
      const { row } = record
      let restMs = idleMs
      try {
        if (row?.endedAt === null && isLeader()) restMs = await this.#step(row, stop)
      } catch (error) {
        stop.throwIfAborted()
        if (!(error instanceof ClusterError)) throw error
        log.info({ reason: messageOf(error) }, 'balance waits')
      }
      await clock.sleep(restMs, { signal: stop })
    }
  }

  /** @returns milliseconds until the next step */
  async #step(row: AgreedBalance, signal: AbortSignal): Promise<number> {
    const { record, isLeader, clock } = this.#parts
    const { reason, ends } = this.#hindrance(row)
    if (row.state === 'running' && reason !== row.reason) return this.#replace(row, { reason, ...(ends && { state: 'stopping' }) }, signal)
    using limit = new Limit([signal])
    const watch = () =>
      (!isLeader() || record.row?.state !== 'running' || this.#hindrance(row).ends) &&
      limit.abort(new Error('the balance does not go on here'))
    using _watching = clock.every(watchMs, watch)
    watch()
    const step = { signal, cancelled: limit.signal }
    if (row.moves.length > 0) return await this.#makeMoves(row, step)
    if (row.state === 'stopping') return this.#end(row, row.reason === '' ? 'stopped' : 'interrupted', signal)
    return reason === '' ? await this.#chooseMoves(row, step) : idleMs
  }

  /** Why no move may begin. The reason is empty if one may. */
  #hindrance({ disks, failedInRow }: AgreedBalance): { readonly reason: string; readonly ends: boolean } {
    const { candidates, nameOf, repinner } = this.#parts
    const members = new Map(candidates().map(candidate => [candidate.id, candidate]))
    if (failedInRow >= failedInRowMax) return { reason: `${failedInRow} new copies in a row could not be fetched`, ends: true }
    let reason = repinner.isRepairing ? 'a repair or a drain comes first' : ''
    for (const { peer } of disks) {
      const member = members.get(peer)
      if (member === undefined || member.isLeaving) return { reason: `${nameOf(peer)} has left the cluster`, ends: true }
      if (member.isLost) return { reason: `${nameOf(peer)} has been away for too long`, ends: true }
      if (member.isDraining) return { reason: `${nameOf(peer)} is being drained`, ends: true }
      if (!isSettled(member)) reason = `${nameOf(peer)} or its Kubo does not answer`
      else if (member.isCordoned) reason = `${nameOf(peer)} is cordoned or in maintenance`
    }
    return { reason, ends: false }
  }

  #leveller({ disks, movesSince }: AgreedBalance): Leveller {
    return new Leveller(disks, { candidates: this.#parts.candidates(), movesSince, isFilling: this.#settings.delayMs !== null })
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

  /** A report from the middle of a fetch can show a disk fuller than it is. So a balance ends uneven only if a later pass agrees. */
  async #conclude(row: AgreedBalance, { isEven }: Leveller, { signal }: Step): Promise<number> {
    const progress = JSON.stringify([row.startedAt, row.disks])
    if (isEven || this.#unevenAt === progress) return this.#end(row, isEven ? 'even' : 'uneven', signal)
    this.#unevenAt = progress
    await this.#replace(row, { cursor: null, hasMoved: false }, signal)
    return waitMs
  }

  async #chooseMoves(row: AgreedBalance, step: Step): Promise<number> {
    const { pinset, clock } = this.#parts
    const before = this.#leveller(row)
    if (!before.hasWork) return this.#conclude(row, before, step)
    const startedMs = clock.monotonicMs()
    const pins: Pin[] = []
    let cursor: Cid | null = null
    let read = 0
    for await (const pin of pinset.list({ after: row.cursor ?? undefined })) {
      cursor = pin.cid
      if (before.moveOf(pin, 0) !== null) pins.push(pin)
      if (++read === scanMax || pins.length >= Math.min(movesMax, 2 * this.#settings.pinsAtOnce)) break
    }
    const restMs = (clock.monotonicMs() - startedMs) * (1 / dutyCycle - 1)
    const sizes = await this.#measure(pins, step)
    // Pins of a peer that has just gone would be passed over.
    if (step.cancelled.aborted || this.#hindrance(row).reason !== '') return watchMs
    if (cursor === null && !row.hasMoved) return this.#conclude(row, before, step)
    const leveller = this.#leveller(row)
    const moves = pins.flatMap((pin, at) => {
      const move = sizes[at] ? leveller.moveOf(pin, sizes[at]) : null
      if (move !== null) leveller.choose(move)
      return move ?? []
    })
    await this.#replace(row, { cursor, moves, hasMoved: row.hasMoved && cursor !== null }, step.signal)
    return restMs
  }

  async #measure(pins: readonly Pin[], { signal, cancelled }: Step): Promise<readonly (number | null)[]> {
    for (;;) {
      let isMeasuring = false
      const sizes = await this.#parts.measure(pins, { signal, onMeasuring: () => (isMeasuring = true) })
      if (!isMeasuring || cancelled.aborted) return sizes
      await this.#parts.clock.sleep(watchMs, { signal })
    }
  }

  async #makeMoves(row: AgreedBalance, step: Step): Promise<number> {
    const { record, candidates } = this.#parts
    const running: Promise<Outcome>[] = []
    try {
      for (const move of row.moves) {
        const begun = await this.#begin(move, row, step)
        const outcome =
          typeof begun === 'string'
            ? Promise.resolve(begun)
            : this.#finish(move, begun, { ...step, row, fetch: this.#track(move, begun, step) })
        // Its error is thrown below.
        outcome.catch(() => {})
        running.push(outcome)
      }
    } finally {
      await Promise.allSettled(running)
    }
    const outcomes = await Promise.all(running)
    const those = (outcome: Outcome) => row.moves.filter((_, at) => outcomes[at] === outcome)
    const [moved, failed, moves] = [those('moved'), those('failed').length, those('open')]
    if (moves.length === row.moves.length) return watchMs
    const counted = {
      moves,
      disks: withMoves(row.disks, moved, candidates()),
      hasMoved: row.hasMoved || moved.length > 0,
      failed: row.failed + failed,
      failedInRow: moved.length > 0 ? 0 : row.failedInRow + failed
    }
    // The balance may have been stopped meanwhile, but another leader must not have counted these moves.
    const keyOf = (one: AgreedBalance) => JSON.stringify([one.startedAt, one.moves, one.disks])
    await record.change(now => (now && keyOf(now) === keyOf(row) ? { ...now, ...counted } : undefined), step)
    return 0
  }

  /** Adds the new holder, unless an earlier leader has. @returns the pin with both holders, or else what has become of the move */
  async #begin(move: Move, row: AgreedBalance, { signal, cancelled }: Step): Promise<Pin | Outcome> {
    const { pinset, pins, repinner } = this.#parts
    const isHeldBack = () => cancelled.aborted || this.#hindrance(row).reason !== ''
    if (!(await pinset.get(move.cid))?.allocations.includes(move.to)) {
      if (!isHeldBack()) await repinner.awaitCapacity({ signal: cancelled }).catch(() => signal?.throwIfAborted())
      if (isHeldBack()) return row.state === 'stopping' ? 'dropped' : 'open'
      const added = (pin: Pin) => (!cancelled.aborted && this.#leveller(row).allows(pin, move) ? [...pin.allocations, move.to] : undefined)
      await pins.setHolders(move.cid, added, { signal })
    }
    const pin = await pinset.get(move.cid)
    return pin && hasBoth(pin, move) ? pin : isMoved(pin, move) ? 'moved' : isHeldBack() ? 'open' : 'dropped'
  }

  #track({ to }: Move, pin: Pin, { cancelled }: Step): Promise<void> {
    return this.#parts.repinner.trackFetch(pin, { ...pin, allocations: pin.allocations.filter(id => id !== to) }, { signal: cancelled })
  }

  /** Waits for the new copy, and takes one of the two holders off the pin. */
  async #finish(move: Move, begun: Pin, step: Step & { readonly row: AgreedBalance; readonly fetch: Promise<void> }): Promise<Outcome> {
    const { pinset, pins, view, isLeader, clock } = this.#parts
    const { signal, cancelled } = step
    let { version } = begun
    let waits = 1
    await step.fetch
    for (;;) {
      signal?.throwIfAborted()
      // The next leader goes on with the fetch.
      if (!isLeader()) return 'open'
      const pin = await pinset.get(move.cid)
      if (pin === undefined || !hasBoth(pin, move)) return isMoved(pin, move) ? 'moved' : 'dropped'
      // An owner has asked for both copies meanwhile.
      if (pin.allocations.length <= (isPlacedByHand(pin) ? pin.replicationMax : pin.replicationMin)) return 'dropped'
      const isWhole = (await view.copy(move.to, pin, { signal })).status === 'pinned'
      if (!isWhole && !cancelled.aborted && (pin.version !== version || waits++ < fetchWaitsMax)) {
        version = pin.version
        await clock.sleep(idleMs, { signal })
        await this.#track(move, pin, step)
        continue
      }
      const gone = isWhole && !isPlacedByHand(pin) ? move.from : move.to
      const without = (now: Pin) => (now.version === pin.version ? now.allocations.filter(id => id !== gone) : undefined)
      if (!(await pins.setHolders(move.cid, without, { signal }))) continue
      if (gone === move.to) return isWhole ? 'dropped' : cancelled.aborted || this.#hindrance(step.row).reason !== '' ? 'open' : 'failed'
      await this.#awaitRemoval(move, { signal })
      return 'moved'
    }
  }

  /** So that a garbage collection after the end of the balance frees the space, and removals do not pile up. */
  async #awaitRemoval({ cid, from }: Move, { signal }: Abortable): Promise<void> {
    const { pinset, view, clock } = this.#parts
    const pin = await pinset.get(cid)
    const endMs = clock.monotonicMs() + removalMs
    for (let known = notStarted; pin !== undefined && clock.monotonicMs() < endMs; ) {
      const copy = await view.copy(from, pin, { known, waitMs, signal })
      if (!['pin_queued', 'unpin_queued', 'unpinning'].includes(copy.status)) return
      known = fingerprint(copy)
    }
  }
}

function hasBoth({ allocations }: Pin, { from, to }: Move): boolean {
  return allocations.includes(from) && allocations.includes(to)
}

function isMoved(pin: Pin | undefined, { from, to }: Move): boolean {
  return pin?.allocations.includes(to) === true && !pin.allocations.includes(from)
}
