/**
 * Ends a garbage collection, or the removal of a block before it, if Kubo is stuck. Kubo sends nothing while it marks, which may take hours,
 * so silence proves nothing. A call is ended only if Kubo's goroutines show where it is blocked. If they show nothing known, it goes on.
 */
import { ClusterError, isFault, messageOf, refused } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { Damage } from './copy-errors.ts'
import type { KuboPin } from './kubo-pin.ts'
import type { LocalBlocks } from './local-blocks.ts'
import type { PinLock } from './pin-lock.ts'

export interface CollectionWatchdogParts {
  readonly kubo: {
    readonly localBlocks: Pick<LocalBlocks, 'brokenPin' | 'mfsRoot'>
    readonly pinLock: Pick<PinLock, 'users'>
    goroutines(options: Abortable): Promise<string>
    missing(pin: KuboPin, options: Abortable): Promise<Damage | null>
  }
  readonly clock: Pick<Clock, 'sleep'>
}

/** Dispose it when the call has ended. */
export interface CollectionWatch extends Disposable {
  /** The signal for the call. If Kubo is stuck, its reason is a `ClusterError` with the cause. */
  readonly signal: AbortSignal
  /** Kubo has sent something, so it is past every place where it can be stuck. */
  onOutput(): void
}

/** Kubo writes every folder of MFS that it has in memory, which may be thousands. */
const mfsMs = 300_000

/**
 * Each phase has a function that is then on a stack, and a time after which it is examined. The first match counts: whatever has the lock
 * comes before whatever waits for it, and the goroutine of a failed start comes last, because it stays until Kubo restarts.
 */
const phases = [
  // Since 0.43, Kubo reads MFS in this closure, with the lock held.
  { name: 'reading MFS', frame: 'GarbageCollectAsync.func', limitMs: mfsMs },
  { name: 'collecting', frame: 'kubo/gc.GC.func', limitMs: Number.POSITIVE_INFINITY },
  { name: 'searching pins', frame: 'blockstoreutil.FilterPinned', limitMs: 60_000 },
  { name: 'waiting for the lock', frame: '(*gclocker).GCLock', limitMs: 60_000 },
  { name: 'reading MFS', frame: 'corerepo.BestEffortRoots', limitMs: mfsMs },
  // From 0.26 to 0.42, Kubo sends an error in writing the root of MFS into a channel that has no reader.
  { name: 'failed to start', frame: 'corerepo.GarbageCollectAsync', limitMs: 20_000 }
] as const

type Phase = (typeof phases)[number]

const pollMs = 10_000

export class CollectionWatchdog {
  readonly #parts: CollectionWatchdogParts

  constructor(parts: CollectionWatchdogParts) {
    this.#parts = parts
  }

  /** Watches one call of `repo/gc` or `block/rm`. An ended collection stays in the queue of Kubo's lock, but then removes nothing. */
  watch({ signal }: Abortable): CollectionWatch {
    const call = new AbortScope([signal])
    const polling = new AbortController()
    this.#pollUntilStuck(polling).catch(cause => polling.signal.aborted || call.abort(cause))
    return {
      signal: call.signal,
      onOutput: () => polling.abort(watchEnded),
      [Symbol.dispose]() {
        polling.abort(watchEnded)
        call[Symbol.dispose]()
      }
    }
  }

  /**
   * To remove a block, Kubo searches all pins, and waits for any missing block with its lock held (boxo, `traverseIndirectPins`). This check
   * reads only local blocks. It passes if Kubo does not allow it.
   *
   * @throws ClusterError `refused` with the pin and its block
   */
  async requireReadablePins(options: Abortable): Promise<void> {
    const cause = await this.#unreadablePin(options)
    if (cause !== undefined) throw cause
  }

  /** @throws ClusterError with the cause; `signal.reason` */
  async #pollUntilStuck({ signal }: Abortable): Promise<never> {
    let last: Phase | undefined
    let lastedMs = 0
    for (;;) {
      await this.#parts.clock.sleep(pollMs, { signal })
      const phase = await this.#phase({ signal })
      lastedMs = phase === last ? lastedMs + pollMs : pollMs
      last = phase
      if (phase === undefined || lastedMs < phase.limitMs) continue
      const cause = await this.#causeOf(phase, { signal }).catch(() => undefined)
      if (cause !== undefined) throw cause
      lastedMs = 0
    }
  }

  async #phase({ signal }: Abortable): Promise<Phase | undefined> {
    using limit = new AbortScope([signal], { ms: pollMs })
    const goroutines = await this.#parts.kubo.goroutines(limit).catch(() => '')
    return phases.find(({ frame }) => goroutines.includes(frame))
  }

  /** @returns `undefined` if Kubo is only slow */
  async #causeOf({ name }: Phase, options: Abortable): Promise<ClusterError | undefined> {
    switch (name) {
      case 'reading MFS':
        return mfsIsLocked()
      case 'collecting':
        return undefined
      case 'searching pins':
        return this.#unreadablePin(options)
      case 'waiting for the lock':
        return this.#lockIsHeld(options)
      case 'failed to start':
        return this.#failedStart(options)
    }
  }

  async #unreadablePin(options: Abortable): Promise<ClusterError | undefined> {
    const { kubo } = this.#parts
    const cid = await kubo.localBlocks.brokenPin(options).catch(ignoreKuboError)
    if (cid === undefined) return undefined
    const damage = await kubo.missing({ cid, mode: 'recursive' }, options).catch(ignoreKuboError)
    const advice = 'Repair or remove that pin, a manual one with "ipfs pin rm". If the disk is full, free 1 MB on it first'
    return refused(`nothing was collected: Kubo cannot read the pin ${cid}${damage ? ` (${damage.text})` : ''}. ${advice}`)
  }

  async #lockIsHeld(options: Abortable): Promise<ClusterError> {
    const [oldest] = await this.#parts.kubo.pinLock.users(options).catch(() => [])
    const holder = oldest === undefined ? 'another command' : `"${oldest.command}"`
    return stuck(`its Kubo is running ${holder}, which keeps the lock, and new pins wait too. End that command or restart Kubo`)
  }

  /** Kubo has dropped the error, so the same write is made again to learn it. */
  async #failedStart(options: Abortable): Promise<ClusterError> {
    const error = await this.#parts.kubo.localBlocks.mfsRoot(options).then(() => 'its disk was probably full', messageOf)
    return stuck(`its Kubo could not write the root of MFS (${error}). Make sure that the disk has 1 MB and some inodes free`)
  }
}

/** The error for a Kubo that does not give the root of its MFS, without which it cannot collect. */
export function mfsIsLocked(): ClusterError {
  return stuck('its Kubo does not give the root of MFS. End the "ipfs files" command that blocks it, or check the disk and restart Kubo')
}

function stuck(cause: string): ClusterError {
  return new ClusterError({ code: 'timeout' }, `nothing was collected: ${cause}, and collect again`)
}

function ignoreKuboError(error: unknown): undefined {
  if (!isFault(error, 'kubo_error')) throw error
  return undefined
}

/** Created once, because it is passed for each removed block. */
const watchEnded = new Error('the watch has ended')
