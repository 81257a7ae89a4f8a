/** DAGs in memory, with a source and a sink for them. */
import { hash } from 'node:crypto'
import { encode } from 'cborg'
import { cborLink } from '../../src/blocks/car.ts'
import { blockCidOf, rawCodec, withCodec } from '../../src/blocks/cids.ts'
import { linksOf } from '../../src/blocks/links.ts'
import type { Block, BlockSink, BlockSource, FoundBlock, WantedBlock } from '../../src/blocks/types.ts'
import type { Cid } from '../../src/types.ts'

export function blockOf(bytes: Uint8Array, codec = rawCodec): Block {
  return { cid: blockCidOf(withCodec(codec, Uint8Array.of(0x12, 32, ...hash('sha256', bytes, 'buffer')))), bytes }
}

/** Makes blocks, each different from all others, and is a source that has them. */
export class Dags implements BlockSource {
  readonly name = 'the source'
  readonly blocks = new Map<Cid, Uint8Array>()
  calls = 0
  sentBlocks = 0
  #made = 0

  add({ cid, bytes }: Block): Cid {
    this.blocks.set(cid, bytes)
    return cid
  }

  leaf(bytes = 0): Cid {
    return this.add(blockOf(Buffer.from(`leaf ${this.#made++}`.padEnd(bytes))))
  }

  node(links: readonly Cid[]): Cid {
    return this.add(blockOf(encode([this.#made++, ...links.map(cborLink)]), 0x71))
  }

  tree(width: number, depth: number, leafBytes = 0): Cid {
    return depth === 0 ? this.leaf(leafBytes) : this.node(Array.from({ length: width }, () => this.tree(width, depth - 1, leafBytes)))
  }

  chain(length: number, end = this.leaf()): Cid {
    let head = end
    for (let at = 0; at < length; at++) head = this.node([head])
    return head
  }

  /** Depth first, each block once, up to the first that is missing. */
  *below(root: Cid, seen = new Set<Cid>()): Generator<Block> {
    for (const open = [root]; open.length > 0;) {
      const cid = open.pop() as Cid
      const bytes = this.blocks.get(cid)
      if (bytes === undefined) return
      if (seen.has(cid)) continue
      seen.add(cid)
      yield { cid, bytes }
      open.push(...linksOf({ cid, bytes }).toReversed())
    }
  }

  async *read(wanted: readonly WantedBlock[], { ahead }: { readonly ahead: number }): AsyncGenerator<Block> {
    this.calls++
    for (const { cid } of wanted)
      for (const block of this.below(cid).take(ahead + 1)) {
        this.sentBlocks++
        yield block
      }
  }
}

export class MemorySink implements BlockSink {
  readonly stored = new Map<Cid, Block & FoundBlock>()
  /** With repetitions. */
  puts = 0

  async look(wanted: readonly WantedBlock[]): Promise<readonly FoundBlock[]> {
    return wanted.flatMap(({ cid }) => this.stored.get(cid) ?? [])
  }

  put(block: Block & FoundBlock): void {
    this.puts++
    this.stored.set(block.cid, block)
  }
}
