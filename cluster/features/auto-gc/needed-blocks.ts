/**
 * Has one collection keep the blocks that pins without a complete copy are known to need: those that can be reached from their roots.
 * The way to a block here may lead through nodes that only another member has, so the members are asked for the links of each gap.
 */
import { blockCid, isRaw } from '../../../src/blocks/cids.ts'
import { wantedMax } from '../../../src/blocks/types.ts'
import { ClusterError } from '../../../src/errors.ts'
import { batches } from '../../../src/runtime/batches.ts'
import { type Abortable, AbortScope } from '../../../src/runtime/lifetime.ts'
import { inParallel } from '../../../src/runtime/pool.ts'
import type { Cid, PeerId } from '../../../src/types.ts'
import type { KuboBlocks } from '../../content/kubo-blocks.ts'
import { KeptBlocks, type KeptBlocksParts, newVisited, type Visited } from './kept-blocks.ts'

export interface NeededBlocksParts extends KeptBlocksParts {
  readonly kubos: Pick<KuboBlocks, 'ask'>
  /** The other members whose Kubos are up. */
  readonly otherKubos: () => readonly PeerId[]
}

/** The members read each gap that they have, also a large leaf. So they are asked level by level, and for this long in one collection. */
const askingMsMax = 60_000
const gapsMax = 200_000
const readsAtOnce = 8

export class NeededBlocks {
  readonly #parts: NeededBlocksParts
  readonly #kept: KeptBlocks
  readonly #visited = newVisited()
  /** The blocks that may have links, that this Kubo does not give, and that no member was asked for yet. */
  #gaps = new Set<Cid>()

  constructor(parts: NeededBlocksParts) {
    this.#parts = parts
    this.#kept = new KeptBlocks(parts, { onGap: cid => this.#addGap(cid) })
  }

  get keptBlocks(): number {
    return this.#kept.count
  }

  /** Keeps `root` and the blocks below it, as far as this Kubo has them. */
  add(root: Cid, options: Abortable): Promise<void> {
    return this.#addPart(root, this.#visited, options)
  }

  /** Keeps this one block, if Kubo has it. */
  async addBlock(cid: Cid, options: Abortable): Promise<void> {
    if (!(await this.#isAbsent(cid, options))) await this.#kept.add(cid, options)
  }

  /** Like {@link add}, for roots of which Kubo may have fetched more since then. */
  async addAgain(roots: Iterable<Cid>, options: Abortable): Promise<void> {
    const visited = newVisited()
    for (const root of roots) await this.#addPart(root, visited, options)
  }

  /** Keeps the blocks below the gaps that other members can fill. */
  async addBelowGaps(options: Abortable): Promise<void> {
    using limit = new AbortScope([options.signal], { ms: askingMsMax })
    const members = new Set(this.#parts.otherKubos())
    while (this.#gaps.size > 0 && members.size > 0 && !limit.signal.aborted) {
      const level = this.#gaps
      this.#gaps = new Set()
      for await (const links of this.#linksOf(level, members, limit))
        await inParallel(links, cid => this.add(cid, options), { concurrency: readsAtOnce, afterError: 'await' })
    }
    options.signal?.throwIfAborted()
  }

  flush(options: Abortable): Promise<void> {
    return this.#kept.flush(options)
  }

  /** The links of each gap that a member has. A member that fails is taken out of `members`. */
  async *#linksOf(gaps: Set<Cid>, members: Set<PeerId>, { signal }: AbortScope): AsyncIterable<readonly Cid[]> {
    for (const member of members) {
      try {
        for await (const cids of batches([...gaps], wantedMax))
          for await (const found of this.#parts.kubos.ask(member, { action: 'find', cids, ahead: 0 }, { signal })) {
            signal.throwIfAborted()
            if ('links' in found && gaps.delete(found.cid)) yield found.links
          }
      } catch (error) {
        if (signal.aborted) return
        if (!(error instanceof ClusterError)) throw error
        members.delete(member)
      }
    }
  }

  /** A Kubo has nothing of most pins that wait, and a list of absent blocks would only take space. */
  async #addPart(root: Cid, visited: Visited, options: Abortable): Promise<void> {
    const name = blockCid(root)
    if (visited.get(name)) return
    if (!(await this.#isAbsent(root, options))) return await this.#kept.addBelow(root, visited, options)
    visited.set(name, true)
    this.#addGap(name)
  }

  async #isAbsent(cid: Cid, options: Abortable): Promise<boolean> {
    const block = await this.#parts.blocks.stat(cid, options)
    return 'fault' in block && block.fault === 'absent'
  }

  #addGap(cid: Cid): void {
    if (!isRaw(cid) && !this.#parts.isDenied(cid) && this.#gaps.size < gapsMax) this.#gaps.add(blockCid(cid))
  }
}
