/** Copies blocks from the Kubos of other members into this one by the block walk, while `pin/add` goes on. */
import { inlineBytes } from '../../../src/blocks/cids.ts'
import { ClusterSink } from '../../../src/blocks/cluster-ends.ts'
import { linksOf } from '../../../src/blocks/links.ts'
import { aheadMax, type Block, type BlockSink, type BlockSource, type MissingBlock, type WantedBlock } from '../../../src/blocks/types.ts'
import { walk } from '../../../src/blocks/walk.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import type { BlockBatches } from '../../kubo/block-batches.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import { narrowBlocks } from './levels.ts'

/** Reads from the Kubos of the other members, and finds and writes in this one. These calls obey the deny rules. Written blocks are recycled. */
export type MemberBlocks = ConstructorParameters<typeof ClusterSink>[0] & {
  /** @param options.first is asked before the others */
  readBlocks(
    wanted: readonly WantedBlock[],
    options: { ahead: number; first: PeerId | undefined; isUnverified: boolean } & Abortable
  ): AsyncIterable<Block | MissingBlock>
  /** Whether all members are known to be in one place. */
  areNear(): boolean
  /** The nearest member that has the block, if that is distant. */
  farHolder(block: WantedBlock, options: Abortable): Promise<PeerId | undefined>
}

export interface StreamOptions {
  readonly members: MemberBlocks
  readonly kubo: Pick<BlockBatches, 'read'>
  readonly localBlocks: Pick<LocalBlocks, 'sizeOf'>
  /** The pin, which tells whose Kubos to ask first. */
  readonly pin: Cid
  /**
   * `chain`: sources read ahead, and `pin/add` follows. `bulk`: from the end of the DAG backwards, so that it meets `pin/add` in the middle,
   * and few blocks come by both ways.
   */
  readonly shape: 'chain' | 'bulk'
  /** Awaited for each new block. */
  readonly onBlock: (bytes: number) => Promise<void>
  /** Asked before each round, and for each block. */
  readonly mayGoOn: () => boolean
  readonly clock: Clock
  readonly signal: AbortSignal
}

/** Blocks of a chain that the first call reads ahead. Each further call reads twice as far, so about half of all were known at most. */
const firstAhead = 256
/** After this many known blocks in a row, the stream of a chain ends: the rest is there, or `pin/add` has overtaken it. */
const knownMax = 128
/** It then begins again where the known blocks end, this often in all. */
const passesMax = 4
/** About so many large blocks are under way, in a stream or by Bitswap. */
export const gapBlocks = 48
/** With larger blocks, Bitswap is limited by the bytes that a node has under way, so asking for more at once gains nothing. */
export const largeBlockBytes = 64 << 10
/** Large blocks in a row for which one is looked up. */
const runBlocks = 16

/** Ends at the first block that no member gives: content from outside the cluster would cost a call to each member for every round. */
export async function stream(roots: readonly Cid[], options: StreamOptions): Promise<void> {
  // The walk may read many megabytes of this Kubo before it asks for a far holder, which would slow down a fetch that needs no help.
  if (options.shape === 'bulk' && options.members.areNear()) return
  if (options.shape === 'bulk') return void (await walkOnce(roots, options))
  for (let pass = 0, open = roots; pass < passesMax; pass++) {
    open = await skipKnown(open, options)
    if (!(await walkOnce(open, options)).hasMetKnown) return
  }
}

async function walkOnce(roots: readonly Cid[], options: StreamOptions): Promise<{ readonly hasMetKnown: boolean }> {
  const { members, pin, onBlock, mayGoOn, clock, signal } = options
  const isChain = options.shape === 'chain'
  using limit = new AbortScope([signal])
  const end = new Error('the rest is left to Bitswap')
  let nextAhead = firstAhead
  let holder: Promise<PeerId | undefined> | undefined
  const source: BlockSource = {
    name: 'the members',
    // The walk would read ahead only after rounds without known blocks, and `pin/add` is often a block ahead of it.
    sendsDags: isChain,
    silenceMs: Number.POSITIVE_INFINITY,
    hasCopies: true,
    async *read(wanted, { wasDamaged, signal }) {
      const blocks = wanted.map(({ cid }) => ({ cid, root: pin }))
      // A member with the last block is likely to have all. Nearby, Bitswap moves large blocks with a third of the CPU time.
      const first = isChain ? undefined : await (holder ??= members.farHolder(blocks[0] as WantedBlock, limit)) // a call wants a block
      if ((!isChain && first === undefined) || !mayGoOn()) return limit.abort(end)
      const ahead = isChain ? nextAhead : 0
      nextAhead = Math.min(aheadMax, 2 * nextAhead)
      const read = (some: readonly WantedBlock[]) => members.readBlocks(some, { ahead, first, isUnverified: !wasDamaged, signal })
      for await (const item of isChain ? read(blocks) : aroundPinAdd(blocks, read, options)) {
        if ('bytes' in item && mayGoOn()) yield item
        else return limit.abort(end)
      }
    }
  }
  const kubo = new ClusterSink(members, { clock, signal })
  let knownInARow = 0
  const sink: BlockSink = {
    async look(wanted, call) {
      if (!mayGoOn() || knownInARow >= knownMax) limit.abort(end)
      limit.signal.throwIfAborted()
      if (!isChain) {
        const { leaves, others } = await sample(wanted, options)
        const found = await kubo.look(others, call)
        return [...leaves, ...found.map(block => ('links' in block ? { ...block, links: block.links.toReversed() } : block))]
      }
      // Only blocks that have come are looked up. Otherwise the walk would trail `pin/add` block by block, and never get to ask a member.
      if (wanted.length < narrowBlocks && !wanted.some(block => 'bytes' in block)) return []
      const known = await kubo.look(wanted, call)
      knownInARow = known.length === wanted.length ? knownInARow + known.length : 0
      return known
    },
    async put(block) {
      await kubo.put(block)
      await onBlock(block.bytes.length)
    }
  }
  try {
    const given = roots.map(cid => ({ cid }))
    await Array.fromAsync(walk(given, { sources: [source], sink, clock, onDropped: () => limit.abort(end), signal: limit.signal }))
  } catch (error) {
    if (error !== end) throw error
  }
  await kubo.flush({ signal })
  return { hasMetKnown: knownInARow >= knownMax }
}

/**
 * Reads blocks in their order, and leaves out those that `pin/add` comes to meanwhile. It takes subtrees in any order, so it can be met
 * several times. Only then a new call begins, which costs four round trips.
 */
async function* aroundPinAdd<Item>(
  blocks: readonly WantedBlock[],
  read: (blocks: readonly WantedBlock[]) => AsyncIterable<Item>,
  options: StreamOptions
): AsyncIterable<Item> {
  const { localBlocks, signal } = options
  for (let [asked, met] = [blocks, blocks.length]; asked.length > 0; met = asked.length) {
    let count = 0
    for await (const item of read(asked)) {
      yield item
      const later = ++count % runBlocks === 0 ? asked[count + gapBlocks] : undefined
      if (later === undefined || (await localBlocks.sizeOf(later.cid, { signal })) === null) continue
      met = count + gapBlocks
      break
    }
    asked = (await sample(asked.slice(met), options)).others
  }
}

/**
 * Takes a run of blocks for `leaves` that Kubo has, if it has the last of them, and that is large. To read them all would cost nearly as much
 * as to copy them. What a wrong guess leaves out, `pin/add` fetches.
 */
async function sample(blocks: readonly WantedBlock[], { localBlocks, signal }: StreamOptions) {
  const runs = await Array.fromAsync(batches(blocks, runBlocks))
  const sizes = await Promise.all(runs.map(run => run[runBlocks - 1]).map(last => last && localBlocks.sizeOf(last.cid, { signal })))
  const { leaves = [], others = [] } = Object.groupBy(runs, (_, at) => ((sizes[at] ?? 0) >= largeBlockBytes ? 'leaves' : 'others'))
  return { leaves: leaves.flat().map(({ cid }) => ({ cid, links: [] })), others: others.flat() }
}

/** Follows a chain as far as Kubo has it, thousands of blocks in a call. @returns the blocks below which the rest lies */
async function skipKnown(roots: readonly Cid[], { kubo, signal }: StreamOptions): Promise<readonly Cid[]> {
  const open = new Set(roots)
  for (let blocks = aheadMax; blocks >= aheadMax && open.size > 0 && open.size < narrowBlocks;) {
    const read = new Set<Cid>()
    for await (const block of kubo.read([...open], { ahead: aheadMax, signal })) {
      read.add(block.cid)
      open.delete(block.cid)
      for (const link of linksOf(block)) if (!read.has(link) && inlineBytes(link) === undefined) open.add(link)
    }
    blocks = read.size
  }
  return [...open]
}
