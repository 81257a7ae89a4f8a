/**
 * Finds out whether an upload is new to the cluster, before its root is known. Content that is pinned already keeps its holders, so the
 * members that a new pin would get must not be sent any of it. One block that no member has proves that it is not.
 *
 * The source's own Kubo is storing the upload meanwhile, and may have a block only for that reason. That merely delays the answer: a lookup
 * starts when a block passes, and usually comes before Kubo has written it.
 */

import { AbortScope } from '../../src/runtime/lifetime.ts'
import type { Cid, PeerId } from '../../src/types.ts'
import type { LocalBlocks } from '../kubo/local-blocks.ts'
import { isKuboUp } from '../reports/availability.ts'
import { askSupply } from './endpoints.ts'
import type { PipelineParts } from './pipeline.ts'

export interface NewContentParts extends Pick<PipelineParts, 'rpc' | 'tasks' | 'candidates'> {
  readonly localBlocks: Pick<LocalBlocks, 'has'>
}

/** A member that needs longer counts as lacking the block, so that a sick one does not keep every upload from its pipeline. */
const answerMs = 1_000

export class NewContentDetector {
  readonly #parts: NewContentParts
  readonly #onNew: () => void
  /** The block to look up next. Those that pass during a lookup are skipped, except for the last. */
  #next: Cid | undefined
  #state: 'idle' | 'asking' | 'new' = 'idle'
  /** The other member that has had the last block. It is asked first, which spares the others. */
  #holder: PeerId | undefined

  /** @param onNew is called at most once */
  constructor(parts: NewContentParts, onNew: () => void) {
    this.#parts = parts
    this.#onNew = onNew
  }

  get isNew(): boolean {
    return this.#state === 'new'
  }

  onBlock(cid: Cid): void {
    this.#next = cid
    if (this.#state !== 'idle') return
    this.#state = 'asking'
    this.#parts.tasks.run('pipeline', signal => this.#lookUp(signal))
  }

  async #lookUp(signal: AbortSignal): Promise<void> {
    for (let cid = this.#next; cid !== undefined; cid = this.#next) {
      this.#next = undefined
      if (await this.#isKnown(cid, signal)) continue
      this.#state = 'new'
      return this.#onNew()
    }
    this.#state = 'idle'
  }

  async #isKnown(cid: Cid, signal: AbortSignal): Promise<boolean> {
    const { rpc, localBlocks, candidates } = this.#parts
    if (await localBlocks.has(cid, { signal }).catch(() => true)) return true
    if (this.#holder !== undefined && (await this.#isAt(this.#holder, cid, signal))) return true
    const others = candidates().filter(member => member.id !== rpc.self && isKuboUp(member))
    const answers = await Promise.all(others.map(({ id }) => this.#isAt(id, cid, signal)))
    this.#holder = others[answers.indexOf(true)]?.id
    return this.#holder !== undefined
  }

  async #isAt(peer: PeerId, cid: Cid, stop: AbortSignal): Promise<boolean> {
    using limit = new AbortScope([stop], { ms: answerMs })
    return (await askSupply.call(this.#parts.rpc, peer, cid, limit).catch(() => 'none')) !== 'none'
  }
}
