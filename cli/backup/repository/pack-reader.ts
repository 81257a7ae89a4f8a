/** Reads whole packs: their entries, from an index file or else from the pack itself, and their damage. */
import { randomBytes } from 'node:crypto'
import { carHeader, readCar } from '../../../src/blocks/car.ts'
import { examine } from '../../../src/blocks/links.ts'
import { sectionHead } from '../../../src/blocks/sections.ts'
import { flawOf } from '../../../src/blocks/verify.ts'
import { isFault } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { type Pack, packFile } from './catalog.ts'
import { type Entry, indexBytes, packLinks, parseIndex, sectionOf } from './index-file.ts'
import { type ByteRange, ignoring, type Target } from './target.ts'

export interface PackIndex {
  readonly entries: readonly Entry[]
  /** Made from the pack, because no index file is intact. */
  readonly isRebuilt: boolean
  /** What the rebuilding has met. */
  readonly damage: readonly ByteRange[]
}

/**
 * @param options.mayWrite store a rebuilt index, if the target allows it
 * @returns `undefined` if the pack has vanished since it was listed
 */
export async function readIndex(
  target: Target,
  pack: Pack,
  { mayWrite, signal }: Abortable & { readonly mayWrite: boolean }
): Promise<PackIndex | undefined> {
  for (const name of pack.indexFiles) {
    const file = await target.get(name, { signal }).catch(ignoring('unreadable'))
    const entries = file && parseIndex(pack, file)
    if (entries) return { entries, isRebuilt: false, damage: [] }
  }
  if (pack.file === undefined) return { entries: [], isRebuilt: false, damage: [] }
  const bytes = await readPack(target, pack, { signal })
  if (bytes === undefined) return undefined
  const entries = await intactEntriesOf(bytes.subarray(0, pack.bytes))
  const damage = damagedRangesOf(pack, bytes, entries)
  // An index without the damaged blocks would hide the damage from the next reader.
  if (mayWrite && damage.length === 0 && !pack.isRetired) {
    const name = `index/${pack.name}${pack.indexFiles.length > 0 ? `.${randomBytes(4).toString('hex')}` : ''}.idx`
    await target.put(name, indexBytes(pack.name, entries), { signal }).catch(ignoring('denied', 'full'))
  }
  return { entries, isRebuilt: true, damage }
}

const pieceBytes = 256 << 10

/** What the disk cannot read comes as zeros. */
export async function readPack(target: Target, { name, bytes }: Pack, { signal }: Abortable): Promise<Buffer | undefined> {
  try {
    return await target.get(packFile(name), { signal })
  } catch (error) {
    ignoring('unreadable')(error)
  }
  const pack = Buffer.alloc(bytes)
  for (let at = 0; at < bytes; at += pieceBytes)
    (await target.get(packFile(name), { range: [at, at + pieceBytes], signal }).catch(ignoring('unreadable')))?.copy(pack, at)
  return pack
}

/** All of a pack but its header and its intact sections. `ipfs dag import` stops at any of it. */
export function damagedRangesOf({ bytes: expected }: Pick<Pack, 'bytes'>, pack: Buffer, entries: readonly Entry[]): readonly ByteRange[] {
  const header = carHeader()
  const damage: ByteRange[] = []
  let at = pack.subarray(0, header.length).equals(header) ? header.length : 0
  for (const entry of entries) {
    const [from, to] = sectionOf(entry)
    const block = { cid: entry.cid, bytes: pack.subarray(entry.offset, to) }
    if (to > pack.length || !pack.subarray(from, entry.offset).equals(sectionHead(block)) || flawOf(block)) continue
    if (from > at) damage.push([at, from])
    at = to
  }
  const end = Math.max(expected, pack.length)
  return at < end ? [...damage, [at, end]] : damage
}

export function overlapsAny(ranges: readonly ByteRange[], [from, to]: ByteRange): boolean {
  return ranges.some(range => range[0] < to && from < range[1])
}

/** Up to the first section whose length or CID is malformed. */
async function intactEntriesOf(pack: Buffer): Promise<readonly Entry[]> {
  const entries: Entry[] = []
  // With our own header, so that damage there costs no block.
  const header = carHeader()
  try {
    for await (const block of readCar([header, pack.subarray(header.length)])) {
      const found = examine(block)
      if ('links' in found) entries.push({ cid: block.cid, offset: block.offset, size: block.bytes.length, links: packLinks(found.links) })
    }
  } catch (error) {
    if (!isFault(error, 'invalid')) throw error
  }
  return entries
}
