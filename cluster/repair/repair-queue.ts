/**
 * Finds the pins that need other holders, the most urgent first. It judges groups and not pins, so the first move follows at once,
 * whatever the size of the list. It remembers no progress that a change of the members could undo: a pin that has moved has left its group.
 *
 * A group knows its holders, but not which of them have a copy. So the holders are asked about each batch of pins, and a pin is queued by
 * the copies that it really has. The first pass through a group leaves out those without any, such as dead pins and unfinished imports.
 * They move in a second pass, after all others. A pin that fits nowhere is left out of both.
 */

import type { Abortable } from '../../src/runtime/lifetime.ts'
import { inParallel } from '../../src/runtime/pool.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { pinsOf } from '../copies/cid-pages.ts'
import type { CopyCount } from '../copies/copy-counts.ts'
import { findMax } from '../copies/endpoints.ts'
import type { EstimateMissing } from '../copies/missing-bytes.ts'
import type { CopiesView, PeerCopies } from '../copies/view.ts'
import type { Relocator, SizedPin } from '../pins/relocator.ts'
import { canTake } from '../placement/allocator.ts'
import { type CopySize, type CopyToPlace, hasRoomFor } from '../placement/room.ts'
import type { SpreadVerdict } from '../placement/spread-rules.ts'
import type { PinGroup } from '../state/indexes/pin-groups.ts'
import type { Pinset } from '../state/pinset.ts'
import { HolderRules, type Need, needs } from './holder-rules.ts'
import { elastic, type MovesParts, type MoveWeight } from './moves.ts'
import { SmallestPins } from './smallest-pins.ts'

export interface RepairQueueParts extends Pick<MovesParts, 'measure' | 'space'> {
  readonly estimateMissing: EstimateMissing
  readonly pinset: Pick<Pinset, 'get' | 'groups'>
  readonly view: Pick<CopiesView, 'read'>
  readonly relocator: Pick<Relocator, 'findOtherCopies'>
}

/** The members, and what the leader may do now. */
export interface Situation {
  readonly rules: HolderRules
  /** Pins may leave lost and drained members. */
  readonly mayRepair: boolean
  /** Pins may get more copies. Not while a member is away, because its pins would end up with more copies than asked for. */
  readonly mayFill: boolean
}

export interface Repair extends MoveWeight, Pick<CopySize, 'missingBytes'> {
  readonly cid: Cid
}

/** `HolderRules` and `SpreadRules` explain them. */
type Verdict = Need | SpreadVerdict | 'misplaced' | 'unplaced' | 'stuck'

interface Cursor {
  readonly after: Cid | undefined
  /** The first pass has ended, so the pins that are left had no copy. */
  readonly isSecondPass: boolean
}

interface GroupPage {
  readonly group: PinGroup
  readonly cids: readonly Cid[]
  readonly isFirst: boolean
  readonly isLast: boolean
}

export const notLeading: Situation = { rules: new HolderRules([]), mayRepair: false, mayFill: false }

/** A batch takes its pins from this many groups in turns, so that several members send them. */
const groupsAtOnce = 8
/** A later count finds the last copies beyond this number. */
const countedMax = 10_000
/** A member with less room than this share of its space is asked for no estimate. Otherwise millions of small pins could need one. */
const estimatedShareMin = 0.01

export class RepairQueue {
  /** The next moves for each need. The caller removes those that it has made. */
  readonly ready: Readonly<Record<Need, Repair[]>> = { 'last copy': [], short: [], 'without source': [], filling: [] }
  readonly #parts: RepairQueueParts
  readonly #cursors = new WeakMap<PinGroup, Cursor>()
  /** Pins with one copy left, although more of their holders run. */
  readonly #counted = new Set<Cid>()
  readonly #smallest = new SmallestPins()
  /** Whether a verdict depends on the size of pins, and so on the exact room of the members. */
  #hasSizedGroups = false
  /** What {@link #smallest} was found for. */
  #sizedKey = ''
  #situation = notLeading
  #judged = { situationKey: '', revision: -1, verdicts: new WeakMap<PinGroup, readonly Verdict[]>() }
  #groups = new Map<Verdict, PinGroup[]>()
  #turn = 0

  constructor(parts: RepairQueueParts) {
    this.#parts = parts
  }

  /** Judges the groups that are new, or all if the situation has changed. The index must be ready. */
  refresh(situation: Situation): void {
    const { all, revision } = this.#parts.pinset.groups
    const situationKey = `${situation.mayRepair} ${situation.mayFill} ${situation.rules.statesKey}`
    const isSameSituation = situationKey === this.#judged.situationKey
    this.#situation = situation
    // A member that has returned may have the copies that fit nowhere, and one that has got other pins may share blocks with them.
    const sizedKey = `${situation.mayRepair} ${situation.mayFill} ${situation.rules.lastingStatesKey} ${this.#parts.space.settlements}`
    if (sizedKey !== this.#sizedKey) this.#smallest.clear()
    this.#sizedKey = sizedKey
    if (isSameSituation && revision === this.#judged.revision && !this.#hasSizedGroups) return
    const verdicts = isSameSituation ? this.#judged.verdicts : new WeakMap<PinGroup, readonly Verdict[]>()
    this.#judged = { situationKey, revision, verdicts }
    this.#groups = new Map()
    this.#hasSizedGroups = false
    for (const group of all) {
      const ofAnySize = verdicts.get(group) ?? this.#verdictsOf(group)
      verdicts.set(group, ofAnySize)
      const size = this.#smallest.sizeOf(group)
      const found = size ? this.#verdictsOf(group, { ...size, having: group.allocations }) : ofAnySize
      if (size) this.#hasSizedGroups = true
      if (!needs.some(need => found.includes(need))) this.#cursors.delete(group)
      for (const verdict of found) if (!this.#groups.get(verdict)?.push(group)) this.#groups.set(verdict, [group])
    }
  }

  groupsOf(verdict: Verdict): readonly PinGroup[] {
    return this.#groups.get(verdict) ?? []
  }

  count(...verdicts: readonly Verdict[]): number {
    return verdicts.flatMap(verdict => this.groupsOf(verdict)).reduce((sum, { count }) => sum + count, 0)
  }

  /** Some pins with this verdict. */
  async sample(verdict: Verdict, limit: number): Promise<Cid[]> {
    const cids: Cid[] = []
    for (const group of this.groupsOf(verdict))
      if (cids.push(...(await this.#parts.pinset.groups.page(group, { limit: limit - cids.length }))) >= limit) break
    return cids
  }

  /** Why a pin gets a new holder, by its holders alone. `null` if it gets none now. */
  needOf(pin: Pin | PinGroup, copy?: CopyToPlace): Need | null {
    const { rules, mayRepair, mayFill } = this.#situation
    return mayRepair || mayFill ? rules.needOf(pin, { mayFill, copy }) : null
  }

  onCounted({ pin, intact, lacking }: CopyCount): void {
    if (intact === 1 && lacking.length > 0 && this.#counted.size < countedMax && this.needOf(pin) === 'short') this.#counted.add(pin.cid)
  }

  /** Whether {@link fill} has pins to look at. */
  hasUnread(need: Need): boolean {
    return (need === 'last copy' && this.#counted.size > 0) || this.#groupsFor(need).length > 0
  }

  /** Looks at the next pins for `need`. They may turn out to have another need, or to wait for the second pass. */
  async fill(need: Need, options: Abortable): Promise<void> {
    const counted = need === 'last copy' ? this.#takeCounted() : []
    const pages = counted.length > 0 ? [] : await this.#nextPages(need)
    const pins = await Array.fromAsync(pinsOf(this.#parts.pinset, [...counted, ...inTurns(pages)]))
    const [holders, sizes] = await Promise.all([this.askHolders(pins, options), this.#parts.measure(pins, { ...options, isStated: true })])
    const stated = pins.map((pin, at) => ({ pin, bytes: sizes[at] ?? null }))
    const sized: readonly SizedPin[] = need === 'filling' ? stated : await this.#withEstimates(stated, options)
    const tooLarge = await this.#tooLarge(sized, options)
    this.#noteSizes(pages, tooLarge)
    for (const { pin, bytes = null, missingBytes } of sized) {
      if (tooLarge.has(pin.cid)) continue
      const own = holders.filter(({ peer }) => pin.allocations.includes(peer))
      // A holder that does not answer may have a copy.
      const sources = own.filter(copies => copies.lackingCopy(pin) === undefined).length
      if (sources === 0 && (need === 'last copy' || need === 'short')) continue
      const isDead = own.length > 0 && own.every(copies => copies.lackingCopy(pin)?.status === 'pin_error')
      const urgency = sources === 0 ? 'without source' : sources === 1 ? 'last copy' : 'short'
      this.ready[need === 'filling' ? need : urgency].push({ cid: pin.cid, bytes, missingBytes, hasSource: sources > 0, isDead })
    }
  }

  /** A pin that fits nowhere by the size that it states may still fit on a member that has most of its blocks. */
  async #withEstimates(pins: readonly SizedPin[], options: Abortable): Promise<readonly SizedPin[]> {
    const { candidates } = this.#situation.rules
    const takers = candidates.filter(one => canTake(one) && hasRoomFor(one, { bytes: estimatedShareMin * (one.totalBytes ?? 0) }))
    const estimates = new Map<Cid, ReadonlyMap<PeerId, number>>()
    const estimate = async ({ pin: { cid, allocations }, bytes }: SizedPin): Promise<void> => {
      const others = takers.flatMap(({ id }) => (allocations.includes(id) ? [] : id))
      estimates.set(cid, await this.#parts.estimateMissing({ cid, bytes: bytes ?? 0 }, others, options))
    }
    await inParallel(this.#misfits(pins), estimate)
    return pins.map(sized => ({ ...sized, missingBytes: estimates.get(sized.pin.cid) }))
  }

  /** The sizes of the pins that no member has the room for, or a copy of. A small pin is not worth the search for one. */
  async #tooLarge(pins: readonly SizedPin[], options: Abortable): Promise<ReadonlyMap<Cid, CopySize>> {
    const misfits = this.#misfits(pins)
    const large = misfits.filter(({ bytes }) => (bytes ?? 0) > elastic.smallBytesMax)
    const otherCopies = await this.#parts.relocator.findOtherCopies(large, options)
    return new Map(this.#misfits(misfits, otherCopies).map(({ pin, ...size }) => [pin.cid, size]))
  }

  /** The pins that would move if they were smaller. */
  #misfits(pins: readonly SizedPin[], otherCopies?: ReadonlyMap<Cid, readonly PeerId[]>): readonly SizedPin[] {
    return pins.filter(({ pin, ...size }) => {
      const having = [...pin.allocations, ...(otherCopies?.get(pin.cid) ?? [])]
      return Boolean(size.bytes) && this.needOf(pin, { ...size, having }) === null && this.needOf(pin) !== null
    })
  }

  #noteSizes(pages: readonly GroupPage[], tooLarge: ReadonlyMap<Cid, CopySize>): void {
    for (const { group, cids, ...position } of pages) {
      this.#smallest.notePage(group, { ...position, sizes: cids.map(cid => tooLarge.get(cid)) })
      if (this.#smallest.sizeOf(group)) this.#hasSizedGroups = true
    }
  }

  #verdictsOf(group: PinGroup, copy?: CopyToPlace): readonly Verdict[] {
    const { rules, mayRepair } = this.#situation
    const move = rules.isMisplaced(group) ? 'misplaced' : this.needOf(group, copy)
    if (move !== null) return [move]
    const immovable: Verdict[] = []
    if (rules.isUnplaced(group)) immovable.push('unplaced')
    if (mayRepair && rules.isStuck(group, copy)) immovable.push('stuck')
    const spread = immovable.length === 0 ? rules.spread.verdictOf(group) : null
    return spread === null ? immovable : [spread]
  }

  #groupsFor(need: Need): readonly PinGroup[] {
    const judged = (verdict: Need) => this.groupsOf(verdict)
    const isInSecondPass = (group: PinGroup) => this.#cursors.get(group)?.isSecondPass === true
    if (need === 'filling') return judged(need)
    if (need !== 'without source') return judged(need).filter(group => !isInSecondPass(group))
    return [...judged(need), ...[...judged('last copy'), ...judged('short')].filter(isInSecondPass)]
  }

  #takeCounted(): readonly Cid[] {
    const cids = [...this.#counted.values().take(findMax)]
    for (const cid of cids) this.#counted.delete(cid)
    return cids
  }

  #nextPages(need: Need): Promise<readonly GroupPage[]> {
    const groups = this.#groupsFor(need)
    const first = this.#turn % groups.length
    const chosen = [...groups.slice(first), ...groups.slice(0, first)].slice(0, groupsAtOnce)
    this.#turn += chosen.length
    const limit = Math.floor(findMax / chosen.length)
    return Promise.all(chosen.map(group => this.#nextPage(group, { need, limit })))
  }

  async #nextPage(group: PinGroup, { need, limit }: { readonly need: Need; readonly limit: number }): Promise<GroupPage> {
    const { after, isSecondPass = false } = this.#cursors.get(group) ?? {}
    const cids = await this.#parts.pinset.groups.page(group, { after, limit })
    const isFirstPass = need === 'last copy' || need === 'short'
    const hasEnded = cids.length < limit
    this.#cursors.set(group, { after: hasEnded ? undefined : cids.at(-1), isSecondPass: isSecondPass || (hasEnded && isFirstPass) })
    return { group, cids, isFirst: after === undefined, isLast: hasEnded }
  }

  /** Asks each running holder which of the pins it lacks. */
  askHolders(pins: readonly Pin[], options: Abortable): Promise<readonly PeerCopies[]> {
    const heldBy = (peer: PeerId) => pins.filter(({ allocations }) => allocations.includes(peer))
    const running = this.#situation.rules.candidates.filter(({ id, isAlive, isLost }) => isAlive && !isLost && heldBy(id).length > 0)
    return Promise.all(running.map(({ id }) => this.#parts.view.read(id, { pins: heldBy(id), detail: 'lack' }, options)))
  }
}

/** The first pin of each page, then the second of each, and so on. */
function inTurns(pages: readonly GroupPage[]): readonly Cid[] {
  const length = Math.max(0, ...pages.map(({ cids }) => cids.length))
  return Array.from({ length }, (_, at) => pages.flatMap(({ cids }) => cids[at] ?? [])).flat()
}
