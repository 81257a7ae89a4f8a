/** Fails the fetches that wait for a block which is too large to be copied. The wantlist does not say which pin wants a block. */
import { blockCid } from '../../../src/blocks/cids.ts'
import { messageOf } from '../../../src/errors.ts'
import type { Tasks } from '../../../src/runtime/lifetime.ts'
import type { Log } from '../../../src/runtime/log.ts'
import type { Cid } from '../../../src/types.ts'
import { CopyError } from '../../kubo/copy-errors.ts'
import type { LocalBlocks } from '../../kubo/local-blocks.ts'
import type { Want } from './wantlist.ts'

/** An attempt for which Kubo fetches blocks. */
export interface RunningFetch {
  readonly root: Cid
  /** The blocks that Kubo is known to have, of those whose links it follows. */
  readonly nodes: number
  /** Time since its last progress. */
  readonly idleMs: number
  /** The same object as long as the attempt runs. */
  readonly signal: AbortSignal
  abort(reason: Error): void
}

interface OversizedBlocksParts {
  readonly localBlocks: Pick<LocalBlocks, 'walk'>
  readonly tasks: Pick<Tasks, 'run'>
  readonly log: Log
}

/** With its CID, such a block fits into a section of a CAR, in which members send it, and backups store it. */
export const blockBytesMax = 8_000_000
/** Walks at a time. Each has Kubo read all that it has of a pin. */
const walksMax = 4

export class OversizedBlocks {
  readonly #parts: OversizedBlocksParts
  /** What the last walk of each fetch has searched for. Another one is of use only after progress, or for another block. */
  readonly #walked = new WeakMap<AbortSignal, { readonly nodes: number; readonly sizes: ReadonlyMap<Cid, number> }>()
  readonly #walking = new Set<AbortSignal>()

  constructor(parts: OversizedBlocksParts) {
    this.#parts = parts
  }

  /** Aborts those of the fetches whose DAG is found to link to an oversized block among `wants`. Returns at once. */
  failFetches(fetches: readonly RunningFetch[], wants: readonly Want[]): void {
    const sizes = new Map(wants.flatMap(({ cid, oversizeBytes }) => (oversizeBytes ? [[blockCid(cid), oversizeBytes] as const] : [])))
    if (sizes.size === 0) return
    for (const fetch of fetches) {
      const { root, nodes, signal } = fetch
      if (failIfAmong(sizes, root, fetch) || nodes === 0) continue
      const last = this.#walked.get(signal)
      const isKnown = last?.nodes === nodes && sizes.keys().every(cid => last.sizes.has(cid))
      if (isKnown || this.#walking.has(signal) || this.#walking.size >= walksMax) continue
      this.#walked.set(signal, { nodes, sizes })
      this.#walking.add(signal)
      this.#parts.tasks.run('search for an oversized block', () => this.#walk(fetch, sizes))
    }
  }

  async #walk(fetch: RunningFetch, sizes: ReadonlyMap<Cid, number>): Promise<void> {
    const { localBlocks, log } = this.#parts
    const { root, signal } = fetch
    try {
      for await (const cid of localBlocks.walk(root, { signal })) if (failIfAmong(sizes, cid, fetch)) return
    } catch (error) {
      if (!signal.aborted) log.debug({ cid: root, reason: messageOf(error) }, 'search for an oversized block failed')
    } finally {
      this.#walking.delete(signal)
    }
  }
}

function failIfAmong(sizes: ReadonlyMap<Cid, number>, cid: Cid, fetch: RunningFetch): boolean {
  const size = sizes.get(blockCid(cid))
  if (size === undefined) return false
  const cause = `block ${cid} has ${size} bytes, and only blocks of up to ${blockBytesMax / 1e6} MB can be copied between peers`
  fetch.abort(new CopyError('oversized_block', `${cause}: add the content again in smaller blocks`))
  return true
}
