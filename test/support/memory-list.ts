/** A published list whose blocks are in memory. */
import { encodeRoot, encodeShard, hashOfCid, type ListedPin, linkOf, shardOf } from '../../cluster/features/followers/format/list-format.ts'
import { PinList } from '../../cluster/features/followers/format/pin-list.ts'
import { TimeSlicer } from '../../src/runtime/time-slicer.ts'
import { cidBytes } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'

export class MemoryLists {
  readonly #blocks = new Map<Cid, Uint8Array>()
  /** Blocks that were read. */
  reads = 0

  readonly block = async (cid: Cid): Promise<Uint8Array> => {
    this.reads++
    const block = this.#blocks.get(cid)
    if (block === undefined) throw new Error(`no block ${cid}`)
    return block
  }

  /** A list of 16 shards. */
  of(pins: readonly ListedPin[]): Promise<PinList> {
    const bits = 4
    const placed = pins.map(pin => ({ ...pin, cidHash: hashOfCid(cidBytes(pin.cid)) })).sort((a, b) => Buffer.compare(a.cidHash, b.cidHash))
    const shards = Array.from({ length: 2 ** bits }, (_, index) => {
      const own = placed.filter(({ cidHash }) => shardOf(cidHash, bits) === index)
      const bytes = own.reduce((sum, { size }) => sum + size, 0)
      return { link: own.length === 0 ? null : this.#put(encodeShard(own)), pins: own.length, bytes }
    })
    return PinList.read(this.#put(encodeRoot({ title: '', addresses: [], bits, shards })), { block: this.block, slicer: new TimeSlicer() })
  }

  #put(block: Uint8Array): Cid {
    this.#blocks.set(linkOf(block), block)
    return linkOf(block)
  }
}
