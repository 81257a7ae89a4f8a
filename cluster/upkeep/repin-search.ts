/**
 * Finds the pins that need other holders. It reads the pinset in passes whenever the members change, one for each need so that the most
 * urgent pins come first, and checks each change of a pin in between. Every pass also counts the pins that no member can take.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { PinTally } from '../copies/cid-pages.ts'
import { PinSearch, type PinSearchParts } from '../pins/pin-search.ts'
import { type HolderRules, type Need, needs } from './holder-rules.ts'

interface RepinSearchParts {
  readonly pinset: PinSearchParts['pinset']
  readonly situation: () => Situation
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** The members, and what the leader may do now. */
export interface Situation {
  readonly rules: HolderRules
  /** Pins may leave lost and drained members. */
  readonly mayRepair: boolean
  /** Pins may get more copies. Not while a member is away, because its pins would end up with more copies than asked for. */
  readonly mayFill: boolean
}

/** A pass finds the misplaced pins, and those with its need or a more urgent one. That for `misplaced` waits for no move. */
type Pass = Need | 'misplaced'

/** All pins are checked again after this time, even if nothing changed. */
const roundMs = 3_600_000
/** The same while some pins have too few holders, so that their number stays up to date. Long passes are repeated less often. */
const unplacedRoundMs = 60_000
const restFactor = 10

export class RepinSearch implements Disposable {
  /** The pins that no member can take, as of the last complete pass. `HolderRules` explains both kinds. */
  tallies = emptyTallies()
  readonly #parts: RepinSearchParts
  readonly #search: PinSearch
  /** The passes that are due. The first one runs. */
  #passes: Pass[] = []
  #talliesSoFar = emptyTallies()
  /** A pin has changed and is unplaced. The next pass counts it. */
  #hasNewUnplaced = false
  #keys = { members: '', states: '' }
  #startMs = 0
  #endMs = 0

  constructor(parts: RepinSearchParts) {
    this.#parts = parts
    this.#search = new PinSearch({ pinset: parts.pinset, matches: (pin, isListed) => this.#matches(pin, isListed) })
  }

  /** `undefined` if none is due. */
  get pass(): Pass | undefined {
    return this.#passes[0]
  }

  /** Begins new passes if the members have changed, or if the last one is old. @returns whether it did */
  restartIfDue(): boolean {
    const { rules, mayRepair, mayFill } = this.#parts.situation()
    const before = this.#keys
    this.#keys = { members: rules.membersKey, states: `${mayRepair} ${mayFill} ${rules.statesKey}` }
    const isAnyUnplaced = this.#hasNewUnplaced || this.tallies.unplaced.count + this.#talliesSoFar.unplaced.count > 0
    if (this.#keys.states !== before.states) {
      const wanted = needs.filter(need => (need === 'filling' ? mayFill : mayRepair))
      if (this.#keys.members !== before.members || isAnyUnplaced) this.#begin(['misplaced', ...wanted])
      // This pass continues, or a member that comes and goes would keep it from ending.
      else if (this.pass === 'misplaced') this.#passes = ['misplaced', ...wanted]
      else this.#begin(wanted)
      return true
    }
    const restMs = isAnyUnplaced ? Math.max(unplacedRoundMs, restFactor * (this.#endMs - this.#startMs)) : roundMs
    // A snapshot, or a flood of changes, starts a pass too.
    const isDue = this.pass === undefined && (this.#search.isUnderWay || this.#parts.clock.monotonicMs() - this.#endMs >= restMs)
    if (isDue) this.again()
    return isDue
  }

  /** Repeats the running pass, or else starts one that finds every need. */
  again(): void {
    this.#begin(this.pass === undefined ? ['filling'] : this.#passes)
  }

  /** The next pins, which may have changed since. @param options.isBusy pins that were found earlier still wait for their moves */
  async next({ isBusy }: { readonly isBusy: boolean }): Promise<readonly Cid[]> {
    if (this.pass === undefined || (isBusy && this.pass !== 'misplaced')) return this.#search.takeChanged()
    if (this.#search.isUnderWay) return (await this.#search.next()) ?? []
    this.tallies = this.#talliesSoFar
    this.#endMs = this.#parts.clock.monotonicMs()
    this.#begin(this.#passes.slice(1))
    return []
  }

  /** Why a pin gets a new holder in the running pass, or in that for `upTo`. `null` if it gets none. */
  needOf(pin: Pin, upTo: Pass = this.pass ?? 'filling'): Need | null {
    const { rules, mayRepair, mayFill } = this.#parts.situation()
    const need = mayRepair || mayFill ? rules.needOf(pin, { mayFill }) : null
    if (need === null || need === 'last copy') return need
    return upTo !== 'misplaced' && needs.indexOf(need) <= needs.indexOf(upTo) ? need : null
  }

  [Symbol.dispose](): void {
    this.#search[Symbol.dispose]()
  }

  #begin(passes: Pass[]): void {
    this.#passes = passes
    if (passes.length === 0) return
    this.#search.again()
    this.#talliesSoFar = emptyTallies()
    this.#hasNewUnplaced = false
    this.#startMs = this.#parts.clock.monotonicMs()
  }

  #matches(pin: Pin, isListed: boolean): boolean {
    const { rules, mayRepair } = this.#parts.situation()
    if (rules.isMisplaced(pin) || this.needOf(pin) !== null) return true
    if (rules.isUnplaced(pin)) {
      if (isListed) this.#talliesSoFar.unplaced.add(pin.cid)
      else this.#hasNewUnplaced = true
    }
    if (isListed && mayRepair && rules.isStuck(pin)) this.#talliesSoFar.stuck.add(pin.cid)
    return false
  }
}

function emptyTallies(): { readonly unplaced: PinTally; readonly stuck: PinTally } {
  return { unplaced: new PinTally(), stuck: new PinTally() }
}
