/**
 * Shows how much of this member's used space is neither garbage nor held for the trash. Kubo cannot say that, and no automatic balance
 * takes copies from a member without such a figure. It is a lower bound, from the better of two sources:
 *
 * - what was left after the last garbage collection. That is exact, also with manual pins and MFS, but there may have been none;
 * - the sizes of a sample of the copies. That is always to be had, but it misses rare large pins, and counts shared blocks repeatedly.
 */

import { batches } from '../../../src/runtime/batches.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Worker } from '../../../src/runtime/worker.ts'
import { cidFromBytes } from '../../../src/text/codec.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Sizes } from '../../copies/sizes.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import { holds } from '../../placement/allocator.ts'
import type { Informer } from '../../reports/informer.ts'
import type { EndedCollection } from '../../space/garbage-collector.ts'
import type { Pinset } from '../../state/pinset.ts'
import type { Records } from '../../tracker/records.ts'
import type { KuboTracker } from '../../tracker/tracker.ts'
import { Sample } from './sample.ts'

export interface PinnedSpaceParts {
  readonly self: PeerId
  readonly pinset: Pick<Pinset, 'get'>
  readonly records: Pick<Records, 'all'>
  readonly tracker: Pick<KuboTracker, 'counts'>
  readonly sizes: Pick<Sizes, 'stated'>
  readonly informer: Pick<Informer, 'refresh' | 'reportSection'>
  readonly kubo: Pick<Kubo, 'unpins'>
  /** The pins of which this member is a holder. */
  readonly wantedCopies: () => number
  /** Whether an automatic balance could relieve this member. Otherwise nothing is measured or reported. */
  readonly mayGive: () => boolean
  readonly onChange: () => void
  readonly clock: Pick<Clock, 'monotonicMs'>
}

/** A number of bytes as Kubo counts them, and the state of this member at that time. */
interface Finding {
  readonly bytes: number
  readonly copies: number
  readonly unpins: number
  readonly atMs: number
}

const checkMs = 2_000
/** Sampling reads all records, so the member rests this many times as long. */
const restFactor = 30
/** A sample is repeated once the copies have changed by this share. */
const changeShare = 0.01
/** One unpin can free any amount. So once there was one, a finding counts only for this time, in which the leader gets to know it. */
const freshMs = 30_000
/** The most that a block takes which a collection has kept without a pin. */
const blockBytesMax = 2 ** 20
/** If the sizes add up to more than this many times the repository, the pins share blocks. */
const sharingFactor = 1.1
const sizesAtOnce = 200
/** Records that are read before other work gets a turn. */
const sliceMax = 1_000

export class PinnedSpace {
  readonly worker: Worker = { name: 'pinned space', intervalMs: checkMs, work: signal => this.#sampleIfDue(signal) }
  readonly #parts: PinnedSpaceParts
  #sampled: Finding | undefined
  /** The value of `Kubo.unpins` at the end of the last collection. */
  #collectedUnpins = 0
  /** `repoBytes` includes held content and kept blocks. */
  #collected: (Finding & { readonly repoBytes: number }) | undefined

  constructor(parts: PinnedSpaceParts) {
    this.#parts = parts
  }

  /** In the measure of the reported space, which small files can make larger than their bytes. */
  get reportSection(): number | undefined {
    const { informer, mayGive } = this.#parts
    if (!mayGive()) return undefined
    const bytes = Math.max(this.#leftOf(this.#sampled), this.#leftOf(this.#collected))
    const share = Math.min(1, bytes / Math.max(1, this.#contentBytes))
    return bytes > 0 ? Math.round(share * (informer.reportSection.repoBytes ?? 0)) : undefined
  }

  /**
   * The share of the space that the copies took which were unpinned since the last collection, if they were of average size. That is only a
   * guess, so it may cause a collection, but no move.
   */
  get likelyGarbageShare(): number {
    const { informer, tracker, kubo } = this.#parts
    const { repoBytes = 0, totalBytes = 1 } = informer.reportSection
    const { pinned, held } = tracker.counts()
    const unpins = kubo.unpins - this.#collectedUnpins
    return (repoBytes / totalBytes) * (unpins / Math.max(1, unpins + pinned + (held?.copies ?? 0)))
  }

  onCollected({ keptBlocks, hasLeftGarbage }: EndedCollection): void {
    this.#collectedUnpins = this.#parts.kubo.unpins
    if (hasLeftGarbage) return
    const { tracker, onChange } = this.#parts
    const { pinned, held = { bytes: 0, unsized: 0 } } = tracker.counts()
    const repoBytes = this.#contentBytes
    const bytes = held.unsized > 0 ? 0 : repoBytes - held.bytes - keptBlocks * blockBytesMax
    // Copies that wait for their removal were not collected.
    this.#collected = { ...this.#now, copies: pinned, bytes, repoBytes }
    onChange()
  }

  get #contentBytes(): number {
    const { repoBytes = 0, scarcity } = this.#parts.informer.reportSection
    return scarcity?.contentBytes ?? repoBytes
  }

  get #now(): Omit<Finding, 'bytes'> {
    const { tracker, wantedCopies, kubo, clock } = this.#parts
    return { copies: Math.min(tracker.counts().pinned, wantedCopies()), unpins: kubo.unpins, atMs: clock.monotonicMs() }
  }

  /** What is left of a finding after the copies that have gone since. */
  #leftOf(finding: Finding | undefined): number {
    if (finding === undefined) return 0
    const now = this.#now
    const gone = Math.max(now.unpins - finding.unpins, finding.copies - now.copies)
    if (gone > 0 && now.atMs - finding.atMs > freshMs) return 0
    return finding.bytes * Math.max(0, 1 - gone / Math.max(1, finding.copies))
  }

  async #sampleIfDue(signal: AbortSignal): Promise<number | undefined> {
    const { informer, mayGive, onChange, clock } = this.#parts
    if (!mayGive()) return undefined
    const [began, last] = [this.#now, this.#sampled]
    if (last?.unpins === began.unpins && Math.abs(began.copies - last.copies) <= changeShare * last.copies) return undefined
    const bytes = await this.#sampledBytes({ signal })
    await informer.refresh({ signal })
    // The sample shows the copies at its beginning, but it has to count for a while after its end.
    const atMs = clock.monotonicMs()
    this.#sampled = { ...began, atMs, bytes: this.#withoutSharing(bytes, began.copies) }
    onChange()
    return Math.max(checkMs, restFactor * (atMs - began.atMs))
  }

  /** The last collection has shown what a copy takes on average. Without one, a sum that is too large shows nothing. */
  #withoutSharing(bytes: number, copies: number): number {
    const collected = this.#collected
    if (collected !== undefined && collected.copies > 0) return Math.min(bytes, (collected.repoBytes * copies) / collected.copies)
    return bytes > sharingFactor * this.#contentBytes ? 0 : bytes
  }

  async #sampledBytes({ signal }: Abortable): Promise<number> {
    const { self, pinset, records, sizes } = this.#parts
    const sample = new Sample<Uint8Array>()
    let read = 0
    for await (const [cid, { isPinned, version }] of records.all()) {
      if (++read % sliceMax === 0) await new Promise(resolve => setImmediate(resolve))
      signal?.throwIfAborted()
      if (isPinned && version > 0) sample.add(cid)
    }
    const measured: number[] = []
    for await (const cids of batches(sample.items, sizesAtOnce)) {
      const pins = (await Promise.all(cids.map(cid => pinset.get(cidFromBytes(cid))))).flatMap(pin => (pin && holds(self, pin) ? pin : []))
      for (const size of await sizes.stated(pins, { signal })) if (typeof size === 'number') measured.push(size)
    }
    return lowerBoundOfSum(measured, sample)
  }
}

/** Two standard errors below the estimate, and exact if the sample is the whole list. Items without a size count as empty. */
export function lowerBoundOfSum(sizes: readonly number[], { items, weight }: Pick<Sample<unknown>, 'items' | 'weight'>): number {
  const sum = sizes.reduce((total, size) => total + size, 0)
  const squares = sizes.reduce((total, size) => total + size ** 2, 0)
  const variance = Math.max(0, squares - sum ** 2 / Math.max(1, items.length))
  return Math.max(0, weight * (sum - 2 * Math.sqrt(variance * (1 - 1 / weight))))
}
