/**
 * The operations in the log that change the state, and their results. Operations on a pin are compare-and-set: if the pin is no longer at
 * the version that they are based on, they report a conflict, and the proposer retries. This is needed because allocations are computed
 * before the entry is in the log, and two clients may pin one CID at once.
 */
import { decode, encode } from 'cborg'
import { ClusterError, invalid } from '../../src/errors.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { decodePin, encodePin, endsInVersion, type PinRecord } from './record.ts'
import { requireRoundTrip, requireWhole } from './round-trip.ts'
import { operationBytesMax } from './state-machine.ts'
import { type CallPart, fieldsOfPart, isHash, partOfFields } from './tables/calls.ts'
import { changeOfFields, type Denial, denials, fieldsOfChange, type PeerAdmissionChange } from './tables/invitations.ts'
import { fieldsOfMachine, type MachineChange, machineOfFields } from './tables/machines.ts'
import type { Note } from './tables/notes.ts'
import type { Table } from './tables/table.ts'
import { tableOfOperation } from './tables/table-list.ts'
import { fieldsOfToken, isQuota, type Quota, swapOfFields, type TokenChange, tokenOfFields } from './tables/tokens.ts'
import { editOfFields, fieldsOfEdit, fieldsOfRemoval, type Removal, removalOfFields, type TrashEdit } from './tables/trash.ts'
import { type Unreadable, unreadable } from './unreadable.ts'

/** What a bulk change does to a pin that exists and differs. */
export type Existing = 'replace' | 'keep'

/** What a change of a pin does to the trash, if it is applied. */
interface WithTrash {
  /** The requests that the change removes. */
  readonly removal?: Removal
  /** The requests that it restores. The change is a conflict if one of them is no longer in the trash. */
  readonly restored?: TrashEdit
}

export type PinOperation =
  /**
   * Sets a pin. `pin.version` is ignored, because the index of the entry becomes the version. `record` caches the encoded pin. With a
   * `quota`, it is applied only if that is still current.
   */
  | ({ readonly type: 'pin'; readonly pin: Pin; readonly basedOn: number; readonly record?: PinRecord; readonly quota?: Quota } & WithTrash)
  | ({ readonly type: 'unpin'; readonly cid: Cid; readonly basedOn: number } & WithTrash)
  /**
   * Many pins in one entry, whatever their versions. A pin that is the same already stays untouched, so the same pins can be sent again.
   */
  | { readonly type: 'merge'; readonly records: readonly PinRecord[]; readonly existing: Existing }
  | { readonly type: 'note'; readonly note: Note }
  | { readonly type: 'admission'; readonly change: PeerAdmissionChange }
  | { readonly type: 'machine'; readonly change: MachineChange }
  | { readonly type: 'token'; readonly change: TokenChange }
  /**
   * Many changes in one entry, each with its own outcome. Changes that the call has already applied are skipped.
   * A `quota` that is not current makes all changes conflicts.
   */
  | { readonly type: 'several'; readonly operations: readonly SingleChange[]; readonly call: CallPart | null; readonly quota?: Quota }
  /** Edits rows of the trash, and skips those that do not exist. STORED(0.7.0): its logs have one without edits, which writes `trashMarker`. */
  | { readonly type: 'trash'; readonly edits: readonly TrashEdit[] }
  /** Removes the records of old calls. */
  | { readonly type: 'forget'; readonly ids: readonly Uint8Array[] }
  | TableOperation

/** A change of a declared table. It may be proposed only if every member knows the table. */
export interface TableOperation {
  readonly type: 'table'
  readonly table: Table
  readonly change: unknown
  /** Changes of pins, each of another CID. They are applied together with the change of the table, or nothing is. */
  readonly operations: readonly SingleChange[]
}

/** A change of one pin. */
export type SingleChange = Extract<PinOperation, { readonly type: 'pin' | 'unpin' }>

export interface Merged {
  readonly added: number
  readonly replaced: number
  /** Pins that were the same already, or were kept. */
  readonly unchanged: number
}

/** A position in this list is part of the log, so the order must not change. */
const singleOutcomes = ['done', 'conflict', 'repeated'] as const
export type SingleOutcome = (typeof singleOutcomes)[number]

/** `done`: applied, and the index of the entry is the pin's version. `conflict`: the pin is not at `basedOn` but at `version`. */
export type OperationResult =
  | { readonly status: 'done' }
  /** No peer could read the operation, so none applied it. */
  | { readonly status: 'skipped' }
  | { readonly status: 'conflict'; readonly version: number }
  | ({ readonly status: 'merged' } & Merged)
  | { readonly status: 'several'; readonly outcomes: readonly SingleOutcome[] }
  /** The idempotency key belongs to a call with other changes. Nothing was changed. */
  | { readonly status: 'other_body' }
  /** Nothing was changed. */
  | { readonly status: 'denied'; readonly denial: Denial }

export function tableOperation<Change>(
  table: Table<unknown, unknown, Change>,
  change: NoInfer<Change>,
  operations: readonly SingleChange[] = []
): TableOperation {
  if (operations.length > 0 && !table.operation.carriesPins) throw new Error(`the operation of the table ${table.name} carries no pins`)
  return { type: 'table', table, change, operations }
}

/**
 * Encodes an operation, and refuses one that would be read back differently. Every operation passes here before it is proposed, or
 * written to the log of a stopped peer.
 *
 * @throws ClusterError `invalid` naming the field
 */
export function encodeOperation(op: PinOperation): Uint8Array {
  requireOperationRoundTrip(op)
  const data = bytesOf(op)
  if (data.length > operationBytesMax) {
    const largest = op.type === 'merge' && op.records.length > 1 ? 'pins' : 'a pin'
    throw invalid(`${largest} of ${data.length} bytes: at most ${operationBytesMax} can be agreed at once`)
  }
  return data
}

function requireOperationRoundTrip(op: PinOperation): void {
  if ('removal' in op && op.removal && removalOfFields(fieldsOfRemoval(op.removal)) === undefined) throw invalid('a removal needs a time')
  switch (op.type) {
    case 'pin':
      requireRoundTrip(op.pin)
      if (op.quota !== undefined && !isQuota(op.quota)) throw invalid('a limit needs a prefix')
      return requireWhole(op.basedOn, 'version', op.pin.cid)
    case 'unpin':
      return requireWhole(op.basedOn, 'version', op.cid)
    case 'merge':
      for (const { pin } of op.records) requireRoundTrip(pin)
      return
    case 'several':
      for (const operation of op.operations) requireOperationRoundTrip(operation)
      return
    case 'forget':
    case 'trash':
      return
    case 'note':
      if (!Number.isSafeInteger(op.note.at) || !op.note.text.isWellFormed()) throw invalid('a note needs a time and a text')
      return
    case 'admission':
      if (changeOfFields(fieldsOfChange(op.change)) === undefined) throw invalid('an invitation needs a hash, peer ids and times')
      return
    case 'machine':
      if (machineOfFields(fieldsOfMachine(op.change)) === undefined) throw invalid('the duty of a peer needs a peer and a time')
      return
    case 'token':
      return requireTokenRoundTrip(op.change)
    case 'table':
      return requireTableRoundTrip(op)
  }
}

function requireTokenRoundTrip(change: TokenChange): void {
  const read = change.verb === 'swap' ? swapOfFields : tokenOfFields
  if (read(fieldsOfToken(change)) === undefined) throw invalid('a token needs a name, a hash, a right and times')
}

function requireTableRoundTrip({ table, change, operations }: TableOperation): void {
  const format = table.operation
  if (format.changeOf(format.fieldsOf(change)) === undefined) throw invalid(format.requirement)
  for (const operation of operations) requireOperationRoundTrip(operation)
}

function bytesOf(op: PinOperation): Uint8Array {
  switch (op.type) {
    case 'pin':
    case 'unpin': {
      const { removal, restored } = op
      if (!usesTrash(op)) return encode(fieldsOfSingle(op))
      return encode([12, fieldsOfSingle(op), removal ? fieldsOfRemoval(removal) : null, restored ? fieldsOfEdit(restored) : null])
    }
    case 'merge':
      return encode([3, op.records.flatMap(({ cid, bytes }) => [cid, bytes]), op.existing === 'keep' ? 1 : 0])
    case 'note':
      return encode([4, op.note.at, op.note.text])
    case 'admission':
      return encode([5, ...fieldsOfChange(op.change)])
    case 'machine':
      return encode([6, ...fieldsOfMachine(op.change)])
    case 'token':
      return encode([op.change.verb === 'swap' ? 15 : 7, ...fieldsOfToken(op.change)])
    case 'several': {
      const { operations, call, quota } = op
      if (quota === undefined && !operations.some(usesTrash)) return encode([9, operations.map(bytesOf), fieldsOfPart(call)])
      return encode([13, operations.map(bytesOf), fieldsOfPart(call), quota ? [quota.prefix, quota.lastPin] : null])
    }
    case 'trash':
      return encode([14, op.edits.map(fieldsOfEdit)])
    case 'forget':
      return encode([10, [...op.ids]])
    case 'table': {
      const format = op.table.operation
      const pins = format.carriesPins ? [op.operations.map(bytesOf)] : []
      return encode([format.type, ...pins, ...format.fieldsOf(op.change)])
    }
  }
}

function fieldsOfSingle(op: SingleChange): readonly unknown[] {
  if (op.type === 'unpin') return [2, cidBytes(op.cid), op.basedOn]
  const fields = [cidBytes(op.pin.cid), encodePin(op.pin), op.basedOn]
  return op.quota === undefined ? [1, ...fields] : [8, ...fields, op.quota.prefix, op.quota.lastPin]
}

export function usesTrash({ removal, restored }: SingleChange): boolean {
  return removal !== undefined || restored !== undefined
}

/**
 * Decodes an operation of the log. A damaged one is `unreadable`, and every peer comes to the same result.
 *
 * @param tables may be left out for an operation that is known to be one of the core
 * @throws Error for an operation that only a later version knows
 */
export function decodeOperation(data: Uint8Array, tables: readonly Table[] = []): PinOperation | Unreadable {
  try {
    const fields: unknown = decode(data)
    const operation = Array.isArray(fields) ? (coreOperationOf(fields) ?? tableOperationOf(fields, tables)) : undefined
    if (operation === undefined) throw new Error('not the fields of an operation')
    return operation
  } catch (error) {
    return unreadable(data, error, { coreTypes, tables })
  }
}

type Fields = readonly unknown[]
type OperationOf<Type> = Extract<PinOperation, { readonly type: Type }>

/** The inverse of `bytesOf`, by type. A decoder gets the fields after the type. If they are invalid, it throws or returns `undefined`. */
const coreDecoders = new Map<number, (fields: Fields) => PinOperation | undefined>([
  [1, pinOf],
  [2, unpinOf],
  [3, mergeOf],
  [4, noteOf],
  [5, fields => withChange('admission', changeOfFields(fields))],
  [6, fields => withChange('machine', machineOfFields(fields))],
  [7, fields => withChange('token', tokenOfFields(fields))],
  [8, pinWithQuotaOf],
  [9, severalWithoutTrashOf],
  [10, forgetOf],
  [12, withTrashOf],
  [13, severalOf],
  [14, trashEditsOf],
  [15, fields => withChange('token', swapOfFields(fields))]
])

/** The types of operations that belong to no table. */
export const coreTypes: readonly number[] = [...coreDecoders.keys()]

function coreOperationOf(fields: Fields): PinOperation | undefined {
  const type = fields[0]
  return typeof type === 'number' ? coreDecoders.get(type)?.(fields.slice(1)) : undefined
}

function tableOperationOf(fields: Fields, tables: readonly Table[]): TableOperation | undefined {
  const table = tableOfOperation(tables, fields)
  if (table === undefined) return undefined
  const { carriesPins } = table.operation
  const operations = carriesPins ? singleChangesOf(fields[1]) : []
  const change = table.operation.changeOf(fields.slice(carriesPins ? 2 : 1))
  return operations === undefined || change === undefined ? undefined : { type: 'table', table, change, operations }
}

function pinOf(fields: Fields): OperationOf<'pin'> | undefined {
  const [cid, bytes, basedOn] = fields
  if (!(cid instanceof Uint8Array && bytes instanceof Uint8Array) || fields.length !== 3 || !Number.isSafeInteger(basedOn)) return undefined
  const pin = decodePin(cidFromBytes(cid), bytes)
  const operation = { type: 'pin', pin, basedOn: basedOn as number } as const
  if (pin.version === 0 && !endsInVersion(bytes)) throw new Error('the version of a pin is not one byte')
  return pin.version === 0 ? { ...operation, record: { pin, cid, bytes } } : operation
}

function pinWithQuotaOf(fields: Fields): OperationOf<'pin'> | undefined {
  const quota = quotaOf(fields.slice(3))
  if (quota === undefined) return undefined
  const operation = pinOf(fields.slice(0, 3))
  return operation && { ...operation, quota }
}

function quotaOf(fields: unknown): Quota | undefined {
  if (!Array.isArray(fields) || fields.length !== 2) return undefined
  const [prefix, lastPin] = fields
  return isQuota({ prefix, lastPin }) ? { prefix, lastPin } : undefined
}

function unpinOf(fields: Fields): OperationOf<'unpin'> | undefined {
  const [cid, basedOn] = fields
  if (fields.length !== 2 || !(cid instanceof Uint8Array) || !Number.isSafeInteger(basedOn)) return undefined
  return { type: 'unpin', cid: cidFromBytes(cid), basedOn: basedOn as number }
}

function mergeOf(fields: Fields): OperationOf<'merge'> | undefined {
  const [list, keeps] = fields
  if (fields.length !== 2 || (keeps !== 0 && keeps !== 1)) return undefined
  const records = decodeRecords(list)
  return records && { type: 'merge', records, existing: keeps === 1 ? 'keep' : 'replace' }
}

function noteOf(fields: Fields): OperationOf<'note'> | undefined {
  const [at, text] = fields
  if (fields.length !== 2 || !Number.isSafeInteger(at) || typeof text !== 'string') return undefined
  return { type: 'note', note: { at: at as number, text } }
}

function forgetOf(fields: Fields): OperationOf<'forget'> | undefined {
  const [ids] = fields
  return fields.length === 1 && Array.isArray(ids) && ids.every(isHash) ? { type: 'forget', ids } : undefined
}

function trashEditsOf(fields: Fields): OperationOf<'trash'> | undefined {
  const [list] = fields
  if (fields.length !== 1 || !Array.isArray(list)) return undefined
  const edits = list.flatMap(edit => editOfFields(edit) ?? [])
  return edits.length === list.length ? { type: 'trash', edits } : undefined
}

function severalOf(fields: Fields): OperationOf<'several'> | undefined {
  if (fields.length !== 3) return undefined
  const [list, part, limit] = fields
  const operations = singleChangesOf(list)
  if (operations === undefined) return undefined
  const call = partOfFields(part, operations.length)
  const quota = limit === null ? null : quotaOf(limit)
  if (call === undefined || quota === undefined) return undefined
  return { type: 'several', operations, call, ...(quota && { quota }) }
}

/** The older type has no field for a quota, and its changes cannot use the trash. */
function severalWithoutTrashOf(fields: Fields): OperationOf<'several'> | undefined {
  const operation = severalOf([...fields, null])
  return operation?.operations.some(usesTrash) ? undefined : operation
}

function withTrashOf(fields: Fields): SingleChange | undefined {
  if (fields.length !== 3) return undefined
  const [inner, removed, edit] = fields
  const change = Array.isArray(inner) && inner[0] !== 12 ? singleChangeOf(inner) : undefined
  const removal = removed === null ? null : removalOfFields(removed)
  const restored = edit === null ? null : editOfFields(edit)
  if (change === undefined || removal === undefined || restored === undefined) return undefined
  // Throws for a damaged record, which must not reach a row.
  if (removal?.record) decodePin(change.type === 'pin' ? change.pin.cid : change.cid, removal.record)
  return { ...change, ...(removal && { removal }), ...(restored && { restored }) }
}

function withChange<Type extends string, Change>(type: Type, change: Change | undefined): { type: Type; change: Change } | undefined {
  return change === undefined ? undefined : { type, change }
}

/** Each item of the list is an encoded change of one pin. */
function singleChangesOf(list: unknown): SingleChange[] | undefined {
  if (!Array.isArray(list) || !list.every(bytes => bytes instanceof Uint8Array)) return undefined
  const changes = list.flatMap(bytes => singleChangeOf(decode(bytes)) ?? [])
  return changes.length === list.length ? changes : undefined
}

function singleChangeOf(fields: unknown): SingleChange | undefined {
  const operation = Array.isArray(fields) ? coreOperationOf(fields) : undefined
  return operation?.type === 'pin' || operation?.type === 'unpin' ? operation : undefined
}

/** The list alternates between CIDs and records. `undefined` if it does not. */
function decodeRecords(list: unknown): PinRecord[] | undefined {
  if (!Array.isArray(list) || list.length % 2 !== 0) return undefined
  const records: PinRecord[] = []
  for (let at = 0; at < list.length; at += 2) {
    const cid: unknown = list[at]
    const bytes: unknown = list[at + 1]
    if (!(cid instanceof Uint8Array && bytes instanceof Uint8Array)) return undefined
    const pin = decodePin(cidFromBytes(cid), bytes)
    if (pin.version !== 0 || !endsInVersion(bytes)) return undefined
    records.push({ pin, cid, bytes })
  }
  return records
}

/** Shared by all successful operations, so it must not be modified. */
const doneBytes = encode([0])
const skippedBytes = encode([3])

export function encodeResult(outcome: OperationResult): Uint8Array {
  switch (outcome.status) {
    case 'done':
      return doneBytes
    case 'conflict':
      return encode([1, outcome.version])
    case 'merged':
      return encode([2, outcome.added, outcome.replaced, outcome.unchanged])
    case 'denied':
      return encode([4, denials.indexOf(outcome.denial)])
    case 'several':
      return encode([5, outcome.outcomes.map(one => singleOutcomes.indexOf(one))])
    case 'other_body':
      return encode([6])
    case 'skipped':
      return skippedBytes
  }
}

/** @throws ClusterError `refused` if the operation was skipped */
export function decodeResult(data: Uint8Array): Exclude<OperationResult, { readonly status: 'skipped' }> {
  const [code, ...numbers] = decode(data) as readonly unknown[]
  if (code === 5 && Array.isArray(numbers[0]))
    return { status: 'several', outcomes: numbers[0].map(number => singleOutcomes[number as number] ?? 'conflict') }
  if (code === 6) return { status: 'other_body' }
  if (numbers.every(number => Number.isSafeInteger(number))) {
    const [first = 0, second = 0, third = 0] = numbers as readonly number[]
    if (code === 0 && numbers.length === 0) return { status: 'done' }
    if (code === 1 && numbers.length === 1) return { status: 'conflict', version: first }
    if (code === 3 && numbers.length === 0)
      throw new ClusterError({ code: 'refused' }, 'nothing was changed: the change was damaged on its way, so that no peer could read it')
    const denial = denials[first]
    if (code === 4 && numbers.length === 1 && denial !== undefined) return { status: 'denied', denial }
    if (code === 2 && numbers.length === 3) return { status: 'merged', added: first, replaced: second, unchanged: third }
  }
  throw new Error('a result that this version does not know')
}
