/**
 * A published list in memory: a key and a size for each pin, 16 bytes. CIDs and names stay in the list's blocks, and are read from Kubo on
 * demand. A pin's position is its index in the order of the keys.
 */
import type { Abortable } from '../../../../src/runtime/lifetime.ts'
import { partitionPoint } from '../../../../src/runtime/partition-point.ts'
import { inParallel } from '../../../../src/runtime/pool.ts'
import type { TimeSlicer } from '../../../../src/runtime/time-slicer.ts'
import type { Cid } from '../../../../src/types.ts'
import { blockBytesMax, decodeRoot, decodeShard, type HashedPin, keyOf, type ListRoot, type ShardLink } from './list-format.ts'

/** Reads a block of at most `bytesMax`. */
export type ReadBlock = (cid: Cid, options: { readonly bytesMax: number } & Abortable) => Promise<Uint8Array>

interface Shard extends ShardLink {
  /** The keys of the shard's pins, in ascending order. */
  readonly keys: Float64Array
  readonly sizes: Float64Array
}

/** More pins would need a gigabyte of memory while two versions are compared. */
const listPinsMax = 20_000_000
/** Concurrent block reads. */
const readsMax = 16
const empty: Pick<Shard, 'keys' | 'sizes'> = { keys: new Float64Array(), sizes: new Float64Array() }

export class PinList implements Pick<ListRoot, 'title' | 'addresses' | 'bits'> {
  readonly root: Cid
  readonly title: string
  readonly addresses: readonly string[]
  readonly bits: number
  readonly count: number
  /** Bytes of all pins. */
  readonly bytes: number
  /** Blocks that had to be read, because the previous version did not have them. */
  readonly fetched: number
  readonly #shards: readonly Shard[]
  readonly #starts: Float64Array

  private constructor(root: Cid, { title, addresses, bits }: ListRoot, { shards, fetched }: { shards: readonly Shard[]; fetched: number }) {
    this.root = root
    this.title = title
    this.addresses = addresses
    this.bits = bits
    this.fetched = fetched
    this.#shards = shards
    this.#starts = new Float64Array(shards.length + 1)
    let [count, bytes] = [0, 0]
    for (const [index, shard] of shards.entries()) {
      this.#starts[index] = count
      count += shard.pins
      bytes += shard.bytes
    }
    this.#starts[shards.length] = count
    this.count = count
    this.bytes = bytes
  }

  /**
   * Reads and validates a list. Shards that `before` has are not read again.
   * @throws Error with the reason, also if a block does not arrive
   */
  static async read(
    root: Cid,
    { block, before, slicer, signal }: { block: ReadBlock; before?: PinList | undefined; slicer: TimeSlicer } & Abortable
  ): Promise<PinList> {
    if (before?.root === root) return before
    const decoded = decodeRoot(await block(root, { bytesMax: blockBytesMax, signal }))
    const { bits, shards: links } = decoded
    if (links.reduce((sum, { pins }) => sum + pins, 0) > listPinsMax) throw new Error(`the list has more than ${listPinsMax} pins`)
    const known = new Map(before?.bits === bits ? before.#shards.map(shard => [shard.link, shard]) : [])
    const shards: Shard[] = []
    let fetched = 1
    const readShard = async (link: (typeof links)[number], index: number): Promise<void> => {
      const same = known.get(link.link)
      // The root's totals were checked against the shard, so they must match too.
      if (link.link === null) shards[index] = { ...link, ...empty, bytes: 0 }
      else if (same !== undefined && same.pins === link.pins && same.bytes === link.bytes) shards[index] = same
      else {
        const pins = decodeShard(await block(link.link, { bytesMax: blockBytesMax, signal }), { index, bits })
        fetched++
        shards[index] = shardFrom(link, pins)
        if (slicer.isOver) await slicer.next()
      }
    }
    await inParallel(links, readShard, { concurrency: readsMax, afterError: 'detach' })
    return new PinList(root, decoded, { shards, fetched })
  }

  /** Links to the shards, which show which have changed. */
  get links(): readonly ShardLink[] {
    return this.#shards
  }

  /** The sizes of all pins, in the order of the list. */
  sizes(): Float64Array {
    return this.#joined(({ sizes }) => sizes)
  }

  keys(): Float64Array {
    return this.#joined(({ keys }) => keys)
  }

  keyAt(position: number): number {
    const index = this.#shardAt(position)
    return this.#shards[index]?.keys[position - (this.#starts[index] ?? 0)] ?? -1
  }

  /** @returns `undefined` if there is no such position */
  sizeAt(position: number): number | undefined {
    const index = this.#shardAt(position)
    return this.#shards[index]?.sizes[position - (this.#starts[index] ?? 0)]
  }

  /** @returns the position of a pin; -1 if the list does not have it */
  positionOf(key: number): number {
    const index = this.bits === 0 ? 0 : Math.floor(key / 2 ** (48 - this.bits))
    const keys = this.#shards[index]?.keys ?? empty.keys
    const at = partitionPoint(keys.length, at => (keys[at] ?? 0) < key)
    return keys[at] === key ? (this.#starts[index] ?? 0) + at : -1
  }

  /** The pins at some positions, in ascending order. Reads their shards. */
  async *pinsAt(
    positions: Iterable<number>,
    { block, signal }: { readonly block: ReadBlock } & Abortable
  ): AsyncIterable<HashedPin & { at: number }> {
    let [index, pins]: [number, readonly HashedPin[]] = [-1, []]
    for (const at of [...positions].sort((one, other) => one - other)) {
      const wanted = this.#shardAt(at)
      const link = this.#shards[wanted]?.link
      if (!link) continue
      if (wanted !== index) {
        pins = decodeShard(await block(link, { bytesMax: blockBytesMax, signal }), { index: wanted, bits: this.bits })
        index = wanted
      }
      const pin = pins[at - (this.#starts[wanted] ?? 0)]
      if (pin !== undefined) yield { ...pin, at }
    }
  }

  #shardAt(position: number): number {
    return Math.max(0, partitionPoint(this.#shards.length, at => (this.#starts[at] ?? 0) <= position) - 1)
  }

  #joined(part: (shard: Shard) => Float64Array): Float64Array {
    const all = new Float64Array(this.count)
    for (const [index, shard] of this.#shards.entries()) all.set(part(shard), this.#starts[index])
    return all
  }
}

function shardFrom(link: ShardLink, pins: readonly HashedPin[]): Shard {
  const bytes = pins.reduce((sum, { size }) => sum + size, 0)
  if (pins.length !== link.pins || bytes !== link.bytes) throw new Error('the figures of the list are wrong')
  return { ...link, keys: Float64Array.from(pins, ({ cidHash }) => keyOf(cidHash)), sizes: Float64Array.from(pins, ({ size }) => size) }
}
