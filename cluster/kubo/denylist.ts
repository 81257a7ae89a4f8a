/**
 * Asks whether Kubo's own denylist allows paths. Concurrent questions about bare CIDs share one call, which begins after each of them.
 *
 * `refs` resolves all its arguments before it reads a block, and Kubo applies its denylist to each path that it resolves (kubo,
 * `objectsForPaths`). The last argument is no path. So an error that names it proves that all others have passed.
 */
import { type Abortable, unlessAborted } from '../../src/runtime/lifetime.ts'
import { tryPath } from '../../src/text/ipfs-path.ts'
import type { Cid } from '../../src/types.ts'
import type { Blocks } from './blocks.ts'
import type { Transport } from './transport.ts'

interface DenylistParts {
  readonly transport: Pick<Transport, 'request'>
  readonly blocks: Pick<Blocks, 'presenceOf'>
}

const lastArgument = 'end-of-list'
/** The URL stays below the 8 KiB that reverse proxies allow. */
const cidsMax = 64
/** After this time each question gets a call of its own, so that one broken connection does not hold up all reads. */
const callMs = 500

export class Denylist {
  readonly #parts: DenylistParts
  readonly #waiting: { readonly cid: Cid; readonly resolve: (hasPassed: boolean) => void }[] = []
  #isAsking = false

  constructor(parts: DenylistParts) {
    this.#parts = parts
  }

  /** `false` also if Kubo does not say. @throws only the reason of `signal` */
  async allows(path: string, { signal }: Abortable): Promise<boolean> {
    const parsed = tryPath(path)
    // Kubo has separate rules for each namespace.
    const cid = parsed?.namespace === 'ipfs' && parsed.segments.length === 0 ? parsed.root : undefined
    if (cid !== undefined && (await unlessAborted(this.#askTogether(cid), signal))) return true
    const presence = await this.#parts.blocks.presenceOf(path, { signal })
    return presence === 'present' || presence === 'absent'
  }

  #askTogether(cid: Cid): Promise<boolean> {
    return new Promise(resolve => {
      this.#waiting.push({ cid, resolve })
      if (!this.#isAsking) void this.#askAll()
    })
  }

  /** Never rejects. */
  async #askAll(): Promise<void> {
    this.#isAsking = true
    while (this.#waiting.length > 0) {
      // The requests that have arrived in this turn of the event loop join the call.
      await new Promise(resolve => setImmediate(resolve))
      const questions = this.#waiting.splice(0, cidsMax)
      const path = `refs?${questions.map(({ cid }) => `arg=${cid}&`).join('')}arg=${lastArgument}`
      const response = await this.#parts.transport.request({ path, idleMs: callMs }).catch(() => undefined)
      const havePassed = response?.status === 500 && response.body.includes(`invalid path \\"${lastArgument}\\"`)
      if (response === undefined) questions.push(...this.#waiting.splice(0))
      for (const { resolve } of questions) resolve(havePassed)
    }
    this.#isAsking = false
  }
}
