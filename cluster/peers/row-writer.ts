/** Changes a row of a generic table: reads it, lets the caller decide, proposes the result, and starts again after a conflict. */
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { Mutexes } from '../../src/runtime/mutexes.ts'
import type { Consensus } from '../consensus/consensus.ts'
import { encodeOperation, tableOperation } from '../state/operations.ts'
import type { Pinset } from '../state/pinset.ts'
import type { GenericTable } from '../state/tables/generic-table.ts'
import type { Capabilities } from './capabilities.ts'
import { compareAndSwap } from './compare-and-swap.ts'

export interface RowWriterParts {
  readonly consensus: Pick<Consensus, 'propose' | 'readBarrier'>
  readonly pinset: Pick<Pinset, 'table'>
  readonly capabilities: Pick<Capabilities, 'require'>
  /** @throws ClusterError `not_ready` */
  readonly requireState: () => void
}

const attemptsMax = 10

export class RowWriter {
  readonly #parts: RowWriterParts
  /** This peer's changes of one row wait for each other, so that only those of other peers can use up the attempts. */
  readonly #mutexes = new Mutexes<string>()

  constructor(parts: RowWriterParts) {
    this.#parts = parts
  }

  /**
   * @param edit gets the agreed value, or `undefined` if there is no such row, and must not modify it. It returns a new value, `undefined`
   * to delete the row, or its argument to leave the row as it is. It is called again if another peer has changed the row meanwhile
   * @returns whether the row was changed. If so, `pinset.table` of this peer shows it
   * @throws ClusterError `older_peers` while a member does not know the table; `invalid`, `conflict`, `no_leader`, `not_ready`
   */
  async change<Value>(
    table: GenericTable<Value>,
    key: string,
    edit: NoInfer<(before: Value | undefined) => Value | undefined>,
    { signal }: Abortable = {}
  ): Promise<boolean> {
    const { consensus, pinset, capabilities, requireState } = this.#parts
    requireState()
    using _lock = await this.#mutexes.lock(`${table.name}/${key}`, { signal })
    const prepare = () => {
      const rows = pinset.table(table)
      const before = rows.get(key)
      const after = edit(before)
      if (after === before) return undefined
      const operation = encodeOperation(tableOperation(table, { key, basedOn: rows.revisionOf(key), value: after ?? null }))
      capabilities.require(table)
      return operation
    }
    const catchUp = () => consensus.readBarrier({ signal })
    const conflictMessage = `others have changed this row of ${table.name} ${attemptsMax} times meanwhile: try again`
    return await compareAndSwap(consensus, { catchUp, prepare, attemptsMax, conflictMessage }, { signal })
  }
}
