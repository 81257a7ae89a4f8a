/**
 * Finds the pins that need other holders, the most urgent first. It judges groups and not pins, so the first move follows at once,
 * whatever the size of the list. It remembers no progress that a change of the members could undo: a pin that has moved has left its group.
 *
 * A group knows its holders, but not which of them have a copy. So the holders are asked about each batch of pins, and a pin is queued by
 * the copies that it really has. The first pass through a group leaves out those without any, such as dead pins and unfinished imports.
 * They move in a second pass, after all others.
 */

import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin } from '../../src/types.ts'
import { pinsOf } from '../copies/cid-pages.ts'
import type { CopyCount } from '../copies/copy-counts.ts'
import { findMax } from '../copies/endpoints.ts'
import type { CopiesView, PeerCopies } from '../copies/view.ts'
import type { SpreadVerdict } from '../placement/spread-rules.ts'
import type { PinGroup } from '../state/indexes/pin-groups.ts'
import type { Pinset } from '../state/pinset.ts'
import { HolderRules, type Need, needs } from './holder-rules.ts'
import type { MovesParts, MoveWeight } from './moves.ts'

export interface RepairQueueParts extends Pick<MovesParts, 'measure'> {
  readonly pinset: Pick<Pinset, 'get' | 'groups'>
  readonly view: Pick<CopiesView, 'read'>
}

/** The members, and what the leader may do now. */
export interface Situation {
  readonly rules: HolderRules
  /** Pins may leave lost and drained members. */
  readonly mayRepair: boolean
  /** Pins may get more copies. Not while a member is away, because its pins would end up with more copies than asked for. */
  readonly mayFill: boolean
}

export interface Repair extends MoveWeight {
  readonly cid: Cid
}

/** `HolderRules` and `SpreadRules` explain them. */
type Verdict = Need | SpreadVerdict | 'misplaced' | 'unplaced' | 'stuck'

interface Cursor {
  readonly after: Cid | undefined
  /** The first pass has ended, so the pins that are left had no copy. */
  readonly isSecondPass: boolean
}

export const notLeading: Situation = { rules: new HolderRules([]), mayRepair: false, mayFill: false }

/** A batch takes its pins from this many groups in turns, so that several members send them. */
const groupsAtOnce = 8
/** A later count finds the last copies beyond this number. */
const countedMax = 10_000

export class RepairQueue {
  /** The next moves for each need. The caller removes those that it has made. */
  readonly ready: Readonly<Record<Need, Repair[]>> = { 'last copy': [], short: [], 'without source': [], filling: [] }
  readonly #parts: RepairQueueParts
  readonly #cursors = new WeakMap<PinGroup, Cursor>()
  /** Pins with one copy left, although more of their holders run. */
  readonly #counted = new Set<Cid>()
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
    if (isSameSituation && revision === this.#judged.revision) return
    const verdicts = isSameSituation ? this.#judged.verdicts : new WeakMap<PinGroup, readonly Verdict[]>()
    this.#judged = { situationKey, revision, verdicts }
    this.#groups = new Map()
    for (const group of all) {
      const found = verdicts.get(group) ?? this.#verdictsOf(group)
      verdicts.set(group, found)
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
  needOf(pin: Pin | PinGroup): Need | null {
    const { rules, mayRepair, mayFill } = this.#situation
    return mayRepair || mayFill ? rules.needOf(pin, { mayFill }) : null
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
    const pins = await Array.fromAsync(pinsOf(this.#parts.pinset, await this.#nextCids(need)))
    const [holders, sizes] = await Promise.all([this.askHolders(pins, options), this.#parts.measure(pins, { ...options, isStated: true })])
    for (const [at, pin] of pins.entries()) {
      const own = holders.filter(({ peer }) => pin.allocations.includes(peer))
      // A holder that does not answer may have a copy.
      const sources = own.filter(copies => copies.lackingCopy(pin) === undefined).length
      if (sources === 0 && (need === 'last copy' || need === 'short')) continue
      const isDead = own.length > 0 && own.every(copies => copies.lackingCopy(pin)?.status === 'pin_error')
      const urgency = sources === 0 ? 'without source' : sources === 1 ? 'last copy' : 'short'
      this.ready[need === 'filling' ? need : urgency].push({ cid: pin.cid, bytes: sizes[at] ?? null, hasSource: sources > 0, isDead })
    }
  }

  #verdictsOf(group: PinGroup): readonly Verdict[] {
    const { rules, mayRepair } = this.#situation
    const move = rules.isMisplaced(group) ? 'misplaced' : this.needOf(group)
    if (move !== null) return [move]
    const immovable: Verdict[] = []
    if (rules.isUnplaced(group)) immovable.push('unplaced')
    if (mayRepair && rules.isStuck(group)) immovable.push('stuck')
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

  async #nextCids(need: Need): Promise<readonly Cid[]> {
    const counted = need === 'last copy' ? [...this.#counted.values().take(findMax)] : []
    for (const cid of counted) this.#counted.delete(cid)
    if (counted.length > 0) return counted
    const groups = this.#groupsFor(need)
    const first = this.#turn % groups.length
    const chosen = [...groups.slice(first), ...groups.slice(0, first)].slice(0, groupsAtOnce)
    this.#turn += chosen.length
    const limit = Math.floor(findMax / chosen.length)
    const pages = await Promise.all(chosen.map(group => this.#nextPage(group, { need, limit })))
    return Array.from({ length: limit }, (_, at) => pages.flatMap(page => page[at] ?? [])).flat()
  }

  async #nextPage(group: PinGroup, { need, limit }: { readonly need: Need; readonly limit: number }): Promise<readonly Cid[]> {
    const { after, isSecondPass = false } = this.#cursors.get(group) ?? {}
    const cids = await this.#parts.pinset.groups.page(group, { after, limit })
    const isFirstPass = need === 'last copy' || need === 'short'
    const hasEnded = cids.length < limit
    this.#cursors.set(group, { after: hasEnded ? undefined : cids.at(-1), isSecondPass: isSecondPass || (hasEnded && isFirstPass) })
    return cids
  }

  /** Asks each running holder which of the pins it lacks. */
  askHolders(pins: readonly Pin[], options: Abortable): Promise<readonly PeerCopies[]> {
    const heldBy = (peer: PeerId) => pins.filter(({ allocations }) => allocations.includes(peer))
    const running = this.#situation.rules.candidates.filter(({ id, isAlive, isLost }) => isAlive && !isLost && heldBy(id).length > 0)
    return Promise.all(running.map(({ id }) => this.#parts.view.read(id, { pins: heldBy(id), detail: 'lack' }, options)))
  }
}
