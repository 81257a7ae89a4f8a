/** One DAG of a backup as a CAR, in the depth-first order of `ipfs dag export`. */
import * as dagPb from '@ipld/dag-pb'
import { carHeader } from '../../../src/blocks/car.ts'
import { blockCid, inlineBytes, partsOf } from '../../../src/blocks/cids.ts'
import { linksOf } from '../../../src/blocks/links.ts'
import { sectionHead } from '../../../src/blocks/sections.ts'
import type { Block } from '../../../src/blocks/types.ts'
import { tryParse } from '../../../src/errors.ts'
import { BlockReader } from '../../../src/files/block-reader.ts'
import { GrowingBytes } from '../../../src/runtime/growing-bytes.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import { cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import type { StoredBlocks } from '../repository/stored-blocks.ts'
import { backupSource } from './backup-source.ts'

/** A block that recurs after more blocks than these is written again, which the format allows. */
const rememberedMax = 200_000
const chunkBytes = 256 << 10

/** @throws EntryError at the first block that is absent or damaged */
export async function* carOf(blocks: StoredBlocks, root: Cid, { signal }: Abortable = {}): AsyncGenerator<Uint8Array> {
  const reader = new BlockReader(backupSource(blocks), { ahead: 'content', signal })
  const seen = new Recent<Cid, true>(rememberedMax)
  const chunk = new GrowingBytes()
  chunk.add(carHeader(root))
  for (const { cid } of reader.visit([{ cid: root }])) {
    if (seen.get(cid)) continue
    seen.set(cid, true)
    const block = { cid, bytes: await reader.get(cid) }
    reader.descend(writtenLinksOf(block).map(link => ({ cid: link })))
    if (inlineBytes(blockCid(cid)) !== undefined) continue
    chunk.add(sectionHead(block))
    chunk.add(block.bytes)
    if (chunk.length >= chunkBytes) yield chunk.take()
  }
  yield chunk.take()
}

/** Links of dag-pb keep their CID version, because some readers of CARs find a block only under the CID that links to it. */
function writtenLinksOf(block: Block): readonly Cid[] {
  const node = partsOf(block.cid).codec === dagPb.code ? tryParse(() => dagPb.decode(block.bytes)) : undefined
  return node?.Links.map(({ Hash }) => cidFromBytes(Hash.bytes)) ?? linksOf(block)
}
