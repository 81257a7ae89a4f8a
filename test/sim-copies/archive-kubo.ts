/** Content and Kubos for terabytes: one leaf stands for a run of blocks, and takes their time on a link and on a disk. */
import assert from 'node:assert/strict'
import * as dagPb from '@ipld/dag-pb'
import { CID } from 'multiformats/cid'
import { rawCodec } from '../../src/blocks/cids.ts'
import { Mutexes } from '../../src/runtime/mutexes.ts'
import type { Cid } from '../../src/types.ts'
import { type Block, blocksOf, bytesOf, keyOf } from '../support/kubo-model/blocks.ts'
import { type Call, ModelKubo, type ModelKuboParts } from '../support/kubo-model/model-kubo.ts'
import { block } from './content.ts'

const runBytes = 64e6
const linksMax = 174
/** A link of 2.5 Gbit/s, and a small array of spinning disks. */
const bytesPerMs = { link: 280_000, disk: 500_000 } as const
/** The reads of a scrub take no time here. */
const timedCommands = ['pin/add', 'pin/update', 'dag/stat']

export class ArchiveContent {
  readonly #blocks = new Map<string, Block>()

  readonly blockOf = (cid: Cid): Block => this.#blocks.get(cid) ?? assert.fail(`the archive has no block ${cid}`)

  leaf(bytes = runBytes): Block {
    const leaf = { ...block('leaf', rawCodec, Buffer.from(`leaf ${this.#blocks.size}`), []), runBytes: bytes }
    this.#blocks.set(leaf.cid, leaf)
    return leaf
  }

  dataset(bytes: number): Block {
    return this.#tree(Array.from({ length: Math.ceil(bytes / runBytes) }, () => this.leaf()))
  }

  /** A version in which every hundredth leaf has changed. */
  changed(root: Block): Block {
    const leaves = blocksOf(root).filter(({ links }) => links.length === 0)
    return this.#tree(leaves.map((leaf, at) => (at % 100 === 0 ? this.leaf() : leaf)))
  }

  #tree(links: readonly Block[]): Block {
    const parts = Math.ceil(links.length / linksMax)
    if (parts > 1) return this.#tree(Array.from({ length: parts }, (_, at) => this.#tree(links.slice(at * linksMax, (at + 1) * linksMax))))
    const Links = links.map(link => ({ Hash: CID.parse(link.cid), Name: '', Tsize: sizeOf(link) }))
    const node = {
      ...block('node', dagPb.code, dagPb.encode({ Links }), links),
      statedBytes: Links.reduce((sum, { Tsize }) => sum + Tsize, 0)
    }
    if (!this.#blocks.has(node.cid)) this.#blocks.set(node.cid, node).set(keyOf(node.cid), node)
    return this.blockOf(node.cid)
  }
}

export function sizeOf(root: Block): number {
  return root.statedBytes ?? bytesOf(root)
}

export class ArchiveKubo extends ModelKubo {
  /** The bytes that it has fetched, and those of stored blocks that it has read for pins. */
  readonly moved = { link: 0, disk: 0 }
  readonly #devices = new Mutexes<string>()

  constructor(id: string, parts: Pick<ModelKuboParts, 'clock' | 'swarm' | 'blockOf'>) {
    super(id, { ...parts, repoBytes: ({ blocks }) => runBytes * blocks.size, onChange() {} })
    this.diskTimeShare = 0
  }

  override async read(block: Block, call: Call, { isOffline = false } = {}): Promise<void> {
    if (isOffline || this.canRead(block)) {
      await super.read(block, call, { isOffline })
      return timedCommands.includes(call.command) ? this.#take('disk', block, call) : undefined
    }
    while (!this.swarm.canFetch(this, block)) await this.work(500, call)
    await this.#take('link', block, call)
  }

  /** A device serves one block after another. */
  async #take(device: 'link' | 'disk', block: Block, call: Call): Promise<void> {
    using _turn = await this.#devices.lock(device, call)
    // Bitswap fetches a block once for all that want it.
    if (device === 'link' && this.canRead(block)) return
    await this.work(bytesOf(block) / bytesPerMs[device], call)
    if (device === 'link') this.put(block, call)
    this.moved[device] += bytesOf(block)
  }
}
