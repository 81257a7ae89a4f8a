/**
 * Turns an operation into an etcd transaction: the rows that it reads, as guards, and the rows that it writes. A plan is made from a local
 * mirror that may be stale, so it guards everything that the decision depends on.
 */

import type { Cid, Pin } from '../../src/types.ts'
import type { Draft, Registry } from './draft.ts'
import type { PinOperation } from './operations.ts'
import { pinKey } from './pin-rows.ts'
import { recordOf } from './record.ts'
import type { Guard } from './state-machine.ts'
import { isSameBytes, keyText } from './store/keys.ts'
import type { WriteOp } from './store/store.ts'
import { type CallRecord, callKey, recordRow, usedKey } from './tables/calls.ts'
import { stampKey, writeStamp } from './tables/invitations.ts'
import { writeNote } from './tables/notes.ts'
import { agreedTableWrite, type TableViews } from './tables/table-rows.ts'
import { lastPinRow, nameIn, tokenRow } from './tables/tokens.ts'
import { agreedValue, trashKey } from './tables/trash.ts'

/** The state that the draft was made from. */
export interface Basis {
  readonly pins: ReadonlyMap<Cid, { readonly bytes: Uint8Array; readonly pin: Pin | undefined }>
  readonly registry: Registry
  readonly views: TableViews
  readonly calls: ReadonlyMap<string, CallRecord>
  readonly trash: readonly { readonly id: Uint8Array; readonly version: number }[]
}

/** The rows that `operation` reads. */
export function guardsOf(operation: PinOperation, basis: Basis): readonly Guard[] {
  const guards = [...basis.pins.values()].map(({ bytes, pin }): Guard => ({ key: pinKey(bytes), changedAt: pin?.version ?? 0 }))
  const trash = basis.trash.map(({ id, version }): Guard => ({ key: trashKey(id), changedAt: version }))
  return [...guards, ...trash, ...valueGuardsOf(operation, basis)]
}

function valueGuardsOf(operation: PinOperation, basis: Basis): readonly Guard[] {
  const { calls, registry } = basis
  const { tokens, admissionStamp } = registry
  switch (operation.type) {
    case 'pin':
      return operation.quota === undefined ? [] : [lastPinRow(operation.quota.prefix, tokens)]
    case 'several': {
      const { call, quota } = operation
      const limited = [
        ...operation.operations.flatMap(one => valueGuardsOf(one, basis)),
        ...(quota ? [lastPinRow(quota.prefix, tokens)] : [])
      ]
      if (call === null) return limited
      const before = calls.get(keyText(call.id))
      return [...limited, { key: callKey(call.id), value: before ? recordRow(before) : null }]
    }
    case 'table': {
      const { table, change, operations } = operation
      return [...operations.flatMap(one => valueGuardsOf(one, basis)), ...table.guards(change, basis.views.of(table))]
    }
    case 'note':
    case 'admission':
      return [{ key: stampKey, value: admissionStamp === null ? null : writeStamp(admissionStamp).value }]
    case 'token':
      return [tokenRow(nameIn(operation.change), tokens)]
    // No guards besides pins and rows of the trash: the last write of a duty wins, and expired call records are unused.
    case 'machine':
    case 'forget':
    case 'trash':
    case 'unpin':
    case 'merge':
      return []
  }
}

/** The agreed rows that the draft writes, one for each key. */
export function agreedWrites(draft: Draft, index: number): readonly WriteOp[] {
  const { changes, notes, admissionWrites, otherWrites } = draft
  const admissions = [...notes.map(writeNote), ...admissionWrites]
  const writes: readonly WriteOp[] = [
    ...changes.map(({ cidBytes, after }): WriteOp => {
      const key = pinKey(cidBytes)
      // The version of a pin is the revision of its row, which is not known yet.
      return after === undefined ? { type: 'delete', key } : { type: 'put', key, value: recordOf(after).bytes }
    }),
    ...draft.trashChanges.map(
      ({ id, after }): WriteOp =>
        after ? { type: 'put', key: trashKey(id), value: agreedValue(after) } : { type: 'delete', key: trashKey(id) }
    ),
    ...draft.tables.written.map(agreedTableWrite),
    ...admissions,
    ...(admissions.length > 0 ? [writeStamp(index)] : []),
    ...otherWrites.filter(({ key }) => !isSameBytes(key, usedKey))
  ]
  return [...new Map(writes.map(write => [keyText(write.key), write])).values()]
}
