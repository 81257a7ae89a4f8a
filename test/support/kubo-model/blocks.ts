/** Content as the model of Kubo sees it. Each kind of test decides which content exists. */
import { CID } from 'multiformats/cid'
import { rawCodec } from '../../../src/blocks/cids.ts'
import type { Cid } from '../../../src/types.ts'

export interface Block {
  readonly cid: Cid
  /** Stands for the CID in traces. */
  readonly name: string
  readonly bytes: Uint8Array
  readonly links: readonly Block[]
  /** The size that the block states for its DAG, if that is not the true one. `null` if the block is not UnixFS. */
  readonly statedBytes?: number | null
  /** Set if the block stands for a run of blocks with so many bytes. */
  readonly runBytes?: number
}

export function bytesOf({ bytes, runBytes }: Block): number {
  return runBytes ?? bytes.length
}

const dags = new WeakMap<Block, readonly Block[]>()

/** The blocks of a DAG, level by level, the root first. */
export function blocksOf(root: Block): readonly Block[] {
  const known = dags.get(root)
  if (known) return known
  const blocks = [root]
  for (const { links } of blocks) blocks.push(...links)
  dags.set(root, blocks)
  return blocks
}

/** The CID under which Kubo's store knows a block, whatever its codec is. */
export function keyOf(cid: Cid): string {
  return CID.createV1(rawCodec, CID.parse(cid).multihash).toString()
}
