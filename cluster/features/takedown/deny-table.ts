/** The agreed deny rules, one row for each multihash. All are in memory too, because the gateway asks for each request. */
import { decode, encode } from 'cborg'
import type { DenyRule } from '../../../src/api/takedown.ts'
import { tryParse } from '../../../src/errors.ts'
import { cidBytes, cidFromBytes, multihashOf } from '../../../src/text/codec.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import { key, keyText, prefixRange } from '../../state/keys.ts'
import type { Rows, WriteOp } from '../../state/store.ts'

/** By {@link blockKey}. */
export type DenyRules = ReadonlyMap<string, DenyRule>

/** Sets the rule of a multihash, or removes it. */
export interface DenyChange {
  readonly multihash: Uint8Array
  readonly rule: DenyRule | null
}

export const denyPrefix = 'D/'

/** The multihash of a CID, as a key of a `Map`. */
export function blockKey(cid: Cid): string {
  return keyText(multihashOf(cid))
}

/** Whether a block that was found in a copy of `pin` belongs to the pin. Kubo may have a recursive copy of a direct pin. */
export function reaches(pin: Pick<Pin, 'cid' | 'mode'>, block: Cid): boolean {
  return pin.mode === 'recursive' || blockKey(pin.cid) === blockKey(block)
}

export function denyWrite({ multihash, rule }: DenyChange): WriteOp {
  const row = key(denyPrefix, multihash)
  return rule === null ? { type: 'delete', key: row } : { type: 'put', key: row, value: encode(fieldsOfRule(rule)) }
}

/** The inverse of {@link denyWrite}. @throws Error for a damaged row */
export function denyChangeOfRow(row: Uint8Array, value: Uint8Array | null): DenyChange {
  const change = denyChangeOfFields([row.subarray(denyPrefix.length), value && decode(value)])
  if (change === undefined) throw new Error('the row of a deny rule is damaged')
  return change
}

/** @throws Error for a damaged row */
export async function readDenyRules(rows: Pick<Rows, 'rows'>): Promise<Map<string, DenyRule>> {
  const rules = new Map<string, DenyRule>()
  for await (const [row, value] of rows.rows(prefixRange(denyPrefix))) applyDenyChange(rules, denyChangeOfRow(row, value))
  return rules
}

export function applyDenyChange(rules: Map<string, DenyRule>, { multihash, rule }: DenyChange): void {
  if (rule === null) rules.delete(keyText(multihash))
  else rules.set(keyText(multihash), rule)
}

/** Encodes a change as the fields that follow the type of an operation. */
export function fieldsOfDenyChange({ multihash, rule }: DenyChange): readonly unknown[] {
  return [multihash, rule && fieldsOfRule(rule)]
}

/** The inverse of {@link fieldsOfDenyChange}; `undefined` if the fields are invalid. */
export function denyChangeOfFields([multihash, fields, ...more]: readonly unknown[]): DenyChange | undefined {
  if (!(multihash instanceof Uint8Array) || multihash.length === 0 || more.length > 0) return undefined
  if (fields === null) return { multihash, rule: null }
  if (!Array.isArray(fields) || fields.length !== 4) return undefined
  const [bytes, reason, createdAt, createdBy] = fields as readonly unknown[]
  const cid = bytes instanceof Uint8Array ? tryParse(() => cidFromBytes(bytes)) : undefined
  if (cid === undefined || blockKey(cid) !== keyText(multihash)) return undefined
  if (typeof reason !== 'string' || typeof createdBy !== 'string' || !Number.isSafeInteger(createdAt)) return undefined
  return { multihash, rule: { cid, reason, createdAt: Number(createdAt), createdBy } }
}

function fieldsOfRule({ cid, reason, createdAt, createdBy }: DenyRule): readonly unknown[] {
  return [cidBytes(cid), reason, createdAt, createdBy]
}
