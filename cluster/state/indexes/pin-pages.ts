/**
 * A cache of all pins as packed pages, for `pin/ls`. Reading a row from the engine costs ten times as much as writing its line, so the
 * pages of a list are cached if they fit, and updated with every change. Pages are copy-on-write: a running list keeps those that it began
 * with.
 */

import { outlineOf, PageWriter, PinCursor, type PinPage, pageBytes } from '../../../src/api/pin-page.ts'
import { partitionPoint } from '../../../src/runtime/partition-point.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { PinChange } from '../draft.ts'
import { outlineOfRecord } from '../outline.ts'
import { pins } from '../pin-rows.ts'
import { decodePin } from '../record.ts'
import { type KeySpaces, spaceNameBytes } from '../store/key-spaces.ts'
import { prefixRange } from '../store/keys.ts'

export interface PinPagesSettings {
  /** Size limit of the cache. If the pinset is larger, each list reads the store. */
  readonly cacheBytesMax: number
  /** After this many changes without a list, the pages are dropped. */
  readonly unreadChangesMax: number
  /** If more changes than this happen while the cache is being filled, the attempt is abandoned. */
  readonly changesDuringFillMax: number
  /** Concurrent lists from the cache. Each retains old pages while its client is stalled, so further lists read from the store. */
  readonly readersMax: number
}

type Change = Pick<PinChange, 'cid' | 'after'>

/** An attempt to fill the cache: the pages that a running list has read so far. */
interface Fill {
  readonly pages: PinPage[]
  bytes: number
  /** Changes since the snapshot that the list reads. */
  readonly changes: Change[]
  /** Number of its pages when another list last began. */
  pagesAtLastCheck: number
}

/** Position of the CID in the key of a pin in the store. */
const cidStart = spaceNameBytes + pins.length
/** The bytes are enough for about 200,000 pins without a name. */
const defaults: PinPagesSettings = { cacheBytesMax: 8 << 20, unreadChangesMax: 20_000, changesDuringFillMax: 10_000, readersMax: 8 }

export class PinPages {
  readonly #state: Pick<KeySpaces, 'prefixedPages'>
  readonly #settings: PinPagesSettings
  #cache: readonly PinPage[] | null = null
  #cacheBytes = 0
  #unreadChanges = 0
  #readers = 0
  /** The list that is filling the cache. */
  #fill: Fill | null = null

  constructor({ state }: { state: Pick<KeySpaces, 'prefixedPages'> }, settings: Partial<PinPagesSettings> = {}) {
    this.#state = state
    this.#settings = { ...defaults, ...settings }
  }

  /** All pins as of one moment, in the order of CID bytes. */
  async *read(): AsyncGenerator<PinPage, void, undefined> {
    this.#unreadChanges = 0
    if (this.#cache === null) yield* this.#readAndFill()
    else if (this.#readers < this.#settings.readersMax) yield* this.#readCached(this.#cache)
    else yield* this.#stored()
  }

  /** Call it with every batch of changes, in order, once reads of the store see them. */
  apply(changes: readonly Change[]): void {
    const { changesDuringFillMax, unreadChangesMax } = this.#settings
    if (this.#fill !== null) {
      if (this.#fill.changes.length + changes.length > changesDuringFillMax) this.#abandonFill()
      else this.#fill.changes.push(...changes)
    }
    if (this.#cache === null) return
    this.#unreadChanges += changes.length
    if (this.#unreadChanges > unreadChangesMax) this.#cache = null
    else this.#cache = this.#changed(this.#cache, changes)
  }

  /** Drops the cache, because a snapshot has replaced the state. */
  forget(): void {
    this.#cache = null
    this.#abandonFill()
  }

  async *#readCached(pages: readonly PinPage[]): AsyncGenerator<PinPage, void, undefined> {
    this.#readers++
    try {
      yield* pages
    } finally {
      this.#readers--
    }
  }

  async *#readAndFill(): AsyncGenerator<PinPage, void, undefined> {
    // Before the first read, so that no change is missed.
    const fill = this.#begin()
    try {
      for await (const page of this.#stored()) {
        if (this.#fill === fill) this.#append(fill, page)
        yield page
      }
      if (this.#fill === fill) this.#finish(fill)
    } finally {
      if (this.#fill === fill) this.#fill = null
    }
  }

  async *#stored(): AsyncGenerator<PinPage, void, undefined> {
    const writer = new PageWriter()
    for await (const rows of this.#state.prefixedPages(prefixRange(pins))) {
      for (const [row, value] of rows) {
        writer.add(row, cidStart, outlineOfRecord(value) ?? outlineOf(decodePin(cidFromBytes(row.subarray(cidStart)), value)))
        if (writer.isFull) yield writer.take()
      }
    }
    if (!writer.isEmpty) yield writer.take()
  }

  /** A fill that made no progress between the starts of two other lists is abandoned: its client has stalled. */
  #begin(): Fill {
    const fill: Fill = { pages: [], bytes: 0, changes: [], pagesAtLastCheck: -1 }
    const before = this.#fill
    const hasStalled = before !== null && before.pagesAtLastCheck === before.pages.length
    if (hasStalled) this.#abandonFill()
    else if (before !== null) before.pagesAtLastCheck = before.pages.length
    this.#fill ??= fill
    return fill
  }

  #append(fill: Fill, page: PinPage): void {
    fill.pages.push(page)
    fill.bytes += page.length
    if (fill.bytes > this.#settings.cacheBytesMax) this.#abandonFill()
  }

  /** Stops filling the cache. The list itself continues. */
  #abandonFill(): void {
    for (const held of [this.#fill?.pages, this.#fill?.changes]) held?.splice(0)
    this.#fill = null
  }

  #finish({ pages, bytes, changes }: Fill): void {
    this.#cacheBytes = bytes
    this.#cache = this.#changed(pages, changes)
  }

  /** The pages with `changes`; `null` if they have become too large. */
  #changed(before: readonly PinPage[], changes: readonly Change[]): readonly PinPage[] | null {
    const pages = [...before]
    const writer = new PageWriter()
    for (const { cid, after } of changes) {
      const bytes = cidBytes(cid)
      const at = pageIndexOf(pages, bytes)
      const page = pages[at]
      const replacement = changedPage(writer, page, { cid: bytes, after })
      pages.splice(at, 1, ...replacement)
      for (const { length } of replacement) this.#cacheBytes += length
      this.#cacheBytes -= page?.length ?? 0
    }
    return this.#cacheBytes > this.#settings.cacheBytesMax ? null : pages
  }
}

/** Returns the index of the page that `cid` belongs to. */
function pageIndexOf(pages: readonly PinPage[], cid: Uint8Array): number {
  return partitionPoint(pages.length - 1, at => compareFirst(pages[at + 1], cid) <= 0)
}

function compareFirst(page: PinPage | undefined, cid: Uint8Array): number {
  if (page === undefined) return 1
  const cursor = new PinCursor(page)
  cursor.next()
  return cursor.compare(cid)
}

/** The page with the pin as it is now: two pages if it has become too long, none if it is empty. */
function changedPage(
  writer: PageWriter,
  page: PinPage | undefined,
  { cid, after }: { readonly cid: Uint8Array; readonly after: Change['after'] }
): readonly PinPage[] {
  const { start, end } = page === undefined ? nowhere : spanOf(page, cid)
  if (page !== undefined) writer.copy(page, 0, start)
  if (after !== undefined) writer.add(cid, 0, outlineOf(after))
  if (page !== undefined) writer.copy(page, end, page.length)
  if (writer.isEmpty) return []
  const changed = writer.take()
  return changed.length > 2 * pageBytes ? halvesOf(changed) : [changed]
}

const nowhere = { start: 0, end: 0 }

/** The byte range of the pin in the page, or an empty range where it would be inserted. */
function spanOf(page: PinPage, cid: Uint8Array): { readonly start: number; readonly end: number } {
  for (const cursor = new PinCursor(page); cursor.next();) {
    const order = cursor.compare(cid)
    if (order >= 0) return { start: cursor.start, end: order === 0 ? cursor.nameEnd : cursor.start }
  }
  return { start: page.length, end: page.length }
}

function halvesOf(page: PinPage): readonly PinPage[] {
  const cursor = new PinCursor(page)
  while (cursor.next() && cursor.nameEnd < page.length / 2);
  const middle = cursor.nameEnd
  // A pin with a very long name is not divided.
  if (middle === page.length) return [page]
  return [page.slice(0, middle) as PinPage, page.slice(middle) as PinPage] // between two pins
}
