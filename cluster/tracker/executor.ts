/**
 * Runs one operation: has Kubo pin or unpin, and writes what Kubo holds into the row. An operation that was replaced by a newer one writes
 * nothing more.
 */
import type { Clock } from '../../src/runtime/clock.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Log } from '../../src/runtime/log.ts'
import { Recent } from '../../src/runtime/recent.ts'
import type { Cid, FetchProgress, Multiaddr, PinMode } from '../../src/types.ts'
import { isPinnedRecursively, type Kubo } from '../kubo/kubo.ts'
import { isDamage, nameInKubo } from '../kubo/kubo-pin.ts'
import type { PinNames } from '../kubo/pin-names.ts'
import type { Operation, Operations } from './operations.ts'
import type { PinBatches } from './pin-batches.ts'
import { eitherName, type Holding, type HoldingChange, isName, type Records } from './records.ts'
import { mend } from './repair.ts'
import { hasFailed } from './sweep.ts'
import type { LocalStatus, Wanted } from './tracker-api.ts'

export interface ExecutorParts {
  readonly kubo: Pick<Kubo, 'hasPin' | 'unpin' | 'connect' | 'links' | 'complete'>
  readonly names: Pick<PinNames, 'nameOf' | 'areHidden'>
  readonly holdings: Records
  readonly operations: Operations
  readonly batches: Pick<PinBatches, 'pin'>
  /** Whether Kubo should not announce a pin when it makes it. */
  readonly isQuiet: (cid: Cid) => boolean
  /** Called if the failure of a pin was set aside, and an operation for it begins. */
  readonly onTakenBack: () => void
  /** Called if Kubo has got a wanted pin that it did not have whole before. */
  readonly onArrived: () => void
  /** Whether Kubo may remove its copy of a CID now. `false` if that cannot be found out. */
  readonly isSpare: (cid: Cid, options: Abortable) => Promise<boolean>
  readonly clock: Clock
  readonly log: Log
}

export interface ExecutionSettings {
  readonly takesOver?: boolean | undefined
  /** Every pin that is made here has a name, so one without was made by hand. Kubo drops the name if somebody pins a CID again without one. */
  readonly areAllNamed?: boolean | undefined
}

/** Addresses that are dialled for one pin. */
const originsMax = 10
const interruptedMax = 1_000

export class Executor {
  readonly #parts: ExecutorParts
  readonly #takesOver: boolean
  readonly #areAllNamed: boolean
  /** CIDs that were unpinned, and stay ours only because Kubo may still complete an interrupted pin. */
  readonly #interrupted = new Recent<Cid, true>(interruptedMax)

  constructor(parts: ExecutorParts, { takesOver = false, areAllNamed = false }: ExecutionSettings) {
    this.#areAllNamed = areAllNamed
    this.#parts = parts
    this.#takesOver = takesOver
  }

  /** @throws the error of Kubo, or the signal's reason */
  async pin(operation: Operation, pin: Wanted, signal: AbortSignal): Promise<void> {
    const { kubo, operations, clock } = this.#parts
    const { cid, mode, name } = pin
    this.#become(operation, 'pinning')
    operation.movedMs = clock.monotonicMs()
    const before = await this.#rowOf(operation, { signal })
    signal.throwIfAborted()
    if (pin.origins.length > 0 && !(await kubo.hasPin(pin, { signal }))) await this.connect(pin.origins, { signal })
    let recorded = before
    let given: string | undefined
    // Write the row before Kubo is asked. After a crash in between, the pin would otherwise count as made by hand, and never be removed.
    const record = async (direct: string | null) => {
      operation.isOurs = true
      given = nameInKubo(name)
      // Until Kubo answers, it has the direct pin or the recursive one.
      const either = direct === null ? given : eitherName(direct, given)
      if (recorded?.isOurs && recorded.name === either && recorded.mode === mode) return
      const nothing = { ...this.#row(operation, pin), isPinned: false, version: 0 }
      const after = { ...(recorded === undefined || recorded.isPinned ? nothing : recorded), isOurs: true, mode, name: either }
      await this.#write({ cid, before: recorded, after })
      recorded = after
    }
    const onProgress = (progress: FetchProgress) => this.#progress(operation, progress)
    let held: { readonly mode: PinMode; readonly name?: string }
    try {
      const isOurs = before?.isOurs || operation.isOurs
      held = await this.#parts.batches.pin(
        { cid, mode, name, isQuiet: this.#parts.isQuiet(cid) },
        { signal, onProgress, record, isOurs, ownName: before?.name, awaited: () => operations.awaited(cid) }
      )
    } catch (error) {
      if (mode === 'recursive' || !isPinnedRecursively(error)) throw error
      // The cluster wants only the root, but Kubo has a recursive pin: from an older version of the pin, or made by hand. It contains the
      // root, so it stays. To replace it would leave a moment without any pin.
      held = { mode: 'recursive' }
    }
    if (before?.isDamaged && isDamage(before.error))
      await this.#mend(operation, { ...pin, mode: held.mode }, { damage: before.error, signal, onProgress })
    if (recorded?.isOurs || this.#takesOver) operation.isOurs = true
    // Rows of earlier versions have no name, and neither has that of an upload which came during this operation.
    let known = given ?? recorded?.name
    // An old Kubo does not tell the name, and to read all names for each pin would take too long.
    if (known === undefined && held.name === '' && name !== '' && (await this.#parts.names.areHidden({ signal })))
      known = eitherName('', nameInKubo(name))
    await this.#pinned(operation, recorded, { mode: held.mode, name: known ?? held.name })
    if (!before?.isPinned || before.isDamaged || before.version === 0) this.#parts.onArrived()
  }

  /**
   * @returns `false` if the copy has to stay for now, because other holders do not have theirs yet
   * @throws the error of Kubo, or the signal's reason
   */
  async unpin(operation: Operation, signal: AbortSignal): Promise<boolean> {
    const { kubo, names, holdings, operations, clock, isSpare } = this.#parts
    const { cid } = operation
    const before = await this.#rowOf(operation, { signal })
    signal.throwIfAborted()
    if (before === undefined) return true
    if (!(before.isOurs || operation.isOurs)) {
      // The pin was made by hand. It stays in Kubo, and no longer counts as a copy of the cluster.
      if (before.version > 0 || before.error !== '') await this.#write({ cid, before, after: { ...before, version: 0, error: '' } })
      return true
    }
    const mayGo = await isSpare(cid, { signal })
    signal.throwIfAborted()
    if (!mayGo) {
      // The copy may stay for long, and somebody may pin it by hand meanwhile.
      const name = before.name ?? (await names.nameOf({ cid, mode: before.mode }, { signal })) ?? undefined
      signal.throwIfAborted()
      // A running sweep skips rows that have an operation. Give this one a newer generation, or the sweep would conclude that Kubo has lost
      // the pin.
      await this.#write({ cid, before, after: { ...before, generation: holdings.generation, name } })
      return false
    }
    if (await this.#isMadeByHand(cid, before, { signal })) {
      await this.#write({ cid, before, after: { ...before, isOurs: false, version: 0, error: '' } })
      return true
    }
    this.#become(operation, 'unpinning')
    if (before.isPinned) operations.drop(cid)
    await kubo.unpin(cid, { signal })
    if (!operations.isCurrent(operation)) return true
    // If a pin was interrupted, Kubo may still complete it. So it stays ours until it was unpinned once more. The row stays too, because a
    // list that Kubo is sending may still contain the pin.
    const { generation } = holdings
    const after = {
      ...before,
      isOurs: operation.followsPin,
      isPinned: false,
      isDamaged: false,
      version: 0,
      generation,
      timestamp: clock.wallMs(),
      error: ''
    }
    if (operation.followsPin) this.#interrupted.set(cid, true)
    await this.#write({ cid, before, after })
    return true
  }

  async #rowOf(operation: Operation, { signal }: Abortable): Promise<Holding | undefined> {
    const { holdings, names, onTakenBack } = this.#parts
    const { cid } = operation
    const row = await holdings.get(cid)
    if (operation.mayBeSetAside && row && hasFailed({ holdings }, row)) onTakenBack()
    operation.mayBeSetAside = false
    if (!this.#interrupted.get(cid) || !row?.isOurs || row.name === undefined) return row
    // A pin that Kubo has completed late has the name of that call. With any other name, or none, it is a manual one.
    const name = await names.nameOf({ cid, mode: row.mode }, { signal })
    signal?.throwIfAborted()
    this.#interrupted.delete(cid)
    if (name === null || isName(row.name, name)) return row
    operation.isOurs = false
    const after = { ...row, isOurs: false }
    await this.#write({ cid, before: row, after })
    return after
  }

  /**
   * Whether somebody has made the pin anew by hand since the cluster made it: it has another name now, or another mode.
   * A pin without a name may be either, and counts as that of the cluster unless all its pins have one.
   */
  async #isMadeByHand(cid: Cid, { mode, name, isPinned }: Holding, options: Abortable): Promise<boolean> {
    const { kubo, names } = this.#parts
    if (mode === 'direct' && (await kubo.hasPin({ cid, mode: 'recursive' }, options))) return true
    if (name === undefined) return false
    const present = await names.nameOf({ cid, mode }, { ...options, isExpected: listed => isName(name, listed) })
    if (present === '') return this.#areAllNamed
    if (present === null && mode === 'recursive') {
      // `pin/rm` also removes a direct pin. It is the cluster's only if Kubo was about to make it recursive.
      const direct = await names.nameOf({ cid, mode: 'direct' }, options)
      return direct !== null && (isPinned || !isName(name, direct))
    }
    return present !== null && !isName(name, present)
  }

  /** Fetches the blocks that Kubo has lost. The pin stays, so garbage collection cannot remove the blocks that arrive. */
  async #mend(
    operation: Operation,
    pin: Wanted,
    { damage, signal, onProgress }: { damage: string; signal: AbortSignal; onProgress: (progress: FetchProgress) => void }
  ): Promise<void> {
    operation.damage = damage
    this.#parts.operations.notify(pin.cid)
    await this.connect(pin.origins, { signal })
    await mend(this.#parts.kubo, pin, { signal, onProgress })
    operation.damage = ''
    this.#parts.log.info({ cid: pin.cid, damage }, 'damaged pin is whole again')
  }

  /** Connects Kubo to nodes that have the content. Failures do not matter, because Kubo also asks the network. */
  async connect(origins: readonly Multiaddr[], { signal }: Abortable): Promise<void> {
    await Promise.all(origins.slice(0, originsMax).map(origin => this.#parts.kubo.connect(origin, { signal }).catch(() => {})))
  }

  async #pinned(operation: Operation, recorded: Holding | undefined, held: Pick<Holding, 'mode' | 'name'>): Promise<void> {
    let before = recorded
    let met: Wanted | null = null
    // A newer version of the pin may arrive while the row is written. Write it again then.
    while (this.#parts.operations.isCurrent(operation) && operation.pin !== null && operation.pin !== met) {
      met = operation.pin
      const after = { ...this.#row(operation, met), ...held }
      // Kubo has the pin, and whoever waits for it need not wait for the row.
      await this.#parts.holdings.writeLater([{ cid: operation.cid, before, after }])
      before = after
    }
  }

  #write(change: HoldingChange): Promise<void> {
    const { holdings, operations } = this.#parts
    return holdings.write([change], { isHurried: operations.areFew && operations.awaited(change.cid) !== null })
  }

  /** The row for a pin that Kubo has now. */
  #row({ isOurs }: Operation, { mode, version }: Wanted): Holding {
    const { generation } = this.#parts.holdings
    return { isOurs, isPinned: true, isDamaged: false, mode, version, generation, timestamp: this.#parts.clock.wallMs(), error: '' }
  }

  #progress(operation: Operation, progress: FetchProgress): void {
    operation.progress = progress
    operation.movedMs = this.#parts.clock.monotonicMs()
    operation.lastBlock = this.#parts.clock.wallMs()
    operation.mostBytes = Math.max(operation.mostBytes, progress.bytes ?? 0)
    if (this.#parts.operations.isCurrent(operation)) this.#parts.operations.notify(operation.cid)
  }

  #become(operation: Operation, status: LocalStatus['status']): void {
    this.#parts.operations.become(operation, status, this.#parts.clock.wallMs())
  }
}
