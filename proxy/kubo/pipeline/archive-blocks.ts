/** Finds the blocks in a CAR file of version 1 or 2 as it passes. */
import { blockOfSection, framed, SectionReader } from '../../../src/blocks/sections.ts'
import type { Block } from '../../../src/blocks/types.ts'
import { isFault } from '../../../src/errors.ts'
import { blockBuffer, recycle } from '../../../src/runtime/chunks.ts'
import type { Cid } from '../../../src/types.ts'
import { archiveRoots, dataRangeOf } from '../archives/archive-roots.ts'

export class ArchiveBlocks {
  readonly #sections = new SectionReader(blockBuffer)
  #beginning = Buffer.alloc(0)
  #data: ReturnType<typeof dataRangeOf>
  #hasHeader = false
  #isMalformed = false
  #roots: readonly Cid[] | undefined

  /** `undefined` unless the header has passed, and can be read. */
  get roots(): readonly Cid[] | undefined {
    return this.#roots
  }

  /** Whether the blocks from some point on were not found. */
  get isMalformed(): boolean {
    return this.#isMalformed
  }

  /**
   * @param offset of the bytes in the file
   * @param onBlock gets the blocks, not verified, with bytes that are valid only during the call
   */
  read(bytes: Buffer, offset: number, onBlock: ((block: Block) => void) | undefined): void {
    if (this.#data === undefined) {
      this.#beginning = Buffer.concat([this.#beginning, bytes])
      this.#data = dataRangeOf(this.#beginning)
      return this.#data && this.read(this.#beginning, 0, onBlock)
    }
    if (this.#isMalformed) return
    const data = bytes.subarray(Math.max(0, this.#data.start - offset), Math.max(0, this.#data.end - offset))
    try {
      for (const section of this.#sections.push(data)) {
        if (this.#hasHeader) onBlock?.(blockOfSection(section))
        else this.#roots = archiveRoots(Buffer.from(framed(section)))
        this.#hasHeader = true
        recycle(section)
      }
    } catch (error) {
      if (!isFault(error, 'invalid')) throw error
      this.#isMalformed = true
    }
  }
}
