/**
 * Reads the blocks of copies from Kubo's own store, and hashes them here: with its default settings, Kubo does not notice wrong bytes.
 * Nothing here makes Kubo fetch a block, or takes one of its locks.
 */
import { blockCid, inlineBytes, isRaw } from '../../src/blocks/cids.ts'
import { Frontier, type OpenBlock } from '../../src/blocks/frontier.ts'
import { examine } from '../../src/blocks/links.ts'
import type { Block, FoundBlock } from '../../src/blocks/types.ts'
import { recycle } from '../../src/runtime/chunks.ts'
import { type Abortable, Limit } from '../../src/runtime/lifetime.ts'
import { tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { BlockBatches } from './block-batches.ts'
import { type FaultyBlock, faultyBlock } from './block-faults.ts'
import { type KuboPin, unreadablePrefix } from './kubo-pin.ts'

export interface CopyCheckerParts {
  readonly batches: Pick<BlockBatches, 'readEach' | 'getOversized'>
  /** Has Kubo read all blocks of a pin by itself. */
  measure(pin: KuboPin, options: Abortable): Promise<number>
}

/** Blocks that need no reading, because they and all blocks below them were found intact. */
export interface IntactBlocks {
  has(cids: readonly Cid[]): Promise<readonly boolean[]>
  add(blocks: { readonly leaves: readonly Cid[]; readonly parents: readonly Cid[] }): Promise<void>
}

/** What a check has read since it began. */
export interface ReadTotals {
  readonly nodes: number
  readonly bytes: number
}

export interface CheckOptions extends Abortable {
  /** Without it, every block is read. */
  readonly intact?: IntactBlocks | undefined
  /** Called after each round. The check waits for it, with no call to Kubo open. */
  readonly onProgress?: ((totals: ReadTotals) => Promise<void> | void) | undefined
}

export interface Verdict {
  readonly pin: KuboPin
  /** Describes one bad block of the copy. `null` if the copy is intact. */
  readonly damage: string | null
}

/** A round of the largest usual blocks takes a disk about two seconds. */
const roundBlocksMax = 256
const roundLimitMs = 600_000

/** Its methods throw a `ClusterError` if there is no verdict: Kubo may be down or refuse a command, or a proxy may time out. */
export class CopyChecker {
  readonly #kubo: CopyCheckerParts

  constructor(kubo: CopyCheckerParts) {
    this.#kubo = kubo
  }

  /** The bad blocks of a copy, except those that only a bad block links to. None is `oversized`. One may come again in a large copy. */
  async *badBlocks(pin: KuboPin, options: CheckOptions = {}): AsyncGenerator<FaultyBlock, void, undefined> {
    for await (const item of this.#walk([pin], options)) if ('fault' in item) yield item
  }

  /** One verdict for each pin, in any order. The pins share their calls to Kubo. */
  async *verdicts(pins: readonly KuboPin[], options: CheckOptions = {}): AsyncGenerator<Verdict, void, undefined> {
    for await (const item of this.#walk(pins, options)) if ('pin' in item) yield item
  }

  async *#walk(pins: readonly KuboPin[], { intact, onProgress, signal }: CheckOptions): AsyncGenerator<FaultyBlock | Verdict> {
    const parents: Cid[] = []
    const frontier = new Frontier<KuboPin>(intact && (cid => parents.push(cid)))
    const totals = { nodes: 0, bytes: 0 }
    for (const pin of pins) {
      // A CID that contains all its content has no stored bytes to hash, but Kubo may still refuse to serve it.
      if (inlineBytes(pin.cid) && isRaw(pin.cid)) yield* this.#verdictOfKubo(pin, signal)
      else frontier.giveBack(frontier.add(pin))
    }
    do {
      const blocks = await takeRound(frontier, intact)
      const results = await this.#read(blocks, totals, signal)
      const leaves: Cid[] = []
      for (const block of blocks) {
        const { cid, isDirect, root } = block
        const result = results.get(cid) ?? (await this.#askKubo({ cid, mode: isDirect ? 'direct' : 'recursive' }, signal))
        if ('fault' in result) {
          frontier.fail(block, { cid, kind: 'damaged', reason: describeDamage(result) })
          yield result
          continue
        }
        frontier.expand(block, result.links)
        // To remember a pin of one block would cost about as much as to read it again.
        if (intact && result.links.length === 0 && cid !== blockCid(root)) leaves.push(cid)
      }
      await intact?.add({ leaves, parents: parents.splice(0) })
      for (const { root: pin, missing } of frontier.decided.splice(0)) {
        const damage = missing.find(({ kind }) => kind === 'damaged')?.reason ?? null
        // The frontier itself gives up on an inline block whose links it cannot read.
        if (damage === null && missing.length > 0) yield* this.#verdictOfKubo(pin, signal)
        else yield { pin, damage }
      }
      await onProgress?.({ ...totals })
    } while (frontier.hasWaiting)
  }

  /** Reads and hashes blocks, and adds them to `totals`. One whose size, hash function or codec is not supported here has no result. */
  async #read(
    blocks: readonly OpenBlock[],
    totals: { nodes: number; bytes: number },
    signal: AbortSignal | undefined
  ): Promise<ReadonlyMap<Cid, FoundBlock | FaultyBlock>> {
    const { batches } = this.#kubo
    const results = new Map<Cid, FoundBlock | FaultyBlock>()
    using limit = new Limit([signal], { ms: roundLimitMs })
    for await (const first of batches.readEach([...new Set(blocks.map(({ cid }) => cid))], { signal: limit.signal })) {
      const { cid } = first
      const item = isOversized(first) ? await batches.getOversized(cid, limit) : first
      if ('fault' in item) {
        if (!isOversized(item)) results.set(cid, item)
        continue
      }
      const found = examine(item)
      if ('links' in found) results.set(cid, found)
      else if (found.kind === 'damaged') results.set(cid, { cid, fault: 'corrupt', message: '' })
      totals.nodes++
      totals.bytes += item.bytes.length
      recycle(item.bytes)
    }
    return results
  }

  /** Leaves a subgraph to Kubo, which stops at the first bad block, and hashes only with `Datastore.HashOnRead`. */
  async #askKubo(pin: KuboPin, signal: AbortSignal | undefined): Promise<FoundBlock | FaultyBlock> {
    try {
      await this.#kubo.measure(pin, { signal })
      return { cid: pin.cid, links: [] }
    } catch (error) {
      const block = faultyBlock(pin.cid, error)
      const absent = tryCid(/could not find (\w+)$/.exec(block.message)?.[1] ?? '')
      // Kubo's other errors do not say which block they are about.
      return absent === undefined ? { ...block, fault: 'unreadable' } : { ...block, cid: blockCid(absent) }
    }
  }

  async *#verdictOfKubo(pin: KuboPin, signal: AbortSignal | undefined): AsyncGenerator<FaultyBlock | Verdict> {
    const result = await this.#askKubo(pin, signal)
    if ('fault' in result) yield result
    yield { pin, damage: 'fault' in result ? describeDamage(result) : null }
  }
}

/** The text for the record of a copy. `isDamage` and `isUnreadable` recognise it. */
export function describeDamage({ cid, fault, message }: FaultyBlock): string {
  if (fault === 'absent') return `block ${cid} is missing`
  return fault === 'corrupt' ? `block ${cid} is corrupt` : `${unreadablePrefix}${message}`
}

/** The next blocks to read. Those that are known to be intact are decided at once. */
async function takeRound(frontier: Frontier<KuboPin>, intact: IntactBlocks | undefined): Promise<readonly OpenBlock[]> {
  const blocks = frontier.take(roundBlocksMax)
  const isIntact = (await intact?.has(blocks.map(({ cid }) => cid))) ?? []
  for (const [at, block] of blocks.entries()) if (isIntact[at]) frontier.release(block)
  return blocks.filter((_, at) => !isIntact[at])
}

function isOversized(item: Block | FaultyBlock): boolean {
  return 'fault' in item && item.fault === 'oversized'
}
