/**
 * Scrubs a copy soon after `pin/update` has made it. That command reads only the changed blocks, and assumes that Kubo has the shared ones
 * (boxo, `DiffEnumerate`). If one was lost unnoticed, the best time to find out is while the publisher is still online.
 *
 * Kubo has no cheaper check. `block/stat`, `dag/stat` and `refs` read each block. The commands that only look one up also announce it, and
 * answer from the key cache, which does not know that a file is gone. So the update does not wait, and the check rests like a pass.
 */
import { AbortScope, type Tasks } from '../../../src/runtime/lifetime.ts'
import { Mutexes } from '../../../src/runtime/mutexes.ts'
import { type Pause, Wakeup, type Worker } from '../../../src/runtime/worker.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { key, prefixRange } from '../../state/store/keys.ts'
import type { ReconcilerParts } from '../reconciler.ts'
import { restMsAfter, type ScrubOptions, type ScrubPassesParts } from './scrub-passes.ts'

interface UpdateCheckParts extends Pick<ScrubPassesParts, 'store' | 'scrub' | 'clock'>, Pick<ReconcilerParts, 'wantedPin' | 'isOwned'> {
  readonly tasks: Pick<Tasks, 'run'>
}

const prefix = 'p/updated/'
/** Several checks run side by side, so that a small site does not wait days for an archive. */
const checksMax = 4
const pollMs = 2_000
const idleMs = 86_400_000
const unwanted = new Error('the pin was removed')

export class UpdateCheck {
  readonly #wakeup = new Wakeup()
  readonly worker: Worker = { name: 'check after an update', intervalMs: idleMs, wakeup: this.#wakeup, work: () => this.#startChecks() }
  readonly #parts: UpdateCheckParts
  readonly #running = new Set<Cid>()
  /** The checks rest one after another, so that together they take the share of the disk's time that a pass takes. */
  readonly #rests = new Mutexes<'rest'>()

  constructor(parts: UpdateCheckParts) {
    this.#parts = parts
  }

  /** Call it before Kubo makes the pin. The request survives a restart, and waits for the end of the pin's operation. */
  async request(cid: Cid): Promise<void> {
    await this.#parts.store.write([{ type: 'put', key: key(prefix, cidBytes(cid)), value: cidBytes(cid) }], { sync: false })
    this.#wakeup.wake()
  }

  async #startChecks(): Promise<Pause> {
    const { store, isOwned, tasks } = this.#parts
    let pauseMs = idleMs
    for await (const [, value] of store.rows(prefixRange(prefix))) {
      pauseMs = pollMs
      if (this.#running.size >= checksMax) break
      const cid = cidFromBytes(value)
      if (this.#running.has(cid) || isOwned(cid)) continue
      this.#running.add(cid)
      tasks.run('check after an update', stop => this.#check(cid, stop).finally(() => this.#running.delete(cid)))
    }
    return pauseMs
  }

  async #check(cid: Cid, stop: AbortSignal): Promise<void> {
    const { store, scrub, wantedPin, clock } = this.#parts
    using limit = new AbortScope([stop])
    const { signal } = limit
    const afterRound: ScrubOptions['afterRound'] = async ({ workedMs }) => {
      using _turn = await this.#rests.lock('rest', { signal })
      await clock.sleep(restMsAfter(workedMs), { signal })
      if ((await wantedPin(cid)) === undefined) limit.abort(unwanted)
    }
    try {
      if (await wantedPin(cid)) await scrub(new Set([cid]), { afterRound, signal })
    } catch (error) {
      if (error !== unwanted) throw error
    }
    await store.write([{ type: 'delete', key: key(prefix, cidBytes(cid)) }], { sync: false })
  }
}
