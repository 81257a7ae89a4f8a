/** Applies `grace-rule.ts` to one automatic collection: finds the claims, and has Kubo keep the blocks that are no garbage yet. */
import { refused } from '../../../src/errors.ts'
import { type Abortable, AbortScope } from '../../../src/runtime/lifetime.ts'
import type { Cid, Pin, PinStatus } from '../../../src/types.ts'
import type { Retention } from '../../space/garbage-collector.ts'
import { causes, type GraceEntry, type GracePeriods } from '../../space/grace-periods.ts'
import type { PartialCopies } from '../../tracker/partial-copies.ts'
import type { ArrivingPins, ArrivingPinsParts } from './arriving-pins.ts'
import { type Claim, claimOnUnknown, hourMs, isKept } from './grace-rule.ts'
import { KeptBlocks, type KeptBlocksParts, newVisited, type Visited } from './kept-blocks.ts'
import type { PauseWatch } from './pause-watch.ts'
import type { RemovedContent } from './removed-content.ts'

export interface GraceRetentionParts extends KeptBlocksParts, ArrivingPinsParts {
  readonly grace: Pick<GracePeriods, 'entries' | 'unknownAt' | 'forget'>
  readonly arriving: Pick<ArrivingPins, 'onSearch' | 'agreedAt' | 'inheritedSince' | 'hasStalled'>
  readonly partial: Pick<PartialCopies, 'spared'>
  readonly pauses: Pick<PauseWatch, 'isLifted' | 'claims'>
  /** Whether this peer should hold the pin. */
  readonly isOurs: (pin: Pin) => boolean
}

interface NamedClaim extends Claim {
  /** Follows "because". */
  readonly reason: string
}

const ownPinsMax = 10_000
/** On a nearly full member, each pass has this time for provisional entries. A small block can link to any amount of content. */
const provisionalMs = 60_000

export class GraceRetention implements Retention {
  readonly #parts: GraceRetentionParts
  readonly #isNearlyFull: boolean
  readonly #kept: KeptBlocks
  /** For each owner, its earliest pin that is being copied. */
  readonly #earliest = new Map<string | undefined, NamedClaim>()
  /** This Kubo fetches them, so their blocks are known only once the fetches have stopped. */
  readonly #ownPins = new Set<Cid>()
  readonly #walked = new Set<GraceEntry>()
  /** Versions of MFS share nearly all their blocks, so no pass walks those again. */
  #visitedInMfs = newVisited()
  readonly #removed: RemovedContent
  #searchedAt = 0
  #garbage: readonly GraceEntry[] = []

  constructor(parts: GraceRetentionParts, { isNearlyFull, removed }: { readonly isNearlyFull: boolean; readonly removed: RemovedContent }) {
    this.#parts = parts
    this.#removed = removed
    this.#isNearlyFull = isNearlyFull
    this.#kept = new KeptBlocks(parts)
  }

  get keptBlocks(): number {
    return this.#kept.count + this.#removed.keptBlocks
  }

  onSearch(): void {
    this.#searchedAt = this.#parts.nowMs()
    this.#parts.arriving.onSearch()
  }

  async onIncomplete(pin: Pin, status: PinStatus, options: Abortable): Promise<void> {
    const { arriving, hasArrived, isOurs, ownerOf } = this.#parts
    if (arriving.hasStalled(pin, status, { isNearlyFull: this.#isNearlyFull })) return
    const [since, owner] = [arriving.agreedAt(pin), ownerOf(pin)]
    if (!hasArrived(pin) && since < (this.#earliest.get(owner)?.since ?? Number.POSITIVE_INFINITY))
      this.#earliest.set(owner, { since, owner, reason: `${pin.cid} is still being copied` })
    if (pin.mode === 'direct') return
    if (isOurs(pin) && this.#ownPins.size < ownPinsMax) this.#ownPins.add(pin.cid)
    else await this.#addPart(pin.cid, options)
  }

  async prepare(options: Abortable): Promise<void> {
    const situation = { searchedAt: this.#searchedAt, claims: this.#claims(), isNearlyFull: this.#isNearlyFull }
    this.#requireKnown(situation.claims)
    await this.#removed.keep(options)
    const { kept = [], garbage = [] } = Object.groupBy(this.#parts.grace.entries, entry => (isKept(entry, situation) ? 'kept' : 'garbage'))
    this.#garbage = garbage
    const unwalked = kept.filter(entry => !this.#walked.has(entry))
    const isLimited = ({ cause }: GraceEntry): boolean => this.#isNearlyFull && cause === 'provisional'
    const { limited = [], others = [] } = Object.groupBy(unwalked, entry => (isLimited(entry) ? 'limited' : 'others'))
    // An upload since the last pass may have filled a gap in a DAG that was walked then.
    const visited = newVisited()
    await this.#addEntries(others, visited, options)
    using limit = new AbortScope([options.signal], { ms: provisionalMs })
    await this.#addEntries(limited, visited, limit).catch(error => {
      options.signal?.throwIfAborted()
      if (!limit.signal.aborted) throw error
      // It has nodes whose links were not entered.
      this.#visitedInMfs = newVisited()
    })
    for (const entry of unwalked) this.#walked.add(entry)
  }

  async finish(options: Abortable): Promise<void> {
    await this.prepare(options)
    for await (const { cid } of this.#parts.partial.spared()) this.#ownPins.add(cid)
    for (const cid of this.#ownPins) await this.#addPart(cid, options)
    await this.#kept.flush(options)
    await this.#removed.flush(options)
  }

  /** Call it once Kubo has collected. */
  forgetGarbage(): void {
    this.#parts.grace.forget(this.#garbage)
  }

  #claims(): readonly NamedClaim[] {
    const { arriving, pauses } = this.#parts
    const ofPins = Array.from(this.#earliest.values(), claim => {
      // A customer can make a pin last for ever.
      const limit = claim.owner !== undefined && this.#isNearlyFull ? this.#searchedAt - hourMs : Number.NEGATIVE_INFINITY
      return { ...claim, since: Math.max(limit, arriving.inheritedSince(claim)) }
    })
    return [...ofPins, ...pauses.claims.map(claim => ({ ...claim, reason: 'a mass removal may have to be undone' }))]
  }

  /** `pauses.ts` has the member wait for the grace period of unknown blocks. This is for the claims on them. */
  #requireKnown(claims: readonly NamedClaim[]): void {
    const { grace, pauses } = this.#parts
    const search = { since: this.#searchedAt, reason: 'more was stored or removed during the collection than the peer can list' }
    for (const cause of causes) {
      const since = grace.unknownAt(cause)
      if (since === undefined || pauses.isLifted(since)) continue
      const claim = claimOnUnknown({ cause, since }, { claims: [...claims, search], isNearlyFull: this.#isNearlyFull })
      if (claim) throw refused(`nothing was collected: blocks that the peer cannot list may still be needed, because ${claim.reason}`)
    }
  }

  async #addEntries(entries: readonly GraceEntry[], visited: Visited, options: Abortable): Promise<void> {
    for (const { root, blocks = [], wasInMfs } of entries) {
      for (const cid of blocks === 'unknown' ? [] : blocks) await this.#kept.add(cid, options)
      await this.#kept.addBelow(root, wasInMfs ? this.#visitedInMfs : visited, options)
    }
  }

  /** A Kubo has nothing of most pins that wait. */
  async #addPart(root: Cid, options: Abortable): Promise<void> {
    if (!('fault' in (await this.#parts.blocks.stat(root, options)))) await this.#kept.addBelow(root, newVisited(), options)
  }
}
