/** Saves and restores the rows of generic tables. A table needs nothing for that but `isInBackup`. */
import { decode, encode } from 'cborg'
import type { SavedRow } from '../../../src/api/backup.ts'
import { invalid, tryParse } from '../../../src/errors.ts'
import type { Author } from '../../../src/types.ts'
import type { Capabilities } from '../../peers/capabilities.ts'
import type { RowWriter } from '../../peers/row-writer.ts'
import { encodeOperation, tableOperation } from '../../state/operations.ts'
import type { Pinset } from '../../state/pinset.ts'
import { type GenericTable, isGeneric } from '../../state/tables/generic-table.ts'
import { conflict, type Outcome, present, type RestoreCall, restored } from './restore-items.ts'

export interface RowRestoreParts {
  readonly pinset: Pick<Pinset, 'table' | 'tables'>
  readonly capabilities: Pick<Capabilities, 'allows'>
  readonly rows: Pick<RowWriter, 'change'>
  /** @returns the end of the sentence "The row was left out, because …", if its feature refuses it */
  readonly objectionToRow: (table: GenericTable, value: unknown, author: Author | undefined) => string | undefined
}

const differs: Outcome = { status: 'superseded', detail: 'has another value here, and stays as it is' }

export function savedRows(pinset: RowRestoreParts['pinset']): readonly SavedRow[] {
  return savedTables(pinset).flatMap(table =>
    Array.from(pinset.table(table), ([key, value]): SavedRow => ({ table: table.name, key, value: textOf(value) }))
  )
}

/** Checks a saved row. @returns a function that restores it @throws ClusterError `invalid` */
export function prepareRow(
  { pinset, capabilities, rows, objectionToRow }: RowRestoreParts,
  call: RestoreCall,
  saved: SavedRow
): () => Promise<Outcome> {
  const table = savedTables(pinset).find(({ name }) => name === saved.table)
  if (table === undefined) return async () => conflict('was left out, because this version restores no such table: upgrade the cluster')
  const value = checkedValue(table, saved)
  const run = async (): Promise<Outcome> => {
    const own = pinset.table(table).get(saved.key)
    const after = table.restoredRow(own, value)
    if (after === own) return own === undefined || textOf(own) === textOf(value) ? present : differs
    // The ledger's kinds are a released format. A restore completes `list` at its very end, when all rows were offered too.
    const removal = call.removal('list', { createdAt: call.page.takenAt })
    if (removal) return own === undefined ? removal : differs
    if (!capabilities.allows(table)) return conflict('was left out, because not every member has reported that it knows this table')
    const objection = objectionToRow(table, after, call.options.author)
    if (objection !== undefined) return conflict(`was left out, because ${objection}`)
    if (call.options.isTrial) return restored
    const isAdded = await rows.change(table, saved.key, before => (before === own ? after : before), call.options)
    return isAdded ? restored : run()
  }
  return run
}

function savedTables({ tables }: Pick<Pinset, 'tables'>): readonly GenericTable[] {
  return tables.filter(isGeneric).filter(({ isInBackup }) => isInBackup)
}

function textOf(value: unknown): string {
  return Buffer.from(encode(value)).toString('base64')
}

function checkedValue(table: GenericTable, { key, value: text }: SavedRow): unknown {
  const value = tryParse(() => table.row.read(decode(Buffer.from(text, 'base64')), key, 0))
  if (value === undefined) throw invalid('its value is damaged')
  // Encoding checks the limits of the format, before anything of the page is restored.
  encodeOperation(tableOperation(table, { key, basedOn: 0, value }))
  return value
}
