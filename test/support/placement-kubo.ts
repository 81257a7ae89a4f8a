/** The model of Kubo as `placement-world.ts` uses it: all pins have the same size, so disks and fetches are measured in pins. */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid } from '../../src/types.ts'
import { testCid } from './cids.ts'
import { type Block, blocksOf } from './kubo-model/blocks.ts'
import { type Call, type KuboPin, ModelKubo, type Swarm } from './kubo-model/model-kubo.ts'

export const pinBytes = 1_000_000
const blocksPerPin = 4
const blockBytes = new Uint8Array(pinBytes / blocksPerPin)
/** All blocks that were named so far, and the root of each leaf. */
const knownBlocks = new Map<Cid, Block>()
const rootsByLeaf = new Map<Cid, Cid>()

export class PlacementKubo extends ModelKubo {
  override isPublic = true
  override diskTimeShare = 0
  /** Running fetches, with the time of their last block; minus infinity before the first. */
  readonly fetching = new Map<Cid, number>()
  /** Time at which it answered again after a failure. */
  backMs = Number.NEGATIVE_INFINITY
  /** Called after a pin was removed. */
  onUnpin: (cid: Cid) => void = () => {}

  constructor(id: string, { clock, swarm }: { readonly clock: Clock; readonly swarm: Swarm }) {
    super(id, { clock, swarm, blockOf, repoBytes: ({ blocks }) => blocks.size * blockBytes.length, onChange() {} })
  }

  /** Number of pins that fit on the disk. */
  get room(): number {
    return this.blocksMax / blocksPerPin
  }

  set room(pins: number) {
    this.blocksMax = pins * blocksPerPin
  }

  /** The used part of {@link room}. */
  get used(): number {
    return this.blocks.size / blocksPerPin
  }

  /** Time in which the blocks of one pin arrive. */
  set fetchMs(ms: number) {
    this.blockMs = ms / blocksPerPin
  }

  addContent(cid: Cid, { isPinned }: { readonly isPinned: boolean }): void {
    this.add(blockOf(cid), isPinned ? { mode: 'recursive', name: '' } : null)
  }

  hasCopy(cid: Cid): boolean {
    return this.pins.has(cid) && blocksOf(blockOf(cid)).every(block => this.canRead(block))
  }

  /** Starts a garbage collection, which fails if Kubo is killed. */
  startCollection(): void {
    this.collect({ peer: null, command: 'repo/gc', receivedMs: this.clock.monotonicMs(), signal: this.life }).catch(() => {})
  }

  thaw(): void {
    if (this.isFrozen) this.backMs = this.clock.monotonicMs()
    this.isFrozen = false
  }

  override start(): void {
    if (!this.isUp) this.backMs = this.clock.monotonicMs()
    super.start()
  }

  override async pin(root: Block, pin: KuboPin, call: Call, onBlock: (block: Block) => void): Promise<void> {
    this.fetching.set(root.cid, Number.NEGATIVE_INFINITY)
    await super.pin(root, pin, call, onBlock).finally(() => this.fetching.delete(root.cid))
  }

  override put(block: Block, call: Call): void {
    const isNew = !this.blocks.has(block.cid)
    super.put(block, call)
    const root = rootsByLeaf.get(block.cid) ?? block.cid
    if (isNew && this.fetching.has(root)) this.fetching.set(root, this.clock.monotonicMs())
  }

  override async unpin(cid: Cid, call: Call): Promise<void> {
    await super.unpin(cid, call)
    this.onUnpin(cid)
  }
}

/** A CID that is named for the first time becomes a root with leaves of its own. */
function blockOf(cid: Cid): Block {
  const known = knownBlocks.get(cid)
  if (known) return known
  const leaves = Array.from({ length: blocksPerPin - 1 }, (_, number) => newBlock(testCid(`${cid} ${number}`), []))
  for (const leaf of leaves) rootsByLeaf.set(leaf.cid, cid)
  return newBlock(cid, leaves)
}

function newBlock(cid: Cid, links: readonly Block[]): Block {
  const block = { cid, name: cid, bytes: blockBytes, links }
  knownBlocks.set(cid, block)
  return block
}
