/** Finds the table of an operation or of a row in the list of all tables, and checks that the list is unambiguous. */

import { key, keyText, prefixRange } from '../store/keys.ts'
import type { Range } from '../store/store.ts'
import { genericPrefix, isGeneric } from './generic-table.ts'
import type { Table } from './table.ts'

/** The keys of tables begin with a capital letter, except for one older prefix. The other keys of the state belong to the core. */
export const tableRanges: readonly Range[] = [{ gte: key('A'), lt: key('[') }, prefixRange('h/')]

/** @throws Error if a table shares its name, its keys or its type of operation with another one, or with the core */
export function requireDistinct(tables: readonly Table[], coreTypes: readonly number[]): void {
  const taken = new Set([`prefix ${genericPrefix}`, ...coreTypes.map(type => `operation type ${type}`)])
  for (const table of tables) {
    const { name, row, operation } = table
    if (!isTableKey(key(row.prefix))) throw new Error(`the prefix ${row.prefix} of the table ${name} belongs to the core`)
    const ownFormat = isGeneric(table) ? [] : [`prefix ${row.prefix.slice(0, 2)}`, `operation type ${operation.type}`]
    for (const claim of [`name ${name}`, ...ownFormat]) {
      if (taken.has(claim)) throw new Error(`the ${claim} of the table ${name} is taken`)
      taken.add(claim)
    }
  }
}

/** @param fields those of the operation, beginning with its type */
export function tableOfOperation(tables: readonly Table[], [type, name]: readonly unknown[]): Table | undefined {
  return tables.find(table => table.operation.type === type && (!isGeneric(table) || table.name === name))
}

/** @throws Error if the row belongs to none. A peer that went on without it would not do what the others have agreed */
export function tableOfRow(tables: readonly Table[], row: Uint8Array): Table {
  const text = keyText(row)
  const table = tables.find(({ row }) => text.startsWith(row.prefix))
  if (table === undefined)
    throw new Error(`the row ${JSON.stringify(text)} is of a kind that this version does not know: upgrade this peer`)
  return table
}

function isTableKey(row: Uint8Array): boolean {
  return tableRanges.some(({ gte, lt }) => Buffer.compare(row, gte) >= 0 && Buffer.compare(row, lt) < 0)
}
