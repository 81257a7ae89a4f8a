/** Copies blocks from the Kubos of other members into this one by the block walk, while `pin/add` goes on. */
import { inlineBytes } from '../../../src/content/blocks/cids.ts'
import { ClusterSink } from '../../../src/content/blocks/cluster-ends.ts'
import { linksOf } from '../../../src/content/blocks/links.ts'
import {
  aheadMax,
  type Block,
  type BlockSink,
  type BlockSource,
  type MissingBlock,
  type WantedBlock
} from '../../../src/content/blocks/types.ts'
import { walk } from '../../../src/content/blocks/walk.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { type Abortable, Limit } from '../../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import type { BlockBatches } from '../../kubo/block-batches.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import { narrowBlocks } from './levels.ts'

/** Reads from the Kubos of the other members, and finds and writes in this one. These calls obey the deny rules. */
export type MemberBlocks = ConstructorParameters<typeof ClusterSink>[0] & {
  /** @param options.first is asked before the others */
  readBlocks(
    wanted: readonly WantedBlock[],
    options: { ahead: number; first: PeerId | undefined } & Abortable
  ): AsyncIterable<Block | MissingBlock>
  /** The nearest member that has the block, if that is distant. */
  farHolder(block: WantedBlock, options: Abortable): Promise<PeerId | undefined>
}

export interface StreamOptions {
  readonly members: MemberBlocks
  readonly kubo: Pick<BlockBatches, 'read'>
  readonly localBlocks: Pick<LocalBlocks, 'has'>
  /** The pin, which tells whose Kubos to ask first. */
  readonly pin: Cid
  /**
   * `chain`: sources read ahead, and `pin/add` follows. `bulk`: from the end of the DAG backwards, so that it meets `pin/add` in the middle,
   * and few blocks come by both ways.
   */
  readonly shape: 'chain' | 'bulk'
  /** Awaited for each new block. */
  readonly onBlock: (bytes: number) => Promise<void>
  /** Asked before each round. */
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
/** Large blocks in one call. Only these can come by Bitswap too, and each call costs four round trips. */
const bulkBlocksMax = 96

/** Ends at the first block that no member gives: content from outside the cluster would cost a call to each member for every round. */
export async function stream(roots: readonly Cid[], options: StreamOptions): Promise<void> {
  if (options.shape === 'bulk') return void (await walkOnce(roots, options))
  for (let pass = 0, open = roots; pass < passesMax; pass++) {
    open = await skipKnown(open, options)
    if (!(await walkOnce(open, options)).hasMetKnown) return
  }
}

async function walkOnce(roots: readonly Cid[], options: StreamOptions): Promise<{ readonly hasMetKnown: boolean }> {
  const { members, localBlocks, pin, onBlock, mayGoOn, clock, signal } = options
  const isChain = options.shape === 'chain'
  using limit = new Limit([signal])
  const end = new Error('the rest is left to Bitswap')
  let nextAhead = firstAhead
  let holder: Promise<PeerId | undefined> | undefined
  const source: BlockSource = {
    name: 'the members',
    // The walk would read ahead only after rounds without known blocks, and `pin/add` is often a block ahead of it.
    sendsDags: isChain,
    silenceMs: Number.POSITIVE_INFINITY,
    async *read(wanted, { signal }) {
      const blocks = wanted.map(({ cid }) => ({ cid, root: pin }))
      // A member with the last block is likely to have all. Nearby, Bitswap moves large blocks with a third of the CPU time.
      const first = isChain ? undefined : await (holder ??= members.farHolder(blocks[0] as WantedBlock, limit)) // a call wants a block
      if (!isChain && first === undefined) return limit.abort(end)
      const ahead = isChain ? nextAhead : 0
      nextAhead = Math.min(aheadMax, 2 * nextAhead)
      for await (const some of batches(blocks, isChain ? blocks.length : bulkBlocksMax)) {
        // `pin/add` takes subtrees in any order, so it may have fetched some since the round began.
        const areThere = some.length < blocks.length ? await Promise.all(some.map(({ cid }) => localBlocks.has(cid, { signal }))) : []
        for await (const item of members.readBlocks(
          some.filter((_, at) => !areThere[at]),
          { ahead, first, signal }
        )) {
          if ('bytes' in item) yield item
          else return limit.abort(end)
        }
      }
    }
  }
  const kubo = new ClusterSink(members, { clock, signal })
  let knownInARow = 0
  const sink: BlockSink = {
    async look(wanted, call) {
      if (!mayGoOn() || knownInARow >= knownMax) limit.abort(end)
      limit.signal.throwIfAborted()
      if (!isChain)
        return (await kubo.look(wanted, call)).map(found => ('links' in found ? { ...found, links: found.links.toReversed() } : found))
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

/** Follows a chain as far as Kubo has it, thousands of blocks in a call. @returns the blocks below which the rest lies */
async function skipKnown(roots: readonly Cid[], { kubo, signal }: StreamOptions): Promise<readonly Cid[]> {
  const open = new Set(roots)
  for (let blocks = aheadMax; blocks >= aheadMax && open.size > 0 && open.size < narrowBlocks; ) {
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
