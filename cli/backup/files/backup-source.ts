/** A backup as the source of a file tree. Its index has the links and sizes of all blocks, so a few range requests fetch what comes next. */
import { blockCid } from '../../../src/blocks/cids.ts'
import type { TreeSource } from '../../../src/files/block-reader.ts'
import { unpackLinks } from '../repository/index-file.ts'
import type { StoredBlocks } from '../repository/stored-blocks.ts'

export function backupSource(blocks: StoredBlocks): TreeSource {
  return {
    advice: { missingEntry: 'see flotilla backup ls', otherFormat: 'flotilla backup get --car writes its blocks' },
    indexed(cid) {
      const block = blocks.findNow(cid)
      return block && { size: block.copies[0].size, isSound: block.copies[0].isSound, links: () => unpackLinks(block.links) }
    },
    read: (cids, options) => blocks.read(cids, 0, options),
    whyMissing: cid =>
      blocks.findNow(blockCid(cid)) === undefined
        ? `the backup does not have the block ${cid}`
        : `the pack with the block ${cid} is missing or cannot be read`
  }
}
