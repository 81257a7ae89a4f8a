/**
 * Keeps the block that is being removed in a file, until it is known that nothing needs it. Kubo's `block/rm` waits for running uploads, and
 * then overlooks those that have the block under the other version of its CID. So that can only be found out afterwards.
 */

import { open, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { CID } from 'multiformats/cid'
import { refused, tryParse } from '../../../src/errors.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import { diskFaultOf, reasonOfWrite } from '../../../src/runtime/disk-fault.ts'
import { readBytesIfExists, syncFolder } from '../../../src/runtime/files.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { asRaw, cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { blockFaultOf } from '../../kubo/block-faults.ts'
import type { Blocks } from '../../kubo/blocks.ts'

/** Kubo imports no larger block. */
const blockBytesMax = 8 << 20

export class SavedBlock {
  readonly #blocks: Pick<Blocks, 'get' | 'import'>
  /** The file holds the CID, then the block. The store is not used, because its files would keep denied content until a compaction. */
  readonly #file: string

  constructor(blocks: Pick<Blocks, 'get' | 'import'>, file: string) {
    this.#blocks = blocks
    this.#file = file
  }

  /** @throws ClusterError if the disk is full or fails, and {@link putBack} then drops what was written; Error if a block is saved already */
  async save(cid: Cid, options: Abortable): Promise<void> {
    const block = await this.#blocks.get(cid, { bytesMax: blockBytesMax, isOffline: true, ...options }).catch(error => {
      // Such a block could not be put back, and must not hold up the removal.
      if (blockFaultOf(error) !== 'corrupt' && blockFaultOf(error) !== 'oversized') throw error
    })
    if (block === undefined) return
    try {
      await using file = await open(this.#file, 'wx', 0o600)
      await file.writeFile(Buffer.concat([cidBytes(asRaw(cid)), block]))
      await file.sync()
      await syncFolder(dirname(this.#file))
    } catch (error) {
      if (diskFaultOf(error) === null) throw error
      throw refused(`a block is copied to the data folder while it is removed, and that has failed: ${reasonOfWrite(error, {})}`)
    }
  }

  /** Stores the saved block in Kubo again, if there is one. @throws ClusterError if Kubo fails; the block then stays saved */
  async putBack({ signal }: Abortable): Promise<void> {
    const bytes = await readBytesIfExists(this.#file)
    if (bytes === undefined) return
    const saved = blockIn(bytes)
    try {
      if (saved !== undefined) await this.#blocks.import([saved], { isPinned: false, signal })
    } catch (error) {
      // The block was damaged in Kubo, or a crash cut the file before the removal began.
      if (!(error instanceof KuboError && /mismatch in content integrity/.test(error.message))) throw error
    }
    await this.discard()
  }

  discard(): Promise<void> {
    return rm(this.#file, { force: true })
  }
}

/** Splits the saved file into CID and block. @returns `undefined` if a crash has cut the CID */
function blockIn(bytes: Uint8Array): readonly [Cid, Uint8Array] | undefined {
  return tryParse(() => {
    const [cid, block] = CID.decodeFirst(bytes)
    return [cidFromBytes(cid.bytes), block] as const
  })
}
