/**
 * Makes a damaged copy whole again, block by block, and without changing its pin. Each bad block comes from any member that has it intact,
 * whatever the state of that member's copy, and otherwise from the network.
 */
import { examine } from '../../../src/blocks/links.ts'
import { type Block, bytesOf, type MissingBlock } from '../../../src/blocks/types.ts'
import { isFault, messageOf, refused } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import { Mutexes } from '../../../src/runtime/mutexes.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid, FetchProgress } from '../../../src/types.ts'
import type { FaultyBlock } from '../../kubo/block-faults.ts'
import type { BlockReplacer } from '../../kubo/block-replacer.ts'
import { type CopyChecker, describeDamage, type ReadTotals } from '../../kubo/copy-checker.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import type { KuboPin } from '../../kubo/kubo-pin.ts'
import type { MemberBlocks } from '../prefetch/stream.ts'
import { fetchMissing } from './missing-blocks.ts'

export interface BlockRepairerParts {
  readonly kubo: Pick<Kubo, 'links' | 'complete'> & {
    readonly checker: Pick<CopyChecker, 'badBlocks'>
    readonly replacer: Pick<BlockReplacer, 'replace' | 'refetch' | 'count' | 'obstacle'>
  }
  /** Absent in a follower. */
  readonly members?: (() => Pick<MemberBlocks, 'readBlocks'>) | undefined
  readonly isDenied: (cid: Cid) => boolean
  readonly clock: Pick<Clock, 'monotonicMs'>
}

export interface RepairOptions {
  readonly signal: AbortSignal
  readonly onProgress: (progress: FetchProgress) => void
  /** Called if the members have not healed the copy, before the network is searched, which may take minutes. */
  readonly onStuck: (block: StuckBlock) => void
}

/** A bad block that was not replaced. */
export interface StuckBlock extends FaultyBlock {
  /** Why not, with the way on. */
  readonly reason: string
  /** A member that may have it could not be asked. */
  readonly mayPass: boolean
}

type Repair = KuboPin & RepairOptions & { readonly skipsAbsent?: boolean }

/** What has become of some bad blocks. */
interface Outcome {
  readonly stuck: StuckBlock[]
  /** Replaced blocks that have links. Nothing below them was checked yet. */
  readonly parents: Cid[]
}

const batchBlocks = 128
/** Batches of all repairs that are under way at a time, and the bytes at which each writes what it holds. */
const batchesMax = 8
const batchBytes = 8 << 20
/** Stuck blocks of each kind that one walk remembers. */
const stuckMax = 100
/** With more unchecked parents than this, the whole copy is walked again instead. */
const parentsMax = 100_000
/** After a walk that has left bad blocks, retries ask only for those, for this many times as long as it took. Short walks are repeated. */
const restFactor = 50
const shortWalkMs = 60_000
const restoreAdvice = 'restore it with "flotilla backup restore TARGET --lost"'
const followerAdvice = 'Kubo replaces a corrupt block from the network if Datastore.HashOnRead is true and Datastore.BlockKeyCacheSize is 0'

export class BlockRepairer {
  readonly #parts: BlockRepairerParts
  readonly #slots = new Mutexes<number>()
  readonly #resting = new Recent<Cid, { readonly stuck: readonly StuckBlock[]; readonly untilMs: number }>(200)
  #turn = 0

  constructor(parts: BlockRepairerParts) {
    this.#parts = parts
  }

  /** Returns once every block of the copy has been read intact. @throws ClusterError if some stay bad; the others are replaced by then */
  async repair({ cid, mode }: KuboPin, options: RepairOptions): Promise<void> {
    const { kubo } = this.#parts
    const repair = { cid, mode, ...options }
    await this.#failIfStillStuck(repair)
    let stuck = await this.#walk(repair)
    while (stuck[0] !== undefined) {
      repair.onStuck(stuck[0])
      const before = stuck
      if (!(await this.#searchNetwork(repair, before))) throw stillBad(before)
      stuck = await this.#walk(repair)
      const healed = before.filter(block => !stuck.some(({ cid }) => cid === block.cid))
      if (healed.length === 0) throw stillBad(stuck)
      kubo.replacer.count(healed.flatMap(({ cid, fault }) => (fault === 'absent' ? cid : [])))
    }
  }

  /** Replaces, as far as it can, the bad blocks that Kubo has of a pin which it has not made yet. The missing ones are left to `pin/add`. */
  async replaceStored({ cid, mode }: KuboPin, options: Omit<RepairOptions, 'onStuck'>): Promise<void> {
    const repair = { cid, mode, ...options, skipsAbsent: true, onStuck() {} }
    await this.#refetch(repair, await this.#walk(repair))
  }

  /** One block that is bad everywhere must not have a large copy read again at each retry. */
  async #failIfStillStuck(repair: Repair): Promise<void> {
    const rest = this.#resting.get(repair.cid)
    if (rest === undefined || this.#parts.clock.monotonicMs() >= rest.untilMs) return
    const { stuck } = await this.#replace(repair, rest.stuck)
    if (stuck[0] === undefined || stuck.length < rest.stuck.length) return
    repair.onStuck(stuck[0])
    if (!(await this.#refetch(repair, stuck))) throw stillBad(stuck)
  }

  /** Checks the copy, and replaces what the members have. @returns some of the blocks that stay bad, the absent ones last */
  async #walk(repair: Repair): Promise<readonly StuckBlock[]> {
    const { clock } = this.#parts
    const { cid: root, mode } = repair
    const startMs = clock.monotonicMs()
    const left = { stored: new Map<Cid, StuckBlock>(), absent: new Map<Cid, StuckBlock>() }
    const total = { nodes: 0, bytes: 0 }
    let replaced = new Set<Cid>()
    this.#resting.delete(root)
    // The subgraphs below all replaced parents share their batches, because each batch may cost an eviction of Kubo's key cache.
    do {
      const earlier = replaced
      const roots = earlier.size === 0 || earlier.size >= parentsMax ? [root] : [...earlier]
      replaced = new Set()
      for await (const bad of batches(this.#badBlocks(repair, roots, total), batchBlocks)) {
        const { stuck, parents } = await this.#replace(repair, bad)
        const relapsed = parents.find(cid => earlier.has(cid))
        if (relapsed !== undefined) throw refused(`block ${relapsed} is bad again after it was replaced: check the disk`)
        for (const cid of replaced.size < parentsMax ? parents : []) replaced.add(cid)
        for (const block of stuck) remember(block.fault === 'absent' ? left.absent : left.stored, block)
      }
    } while (mode === 'recursive' && replaced.size > 0)
    const stuck = [...left.stored.values(), ...left.absent.values()]
    const tookMs = clock.monotonicMs() - startMs
    if (stuck.length > 0 && tookMs > shortWalkMs) this.#resting.set(root, { stuck, untilMs: startMs + restFactor * tookMs })
    return stuck
  }

  /** Adds what it reads to `total`. */
  async *#badBlocks(repair: Repair, roots: readonly Cid[], total: { nodes: number; bytes: number }): AsyncGenerator<FaultyBlock> {
    const { mode, skipsAbsent, signal } = repair
    for (const cid of roots) {
      const before = { ...total }
      const onProgress = ({ nodes, bytes }: ReadTotals) => {
        total.nodes = before.nodes + nodes
        total.bytes = before.bytes + bytes
        repair.onProgress({ ...total })
      }
      for await (const block of this.#parts.kubo.checker.badBlocks({ cid, mode }, { onProgress, signal }))
        if (!skipsAbsent || block.fault !== 'absent') yield block
    }
  }

  async #replace(repair: Repair, bad: readonly FaultyBlock[]): Promise<Outcome> {
    const { kubo, members } = this.#parts
    const outcome: Outcome = { stuck: [], parents: [] }
    const wanted = new Map<Cid, FaultyBlock>()
    // Blocks that Kubo would not take are not transferred: a moved `--nocopy` file may have millions.
    const obstacle = bad.some(({ fault }) => fault !== 'absent') ? await kubo.replacer.obstacle({ signal: repair.signal }) : undefined
    for (const block of bad) {
      const reason = this.#reasonToSkip(block, obstacle)
      if (reason === undefined) wanted.set(block.cid, block)
      else outcome.stuck.push({ ...block, reason, mayPass: false })
    }
    if (members === undefined || wanted.size === 0) return outcome
    let failure = 'no member has answered'
    try {
      using _slot = await this.#slots.lock(this.#turn++ % batchesMax, repair)
      await this.#copy(repair, members(), wanted, outcome)
    } catch (error) {
      // This peer is busy, or Kubo refuses `block/put`. Bitswap may still bring the missing blocks.
      if (!isFault(error, 'overloaded') && !isFault(error, 'kubo_error')) throw error
      failure = messageOf(error)
    }
    for (const block of wanted.values()) outcome.stuck.push({ ...block, reason: failure, mayPass: true })
    return outcome
  }

  #reasonToSkip({ cid, fault }: FaultyBlock, obstacle: string | undefined): string | undefined {
    const { members, isDenied } = this.#parts
    if (isDenied(cid)) return 'it was taken down'
    if (fault === 'blocked') return "take it off Kubo's own denylist"
    if (fault === 'absent') return members ? undefined : 'Kubo searches the network for it'
    return obstacle ?? (members ? undefined : followerAdvice)
  }

  /** Copies blocks from the members. Each that is decided leaves `wanted`, and is noted in `outcome`. */
  async #copy(repair: Repair, members: Pick<MemberBlocks, 'readBlocks'>, wanted: Map<Cid, FaultyBlock>, outcome: Outcome): Promise<void> {
    const { kubo } = this.#parts
    const { cid: root, signal } = repair
    const giveUp = (cid: Cid, why: Pick<StuckBlock, 'reason' | 'mayPass'>) => {
      const block = wanted.get(cid)
      if (block !== undefined) outcome.stuck.push({ ...block, ...why })
      wanted.delete(cid)
    }
    const write = async (blocks: readonly Block[]) => {
      for (const [cid, reason] of await kubo.replacer.replace(blocks, { signal })) giveUp(cid, { reason, mayPass: false })
      for (const block of blocks) if (wanted.delete(block.cid) && mayHaveLinks(block)) outcome.parents.push(block.cid)
    }
    const held: Block[] = []
    const asked = [...wanted.keys()].map(cid => ({ cid, root }))
    for await (const item of members.readBlocks(asked, { ahead: 0, first: undefined, isUnverified: false, signal })) {
      if ('bytes' in item) held.push(item)
      else giveUp(item.cid, { reason: reasonOf(item), mayPass: item.kind === 'unreachable' })
      if (bytesOf(held) >= batchBytes) await write(held.splice(0))
    }
    await write(held)
  }

  /** @returns whether blocks have come @throws ClusterError `timeout` if a missing one does not */
  async #searchNetwork(repair: Repair, stuck: readonly StuckBlock[]): Promise<boolean> {
    const { kubo, isDenied } = this.#parts
    const { absent = [], corrupt = [] } = Object.groupBy(stuck, ({ fault }) => fault)
    if (await this.#refetch(repair, corrupt)) return true
    if (absent.length === 0 || absent.some(({ cid }) => isDenied(cid))) return false
    await fetchMissing(kubo, repair, repair)
    return true
  }

  /** @returns whether any of the blocks is intact now */
  async #refetch({ signal }: Repair, blocks: readonly StuckBlock[]): Promise<boolean> {
    const cids = blocks.map(({ cid }) => cid)
    return (await this.#parts.kubo.replacer.refetch(cids, { signal })).length > 0
  }
}

/** The text for the status of the copy. */
export function describeStuck(block: StuckBlock): string {
  const name = block.fault === 'absent' || block.fault === 'corrupt' ? '' : ` (block ${block.cid})`
  return `${describeDamage(block).text}${name}; ${block.reason}`
}

function remember(blocks: Map<Cid, StuckBlock>, block: StuckBlock): void {
  if (blocks.size < stuckMax) blocks.set(block.cid, block)
}

function reasonOf({ kind, reason }: MissingBlock): string {
  return kind === 'absent' || kind === 'damaged' ? `no member has it intact: ${restoreAdvice}` : reason
}

function mayHaveLinks(block: Block): boolean {
  const found = examine(block)
  return !('links' in found) || found.links.length > 0
}

function stillBad({ length }: readonly StuckBlock[]): Error {
  return refused(`${length >= stuckMax ? 'at least ' : ''}${length} bad ${length === 1 ? 'block was' : 'blocks were'} not replaced`)
}
