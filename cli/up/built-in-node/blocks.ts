/** Reads blocks from this node's store, and fetches missing ones from its neighbours. */
import { code as dagPbCode, decode } from '@ipld/dag-pb'
import type { CID } from 'multiformats/cid'
import { rawCode } from './hashes.ts'
import type { NodeNeighbours } from './neighbours.ts'
import { RpcError, unsupported } from './rpc-error.ts'
import type { NodePin, Store } from './store.ts'

export interface ReadOptions {
  readonly signal?: AbortSignal | undefined
  /** The neighbours are not asked. */
  readonly offline?: boolean
}

export interface Block {
  readonly cid: CID
  readonly bytes: Uint8Array
}

/** Blocks of a pin that are read at the same time. */
const parallelReads = 32
/** A CID with this hash function contains its block. */
const identityCode = 0

export class NodeBlocks {
  readonly #store: Pick<Store, 'read'>
  readonly #neighbours: Pick<NodeNeighbours, 'fetch'> | null

  /** @param neighbours `null`: no other node is asked */
  constructor(store: Pick<Store, 'read'>, neighbours: Pick<NodeNeighbours, 'fetch'> | null) {
    this.#store = store
    this.#neighbours = neighbours
  }

  async read(cid: CID, { offline = false, signal }: ReadOptions = {}): Promise<Uint8Array> {
    if (cid.multihash.code === identityCode) return cid.multihash.digest
    const bytes = await this.#store.read(cid)
    if (bytes !== undefined) return bytes
    if (offline || this.#neighbours === null) throw new RpcError(`block was not found locally (offline): ipld: could not find ${cid}`)
    return this.#neighbours.fetch(cid, { signal })
  }

  /** The blocks that a pin keeps. */
  async *pinned(cid: CID, mode: NodePin['mode'], options?: ReadOptions): AsyncGenerator<Block> {
    if (mode === 'recursive') yield* this.walk(cid, options)
    else yield { cid, bytes: await this.read(cid, options) }
  }

  /** Every block below `root` once, the root first. */
  async *walk(root: CID, options?: ReadOptions): AsyncGenerator<Block> {
    const seen = new Set([String(root)])
    const waiting = [root]
    while (waiting.length > 0) {
      const now = waiting.splice(-parallelReads)
      const blocks = await Promise.all(now.map(async cid => ({ cid, bytes: await this.read(cid, options) })))
      for (const link of blocks.flatMap(linksIn)) if (!seen.has(String(link)) && seen.add(String(link))) waiting.push(link)
      yield* blocks
    }
  }
}

export function linksIn({ cid, bytes }: Block): readonly CID[] {
  if (cid.code === rawCode) return []
  if (cid.code !== dagPbCode) throw unsupported('content that is no file or folder')
  return decode(bytes).Links.map(({ Hash }) => Hash)
}
