/**
 * Notices that the disk of this peer's Kubo hangs. Such a Kubo answers its heartbeats and reports no error, and its pins stall like those of
 * content that no node has. Only a write of a new block tells the two apart.
 *
 * By default Kubo does not sync its blocks, so that write may succeed in the page cache. But it does sync each pin, and no pin can be looked
 * up meanwhile. So a lookup follows the write.
 */
import { isAtLeast } from '../../src/kubo/versions.ts'
import { type Clock, sleepUnlessWoken } from '../../src/runtime/clock.ts'
import { AbortScope, type Tasks } from '../../src/runtime/lifetime.ts'
import type { BlockBatches } from './block-batches.ts'
import type { Kubo } from './kubo.ts'
import type { PinLock } from './pin-lock.ts'

export interface HungDiskParts {
  readonly kubo: Pick<Kubo, 'version'> & {
    readonly batches: Pick<BlockBatches, 'probeWrite'>
    readonly pinLock: Pick<PinLock, 'probeLookup' | 'mayBeListing'>
  }
  readonly clock: Pick<Clock, 'monotonicMs' | 'sleep'>
  readonly tasks: Pick<Tasks, 'run'>
}

/** A disk that is only busy can take seconds for a synced write. */
export const hungMs = 20_000
/** A lookup waits for the several syncs of one pin. */
const hungLookupMs = 30_000
const listingPollMs = 2_000
/** This version is known to release the mutex of its pins while it announces them, which takes hours and shows in no command. */
const lookupKubo = '0.43.1'
/** Each probe leaves a small block until the next garbage collection. */
const probeIntervalMs = 10_000
/** An unanswered write is repeated after this time, in case its connection was lost. Each one blocks a thread in a Kubo whose disk hangs. */
const repeatMs = 600_000

export class HungDiskDetector {
  readonly #parts: HungDiskParts
  #probedMs = Number.NEGATIVE_INFINITY
  #isProbing = false
  #isWriting = false
  #isLookupHung = false

  constructor(parts: HungDiskParts) {
    this.#parts = parts
  }

  /** Whether a write has been under way for {@link hungMs}, or a lookup hangs. That is also so while Kubo is frozen. */
  get isHung(): boolean {
    return this.#isLookupHung || (this.#isWriting && this.#parts.clock.monotonicMs() - this.#probedMs >= hungMs)
  }

  /** Call it repeatedly while a pin or an upload stalls. One stall causes at most one probe. @param stalledSinceMs on the monotonic clock */
  suspect(stalledSinceMs: number): void {
    const nowMs = this.#parts.clock.monotonicMs()
    if (this.#isProbing || this.#probedMs >= stalledSinceMs || nowMs - this.#probedMs < probeIntervalMs) return
    this.#probedMs = nowMs
    this.#isProbing = true
    this.#parts.tasks.run('hung disk probe', stop => this.#probe(stop).finally(() => (this.#isProbing = false)))
  }

  async #probe(stop: AbortSignal): Promise<void> {
    const { batches, pinLock } = this.#parts.kubo
    this.#isWriting = true
    await untilAnswered(signal => batches.probeWrite({ signal }), stop)
    this.#isWriting = false
    const lookup = untilAnswered(signal => pinLock.probeLookup({ signal }), stop)
    this.#isLookupHung = await this.#hangs(lookup, stop)
    await lookup
    this.#isLookupHung = false
  }

  /** Resolves with `true` once the lookup has waited {@link hungLookupMs} without another explanation, and with `false` when it ends. */
  async #hangs(lookup: Promise<void>, signal: AbortSignal): Promise<boolean> {
    const { clock } = this.#parts
    let isAnswered = false
    const woken = lookup.then(() => void (isAnswered = true))
    const startMs = clock.monotonicMs()
    for (let sinceMs = startMs; clock.monotonicMs() - sinceMs < hungLookupMs;) {
      await sleepUnlessWoken(clock, listingPollMs, { woken, signal })
      if (isAnswered) return false
      if (await this.#mayBeListing(clock.monotonicMs() - startMs, signal).catch(() => true)) sinceMs = clock.monotonicMs()
    }
    return !isAnswered
  }

  async #mayBeListing(waitedMs: number, signal: AbortSignal): Promise<boolean> {
    const { kubo } = this.#parts
    // This comes first, because it also notes a search, on every version of Kubo.
    if (await kubo.pinLock.mayBeListing(waitedMs, { signal })) return true
    return isAtLeast(await kubo.version({ maxAgeMs: hungLookupMs, signal }), lookupKubo) !== true
  }
}

/** An error is an answer too: `tracker/kubo-failures.ts` deals with writes that fail. */
async function untilAnswered(call: (signal: AbortSignal) => Promise<unknown>, stop: AbortSignal): Promise<void> {
  for (;;) {
    using limit = new AbortScope([stop], { ms: repeatMs })
    await call(limit.signal)
    if (!limit.signal.aborted || stop.aborted) return
  }
}
