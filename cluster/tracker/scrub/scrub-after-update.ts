/**
 * Scrubs a copy soon after `pin/update` has made it. That command reads only the changed blocks, and assumes that Kubo has the shared ones
 * (boxo, `DiffEnumerate`). If one was lost unnoticed, the best time to find out is while the publisher is still online.
 *
 * Kubo has no cheaper check. `block/stat`, `dag/stat` and `refs` read each block. The commands that only look one up also announce it, and
 * answer from the key cache, which does not know that a file is gone. So the update does not wait, and the check is throttled.
 */
import { AbortScope, type Tasks } from '../../../src/runtime/lifetime.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { key, prefixRange } from '../../state/store/keys.ts'
import type { ReconcilerParts } from '../reconciler.ts'
import { type CheckContext, duePollMs } from './check-queue.ts'
import type { ScrubOptions, ScrubPassesParts } from './scrub-passes.ts'

interface UpdateCheckParts extends Pick<ScrubPassesParts, 'store' | 'scrub' | 'checks'>, Pick<ReconcilerParts, 'wantedPin' | 'isOwned'> {
  readonly tasks: Pick<Tasks, 'run'>
}

const cause = 'check after an update'
const prefix = 'p/updated/'
const unwanted = new Error('the pin was removed')

export class UpdateCheck {
  readonly #parts: UpdateCheckParts
  /** Whether some stored requests did not fit into the queue. */
  #hasOverflowed = false

  constructor(parts: UpdateCheckParts) {
    this.#parts = parts
  }

  /** Queues the requests from before the start of this peer. */
  start(): void {
    this.#parts.tasks.run(cause, () => this.#enqueueStored())
  }

  /** Call it before Kubo makes the pin. The request survives a restart, and waits for the end of the pin's operation. */
  async request(cid: Cid): Promise<void> {
    await this.#parts.store.write([{ type: 'put', key: keyOf(cid), value: cidBytes(cid) }], { sync: false })
    this.#enqueue(cid)
  }

  async #enqueueStored(): Promise<void> {
    this.#hasOverflowed = false
    for await (const [, value] of this.#parts.store.rows(prefixRange(prefix))) if (!this.#enqueue(cidFromBytes(value))) return
  }

  #enqueue(cid: Cid): boolean {
    const { checks, isOwned } = this.#parts
    let isDone = false
    const isQueued = checks.add({
      cause,
      key: cid,
      dueInMs: () => (isOwned(cid) ? duePollMs : 0),
      run: async context => {
        await this.#run(cid, context)
        isDone = true
      },
      isRepeated: () => !isDone
    })
    this.#hasOverflowed ||= !isQueued
    return isQueued
  }

  async #run(cid: Cid, context: CheckContext): Promise<void> {
    const { store, wantedPin } = this.#parts
    // A scan of the stored requests may queue one whose check has ended since the scan began.
    if ((await store.get(keyOf(cid))) && (await wantedPin(cid))) await this.#scrubWhileWanted(cid, context)
    await store.write([{ type: 'delete', key: keyOf(cid) }], { sync: false })
    if (this.#hasOverflowed) await this.#enqueueStored()
  }

  async #scrubWhileWanted(cid: Cid, { rest, signal: stop }: CheckContext): Promise<void> {
    const { scrub, wantedPin } = this.#parts
    using limit = new AbortScope([stop])
    const { signal } = limit
    const afterRound: ScrubOptions['afterRound'] = async ({ workedMs }) => {
      await rest(workedMs, signal)
      if ((await wantedPin(cid)) === undefined) limit.abort(unwanted)
    }
    try {
      await scrub(new Set([cid]), { afterRound, signal })
    } catch (error) {
      if (error !== unwanted) throw error
    }
  }
}

function keyOf(cid: Cid): Uint8Array {
  return key(prefix, cidBytes(cid))
}
