/** Changes the agreed row of the balance, and describes it for people. */
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { BalancedPeer, BalanceStatus, PeerId } from '../../../src/types.ts'
import type { Consensus } from '../../consensus/consensus.ts'
import { compareAndSwap } from '../../peers/compare-and-swap.ts'
import { encodeOperation, tableOperation } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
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
    return { state, text: textOf(row, moved), startedAt, endedAt, ...moved, failed, peers: disks.map(disk => this.described(disk)) }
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
  { copies, bytes, bytesMax }: Pick<BalanceStatus, 'copies' | 'bytes' | 'bytesMax'>
): string {
  const moved = `${copies === 1 ? '1 copy has' : `${copies} copies have`} moved${failed > 0 ? `, ${failed} could not` : ''}`
  switch (state) {
    case 'running': {
      const percent = Math.min(100, Math.floor((100 * bytes) / Math.max(1, bytesMax)))
      return `a balance ${reason === '' ? 'is running' : `waits, because ${reason}`}: ${moved}, ${percent} % of the surplus`
    }
    case 'stopping':
      return `a balance is stopping: ${moved}`
    case 'even':
      return `the balance has ended, and the disks are even: ${moved}`
    case 'uneven':
      return `the balance has ended, but the disks are not even, because ${reason || 'no further pin may move or fits'}: ${moved}`
    case 'stopped':
      return `the balance was stopped: ${moved}`
    case 'interrupted':
      return `the balance has ended early, because ${reason}: ${moved}`
  }
}
