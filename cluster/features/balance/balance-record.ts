/** Changes the agreed row of the balance, and describes it for people. */
import { ClusterError, refused } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { BalancedPeer, BalanceStatus, PeerId } from '../../../src/types.ts'
import type { Consensus } from '../../consensus/consensus.ts'
import { compareAndSwap } from '../../peers/compare-and-swap.ts'
import { encodeOperation, tableOperation } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
import { autoBalanceOf } from './auto-balance-table.ts'
import { garbageOn, surplusOf } from './balance-plan.ts'
import { type AgreedBalance, balanceTable, type Disk, reasonLengthMax } from './balance-table.ts'

export interface BalanceRecordParts {
  readonly consensus: Pick<Consensus, 'propose'>
  readonly pinset: Pick<Pinset, 'table'>
  readonly nameOf: (peer: PeerId) => string
}

const attemptsMax = 8

export class BalanceRecord {
  readonly #parts: BalanceRecordParts

  constructor(parts: BalanceRecordParts) {
    this.#parts = parts
  }

  get row(): AgreedBalance | null {
    return this.#parts.pinset.table(balanceTable)
  }

  get status(): BalanceStatus | null {
    const { row } = this
    if (row === null) return null
    const { state, startedAt, endedAt, failed, disks } = row
    const moved = { ...movedTotalsOf(disks), bytesMax: surplusOf(disks) }
    const { isAutomatic } = this
    const [text, peers] = [textOf(row, { ...moved, isAutomatic }), disks.map(disk => this.described(disk))]
    return { state, text, startedAt, endedAt, ...moved, failed, peers, ...(isAutomatic && { isAutomatic }) }
  }

  /** Whether an operator has stopped the last balance. No automatic one follows it. */
  get wasStopped(): boolean {
    return this.row?.state === 'stopped'
  }

  /** Whether no operator has started the running balance, or else the last one. */
  get isAutomatic(): boolean {
    return this.row !== null && autoBalanceOf(this.#parts.pinset).last?.startedAt === this.row.startedAt
  }

  /** The surplus that has not moved yet. `undefined` unless a balance is running. */
  get bytesLeft(): number | undefined {
    const { row } = this
    return row?.state === 'running' && row.reason === '' ? Math.max(0, surplusOf(row.disks) - movedTotalsOf(row.disks).bytes) : undefined
  }

  described(disk: Disk): BalancedPeer {
    const { peer, capacityBytes, usedBytes, movedBytes, movedCopies } = disk
    return {
      peer,
      peerName: this.#parts.nameOf(peer),
      capacityBytes,
      beforeBytes: usedBytes,
      afterBytes: Math.max(0, usedBytes + movedBytes),
      garbageBytes: garbageOn(disk),
      gains: Math.max(0, movedCopies),
      losses: Math.max(0, -movedCopies)
    }
  }

  /** @throws ClusterError `refused` while a balance is running */
  requireNone(): void {
    if (this.row?.endedAt === null)
      throw refused('a balance is running already: "flotilla peers balance" shows it, and "flotilla peers balance --stop" ends it')
  }

  /** @throws ClusterError as {@link requireNone} and {@link change} */
  async begin(start: Pick<AgreedBalance, 'disks' | 'movesSince' | 'startedAt'>, options: Abortable): Promise<void> {
    const begun = (): Omit<AgreedBalance, 'revision'> => {
      this.requireNone()
      return { ...start, state: 'running', reason: '', endedAt: null, cursor: null, hasMoved: false, moves: [], failed: 0, failedInRow: 0 }
    }
    await this.change(begun, options)
  }

  /**
   * Notes that all which the Kubos of `peers` have is in use, also if they have freed less than has moved.
   * @param before the row as it was when their garbage collection began
   */
  async noteCollected(before: AgreedBalance | null, peers: ReadonlySet<PeerId>, options: Abortable): Promise<void> {
    const isCleared = (disk: Disk) => peers.has(disk.peer) && garbageOn(disk) > 0
    if (before?.endedAt == null || !before.disks.some(isCleared)) return
    const cleared = (disks: readonly Disk[]) => disks.map(disk => (isCleared(disk) ? { ...disk, isCollected: true } : disk))
    await this.change(row => (row?.endedAt === before.endedAt ? { ...row, disks: cleared(row.disks) } : undefined), options)
      // The collection has succeeded, and the sizes of the repositories tell nearly the same.
      .catch(error => (error instanceof ClusterError ? undefined : Promise.reject(error)))
  }

  /**
   * @param edit is called again if the row was changed meanwhile. `undefined` leaves it as it is
   * @returns whether the row was changed
   * @throws ClusterError `no_leader`, `conflict`
   */
  async change(edit: (row: AgreedBalance | null) => Omit<AgreedBalance, 'revision'> | undefined, { signal }: Abortable): Promise<boolean> {
    const prepare = () => {
      const { row } = this
      const next = edit(row)
      if (next === undefined) return undefined
      const change = { ...next, reason: next.reason.slice(0, reasonLengthMax).toWellFormed(), revision: (row?.revision ?? 0) + 1 }
      return encodeOperation(tableOperation(balanceTable, change))
    }
    const conflictMessage = 'the balance was changed by others meanwhile: try again'
    return await compareAndSwap(this.#parts.consensus, { prepare, attemptsMax, conflictMessage }, { signal })
  }
}

export function movedTotalsOf(disks: readonly Disk[]): { readonly copies: number; readonly bytes: number } {
  return {
    copies: disks.reduce((sum, { movedCopies }) => sum + Math.max(0, movedCopies), 0),
    bytes: disks.reduce((sum, { movedBytes }) => sum + Math.max(0, movedBytes), 0)
  }
}

function textOf(
  { state, reason, failed }: AgreedBalance,
  { copies, bytes, bytesMax, isAutomatic }: Pick<BalanceStatus, 'copies' | 'bytes' | 'bytesMax' | 'isAutomatic'>
): string {
  const [one, the] = isAutomatic ? ['an automatic balance', 'the automatic balance'] : ['a balance', 'the balance']
  const moved = `${copies === 1 ? '1 copy has' : `${copies} copies have`} moved${failed > 0 ? `, ${failed} could not` : ''}`
  switch (state) {
    case 'running': {
      const percent = Math.min(100, Math.floor((100 * bytes) / Math.max(1, bytesMax)))
      return `${one} ${reason === '' ? 'is running' : `waits, because ${reason}`}: ${moved}, ${percent} % of the surplus`
    }
    case 'stopping':
      return `${one} is stopping: ${moved}`
    case 'even':
      return `${the} has ended, and the disks are even: ${moved}`
    case 'uneven':
      return `${the} has ended, but the disks are not even, because ${reason || 'no further pin may move or fits'}: ${moved}`
    case 'stopped':
      return `${the} was stopped: ${moved}`
    case 'interrupted':
      return `${the} has ended early, because ${reason}: ${moved}`
  }
}
