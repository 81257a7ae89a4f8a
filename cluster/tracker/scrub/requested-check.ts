/**
 * A check whose caller waits for the result. It reads every block of one copy or of all, at full speed, and waits for the repair of those
 * that are damaged. A copy is intact only if this check has read it so: no record, earlier pass or ended repair counts.
 */

import { ClusterError, isFault, messageOf, refused } from '../../../src/errors.ts'
import type { Clock } from '../../../src/runtime/clock.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { Recent } from '../../../src/runtime/recent.ts'
import type { Cid, PinMode } from '../../../src/types.ts'
import type { IntactBlocks, ReadTotals } from '../../kubo/copy-checker.ts'
import { statusFromOperation } from '../local-status.ts'
import { isRunning, type Operation } from '../operation.ts'
import type { ReconcilerParts } from '../reconciler.ts'
import type { LocalStatus, WantedVersion } from '../tracker-api.ts'
import { hasNoVerdict, type Scrubber } from './scrubber.ts'

export interface RequestedCheckParts extends Pick<ReconcilerParts, 'wanted' | 'wantedPin'> {
  readonly scrubber: Pick<Scrubber, 'read'>
  readonly tracker: { confirmed(pin: WantedVersion, options: Abortable): Promise<LocalStatus>; readonly kuboError: string }
  readonly operationOf: (cid: Cid) => Operation | undefined
  /** Restarts the failed operation of a CID, or starts one if there is none. */
  readonly retry: (cid: Cid) => Promise<unknown>
  /** Why no operation starts. Empty if they do. */
  readonly whySuspended: () => string
  readonly clock: Clock
}

/** What a check has done since its last step. */
export interface CheckStep {
  readonly copies: number
  readonly bytes: number
  /** A copy that is not known to be intact. Without a CID, that holds for all that the check has not reached. */
  readonly failure: { readonly cid: Cid | null; readonly reason: string } | null
}

export interface CheckRequest {
  /** `null` for all copies. */
  readonly cid: Cid | null
  readonly onStep: (step: CheckStep) => Promise<void>
  readonly signal: AbortSignal
}

const groupPins = 128
/** Intact blocks that a check of all copies remembers, so that it need not read them again for the next pin that has them. */
const intactMax = 100_000
const repairsMax = 3
/** A copy that has yet to arrive is given up after this time without a block, because nobody may provide its content. */
const arrivalQuietMs = 30_000
const operationPollMs = 100

export class RequestedCheck {
  readonly #parts: RequestedCheckParts
  readonly #settings: CheckRequest
  readonly #startMs: number
  readonly #intact: IntactBlocks | undefined

  constructor(parts: RequestedCheckParts, settings: CheckRequest) {
    this.#parts = parts
    this.#settings = settings
    this.#startMs = parts.clock.monotonicMs()
    this.#intact = settings.cid === null ? recentBlocks() : undefined
  }

  /** @throws ClusterError `kubo_unreachable`, or the signal's reason */
  async run(): Promise<void> {
    const { cid, onStep } = this.#settings
    for await (const cids of cid === null ? this.#groups() : [[cid]]) {
      // One pin may be why Kubo gives no answer, so each then gets a read of its own below.
      const intact = await this.#read(cids).catch(error => (hasNoVerdict(error) ? undefined : Promise.reject(error)))
      const reasons = await Promise.all(cids.map(cid => this.#judge(cid, intact?.get(cid))))
      for (const [at, reason] of reasons.entries())
        if (reason !== '') await onStep({ copies: 0, bytes: 0, failure: { cid: cids[at] ?? null, reason } })
      await onStep({ copies: cids.length, bytes: 0, failure: null })
    }
  }

  /** Each group is listed anew, so that no list of the store stays open for days. */
  async *#groups(): AsyncIterable<readonly Cid[]> {
    for (let after: Cid | undefined; ;) {
      const cids: Cid[] = []
      for await (const { cid } of this.#parts.wanted({ after })) if (cids.push(cid) === groupPins) break
      if (cids.length === 0) return
      yield cids
      after = cids.at(-1)
    }
  }

  /** @returns the modes of the copies that are intact */
  async #read(cids: readonly Cid[]): Promise<ReadonlyMap<Cid, PinMode>> {
    const { onStep, signal } = this.#settings
    let reportedBytes = 0
    const onProgress = async ({ bytes }: ReadTotals): Promise<void> => {
      await onStep({ copies: 0, bytes: bytes - reportedBytes, failure: null })
      reportedBytes = bytes
    }
    const pins = await this.#parts.scrubber.read(cids, { intact: this.#intact, onProgress, signal })
    return new Map(pins.map(({ cid, mode }) => [cid, mode]))
  }

  /** @param readMode how the copy was read intact, if it was @returns why the copy is not intact; empty if it is */
  async #judge(cid: Cid, readMode: PinMode | undefined): Promise<string> {
    const { wantedPin, tracker, operationOf, retry } = this.#parts
    const { signal } = this.#settings
    const isNamed = this.#settings.cid !== null
    try {
      for (let repairs = 0; ; repairs++) {
        const wanted = await wantedPin(cid)
        if (wanted === undefined) return isNamed ? 'the pin was removed or has moved meanwhile: check it again' : ''
        const isRead = readMode === 'recursive' || readMode === wanted.mode
        if (isRead && (await tracker.confirmed(wanted, { signal })).status === 'pinned') return ''
        if (repairs === repairsMax) return `it was repaired or changed ${repairsMax} times, and is still not intact: check the disk`
        // Only a user who names a cancelled pin means to resume it.
        if (isNamed || operationOf(cid)?.state.name !== 'cancelled') await retry(cid)
        await this.#untilOperationEnds(cid)
        readMode = (await this.#read([cid])).get(cid)
      }
    } catch (error) {
      if (!hasNoVerdict(error) && !isFault(error, 'refused')) throw error
      return messageOf(error)
    }
  }

  /** A repair may take any time, because its attempt ends by itself if it makes no progress. @throws ClusterError `refused` if it fails */
  async #untilOperationEnds(cid: Cid): Promise<void> {
    const { operationOf, tracker, whySuspended, clock } = this.#parts
    for (let operation = operationOf(cid); operation !== undefined; operation = operationOf(cid)) {
      if (tracker.kuboError !== '') throw new ClusterError({ code: 'kubo_unreachable' }, tracker.kuboError)
      const { error, damage, state, sinceMs } = operation
      const nowMs = clock.monotonicMs()
      const quietMs = nowMs - Math.max(this.#startMs, sinceMs, isRunning(state) ? state.progressMs : 0)
      if (error !== '' || whySuspended() !== '' || (damage === '' && quietMs > arrivalQuietMs)) {
        const shown = statusFromOperation(operation, nowMs, whySuspended())
        throw refused(shown.error || `its status is still ${shown.status}`)
      }
      await clock.sleep(operationPollMs, { signal: this.#settings.signal })
    }
  }
}

function recentBlocks(): IntactBlocks {
  const blocks = new Recent<Cid, true>(intactMax)
  return {
    has: async cids => cids.map(cid => blocks.get(cid) === true),
    async add({ leaves, parents }) {
      for (const cid of [...leaves, ...parents]) blocks.set(cid, true)
    }
  }
}
