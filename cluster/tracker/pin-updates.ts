/** Makes a new version from the copy of the one before it, so that Kubo reads only their difference. Otherwise `pin/add` makes the pin. */
import { isRaw } from '../../src/blocks/cids.ts'
import { isFault, messageOf } from '../../src/errors.ts'
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import type { Cid } from '../../src/types.ts'
import { notProvided } from '../kubo/copy-errors.ts'
import type { Kubo } from '../kubo/kubo.ts'
import type { NamedPin } from '../kubo/kubo-pin.ts'
import type { PinNames } from '../kubo/pin-names.ts'
import { abortGraceMs } from './pin-batches.ts'
import type { FetchOptions } from './pipelined-fetch.ts'
import type { Records } from './records.ts'
import type { UpdateCheck } from './scrub/scrub-after-update.ts'
import type { Wanted } from './tracker-api.ts'

export interface PinUpdatesParts {
  readonly kubo: Pick<Kubo, 'differences' | 'update' | 'sizeOf' | 'hasPin'>
  readonly records: Pick<Records, 'get'>
  readonly names: Pick<PinNames, 'nameOf'>
  /** See `Scrubber.isUnchecked`. */
  readonly isUnchecked: (cid: Cid) => boolean
  readonly updateCheck: Pick<UpdateCheck, 'request'>
  readonly clock: Clock
  readonly log: Log
}

/** A smaller pin is read whole, which takes no longer and shows that every block is there. */
const predecessorBytesMin = 8 << 20

export class PinUpdates {
  readonly #parts: PinUpdatesParts

  constructor(parts: PinUpdatesParts) {
    this.#parts = parts
  }

  /** The copy without known damage from which `pin` can be made, with its name in Kubo, which the new pin inherits. */
  async predecessorOf({ pinUpdate: cid, mode }: Wanted, { signal }: Abortable): Promise<Pick<NamedPin, 'cid' | 'name'> | undefined> {
    const { kubo, names } = this.#parts
    if (!cid || isRaw(cid) || mode !== 'recursive' || !(await this.#seemsIntact(cid))) return undefined
    // Only files and folders state a size.
    const size = await kubo.sizeOf(cid, { isOffline: true, signal }).catch(() => Number.POSITIVE_INFINITY)
    const name = size < predecessorBytesMin ? null : await names.nameOf({ cid, mode }, { signal })
    return name === null ? undefined : { cid, name }
  }

  /**
   * @returns whether Kubo has the pin
   * @throws ClusterError if Kubo is gone or a block does not arrive. `pin/add` would read the whole content, and then fail too
   */
  async make(from: Cid, pin: NamedPin, options: FetchOptions): Promise<boolean> {
    const { kubo, updateCheck, clock, log } = this.#parts
    const { signal } = options
    const startMs = clock.monotonicMs()
    let isFetched = false
    try {
      isFetched = await kubo.differences.fetch(from, pin.cid, options)
      if (!isFetched || !(await this.#seemsIntact(from))) return false
      await updateCheck.request(pin.cid)
      await kubo.update(from, pin, { readMs: 2 * (clock.monotonicMs() - startMs), signal })
      return true
    } catch (error) {
      signal.throwIfAborted()
      if (isFault(error, 'kubo_unreachable')) throw error
      if (isFault(error, 'timeout') && !isFetched) throw notProvided('a changed block did not arrive')
      log.info({ cid: pin.cid, reason: messageOf(error) }, 'new version is read whole')
    }
    // Kubo may have completed the failed call, and `pin/add` would remove that pin first.
    await clock.sleep(abortGraceMs, { signal })
    return kubo.hasPin(pin, { signal })
  }

  async #seemsIntact(cid: Cid): Promise<boolean> {
    const record = await this.#parts.records.get(cid)
    return record?.isPinned === true && !record.isDamaged && record.mode === 'recursive' && !this.#parts.isUnchecked(cid)
  }
}
