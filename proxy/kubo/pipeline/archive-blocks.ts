/** Finds the blocks in a CAR file of version 1 or 2 as it passes. */
import { partsOf } from '../../../src/blocks/cids.ts'
import { blockOfSection, SectionReader } from '../../../src/blocks/sections.ts'
import type { Block } from '../../../src/blocks/types.ts'
import { flawOf } from '../../../src/blocks/verify.ts'
import { isFault } from '../../../src/errors.ts'
import { blockBuffer, recycle } from '../../../src/runtime/chunks.ts'
import { dataRangeOf, v2HeaderBytes } from '../archives/archive-roots.ts'

const sha256Code = 0x12

export class ArchiveBlocks {
  readonly #sections = new SectionReader(blockBuffer)
  #beginning = Buffer.alloc(0)
  #data: ReturnType<typeof dataRangeOf> | undefined
  #hasHeader = false
  #isMalformed = false

  /**
   * @param offset of the bytes in the file
   * @param onBlock gets the intact blocks, with bytes that are valid only during the call. Without it, no block is hashed
   */
  read(bytes: Buffer, offset: number, onBlock: ((block: Block) => void) | undefined): void {
    if (this.#data === undefined) {
      this.#beginning = Buffer.concat([this.#beginning, bytes])
      if (this.#beginning.length < v2HeaderBytes) return
      this.#data = dataRangeOf(this.#beginning)
      return this.read(this.#beginning, 0, onBlock)
    }
    if (this.#isMalformed) return
    const data = bytes.subarray(Math.max(0, this.#data.start - offset), Math.max(0, this.#data.end - offset))
    try {
      for (const section of this.#sections.push(data)) {
        const block = this.#hasHeader && onBlock ? blockOfSection(section) : undefined
        // Most other hash functions run in JavaScript, which would hold up consensus.
        if (block && partsOf(block.cid).hash === sha256Code && flawOf(block) === undefined) onBlock?.(block)
        this.#hasHeader = true
        recycle(section)
      }
    } catch (error) {
      if (!isFault(error, 'invalid')) throw error
      this.#isMalformed = true
    }
  }
}
