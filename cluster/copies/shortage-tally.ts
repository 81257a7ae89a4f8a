/** What one count of copies has found. */
import type { PeerId, Shortage, ShortageKind } from '../../src/types.ts'
import type { Report } from '../reports/report.ts'
import { PinTally } from './cid-pages.ts'
import { type CopyCount, isLostEverywhere, kindOf } from './copy-counts.ts'
import { PendingPinsBuilder } from './pending-pins.ts'

export class ShortageTally {
  readonly byKind: Readonly<Record<ShortageKind, PinTally>>
  /** The pins that are not known to have arrived. */
  readonly pending = new PendingPinsBuilder()
  /** Short pins that were counted by their groups. They are not in `byKind`. */
  shortByGroup = 0
  /** Those among them whose holders are all silent, and the first few. */
  unreachableByGroup: PinTally['summary'] = { count: 0, named: [] }
  readonly #lost = new PinTally()
  /** Those that a silent member may have. */
  readonly #unreachable = new PinTally()
  readonly #neverArrived = new PinTally()
  readonly #notFound = new Map<PeerId, number>()

  /** @param keptMax CIDs of each kind that are listed without a scan */
  constructor(keptMax: number | undefined) {
    const tally = () => new PinTally({ keptMax })
    this.byKind = { short: tally(), unreachable: tally(), arriving: tally() }
  }

  get figures(): Omit<Shortage, 'pins' | 'ageMs'> {
    const { short, unreachable, arriving } = this.byKind
    return {
      short: short.count + this.shortByGroup,
      unreachable: unreachable.count + this.unreachableByGroup.count,
      arriving: arriving.count,
      ...(this.#lost.count > 0 && { lost: this.#lost.count }),
      ...(this.#neverArrived.count > 0 && { neverArrived: this.#neverArrived.count })
    }
  }

  /** `undefined` if no pin is lost, unreachable or has never arrived. */
  get withoutCopy(): Report['withoutCopy'] {
    const { count, named } = this.unreachableByGroup
    const unreachable = count === 0 ? this.#unreachable.summary : { count: count + this.#unreachable.count, named }
    if (this.#lost.count + unreachable.count + this.#neverArrived.count === 0) return undefined
    return {
      lost: this.#lost.summary,
      neverArrived: this.#neverArrived.summary,
      ...(unreachable.count > 0 && { unreachable }),
      failures: Object.fromEntries(this.#notFound)
    }
  }

  /** @param options.isInShortGroup the pin is part of {@link shortByGroup} */
  add(count: CopyCount, { isInShortGroup }: { readonly isInShortGroup: boolean }): void {
    const { pin, arrival, notFoundBy } = count
    const kind = kindOf(count)
    if (kind === null) return
    if (!isInShortGroup) this.byKind.short.add(pin.cid)
    if (kind === 'short') return
    this.byKind[kind].add(pin.cid)
    if (arrival !== 'arrived') this.pending.add(pin.cid, arrival)
    if (kind === 'unreachable' && !isLostEverywhere(count)) this.#unreachable.add(pin.cid)
    if (isLostEverywhere(count)) this.#lost.add(pin.cid)
    else if (arrival === 'never') this.#neverArrived.add(pin.cid)
    else return
    for (const peer of notFoundBy) this.#notFound.set(peer, (this.#notFound.get(peer) ?? 0) + 1)
  }
}
