/** A generic table that only tests know. */
import { z } from 'zod'
import { defineTable, type TableDeclaration } from '../../cluster/state/tables/generic-table.ts'

export const counterDeclaration: Omit<TableDeclaration<{ count: number }>, 'restoredRow'> = {
  name: 'counters',
  value: z.object({ count: z.int() }),
  isInBackup: true,
  afterEtcdRestore: 'put back missing rows'
}

export const counterTable = defineTable(counterDeclaration)

/** It gives the other answer to both questions, and its name begins with that of {@link counterTable}. */
export const scratchTable = defineTable({ ...counterDeclaration, name: 'counters-2', isInBackup: false, afterEtcdRestore: 'roll back' })
