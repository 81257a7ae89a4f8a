/**
 * Has Kubo pin content without an operation: the root of an upload, or what a garbage collection would take. As for an operation, Kubo is
 * first asked for an earlier pin, and the record says that the new pin is ours before Kubo makes it. So a kill at any moment leaves no
 * pin that would count as manual, and no manual pin becomes ours. `tracker.ts` documents the methods.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Cid } from '../../src/types.ts'
import { type NamedPin, nameInKubo } from '../kubo/kubo-pin.ts'
import type { Executor } from './executor.ts'
import { isRunning } from './operation.ts'
import type { Reconciler } from './reconciler.ts'
import { type CopyRecord, eitherName, isManualPin, lastName, type Records } from './records.ts'
import type { Scheduler } from './scheduler.ts'
import type { KeepOptions, Wanted } from './tracker-api.ts'

export interface OwnershipParts {
  readonly scheduler: Pick<Scheduler, 'operations' | 'dispatch' | 'isNearlyIdle'>
  readonly executor: Pick<Executor, 'ensurePinned' | 'newRecord' | 'lookups' | 'locks'>
  readonly reconciler: Pick<Reconciler, 'review' | 'reconcile'>
  readonly records: Records
  readonly wantedPin: (cid: Cid) => Promise<Wanted | undefined>
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** Aborted when the tracker stops. */
  readonly signal: AbortSignal
}

export class Ownership {
  readonly #parts: OwnershipParts
  /** CIDs that {@link keep} is pinning or {@link retain} protects, once for each call. No sweep or unpin may overtake them. */
  readonly #keeping: Cid[] = []

  constructor(parts: OwnershipParts) {
    this.#parts = parts
  }

  isProtected(cid: Cid): boolean {
    return this.#keeping.includes(cid)
  }

  async forgetManual(cid: Cid): Promise<void> {
    const { records, executor, scheduler } = this.#parts
    const withoutPin = (_: Cid, now: CopyRecord | undefined) => {
      if (!isManualPin(now)) return undefined
      this.#restart(cid)
      return executor.newRecord(now.mode)
    }
    await records.updateAll([cid], withoutPin, { isHurried: scheduler.isNearlyIdle })
    // The cluster may have come to want the CID meanwhile.
    await this.#parts.reconciler.reconcile(cid)
  }

  retain(cid: Cid): Disposable {
    if (this.#parts.scheduler.operations.get(cid)?.pin === null) this.#restart(cid)
    return this.#protect(cid)
  }

  async keep(pin: NamedPin, { upload, signal = this.#parts.signal }: KeepOptions = {}): Promise<void> {
    const { executor, records, reconciler, scheduler, clock } = this.#parts
    const { cid } = pin
    let isClaimed = false
    let madeName: string | undefined
    const claim = (direct: string | null): Promise<void> => {
      isClaimed = true
      const claimed = (_: Cid, now: CopyRecord | undefined) => this.#claim(pin, now, direct)
      return records.updateAll([cid], claimed, { isHurried: upload !== undefined })
    }
    try {
      using _protected = this.#protect(cid)
      using _lock = await executor.locks.lock(cid, { signal })
      const { isOurs = false, name: ownName } = (await records.get(cid)) ?? {}
      const options = {
        signal,
        isOurs,
        ownName,
        upload,
        claim,
        onProgress: () => upload?.onProgress?.(),
        waiter: () => (upload?.isSmall ? 'result' : 'progress')
      } as const
      const held = await executor.ensurePinned(pin, options)
      if (isClaimed) await records.updateAll([cid], (_, now) => this.#own(cid, now, held), { isHurried: upload !== undefined })
      if (isClaimed && held.mode === 'recursive') madeName = held.name
    } catch (error) {
      if (isClaimed) await this.#withdraw(cid)
      // Sweeps and refills have passed over the CID meanwhile.
      reconciler.review(cid)
      throw error
    }
    if (madeName !== undefined && this.isProtected(cid) && !scheduler.operations.has(cid))
      executor.lookups.noteUploaded(cid, { name: madeName, askedMs: clock.monotonicMs() })
    await reconciler.reconcile(cid)
  }

  async disown(cids: readonly Cid[]): Promise<void> {
    let left = cids
    while (left.length > 0) {
      await this.#parts.records.update(left, (_, now) => (now?.isOurs ? { ...now, isOurs: false, version: 0 } : undefined))
      // Unlike `updateAll`, this also finds a record that a running operation has written while ours went to the disk.
      const records = await Promise.all(left.map(cid => this.#parts.records.get(cid)))
      left = left.filter((_, index) => records[index]?.isOurs && records[index]?.isPinned)
    }
  }

  #protect(cid: Cid): Disposable {
    this.#keeping.push(cid)
    return {
      [Symbol.dispose]: () => {
        this.#keeping.splice(this.#keeping.indexOf(cid), 1)
        if (!this.#parts.scheduler.operations.get(cid)?.pin) this.#parts.executor.lookups.invalidate(cid)
      }
    }
  }

  /** Has a running attempt begin anew, because it has decided by what was true before. It writes no record after this. */
  #restart(cid: Cid): void {
    const operation = this.#parts.scheduler.operations.get(cid)
    if (operation && isRunning(operation.state))
      this.#parts.scheduler.dispatch(cid, { type: 'schedule', pin: operation.pin, history: { sinceMs: operation.sinceMs } })
  }

  /**
   * The record of a pin that Kubo is about to make. Write it in the same turn.
   * @param direct name of a direct pin that becomes recursive; `null` if there is none
   */
  #claim({ cid, mode, name }: NamedPin, now: CopyRecord | undefined, direct: string | null): CopyRecord {
    this.#restart(cid)
    const known = now === undefined || (now.isPinned && now.mode !== mode) ? this.#parts.executor.newRecord(mode) : now
    // The attempt that was just aborted may yet pin it, and Kubo keeps the name of the call that comes last.
    const earlier =
      direct ?? (now?.isOurs && now.name !== undefined && this.#parts.scheduler.operations.has(cid) ? lastName(now.name) : null)
    const names = earlier === null ? nameInKubo(name) : eitherName(earlier, nameInKubo(name))
    return { ...known, mode, name: names, isOurs: true, generation: this.#parts.records.generation }
  }

  /**
   * The record of the claimed pin, once Kubo has made it. With an older generation, a sweep that has listed Kubo's pins before would take
   * it for lost. Write the record in the same turn.
   */
  #own(cid: Cid, now: CopyRecord | undefined, { mode, name }: Pick<NamedPin, 'mode' | 'name'>): CopyRecord {
    // An unpin may have read the claim. A pin has not, because it waits for the lock.
    if (this.#parts.scheduler.operations.get(cid)?.pin === null) this.#restart(cid)
    const known = now?.isPinned ? now : this.#parts.executor.newRecord(mode)
    return { ...known, mode, name: now?.name ?? name, isOurs: true, isPinned: true, generation: this.#parts.records.generation }
  }

  /** Kubo may complete an interrupted pin later. So the claim ends as that of an operation does: by an unpin, which is repeated. */
  async #withdraw(cid: Cid): Promise<void> {
    const { scheduler, wantedPin } = this.#parts
    const wanted = await wantedPin(cid)
    const operation = scheduler.operations.get(cid)
    if (operation ? operation.pin === null : wanted === undefined)
      scheduler.dispatch(cid, { type: 'schedule', pin: null, history: { followsPin: true } })
  }
}
