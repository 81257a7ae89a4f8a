/** The agreed deny rules, one row for each multihash. All are in memory too, because the gateway asks for each request. */
import type { DenyRule } from '../../../src/api/takedown.ts'
import { tryParse } from '../../../src/errors.ts'
import { cidBytes, cidFromBytes, multihashOf } from '../../../src/text/codec.ts'
import type { Cid, Pin } from '../../../src/types.ts'
import type { Pinset } from '../../state/pinset.ts'
import { keyText } from '../../state/store/keys.ts'
import { mapCache, type Table } from '../../state/tables/table.ts'

/** The deny rules by {@link blockKey}. */
export type DenyRules = ReadonlyMap<string, DenyRule>

/** Sets the rule of a multihash, or removes it. */
export interface DenyChange {
  readonly multihash: Uint8Array
  readonly rule: DenyRule | null
}

export const denyTable: Table<DenyRules, DenyRule, DenyChange> = {
  name: 'deny',
  isInBackup: true,
  afterEtcdRestore: 'put back missing rows',
  operation: {
    type: 16,
    requirement: 'a deny rule needs a CID, a reason and a time',
    fieldsOf: ({ multihash, rule }) => [multihash, rule && fieldsOfRule(rule)],
    changeOf
  },
  row: { prefix: 'D/', keyEncoding: 'latin1', storesRevision: false, fieldsOf: fieldsOfRule, read: ruleOf, describe: () => 'a deny rule' },
  cache: mapCache(),
  // The last write of a rule wins, so a change reads nothing.
  decide: ({ multihash, rule }) => [{ key: keyText(multihash), value: rule ?? undefined }],
  guards: () => []
}

/** The rule for the multihash of `cid`. */
export function denyRuleOf(pinset: Pick<Pinset, 'table'>, cid: Cid): DenyRule | undefined {
  const rules = pinset.table(denyTable)
  return rules.size === 0 ? undefined : rules.get(blockKey(cid))
}

/** The rule that forbids a pin: one for its root, or one that has taken down a recursive pin of this CID, as far as the trash remembers. */
export async function denyRuleAgainst(
  pinset: Pick<Pinset, 'table' | 'trash'>,
  { cid, mode }: Pick<Pin, 'cid' | 'mode'>
): Promise<DenyRule | undefined> {
  const rule = denyRuleOf(pinset, cid)
  if (rule !== undefined || pinset.table(denyTable).size === 0 || mode === 'direct') return rule
  const denied = await pinset.trash.deniedIn(cid)
  return denied && denyRuleOf(pinset, denied)
}

/** The multihash of a CID, as a key of a `Map`. */
export function blockKey(cid: Cid): string {
  return keyText(multihashOf(cid))
}

/** Whether a block that was found in a copy of `pin` belongs to the pin. Kubo may have a recursive copy of a direct pin. */
export function reaches(pin: Pick<Pin, 'cid' | 'mode'>, block: Cid): boolean {
  return pin.mode === 'recursive' || blockKey(pin.cid) === blockKey(block)
}

function changeOf([multihash, fields, ...more]: readonly unknown[]): DenyChange | undefined {
  if (!(multihash instanceof Uint8Array) || multihash.length === 0 || more.length > 0) return undefined
  if (fields === null) return { multihash, rule: null }
  const rule = ruleOf(fields, keyText(multihash))
  return rule && { multihash, rule }
}

function ruleOf(fields: unknown, key: string): DenyRule | undefined {
  if (!Array.isArray(fields) || fields.length !== 4) return undefined
  const [bytes, reason, createdAt, createdBy] = fields as readonly unknown[]
  const cid = bytes instanceof Uint8Array ? tryParse(() => cidFromBytes(bytes)) : undefined
  if (cid === undefined || blockKey(cid) !== key) return undefined
  if (typeof reason !== 'string' || typeof createdBy !== 'string' || !Number.isSafeInteger(createdAt)) return undefined
  return { cid, reason, createdAt: Number(createdAt), createdBy }
}

function fieldsOfRule({ cid, reason, createdAt, createdBy }: DenyRule): readonly unknown[] {
  return [cidBytes(cid), reason, createdAt, createdBy]
}
