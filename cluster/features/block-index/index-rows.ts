/**
 * The rows of the block index, in a store of its own. A copy has an *id*, a hash of its root, so all members list copies in the same order.
 *
 * | key | value |
 * |---|---|
 * | `b/` multihash, label, id, codec | one unused byte: the copy has this block |
 * | `c/` id, number | a chunk: CIDs in the order of the walk, each after two bytes of length. The first of all is the root |
 * | `p/` root | the {@link Entry} of the copy |
 * | `m/counts` | the {@link Counts}, as JSON |
 *
 * A chunk and its block rows change in one batch, so a copy can be removed without Kubo, which may have collected it by then. The label
 * sorts held copies after the others: a block that a million removed pins share must not hide the one pin that is left.
 */
import { hash } from 'node:crypto'
import { varint } from 'multiformats'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid, PinMode } from '../../../src/types.ts'
import { isSameBytes, key, keyText, prefixRange } from '../../state/store/keys.ts'
import type { Range, Store, WriteOp } from '../../state/store/store.ts'

const phases = ['partial', 'indexed', 'failed', 'damaged'] as const
const labels = ['wanted', 'held', 'mixed'] as const
export type Phase = (typeof phases)[number]
export type Label = 'wanted' | 'held'

export interface Entry {
  /** `partial`: it is being added or removed. For the others, see `IndexStatus`. */
  readonly phase: Phase
  /** The label of the copy's block rows. `mixed` while they are changed from one to the other. */
  readonly label: Label | 'mixed'
  readonly mode: PinMode
}

/** Entries by phase, and the CIDs in all chunks. */
export type Counts = Readonly<Record<Phase | 'blocks', number>>

/** A CID without its version. Both parts are as in its bytes. */
export interface Block {
  readonly multihash: Uint8Array
  readonly codec: Uint8Array
}

export interface BlockRow {
  readonly id: Uint8Array
  readonly codec: Uint8Array
  readonly label: Label
}

/** Longer CIDs are neither indexed nor looked up. They contain their own block, and Kubo accepts no more than 128 bytes of that. */
export const cidBytesMax = 256
/** An id is long enough that nobody can make two roots with the same id. */
const idBytes = 16
const notedMax = 100
const countsKey = key('m/counts')
const noValue = new Uint8Array()
/**
 * The value of a block row is not empty, because classic-level 3.0.0 leaks the allocation of each empty value (`DisposeSliceBuffer` in its
 * binding.cc).
 */
const mark = Buffer.of(0)
const dagPb = Uint8Array.of(0x70)

/** One caller at a time may change a copy. */
export class IndexRows {
  /** Some of the roots that are `failed` or `damaged`, as far as their entries were read or written since the start. */
  readonly partlyIndexed = new Set<Cid>()
  readonly #store: Store
  readonly #counts: Record<keyof Counts, number> = { partial: 0, indexed: 0, failed: 0, damaged: 0, blocks: 0 }

  constructor(store: Store) {
    this.#store = store
  }

  async start(): Promise<void> {
    const value = await this.#store.get(countsKey)
    if (value !== undefined) Object.assign(this.#counts, JSON.parse(Buffer.from(value).toString()))
  }

  get counts(): Counts {
    return this.#counts
  }

  async entry(root: Cid): Promise<Entry | undefined> {
    const value = await this.#store.get(key('p/', cidBytes(root)))
    return value && decodeEntry(value)
  }

  /** Up to `limit` entries after the root `after`, by the bytes of their roots. */
  async entries(after: Uint8Array | undefined, limit: number): Promise<(readonly [root: Uint8Array, Entry])[]> {
    const rows = await this.#read(prefixRange('p/', after), limit)
    const entries = rows.map(([row, value]) => [row.subarray(2), decodeEntry(value)] as const)
    for (const [root, entry] of entries) if (isPartly(entry)) this.#note(cidFromBytes(root), entry)
    return entries
  }

  /**
   * Writes the entry, and one chunk with its block rows. If an interrupted walk has already written these blocks, they are left alone.
   *
   * @param change.before the entry as it is stored
   */
  async add(
    root: Cid,
    { before, after }: { readonly before: Entry | undefined; readonly after: Entry & { readonly label: Label } },
    chunk: { readonly number: number; readonly cids: readonly Uint8Array[] }
  ): Promise<void> {
    const id = rootIdOf(root)
    const row = chunkKey(id, chunk.number)
    const value = encodeChunk(chunk.cids)
    const stored = (before && (await this.#store.get(row))) ?? noValue
    const ops: WriteOp[] = []
    if (!isSameBytes(stored.subarray(0, value.length), value)) {
      ops.push({ type: 'put', key: row, value })
      for (const cid of chunk.cids) ops.push({ type: 'put', key: blockKey(cid, after.label, id), value: mark })
      this.#counts.blocks += chunk.cids.length - decodeChunk(stored).length
    }
    await this.#write(root, { before, after }, ops)
  }

  /** Changes the label of a copy. Yields the CIDs of each chunk that is done. */
  async *relabel(root: Cid, before: Entry, label: Label): AsyncIterable<readonly Uint8Array[]> {
    const id = rootIdOf(root)
    const mixed = { ...before, label: 'mixed' } as const
    await this.#write(root, { before, after: mixed }, [])
    for (let number = 0; ; number++) {
      const cids = decodeChunk((await this.#store.get(chunkKey(id, number))) ?? noValue)
      if (cids.length === 0) break
      const ops = cids.flatMap((cid): WriteOp[] => [
        { type: 'delete', key: blockKey(cid, label === 'held' ? 'wanted' : 'held', id) },
        { type: 'put', key: blockKey(cid, label, id), value: mark }
      ])
      await this.#store.write(ops, { sync: false })
      yield cids
    }
    await this.#write(root, { before: mixed, after: { ...before, label } }, [])
  }

  /** Removes a copy, from its last chunk to its first, so that no gap remains if that is interrupted. Yields the size of each chunk. */
  async *remove(root: Cid, entry: Entry): AsyncIterable<number> {
    const id = rootIdOf(root)
    const [last] = await this.#read({ gte: chunkKey(id, 0), lt: chunkKey(id, 2 ** 32 - 1) }, 1, { reverse: true })
    const used = entry.label === 'mixed' ? (['wanted', 'held'] as const) : [entry.label]
    let before: Entry | undefined = entry
    for (let number = last ? Buffer.from(last[0]).readUInt32BE(2 + idBytes) : 0; number >= 0; number--) {
      const row = chunkKey(id, number)
      const cids = decodeChunk((await this.#store.get(row)) ?? noValue)
      const keys = [row, ...cids.flatMap(cid => used.map(label => blockKey(cid, label, id)))]
      const after: Entry | undefined = number === 0 ? undefined : { ...entry, phase: 'partial' }
      this.#counts.blocks -= cids.length
      await this.#write(
        root,
        { before, after },
        keys.map(key => ({ type: 'delete', key }))
      )
      before = after
      yield cids.length
    }
  }

  /** The first `limit` rows of a multihash: those of held copies come last. */
  async rowsOf(multihash: Uint8Array, limit: number): Promise<readonly BlockRow[]> {
    return this.#blockRows(multihash, { gte: key('b/', multihash), lt: labelKey(multihash, 'mixed') }, limit)
  }

  /**
   * A page of the copies that have a multihash, by id. It may be empty although more follow.
   * @returns `next` for the next call; `null` after the last page
   */
  async page(multihash: Uint8Array, after: Uint8Array | null, limit: number): Promise<{ roots: Cid[]; next: Uint8Array | null }> {
    // The last byte of a codec is below 0x80, so this is after all rows of the id.
    const from = after === null ? [] : [after, new Uint8Array(10).fill(0xff)]
    const ids = new Set<string>()
    let end: string | undefined
    // In this order, a copy that moves to the trash meanwhile is not missed.
    for (const [label, following] of [
      ['wanted', 'held'],
      ['held', 'mixed']
    ] as const) {
      const range = { gte: Buffer.concat([labelKey(multihash, label), ...from]), lt: labelKey(multihash, following) }
      const found = (await this.#blockRows(multihash, range, limit)).map(({ id }) => keyText(id))
      for (const id of found) ids.add(id)
      const last = found[limit - 1]
      if (last !== undefined && (end === undefined || last < end)) end = last
    }
    const listed = [...ids].filter(id => end === undefined || id <= end).sort()
    const roots = await Promise.all(listed.map(id => this.rootOf(Buffer.from(id, 'latin1'))))
    return { roots: roots.filter(root => root !== undefined), next: end === undefined ? null : Buffer.from(end, 'latin1') }
  }

  /** `undefined` if the copy has been removed. */
  async rootOf(id: Uint8Array): Promise<Cid | undefined> {
    const [root] = decodeChunk((await this.#store.get(chunkKey(id, 0))) ?? noValue, 1)
    return root && cidFromBytes(root)
  }

  async #blockRows(multihash: Uint8Array, range: Range, limit: number): Promise<BlockRow[]> {
    const at = 2 + multihash.length
    return (await this.#read(range, limit, { keysOnly: true })).map(([row]) => ({
      label: row[at] === 0 ? 'wanted' : 'held',
      id: row.subarray(at + 1, at + 1 + idBytes),
      codec: row.subarray(at + 1 + idBytes)
    }))
  }

  async #read(range: Range, limit: number, options: { readonly reverse?: boolean; readonly keysOnly?: boolean } = {}) {
    return (await Array.fromAsync(this.#store.pages(range, { ...options, limit }))).flat()
  }

  #note(root: Cid, entry: Entry | undefined): void {
    if (!isPartly(entry)) this.partlyIndexed.delete(root)
    else if (this.partlyIndexed.size < notedMax) this.partlyIndexed.add(root)
  }

  /** The batch is not forced to the disk: a crash loses only the last batches, and each leaves the rows consistent. */
  #write(root: Cid, { before, after }: Record<'before' | 'after', Entry | undefined>, ops: readonly WriteOp[]): Promise<void> {
    const row = key('p/', cidBytes(root))
    if (before) this.#counts[before.phase]--
    if (after) this.#counts[after.phase]++
    this.#note(root, after)
    const entry: WriteOp = after ? { type: 'put', key: row, value: encodeEntry(after) } : { type: 'delete', key: row }
    const counts: WriteOp = { type: 'put', key: countsKey, value: Buffer.from(JSON.stringify(this.#counts)) }
    return this.#store.write([...ops, entry, counts], { sync: false })
  }
}

export function rootIdOf(root: Cid): Uint8Array {
  return hash('sha256', cidBytes(root), 'buffer').subarray(0, idBytes)
}

/** @param cid the bytes of a valid CID */
export function blockOf(cid: Uint8Array): Block {
  if (cid[0] !== 1) return { multihash: cid, codec: dagPb }
  const end = 1 + varint.decode(cid, 1)[1]
  return { multihash: cid.subarray(end), codec: cid.subarray(1, end) }
}

function isPartly(entry: Entry | undefined): boolean {
  return entry?.phase === 'failed' || entry?.phase === 'damaged'
}

function labelKey(multihash: Uint8Array, label: Entry['label']): Uint8Array {
  return key('b/', Buffer.concat([multihash, Uint8Array.of(labels.indexOf(label))]))
}

function blockKey(cid: Uint8Array, label: Label, id: Uint8Array): Uint8Array {
  const { multihash, codec } = blockOf(cid)
  const row = Buffer.allocUnsafe(3 + multihash.length + idBytes + codec.length)
  let at = row.write('b/', 'latin1')
  row.set(multihash, at)
  at = row.writeUInt8(labels.indexOf(label), at + multihash.length)
  row.set(id, at)
  row.set(codec, at + idBytes)
  return row
}

function chunkKey(id: Uint8Array, number: number): Uint8Array {
  const rest = Buffer.allocUnsafe(idBytes + 4)
  rest.set(id)
  rest.writeUInt32BE(number, idBytes)
  return key('c/', rest)
}

function encodeChunk(cids: readonly Uint8Array[]): Uint8Array {
  const value = Buffer.allocUnsafe(cids.reduce((sum, { length }) => sum + 2 + length, 0))
  let at = 0
  for (const cid of cids) {
    value.set(cid, value.writeUInt16BE(cid.length, at))
    at += 2 + cid.length
  }
  return value
}

function decodeChunk(value: Uint8Array, limit = Number.POSITIVE_INFINITY): Uint8Array[] {
  const cids: Uint8Array[] = []
  for (let at = 0; at < value.length && cids.length < limit;) {
    const end = at + 2 + 256 * (value[at] ?? 0) + (value[at + 1] ?? 0)
    cids.push(value.subarray(at + 2, end))
    at = end
  }
  return cids
}

function encodeEntry({ phase, label, mode }: Entry): Uint8Array {
  return Uint8Array.of(phases.indexOf(phase), labels.indexOf(label), Number(mode === 'direct'))
}

function decodeEntry([phase = 0, label = 0, isDirect]: Uint8Array): Entry {
  return { phase: phases[phase] ?? 'partial', label: labels[label] ?? 'mixed', mode: isDirect ? 'direct' : 'recursive' }
}
