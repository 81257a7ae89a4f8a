/** Which fields of a pin a JSON document states. An import changes only those in a pin that exists. */
import type { Json } from '../api/json/fields.ts'
import type { PinField } from '../types.ts'

const jsonNames: Readonly<Record<PinField, readonly string[]>> = {
  name: ['name'],
  mode: ['mode', 'max_depth'],
  replication: ['replication_factor_min', 'replication_factor_max'],
  expireAt: ['expire_at'],
  metadata: ['metadata'],
  origins: ['origins'],
  pinUpdate: ['pin_update'],
  timestamp: ['timestamp']
}

export const importedFields = /* @__PURE__ */ Object.keys(jsonNames) as readonly PinField[] // the table has exactly these keys

/** Here exports write `null` for "none". In other fields it is what `jq` writes for a value that its input lacks. */
const nullableNames: ReadonlySet<string> = new Set(['expire_at', 'metadata', 'origins', 'pin_update'])

export function unstatedIn(document: Json): readonly PinField[] {
  const isStated = (name: string): boolean => (nullableNames.has(name) ? document[name] !== undefined : document[name] != null)
  return importedFields.filter(field => !jsonNames[field].some(isStated))
}

export function withoutFields(document: Json, fields: readonly PinField[]): Json {
  const names = fields.flatMap(field => jsonNames[field])
  return Object.fromEntries(Object.entries(document).filter(([name]) => !names.includes(name)))
}
