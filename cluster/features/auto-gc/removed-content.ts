/**
 * Has one collection keep the content of the pins that were removed in the last day. It reads them from the trash, which is agreed, so
 * they are known after a restart and on a member that has missed the removal, and a row that is purged keeps nothing.
 *
 * One pass is enough: what Kubo unpins after the collection has begun is kept by its entry (`grace-rule.ts`).
 */
import { batches } from '../../../src/runtime/batches.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { inParallel } from '../../../src/runtime/pool.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import { pinOfRow, type RowRange, removedAt, type TrashChange, type TrashRow } from '../../state/tables/trash.ts'
import { restorableMs } from '../trash/trash.ts'
import { KeptBlocks, type KeptBlocksParts, newVisited } from './kept-blocks.ts'

export interface RemovedContentParts extends KeptBlocksParts {
  readonly rows: (range: RowRange) => AsyncIterable<TrashRow>
  /** An estimate of the space that a pin takes, whose root Kubo has. */
  readonly sizeOf: (pin: Pin, options: Abortable) => Promise<number>
  /** Whether the row belongs to a mass removal that may have to be undone. Its content is not given up for space. */
  readonly isInMassRemoval: (row: TrashRow) => boolean
  /** Whether the member has reached `moves stop` by now. */
  readonly hasLastRoomOnly: () => boolean
  /** Unix milliseconds. */
  readonly nowMs: () => number
}

const rowsAtOnce = 8
const batchMax = 64
/** A member that has only its last room left walks for this long, and the older pins go. A small block can link to any amount of content. */
const walkMsMax = 600_000

export class RemovedContent {
  readonly #parts: RemovedContentParts
  readonly #releaseBytes: number
  readonly #kept: KeptBlocks
  /** For each author, the latest row that is not kept. */
  readonly #releasedRows = new Map<string, TrashRow>()
  #isWalked = false
  #releasedPins = 0
  #hasKeptOthers = false
  #hasKeptMassRemoval = false

  /** @param options.releaseBytes the oldest pins with this much content are not kept */
  constructor(parts: RemovedContentParts, { releaseBytes }: { readonly releaseBytes: number }) {
    this.#parts = parts
    this.#releaseBytes = releaseBytes
    this.#kept = new KeptBlocks(parts)
  }

  get keptBlocks(): number {
    return this.#kept.count
  }

  get hasKeptMassRemoval(): boolean {
    return this.#hasKeptMassRemoval
  }

  /** Whether it has kept content that a later collection may give up for its space. */
  get hasKeptOthers(): boolean {
    return this.#hasKeptOthers
  }

  /** Whether content that it has given up has since turned out to be the beginning of a mass removal. */
  get hasReleasedMassRemoval(): boolean {
    return this.#releasedRows.values().some(this.#parts.isInMassRemoval)
  }

  /** The pins that were given up for their space before their day was over. */
  get releasedPins(): number {
    return this.#releasedPins
  }

  keeps(root: Cid): boolean {
    return this.#kept.hasWalked(root)
  }

  /** Only the first call does something. */
  async keep(options: Abortable): Promise<void> {
    if (this.#isWalked) return
    const { rows, isInMassRemoval, hasLastRoomOnly, nowMs } = this.#parts
    const startMs = nowMs()
    const released = await this.#lastReleased(startMs, options)
    const visited = newVisited()
    let isOutOfTime = false
    const keepRow = async (row: TrashRow): Promise<void> => {
      const isMass = isInMassRemoval(row)
      const isReleased = !isMass && (isOutOfTime || (released !== undefined && Buffer.compare(row.id, released) <= 0))
      if (isReleased && row.reason === 'removed' && !this.#releasedRows.has(row.by)) this.#releasedRows.set(row.by, row)
      const pin = isReleased ? undefined : await this.#unpinnedHere(row, options)
      if (pin === undefined) return
      this.#hasKeptMassRemoval ||= isMass
      this.#hasKeptOthers ||= !isMass
      await (pin.mode === 'direct' ? this.#kept.add(pin.cid, options) : this.#kept.addBelow(pin.cid, visited, options))
    }
    for await (const batch of batches(rows({ since: startMs - restorableMs }), batchMax)) {
      await inParallel(batch, keepRow, { concurrency: rowsAtOnce, afterError: 'await' })
      isOutOfTime ||= nowMs() - startMs > walkMsMax && hasLastRoomOnly()
    }
    this.#isWalked = true
  }

  flush(options: Abortable): Promise<void> {
    return this.#kept.flush(options)
  }

  /** The id of the latest row that has to go. Content that has become garbage since the last collection, a day ago at most, counts first. */
  async #lastReleased(nowMs: number, options: Abortable): Promise<Uint8Array | undefined> {
    const { rows, isInMassRemoval, sizeOf } = this.#parts
    if (this.#releaseBytes === 0) return undefined
    let leftBytes = this.#releaseBytes
    let last: Uint8Array | undefined
    for await (const row of rows({ since: nowMs - 2 * restorableMs, isOldestFirst: true })) {
      const pin = isInMassRemoval(row) ? undefined : await this.#unpinnedHere(row, options)
      if (pin === undefined) continue
      last = row.id
      if (removedAt(row) >= nowMs - restorableMs) this.#releasedPins++
      leftBytes -= await sizeOf(pin, options)
      if (leftBytes <= 0) break
    }
    return last
  }

  /** The pin of a row, if Kubo has its root, and only this row can keep it. */
  async #unpinnedHere(row: TrashRow, options: Abortable): Promise<Pin | undefined> {
    const { blocks, isPinned } = this.#parts
    options.signal?.throwIfAborted()
    if (row.heldUntil !== null || row.deniedCid !== undefined) return undefined
    const pin = pinOfRow(row)
    return (await isPinned(pin.cid)) || 'fault' in (await blocks.stat(pin.cid, options)) ? undefined : pin
  }
}

/** How many copies of this member the changes have made garbage, other than by the end of their day. */
export function countPurged(
  changes: readonly TrashChange[],
  { isOurs, nowMs }: { readonly isOurs: (pin: Pin) => boolean } & Pick<RemovedContentParts, 'nowMs'>
): number {
  const keeps = (row: TrashRow | undefined): boolean =>
    row !== undefined && (row.heldUntil !== null || (row.deniedCid === undefined && removedAt(row) >= nowMs() - restorableMs))
  return changes.filter(({ before, after }) => {
    // The row of a takedown keeps nothing from the start.
    const row = before ?? after
    return row !== undefined && (before === undefined || keeps(before)) && !keeps(after) && isOurs(pinOfRow(row))
  }).length
}
