/**
 * Keeps copies in the places that were asked for. Without it, one outage of an off-site member would leave all copies in the office for
 * good. The repair loop calls it whenever no copy is missing, and `placement/spread-rules.ts` decides each move.
 *
 * Take two copies, the members A and B in an office, and R off-site:
 *
 * | event | holders of an old pin | of one that is made during the outage |
 * |---|---|---|
 * | R is away for longer than `repin_delay` | A, R, B. The repair keeps R, so R will keep its copy | A, B |
 * | R returns | A, R, B | A, B, R |
 * | R has stayed for `repin_delay`, and has its copies | A, R | A, R or B, R |
 *
 * A pin changes only if the holders that it keeps have their copies. So dead pins, cancelled ones and running fetches are left alone.
 */

import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import { namedMax } from '../../src/text/name-lists.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { pinsOf } from '../copies/cid-pages.ts'
import type { PeerCopies } from '../copies/view.ts'
import type { Relocator } from '../pins/relocator.ts'
import type { Candidate } from '../placement/allocator.ts'
import { afterFetching, hasRoomFor } from '../placement/room.ts'
import { predatesMarks, type SpreadRules } from '../placement/spread-rules.ts'
import type { SpreadReport } from '../reports/report.ts'
import { GroupPass } from './group-pass.ts'
import type { HolderReplacer } from './holder-replacer.ts'
import { type HolderChange, type MoveSteps, without } from './move-steps.ts'
import { elastic, type MoveWeight } from './moves.ts'
import type { RepairQueue, RepairQueueParts } from './repair-queue.ts'

export interface SpreaderParts extends Pick<RepairQueueParts, 'pinset' | 'measure' | 'space'> {
  readonly relocator: Pick<Relocator, 'findOtherCopies'>
  readonly replacer: HolderReplacer
  /** A pin from before this time, in Unix milliseconds, may have been placed by hand without a mark. */
  readonly marksSince: () => number
  /** Whether a balance is moving the pin. It then takes the surplus holder off by itself. */
  readonly isBalancing: (cid: Cid) => boolean
  readonly clock: Clock
}

/** What the spreader shares with repairs. */
interface SharedWithRepairs {
  readonly queue: RepairQueue
  readonly steps: MoveSteps
  /** Waits for the limits, for a short time. @returns how many of `next` may begin */
  readonly admit: (next: readonly MoveWeight[], options: Abortable) => Promise<number>
  /** For the members as they are now. */
  readonly rules: () => SpreadRules
  readonly onMoved: (pin: Pin) => void
}

interface Addition extends MoveWeight {
  readonly pin: Pin
  /** The members that have its copy without being holders. They are looked for only if the pin fits nowhere else. */
  readonly having: readonly PeerId[] | undefined
}

/** After this many failed attempts of a new holder, another one is tried if there is one. */
const attemptsMax = 3
/** Failed holders that are taken off in parallel, so that their entries share writes of the log. */
const takenOffAtOnce = 100

export class Spreader {
  readonly #parts: SpreaderParts
  readonly #loop: SharedWithRepairs
  readonly #surplus: GroupPass<'incomplete'>
  #improvable: GroupPass<'incomplete' | 'older' | 'no room'>
  /** As it was at the last step. */
  #marksSince = 0
  /** The pins of the last page that wait for the limits. */
  #additions: Addition[] = []

  constructor(parts: SpreaderParts, loop: SharedWithRepairs) {
    this.#parts = parts
    this.#loop = loop
    this.#surplus = new GroupPass(parts)
    this.#improvable = new GroupPass(parts)
  }

  /** @param options.mayAdd `false` if repinning is disabled. @returns `undefined` if every pin is where it should be */
  async report({ mayAdd }: { readonly mayAdd: boolean }): Promise<SpreadReport | undefined> {
    const { queue } = this.#loop
    const all = queue.count('improvable', 'blocked', 'by hand')
    if (all === 0) return undefined
    if (!mayAdd) return { moving: 0, staying: all, blocked: { count: 0, named: [] } }
    const older = this.#improvable.skipped('older')
    const tooLarge = this.#improvable.skipped('no room')
    const skipped = older.count + tooLarge.count + this.#improvable.skipped('incomplete').count
    const named = [...tooLarge.named, ...(await queue.sample('blocked', namedMax))].slice(0, namedMax)
    return {
      moving: Math.max(0, queue.count('improvable') - skipped),
      staying: queue.count('by hand') + older.count,
      blocked: { count: queue.count('blocked') + tooLarge.count, named }
    }
  }

  /**
   * Changes one batch of pins. Surplus holders go also if repinning is disabled, because that only ends a move which has begun.
   * @returns whether there is more to do at once
   */
  async step({ mayAdd, signal }: { readonly mayAdd: boolean } & Abortable): Promise<boolean> {
    const { queue } = this.#loop
    this.#restartIfOlderPinsMayMove()
    const surplus = await this.#surplus.nextPage(queue.groupsOf('surplus'))
    if (surplus) await this.#removeHolders(await this.#read(surplus), { signal })
    else if (!mayAdd) return false
    else if (this.#additions.length > 0) await this.#addHolders({ signal })
    else {
      const improvable = await this.#improvable.nextPage(queue.groupsOf('improvable'))
      if (improvable === undefined) return false
      this.#additions = await this.#additionsFor(await this.#read(improvable), { signal })
    }
    return true
  }

  /** After millions of skipped pins, the next pass would be hours away. */
  #restartIfOlderPinsMayMove(): void {
    const marksSince = this.#parts.marksSince()
    if (marksSince < this.#marksSince) this.#improvable = new GroupPass(this.#parts)
    this.#marksSince = marksSince
  }

  async #read(cids: readonly Cid[]): Promise<readonly Pin[]> {
    const pins = await Array.fromAsync(pinsOf(this.#parts.pinset, cids))
    return pins.filter(({ cid }) => !this.#parts.isBalancing(cid))
  }

  async #removeHolders(pins: readonly Pin[], options: Abortable): Promise<void> {
    const { queue, rules, steps } = this.#loop
    const answers = await queue.askHolders(pins, options)
    const removals: HolderChange[] = []
    const failures: HolderChange[] = []
    for (const pin of pins) {
      const failed = this.#replaceableHolder(pin, answers)
      const removed = failed ?? rules().holderToRemove(pin)
      if (!removed || !this.#hasCopies(without([pin, removed]), answers)) this.#surplus.skip(pin.cid, 'incomplete')
      else if (failed) failures.push([pin, failed])
      else removals.push([pin, removed])
    }
    await steps.takeOff(removals, options)
    await inParallel(failures, failure => steps.takeBack(failure, options), { concurrency: takenOffAtOnce })
  }

  /** The holder that was added last, if it keeps failing and another member would also improve the pin. */
  #replaceableHolder(pin: Pin, answers: readonly PeerCopies[]): PeerId | undefined {
    const added = answers.find(({ peer }) => peer === pin.allocations.at(-1))
    const copy = added?.lackingCopy(pin)
    if (!added || copy?.status !== 'pin_error' || copy.errorCode === 'cancelled' || copy.attemptCount < attemptsMax) return undefined
    const isOther = ({ id }: Candidate): boolean => id !== added.peer && !this.#isBackedOff(pin.cid, id)
    return this.#loop.rules().holderToAdd(without([pin, added.peer]), isOther) && added.peer
  }

  async #additionsFor(pins: readonly Pin[], options: Abortable): Promise<Addition[]> {
    const marksSince = this.#parts.marksSince()
    const { older = [], movable = [] } = Object.groupBy(pins, pin => (predatesMarks(pin, marksSince) ? 'older' : 'movable'))
    for (const { cid } of older) this.#improvable.skip(cid, 'older')
    const answers = await this.#loop.queue.askHolders(movable, options)
    const { complete = [], incomplete = [] } = Object.groupBy(movable, pin => (this.#hasCopies(pin, answers) ? 'complete' : 'incomplete'))
    for (const { cid } of incomplete) this.#improvable.skip(cid, 'incomplete')
    const sizes = await this.#parts.measure(complete, { ...options, isStated: true })
    const sized = complete.map((pin, at) => ({ pin, bytes: sizes[at] ?? null }))
    const large = sized.filter(({ bytes }) => (bytes ?? 0) > elastic.smallBytesMax)
    const misfits = large.filter(({ pin, bytes }) => !this.#loop.rules().holderToAdd(pin, one => hasRoomFor(one, { bytes })))
    const otherCopies = await this.#parts.relocator.findOtherCopies(misfits, options)
    return sized.map(({ pin, bytes }) => ({ pin, bytes, having: otherCopies.get(pin.cid), hasSource: true, isSpreading: true }))
  }

  /** A pin that has changed since it was read is a conflict, and is left to the next pass. */
  async #addHolders({ signal }: Abortable): Promise<void> {
    const { admit, rules, steps, onMoved } = this.#loop
    const { replacer, space } = this.#parts
    const admitted = this.#additions.splice(0, await admit(this.#additions, { signal }))
    const changes: HolderChange[] = []
    let members = space.members()
    for (const { pin, ...copy } of admitted) {
      const withRoom = members.flatMap(one => (hasRoomFor(one, copy) ? one.id : []))
      const added = rules().holderToAdd(pin, ({ id }) => withRoom.includes(id) && !this.#isBackedOff(pin.cid, id))
      if (added !== undefined) {
        members = afterFetching(members, [added], copy)
        changes.push([pin, added])
      } else if (rules().verdictOf(pin) === 'improvable') this.#improvable.skip(pin.cid, 'no room')
    }
    for await (const { before, after } of steps.add(changes, { signal })) {
      onMoved(after)
      const weight = admitted.find(({ pin }) => pin === before)
      const added = changes.find(([pin]) => pin === before)?.[1] as PeerId // each agreed change is one of these
      void steps.awaitCopy([after, added], { ...weight, signal }).then(isComplete => {
        // A member that gives the pin back for lack of space tells the leader nothing else.
        if (!isComplete) replacer.failedMoves.note(after, { cause: 'optional move', peers: [added] })
      })
    }
  }

  #isBackedOff(cid: Cid, peer: PeerId): boolean {
    return this.#parts.replacer.failedMoves.isBackedOff(cid, peer, 'optional move')
  }

  /** Whether each holder has confirmed its copy, except those that are lost. */
  #hasCopies(pin: Pin, answers: readonly PeerCopies[]): boolean {
    const holders = this.#loop.rules().presentHolders(pin)
    return holders.every(holder => answers.some(copies => copies.peer === holder && copies.lackOf(pin) === null))
  }
}
