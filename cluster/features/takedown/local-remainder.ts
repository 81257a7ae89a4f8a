/** Builds the remainder of a copy from the blocks in this peer's Kubo. Nothing here makes Kubo fetch a block. */
import { blockCid, blockCidOf, isRaw } from '../../../src/blocks/cids.ts'
import { examine } from '../../../src/blocks/links.ts'
import { RemainderBuilder, type RemainderStore } from '../../../src/blocks/remainder.ts'
import type { Block } from '../../../src/blocks/types.ts'
import { refused } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../src/types.ts'
import { blockFaultOf, type FaultyBlock } from '../../kubo/block-faults.ts'
import type { Kubo } from '../../kubo/kubo.ts'

type BlockCalls = Pick<Kubo, 'blocks' | 'batches' | 'localBlocks'>

export interface LocalRemainder {
  readonly cid: Cid
  /** The blocks that are left out although they are not denied. Kubo could not pin the rest with them. */
  readonly unreadable: number
}

/** Below this depth blocks are read one by one, because a search from each block of a chain would take quadratic time. */
const searchDepthMax = 16

/**
 * Stores the new blocks without a pin.
 * @returns `undefined` if nothing remains, or if nothing has to be left out
 * @throws ClusterError if Kubo fails, or has a read error that may pass
 */
export async function storeRemainder(
  kubo: BlockCalls,
  root: Cid,
  options: { readonly isDenied: (cid: Cid) => boolean } & Abortable
): Promise<LocalRemainder | undefined> {
  const store = new KuboStore(kubo, options)
  const cid = await new RemainderBuilder(store).build(root)
  return cid === null || cid === root ? undefined : { cid, unreadable: store.unreadable }
}

class KuboStore implements RemainderStore {
  unreadable = 0
  readonly #kubo: BlockCalls
  readonly #isDenied: (cid: Cid) => boolean
  readonly #options: Abortable

  constructor(kubo: BlockCalls, { isDenied, signal }: { readonly isDenied: (cid: Cid) => boolean } & Abortable) {
    this.#kubo = kubo
    this.#isDenied = isDenied
    this.#options = { signal }
  }

  async inspect(cid: Cid, depth: number): ReturnType<RemainderStore['inspect']> {
    if (this.#isDenied(cid)) return 'drop'
    if (isRaw(cid)) {
      const stat = await this.#kubo.localBlocks.stat(cid, this.#options)
      return 'fault' in stat ? this.#leaveOut(stat) : 'keep'
    }
    const found = depth <= searchDepthMax ? await this.#search(cid) : undefined
    if (found === 'nothing') return 'keep'
    const block = await this.#kubo.batches.get(cid, this.#options)
    if ('fault' in block) return this.#leaveOut(block)
    const examined = examine(block)
    if ('links' in examined) {
      const isUndecodable = found === 'error' && !(await this.#kubo.localBlocks.canDecode(cid, this.#options))
      return { bytes: block.bytes, links: examined.links, isUndecodable }
    }
    if (examined.kind !== 'damaged') return { bytes: block.bytes, links: await this.#linksByKubo(cid), isUndecodable: true }
    return this.#leaveOut({ cid, fault: 'corrupt', message: examined.reason })
  }

  put({ cid, bytes }: Block): Promise<void> {
    return this.#kubo.blocks.import([[cid, bytes]], { isPinned: false, ...this.#options })
  }

  /** Has Kubo read everything below `cid` in one call, up to the first block that cannot stay. */
  async #search(cid: Cid): Promise<'nothing' | 'denied' | 'error'> {
    try {
      for await (const below of this.#kubo.blocks.below(cid, this.#options)) if (this.#isDenied(blockCidOf(below))) return 'denied'
      return 'nothing'
    } catch (error) {
      if (blockFaultOf(error) === undefined) throw error
      return 'error'
    }
  }

  async #linksByKubo(cid: Cid): Promise<readonly Cid[]> {
    return (await this.#kubo.localBlocks.links(cid, this.#options)).map(blockCid)
  }

  #leaveOut({ cid, fault, message }: FaultyBlock): 'drop' {
    if (fault === 'unreadable') throw refused(`Kubo cannot read ${cid}: ${message}`)
    this.unreadable++
    return 'drop'
  }
}
