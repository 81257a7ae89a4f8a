/** Applies `grace-rule.ts` to one automatic collection: finds the claims, and has Kubo keep the blocks that are no garbage yet. */
import { refused } from '../../../src/errors.ts'
import { type Abortable, AbortScope } from '../../../src/runtime/lifetime.ts'
import type { Cid, PeerId, Pin, PinStatus } from '../../../src/types.ts'
import type { Copy } from '../../copies/copy.ts'
import type { Retention } from '../../space/garbage-collector.ts'
import { causes, type GraceEntry, type GracePeriods } from '../../space/grace-periods.ts'
import type { PartialCopies } from '../../tracker/partial-copies.ts'
import type { ArrivingPins, ArrivingPinsParts } from './arriving-pins.ts'
import { type Claim, claimOnUnknown, doubtMsOf, type Fullness, hourMs, isKept } from './grace-rule.ts'
import { KeptBlocks, newVisited, type Visited } from './kept-blocks.ts'
import { NeededBlocks, type NeededBlocksParts } from './needed-blocks.ts'
import type { PauseWatch } from './pause-watch.ts'
import type { RemovedContent } from './removed-content.ts'

export interface GraceRetentionParts extends NeededBlocksParts, ArrivingPinsParts {
  readonly self: PeerId
  readonly grace: Pick<GracePeriods, 'entries' | 'unknownAt' | 'forget'>
  readonly arriving: Pick<ArrivingPins, 'onSearch' | 'agreedAt' | 'inheritedSince' | 'idleMs' | 'forgetComplete'>
  readonly partial: Pick<PartialCopies, 'spared'>
  readonly pauses: Pick<PauseWatch, 'isLifted'>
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
  readonly #fullness: Fullness
  readonly #kept: KeptBlocks
  readonly #needed: NeededBlocks
  /** For each owner, its earliest pin that is being copied. */
  readonly #earliest = new Map<string | undefined, NamedClaim>()
  /** This Kubo fetches them, so all their blocks are known only once the fetches have stopped. */
  readonly #ownPins = new Set<Cid>()
  readonly #walked = new Set<GraceEntry>()
  /** Versions of MFS share nearly all their blocks, so no pass walks those again. */
  #visitedInMfs = newVisited()
  readonly #removed: RemovedContent
  #searchedAt = 0
  #garbage: readonly GraceEntry[] = []

  constructor(parts: GraceRetentionParts, { fullness, removed }: { readonly fullness: Fullness; readonly removed: RemovedContent }) {
    this.#parts = parts
    this.#removed = removed
    this.#fullness = fullness
    this.#kept = new KeptBlocks(parts)
    this.#needed = new NeededBlocks(parts)
  }

  get keptBlocks(): number {
    return this.#kept.count + this.#needed.keptBlocks + this.#removed.keptBlocks
  }

  /** Whether some of the kept blocks may be garbage soon. A member with room does not collect again and again for those that last. */
  get hasKeptForNow(): boolean {
    const { isNearlyFull } = this.#fullness
    return this.#kept.count > 0 || (isNearlyFull && (this.#needed.keptBlocks > 0 || this.#removed.hasKeptMassRemoval))
  }

  /** Whether the blocks of a removed pin are known to be kept. */
  keeps(root: Cid): boolean {
    return this.#removed.keeps(root) || this.#kept.hasWalked(root)
  }

  onSearch(): void {
    this.#searchedAt = this.#parts.nowMs()
    this.#parts.arriving.onSearch()
  }

  async onIncomplete(pin: Pin, status: PinStatus, { doubt, signal }: { readonly doubt?: Error } & Abortable): Promise<void> {
    const { self, arriving, hasArrived, isOurs, ownerOf } = this.#parts
    const idleMs = arriving.idleMs(pin, status)
    const isInDoubt = idleMs < doubtMsOf(this.#fullness)
    if (isInDoubt && doubt !== undefined) throw doubt
    if (pin.mode === 'direct') return await this.#needed.addBlock(pin.cid, { signal })
    const hasStalled = idleMs >= doubtMsOf({ ...this.#fullness, isOutOfRoom: false })
    if (hasStalled && !hasArrived(pin) && isGivenUp(status, self)) return
    const [since, owner] = [arriving.agreedAt(pin), ownerOf(pin)]
    if (isInDoubt && !hasArrived(pin) && since < (this.#earliest.get(owner)?.since ?? Number.POSITIVE_INFINITY))
      this.#earliest.set(owner, { since, owner, reason: `${pin.cid} is still being copied` })
    if (!hasStalled && isOurs(pin) && this.#ownPins.size < ownPinsMax) this.#ownPins.add(pin.cid)
    await this.#needed.add(pin.cid, { signal })
  }

  onWhole({ cid, mode }: Pin, options: Abortable): Promise<void> {
    return mode === 'direct' ? this.#needed.addBlock(cid, options) : this.#needed.add(cid, options)
  }

  async prepare(options: Abortable): Promise<void> {
    await this.#keepByGrace(options)
    await this.#needed.addBelowGaps(options)
  }

  /** It asks no other member, because calls wait meanwhile. */
  async finish(options: Abortable): Promise<void> {
    await this.#keepByGrace(options)
    for await (const { cid } of this.#parts.partial.spared()) this.#ownPins.add(cid)
    await this.#needed.addAgain(this.#ownPins, options)
    for (const blocks of [this.#kept, this.#needed, this.#removed]) await blocks.flush(options)
  }

  /** Call it once Kubo has collected. */
  forgetGarbage(): void {
    this.#parts.grace.forget(this.#garbage)
    this.#parts.arriving.forgetComplete(this.#searchedAt)
  }

  async #keepByGrace(options: Abortable): Promise<void> {
    const { isNearlyFull } = this.#fullness
    const situation = { searchedAt: this.#searchedAt, claims: this.#claims(), isNearlyFull }
    this.#requireKnown(situation.claims)
    await this.#removed.keep(options)
    const { kept = [], garbage = [] } = Object.groupBy(this.#parts.grace.entries, entry => (isKept(entry, situation) ? 'kept' : 'garbage'))
    this.#garbage = garbage
    const unwalked = kept.filter(entry => !this.#walked.has(entry))
    const isLimited = ({ cause }: GraceEntry): boolean => isNearlyFull && cause === 'provisional'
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

  #claims(): readonly NamedClaim[] {
    const { arriving } = this.#parts
    return Array.from(this.#earliest.values(), claim => {
      // A customer can make a pin last for ever.
      const limit = claim.owner !== undefined && this.#fullness.isNearlyFull ? this.#searchedAt - hourMs : Number.NEGATIVE_INFINITY
      return { ...claim, since: Math.max(limit, arriving.inheritedSince(claim)) }
    })
  }

  /** `pauses.ts` has the member wait for the grace period of unknown blocks. This is for the claims on them. */
  #requireKnown(claims: readonly NamedClaim[]): void {
    const { grace, pauses } = this.#parts
    const search = { since: this.#searchedAt, reason: 'more was stored or removed during the collection than the peer can list' }
    for (const cause of causes) {
      const since = grace.unknownAt(cause)
      if (since === undefined || pauses.isLifted(since)) continue
      const claim = claimOnUnknown({ cause, since }, { claims: [...claims, search], isNearlyFull: this.#fullness.isNearlyFull })
      if (claim) throw refused(`nothing was collected: blocks that the peer cannot list may still be needed, because ${claim.reason}`)
    }
  }

  async #addEntries(entries: readonly GraceEntry[], visited: Visited, options: Abortable): Promise<void> {
    for (const { root, blocks = [], wasInMfs } of entries) {
      for (const cid of blocks === 'unknown' ? [] : blocks) await this.#kept.add(cid, options)
      await this.#kept.addBelow(root, wasInMfs ? this.#visitedInMfs : visited, options)
    }
  }
}

/** The part of a pin that was cancelled, or does not fit, would take its space for good. A holder goes by its own copy. */
function isGivenUp({ peers }: PinStatus, self: PeerId): boolean {
  const holders = [...peers].filter(([, { status }]) => status !== 'remote')
  const own = holders.filter(([peer]) => peer === self)
  const judged = own.length > 0 ? own : holders
  const codes = judged.map(([, copy]) => (copy as Copy).errorCode) // `PinStatuses` passes on all fields of a copy
  return codes.length > 0 && codes.every(code => code === 'cancelled' || code === 'disk_full')
}
