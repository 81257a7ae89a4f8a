/**
 * Whether `flotilla.auto_balance` is on. The files for Compose and Kubernetes are the same for new and existing clusters, and a machine
 * that is installed may join either. So they all set `if-new`, which counts only in a cluster that has had it from its first hour.
 */
import { ClusterError } from '../../../src/errors.ts'
import type { Policy } from '../../../src/policy.ts'
import type { Pause, Worker } from '../../../src/runtime/worker.ts'
import type { RowWriter } from '../../peers/row-writer.ts'
import type { Pinset } from '../../state/pinset.ts'
import { autoBalanceOf, autoBalanceRow, autoBalanceTable } from './auto-balance-table.ts'

export interface AutoBalanceSwitchParts {
  readonly setting: () => Policy['autoBalance']
  readonly pinset: Pick<Pinset, 'table' | 'list'>
  readonly rows: Pick<RowWriter, 'change'>
  /** The earliest time that the members know of, in Unix milliseconds. `undefined` until all of them have said. */
  readonly createdAt: () => number | undefined
  readonly nowMs: () => number
}

const retryMs = 1_000
const newMs = 3_600_000
/** If all peers have lost their folders, only the pins in etcd show that their cluster is older. */
const checkedPinsMax = 100
/** Pins are dated in whole seconds, by the clock of any member. */
const skewMs = 60_000

export class AutoBalanceSwitch {
  readonly worker: Worker = { name: 'new cluster', intervalMs: retryMs, work: signal => this.#noteIfNew(signal) }
  readonly #parts: AutoBalanceSwitchParts

  constructor(parts: AutoBalanceSwitchParts) {
    this.#parts = parts
  }

  get isOn(): boolean {
    const setting = this.#parts.setting()
    return setting === 'if-new' ? autoBalanceOf(this.#parts.pinset).wasNew === true : setting
  }

  async #noteIfNew(signal: AbortSignal): Promise<Pause> {
    const { setting, pinset, rows, createdAt, nowMs } = this.#parts
    if (setting() !== 'if-new' || this.isOn) return 'done'
    const sinceMs = createdAt()
    if (sinceMs === undefined) return retryMs
    if (nowMs() - sinceMs > newMs) return 'done'
    let read = 0
    for await (const { timestamp } of pinset.list()) {
      if (timestamp < sinceMs - skewMs) return 'done'
      if (++read === checkedPinsMax) break
    }
    try {
      await rows.change(autoBalanceTable, autoBalanceRow, row => (row?.wasNew ? row : { ...row, wasNew: true }), { signal })
      return 'done'
    } catch (error) {
      // A new cluster may have no leader yet.
      if (error instanceof ClusterError) return retryMs
      throw error
    }
  }
}
