/**
 * Reads the blocks of copies from Kubo's own store, and hashes them here: with its default settings, Kubo does not notice wrong bytes.
 * Nothing here makes Kubo fetch a block, or takes one of its locks.
 */
import { blockCid, inlineBytes, isRaw } from '../../src/blocks/cids.ts'
import { Frontier, type OpenBlock } from '../../src/blocks/frontier.ts'
import { examine } from '../../src/blocks/links.ts'
import type { Block, FoundBlock } from '../../src/blocks/types.ts'
import { recycle } from '../../src/runtime/chunks.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { tryCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import type { BlockBatches } from './block-batches.ts'
import { type FaultyBlock, faultyBlock } from './block-faults.ts'
import { type Damage, unreadableCopy } from './copy-errors.ts'
import type { KuboPin } from './kubo-pin.ts'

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
  readonly damage: Damage | null
}

type Finding = FoundBlock | FaultyBlock
type Totals = { nodes: number; bytes: number }

/** A round of the largest usual blocks takes a disk about two seconds. */
const roundBlocksMax = 256
/** Links wait in memory for their turn, and one block of a folder can have 20,000. */
const roundLinksMax = 50_000
const roundLimitMs = 600_000
/** Each check remembers only this many leaves in memory, because many checks may run at a time. */
const leavesMax = 10_000

/** Its methods throw a `ClusterError` if there is no verdict: Kubo may be down or refuse a command, or a proxy may time out. */
export class CopyChecker {
  readonly #kubo: CopyCheckerParts

  constructor(kubo: CopyCheckerParts) {
    this.#kubo = kubo
  }

  /** The bad blocks of a copy, except those that only a bad block links to. None is `oversized`. One may come again in a large copy. */
  async *badBlocks(pin: KuboPin, options: CheckOptions = {}): AsyncGenerator<FaultyBlock, void, undefined> {
    for await (const item of this.#walk([pin], options, () => false)) if ('fault' in item) yield item
  }

  /** One verdict for each pin, in any order. The pins share their calls to Kubo, and must have different CIDs. */
  async *verdicts(pins: readonly KuboPin[], options: CheckOptions = {}): AsyncGenerator<Verdict, void, undefined> {
    const open = new Set(pins)
    for await (const item of this.#walk(pins, options, () => open.size === 0)) if ('pin' in item && open.delete(item.pin)) yield item
  }

  /** A damaged pin may get several verdicts: the first comes at its first bad block, because the rest of it may take days. */
  async *#walk(pins: readonly KuboPin[], options: CheckOptions, isDone: () => boolean): AsyncGenerator<FaultyBlock | Verdict> {
    const { intact, onProgress, signal } = options
    const parents: Cid[] = []
    const frontier = new Frontier<KuboPin>({ leavesMax, onWholeParent: intact && (cid => parents.push(cid)) })
    const totals = { nodes: 0, bytes: 0 }
    for (const pin of pins) {
      // A CID that contains all its content has no stored bytes to hash, but Kubo may still refuse to serve it.
      if (inlineBytes(pin.cid) && isRaw(pin.cid)) yield* this.#verdictOfKubo(pin, signal)
      else frontier.giveBack(frontier.add(pin))
    }
    do {
      const leaves: Cid[] = []
      for (const [block, result] of await this.#round(frontier, totals, options)) {
        if ('fault' in result) yield* fail(frontier, { block, fault: result, pins })
        else frontier.expand(block, result.links)
        if (intact && isLeafBelowRoot(block, result)) leaves.push(block.cid)
      }
      await intact?.add({ leaves, parents: parents.splice(0).filter(cid => !inlineBytes(cid)) })
      yield* this.#decided(frontier, signal)
      await onProgress?.({ ...totals })
    } while (frontier.hasWaiting && !isDone())
  }

  /** Takes the next blocks from the frontier, and examines them. */
  async #round(frontier: Frontier<KuboPin>, totals: Totals, { intact, signal }: CheckOptions): Promise<ReadonlyMap<OpenBlock, Finding>> {
    const blocks = await takeUnknown(frontier, intact)
    const read = await this.#read([...new Set(blocks.map(({ cid }) => cid))], totals, signal)
    frontier.giveBack(blocks.filter(({ cid }) => !read.has(cid)))
    const findings = new Map<OpenBlock, Finding>()
    for (const block of blocks) {
      const { cid, isDirect } = block
      const finding = read.get(cid)
      if (finding === 'unsupported') findings.set(block, await this.#askKubo({ cid, mode: isDirect ? 'direct' : 'recursive' }, signal))
      else if (finding !== undefined) findings.set(block, finding)
    }
    return findings
  }

  /** Reads and hashes blocks until they have too many links, and adds them to `totals`. */
  async #read(cids: readonly Cid[], totals: Totals, signal: AbortSignal | undefined): Promise<ReadonlyMap<Cid, Finding | 'unsupported'>> {
    const { batches } = this.#kubo
    const findings = new Map<Cid, Finding | 'unsupported'>()
    let links = 0
    using limit = new AbortScope([signal], { ms: roundLimitMs })
    for await (const first of batches.readEach(cids, { signal: limit.signal })) {
      const item = 'fault' in first && first.fault === 'oversized' ? await batches.getOversized(first.cid, limit) : first
      const finding = findingOf(item)
      findings.set(item.cid, finding)
      if ('fault' in item) continue
      totals.nodes++
      totals.bytes += item.bytes.length
      recycle(item.bytes)
      if (finding !== 'unsupported' && 'links' in finding) links += finding.links.length
      if (links > roundLinksMax) break
    }
    return findings
  }

  async *#decided(frontier: Frontier<KuboPin>, signal: AbortSignal | undefined): AsyncGenerator<FaultyBlock | Verdict> {
    for (const { root: pin, missing } of frontier.decided.splice(0)) {
      const bad = missing.find(({ kind }) => kind === 'damaged' || kind === 'unreachable')
      const damage: Damage | null = bad ? { code: bad.kind === 'damaged' ? 'bad_block' : 'unreadable', text: bad.reason } : null
      // The frontier itself gives up on an inline block whose links it cannot read.
      if (damage === null && missing.length > 0) yield* this.#verdictOfKubo(pin, signal)
      else yield { pin, damage }
    }
  }

  /** Leaves a subgraph to Kubo, which stops at the first bad block, and hashes only with `Datastore.HashOnRead`. */
  async #askKubo(pin: KuboPin, signal: AbortSignal | undefined): Promise<Finding> {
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

export function describeDamage({ cid, fault, message }: FaultyBlock): Damage {
  if (fault === 'absent') return { code: 'bad_block', text: `block ${cid} is missing` }
  return fault === 'corrupt' ? { code: 'bad_block', text: `block ${cid} is corrupt` } : unreadableCopy(message)
}

/** The next blocks to read. Those that are known to be intact are decided at once. */
async function takeUnknown(frontier: Frontier<KuboPin>, intact: IntactBlocks | undefined): Promise<readonly OpenBlock[]> {
  const blocks = frontier.take(roundBlocksMax)
  const isIntact = (await intact?.has(blocks.map(({ cid }) => cid))) ?? []
  for (const [at, block] of blocks.entries()) if (isIntact[at]) frontier.release(block)
  return blocks.filter((_, at) => !isIntact[at])
}

/** `unsupported`: the size, the hash function or the codec is not handled here, which is no sign of damage. */
function findingOf(item: Block | FaultyBlock): Finding | 'unsupported' {
  if ('fault' in item) return item.fault === 'oversized' ? 'unsupported' : item
  const found = examine(item)
  if ('links' in found) return found
  return found.kind === 'damaged' ? { cid: item.cid, fault: 'corrupt', message: '' } : 'unsupported'
}

/** Yields the fault, and the verdict of the pin that has led to it. The frontier passes it on to other pins that share the block. */
function* fail(
  frontier: Frontier<KuboPin>,
  { block, fault, pins }: { readonly block: OpenBlock; readonly fault: FaultyBlock; readonly pins: readonly KuboPin[] }
): Generator<FaultyBlock | Verdict> {
  const damage = describeDamage(fault)
  frontier.fail(block, { cid: block.cid, kind: damage.code === 'bad_block' ? 'damaged' : 'unreachable', reason: damage.text })
  yield fault
  for (const pin of pins) if (pin.cid === block.root) yield { pin, damage }
}

/** A root does not count: to remember a pin of one block would cost about as much as to read it again. */
function isLeafBelowRoot({ parents }: OpenBlock, finding: Finding): boolean {
  return 'links' in finding && finding.links.length === 0 && parents.some(parent => 'parents' in parent)
}
