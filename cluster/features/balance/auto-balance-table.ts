/** What is agreed about automatic balances. The row of a balance has no place for it, because released versions read that row. */
import { z } from 'zod'
import type { Pinset } from '../../state/pinset.ts'
import { defineTable } from '../../state/tables/generic-table.ts'

const shape = z.object({
  /** The cluster was created with `flotilla.auto_balance` set to `if-new`. */
  wasNew: z.boolean().optional(),
  /** The last automatic balance: its start in Unix milliseconds, and the pins of the cluster at that time. */
  last: z.object({ startedAt: z.number(), pins: z.number() }).optional()
})

export const autoBalanceTable = defineTable({
  name: 'auto-balance',
  value: shape,
  isInBackup: false,
  afterEtcdRestore: 'put back missing rows'
})
/** The only row. */
export const autoBalanceRow = 'state'

export function autoBalanceOf(pinset: Pick<Pinset, 'table'>): z.infer<typeof shape> {
  return pinset.table(autoBalanceTable).get(autoBalanceRow) ?? {}
}
