/**
 * Decides whose a pin is that Kubo got without an operation: by an upload, or to keep content from a garbage collection. Only pins that are
 * ours are ever removed. `tracker-api.ts` documents the methods.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Cid } from '../../src/types.ts'
import { nameInKubo } from '../kubo/kubo-pin.ts'
import type { PinNames } from '../kubo/pin-names.ts'
import type { Executor } from './executor.ts'
import { isRunning } from './operation.ts'
import type { Reconciler } from './reconciler.ts'
import { type CopyRecord, eitherName, isManualPin, isName, lastName, type RecordChange, type Records } from './records.ts'
import type { Scheduler } from './scheduler.ts'
import type { Wanted } from './tracker-api.ts'

export interface OwnershipParts {
  readonly scheduler: Pick<Scheduler, 'operations' | 'dispatch' | 'isNearlyIdle' | 'waiterOf'>
  readonly executor: Pick<Executor, 'ensurePinned' | 'newRecord' | 'lookups'>
  readonly reconciler: Pick<Reconciler, 'review' | 'reconcile'>
  readonly records: Records
  readonly names: Pick<PinNames, 'ofUpload'>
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

  async adopt(cid: Cid, requestedName = '', began = Number.POSITIVE_INFINITY): Promise<boolean> {
    // Kubo has made the pin already, so this write may share the batch of the next.
    const isNew = await this.#claim(cid, undefined, changes => this.#parts.records.writeLater(changes))
    const askedMs = this.#parts.clock.monotonicMs()
    // Only Kubo knows the name: that of the cluster's pin may have a prefix. If Kubo does not answer, the name is unknown.
    const name = await this.#parts.names.ofUpload(cid, { signal: this.#parts.signal }).catch(() => undefined)
    if (name === null) return false
    // Without a record or an operation, no unpin of this peer can still be on its way to Kubo.
    if (isNew && name !== undefined && this.isProtected(cid)) this.#parts.executor.lookups.noteUploaded(cid, { name, askedMs })
    // An upload renames a pin of the cluster, which would otherwise count as manual.
    const isRenamed = (known = '') =>
      name === undefined || (name !== '' && !isName(known, name) && nameInKubo(requestedName).endsWith(name))
    const withName = (_: Cid, now: CopyRecord | undefined) => {
      const uploaded = { mode: 'recursive', name } as const
      if (!now?.isPinned) return this.#own(cid, now, uploaded)
      // A sweep or an operation that came upon the pin during the upload has taken it for a manual one.
      if (!now.isOurs) return now.timestamp >= began ? this.#own(cid, now, uploaded) : undefined
      if (now.mode === 'direct' || isRenamed(now.name)) return this.#own(cid, now, uploaded)
      return now.name === undefined && !this.#parts.scheduler.operations.has(cid) ? { ...now, name } : undefined
    }
    await this.#parts.records.updateAll([cid], withName, { isHurried: this.#parts.scheduler.isNearlyIdle })
    return true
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

  async keep({ cid, mode, name }: Pick<Wanted, 'cid' | 'mode' | 'name'>, { signal = this.#parts.signal }: Abortable = {}): Promise<void> {
    const { isOurs = false, name: ownName } = (await this.#parts.records.get(cid)) ?? {}
    let isClaimed = false
    const claim = async (): Promise<void> => {
      isClaimed = true
      const isHurried = this.#parts.scheduler.isNearlyIdle && this.#parts.scheduler.waiterOf(cid) !== null
      await this.#claim(cid, nameInKubo(name), changes => this.#parts.records.write(changes, { isHurried }))
    }
    try {
      using _protected = this.#protect(cid)
      const options = { signal, isOurs, ownName, claim, onProgress() {}, waiter: () => 'progress' as const }
      const held = await this.#parts.executor.ensurePinned({ cid, mode, name }, options)
      if (isClaimed) await this.#parts.records.updateAll([cid], (_, now) => this.#own(cid, now, held))
    } catch (error) {
      // Sweeps and refills have passed over the CID meanwhile.
      this.#parts.reconciler.review(cid)
      throw error
    }
    await this.#parts.reconciler.reconcile(cid)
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
   * The record of a pin that Kubo has made for the cluster without an operation. With another mode or name, the pin would count as manual;
   * with an older generation, a sweep that has listed Kubo's pins before would take it for lost. Write the record in the same turn.
   */
  #own(cid: Cid, now: CopyRecord | undefined, pin: Pick<CopyRecord, 'mode' | 'name'>): CopyRecord {
    this.#restart(cid)
    const known = now?.isPinned ? now : this.#parts.executor.newRecord(pin.mode)
    // An operation may have pinned it at the same time, and Kubo keeps the name of the call that came last.
    const name = now?.isOurs && now.name !== undefined && pin.name !== undefined ? eitherName(lastName(now.name), pin.name) : pin.name
    return { ...known, mode: pin.mode, name, isOurs: true, isPinned: true, generation: this.#parts.records.generation }
  }

  /** Records that the pin of `cid` is ours, unless it was a manual pin before. @returns whether the tracker knew nothing of it */
  async #claim(cid: Cid, name: string | undefined, write: (changes: readonly RecordChange[]) => Promise<void>): Promise<boolean> {
    this.#parts.executor.lookups.invalidate(cid)
    const before = await this.#parts.records.get(cid)
    if (isManualPin(before)) return false
    // An operation is the only writer of its record.
    if (this.#parts.scheduler.dispatch(cid, { type: 'learned', facts: { isAdopted: true } }) || before?.isPinned) return false
    const after = { ...this.#parts.executor.newRecord('recursive'), isOurs: true, isPinned: true, name }
    await write([{ cid, before, after }])
    return before === undefined
  }
}
