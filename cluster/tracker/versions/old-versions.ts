/**
 * Keeps the copy of a removed pin while a new version of it lacks its copies, because the blocks that both share may exist nowhere else.
 * The wait ends once this Kubo has the new version, or its holders confirm theirs, or it is removed or abandoned.
 */
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import { covers, type Kubo } from '../../kubo/kubo.ts'
import type { PinChange } from '../../state/draft.ts'
import type { Pinset } from '../../state/pinset.ts'
import type { RecordChange, Records } from '../records.ts'
import type { StalledVersions } from './stalled-versions.ts'
import type { VersionLinks } from './version-links.ts'

export interface OldVersionsParts {
  readonly links: Pick<VersionLinks, 'nearest' | 'predecessors'>
  readonly stalled: Pick<StalledVersions, 'isAbandoned'>
  readonly pinset: Pick<Pinset, 'get'>
  readonly records: Pick<Records, 'get'>
  readonly kubo: Pick<Kubo, 'hasPin'>
  /** See `DesiredPins.isCompleteElsewhere`. */
  readonly isCompleteElsewhere: (pin: Pin, options: Abortable) => Promise<boolean>
  /** Has the unpin of a copy tried again soon. */
  readonly review: (cid: Cid) => void
  readonly onAbandoned: (versions: { readonly old: Cid; readonly successor: Cid }) => void
}

/** The most entries in each cache. A takedown names its roots again until their copies are gone. */
const cacheMax = 10_000
/** The unfinished new versions that one check asks about. The others get their turn when these are complete or abandoned. */
const awaitedMax = 16

export class OldVersions {
  readonly #parts: OldVersionsParts
  /** For each copy that waited at its last check, one of the new versions. No removal depends on this. */
  readonly #waiting = new Map<Cid, Cid>()
  readonly #denied = new Recent<Cid, true>(cacheMax)

  constructor(parts: OldVersionsParts) {
    this.#parts = parts
  }

  get waiting(): ReadonlyMap<Cid, Cid> {
    return this.#waiting
  }

  get reportSection(): { count: number; awaited: Cid } | undefined {
    const [awaited] = this.#waiting.values()
    return awaited && { count: this.#waiting.size, awaited }
  }

  /** Call it with each batch of changes of the pinset. */
  onPins(changes: readonly PinChange[]): void {
    const removed = new Set<Cid>()
    for (const { cid, after } of changes) {
      if (after === undefined) removed.add(cid)
      else {
        this.#denied.delete(cid)
        this.#waiting.delete(cid)
      }
    }
    if (removed.size > 0) for (const [old, successor] of this.#waiting) if (removed.has(successor)) this.#parts.review(old)
  }

  /** Call it with each batch of changes of the records. */
  onRecords(changes: readonly RecordChange[]): void {
    for (const { cid, after } of changes) if (!after?.isPinned) this.#waiting.delete(cid)
  }

  /** The copy of `cid` contains a denied block, so it waits for no new version. */
  markDenied(cid: Cid): void {
    this.#denied.set(cid, true)
    if (this.#waiting.delete(cid)) this.#parts.review(cid)
  }

  /** The agreed new versions of `cid` that this Kubo lacks. A removed version in between that it has waits in the place of `cid`. */
  async successorsOf(cid: Cid, options: Abortable): Promise<readonly Pin[]> {
    const { links, pinset, kubo } = this.#parts
    if (this.#denied.get(cid)) return []
    const lacking = new Map<Cid, Pin>()
    const endsSearch = async (version: Cid): Promise<boolean> => {
      const pin = await pinset.get(version)
      if (await this.#hasIntact(pin ?? { cid: version, mode: 'recursive' }, options)) return true
      if (pin !== undefined) lacking.set(version, pin)
      return pin !== undefined
    }
    await links.nearest(cid, endsSearch, options)
    // An unfinished version has no pin in Kubo, so it protects no block.
    return lacking.size > 0 && (await covers(kubo, { cid, mode: 'direct' }, options)) ? [...lacking.values()] : []
  }

  /** Whether the copy of `cid` has to stay for one of its {@link successorsOf}. */
  async isNeeded(cid: Cid, successors: readonly Pin[], options: Abortable): Promise<boolean> {
    const { isCompleteElsewhere, stalled, onAbandoned } = this.#parts
    const awaited: Cid[] = []
    let abandoned: Cid | undefined
    for (const pin of successors) {
      if (await isCompleteElsewhere(pin, options)) continue
      if (await stalled.isAbandoned(pin, options)) abandoned = pin.cid
      else if (awaited.push(pin.cid) === awaitedMax) break
    }
    options.signal?.throwIfAborted()
    const [successor] = awaited
    if (successor !== undefined && !this.#denied.get(cid)) {
      if (this.#waiting.size < cacheMax || this.#waiting.has(cid)) this.#waiting.set(cid, successor)
      return true
    }
    this.#waiting.delete(cid)
    if (abandoned !== undefined) onAbandoned({ old: cid, successor: abandoned })
    return false
  }

  /** Those of `cids` for which this Kubo has an old version whose pin was removed, by the records. */
  async keptFor(cids: readonly Cid[], options: Abortable): Promise<readonly Cid[]> {
    const { links, pinset, records } = this.#parts
    const isAgreed = async (cid: Cid): Promise<boolean> => (await pinset.get(cid)) !== undefined
    const without = new Set(cids)
    for await (const old of links.predecessors(options)) {
      if (!(await records.get(old))?.isPinned || (await isAgreed(old))) continue
      for (const successor of await links.nearest(old, isAgreed, options)) without.delete(successor)
    }
    return cids.filter(cid => !without.has(cid))
  }

  async #hasIntact({ cid, mode }: Pick<Pin, 'cid' | 'mode'>, options: Abortable): Promise<boolean> {
    const { records, kubo } = this.#parts
    const record = await records.get(cid)
    return record?.isPinned === true && !record.isDamaged && !this.#denied.get(cid) && covers(kubo, { cid, mode }, options)
  }
}
