/**
 * Scrubs a copy soon after `pin/update` has made it. That command reads only the changed blocks, and assumes that Kubo has the shared ones
 * (boxo, `DiffEnumerate`). If one was lost unnoticed, the best time to find out is while the publisher is still online.
 *
 * Kubo has no cheaper check. `block/stat`, `dag/stat` and `refs` read each block. The commands that only look one up also announce it, and
 * answer from the key cache, which does not know that a file is gone. So the update does not wait, and the check is throttled.
 */
import { AbortScope } from '../../../src/runtime/lifetime.ts'
import { cidBytes, cidFromBytes } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { key, prefixRange } from '../../state/store/keys.ts'
import type { ReconcilerParts } from '../reconciler.ts'
import { checkCauses } from './check-causes.ts'
import { type Check, type CheckContext, duePollMs } from './check-queue.ts'
import type { ScrubOptions, ScrubPassesParts } from './scrub-passes.ts'

type UpdateCheckParts = Pick<ScrubPassesParts, 'store' | 'scrub' | 'checks' | 'clock'> & Pick<ReconcilerParts, 'wantedPin' | 'isBusy'>

const cause = 'check after an update'
const prefix = 'p/updated/'
/** Unfinished updates may wait for days, so they get only a part of the queue. A scan waits until it can fill the rest. */
const unfinishedMax = checkCauses[cause].queuedMax / 2
const unwanted = new Error('the pin was removed')

export class UpdateCheck {
  readonly #parts: UpdateCheckParts
  /** Whether some stored requests may be missing from the queue. */
  #needsScan = false
  #nextScanMs = 0

  constructor(parts: UpdateCheckParts) {
    this.#parts = parts
  }

  /** Queues the requests from before the start of this peer. */
  start(): void {
    this.#requestScan()
  }

  /** Call it before Kubo makes the pin. The request survives a restart, and waits for the end of the pin's operation. */
  async request(cid: Cid): Promise<void> {
    await this.#parts.store.write([{ type: 'put', key: keyOf(cid), value: cidBytes(cid) }], { sync: false })
    this.#enqueue(cid)
  }

  #requestScan(): void {
    const { checks, clock } = this.#parts
    this.#needsScan = true
    checks.add({
      cause: 'scan of stored updates',
      dueInMs: () => (checks.count(cause) > unfinishedMax ? duePollMs : this.#nextScanMs - clock.monotonicMs()),
      run: context => this.#scan(context),
      isRepeated: () => this.#needsScan
    })
  }

  async #scan({ rest, signal }: CheckContext): Promise<void> {
    const { store, checks, clock } = this.#parts
    const startMs = clock.monotonicMs()
    this.#nextScanMs = startMs + duePollMs
    this.#needsScan = false
    try {
      for await (const [, value] of store.rows(prefixRange(prefix))) {
        const isQueued = this.#enqueue(cidFromBytes(value))
        if (!isQueued && checks.count(cause) >= checkCauses[cause].queuedMax) break
      }
    } catch (error) {
      this.#needsScan = true
      throw error
    }
    if (this.#needsScan) await rest(clock.monotonicMs() - startMs, signal)
  }

  #enqueue(cid: Cid): boolean {
    const { checks, isBusy } = this.#parts
    let isDone = false
    const check: Check = {
      cause,
      key: cid,
      dueInMs: () => (isBusy(cid) ? duePollMs : 0),
      run: async context => {
        await this.#run(cid, context)
        isDone = true
      },
      isRepeated: () => !isDone
    }
    const isQueued = (!isBusy(cid) || checks.count(cause) < unfinishedMax) && checks.add(check)
    if (!isQueued && !this.#needsScan) this.#requestScan()
    return isQueued
  }

  async #run(cid: Cid, context: CheckContext): Promise<void> {
    const { store, wantedPin } = this.#parts
    // A scan of the stored requests may queue one whose check has ended since the scan began.
    if ((await store.get(keyOf(cid))) && (await wantedPin(cid))) await this.#scrubWhileWanted(cid, context)
    await store.write([{ type: 'delete', key: keyOf(cid) }], { sync: false })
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
