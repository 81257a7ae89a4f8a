/**
 * The operations in the log that change the state, and their results. Operations on a pin are compare-and-set: if the pin is no longer at
 * the version that they are based on, they report a conflict, and the proposer retries. This is needed because allocations are computed
 * before the entry is in the log, and two clients may pin one CID at once.
 */
import { decode, encode } from 'cborg'
import { ClusterError, invalid } from '../../src/errors.ts'
import { cidBytes, cidFromBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { type AgreedBackups, backupsOfFields, fieldsOfBackups } from '../features/backup/backup-table.ts'
import { type AgreedBalance, balanceOfFields, fieldsOfBalance } from '../features/balance/balance-table.ts'
import { fieldsOfPublication, type PublicationChange, publicationOfFields } from '../features/followers/publication-table.ts'
import { fieldsOfNameWrite, type NameWrite, nameWriteOfFields } from '../features/names/name-table.ts'
import { type DenyChange, denyChangeOfFields, fieldsOfDenyChange } from '../features/takedown/deny-table.ts'
import { type AdmissionChange, changeOfFields, type Denial, denials, fieldsOfChange } from './admission.ts'
import { type CallPart, fieldsOfPart, isHash, partOfFields } from './calls.ts'
import { fieldsOfMachine, type MachineChange, machineOfFields } from './machines.ts'
import type { Note } from './notes.ts'
import { decodePin, encodePin, endsInVersion, type PinRecord } from './record.ts'
import { requireRoundTrip, requireWhole } from './round-trip.ts'
import { operationBytesMax } from './state-machine.ts'
import { fieldsOfToken, isQuota, type Quota, swapOfFields, type TokenChange, tokenOfFields } from './tokens.ts'
import { editOfFields, fieldsOfEdit, fieldsOfRemoval, type Removal, removalOfFields, type TrashEdit } from './trash.ts'
import { type Unreadable, unreadable } from './unreadable.ts'

/** What a bulk change does to a pin that exists and differs. */
export type Existing = 'replace' | 'keep'

/** What a change of a pin does to the trash, if it is applied. May be proposed only if every member has the feature `trash`. */
interface WithTrash {
  /** The requests that the change removes. */
  readonly removal?: Removal
  /** The requests that it restores. The change is a conflict if one of them is no longer in the trash. */
  readonly restored?: TrashEdit
}

export type PinOperation =
  /**
   * Sets a pin. `pin.version` is ignored, because the index of the entry becomes the version. `record` caches the encoded pin. With a
   * `quota`, it is applied only if that is still current; this may be proposed only if every member has the feature `tokens`.
   */
  | ({ readonly type: 'pin'; readonly pin: Pin; readonly basedOn: number; readonly record?: PinRecord; readonly quota?: Quota } & WithTrash)
  | ({ readonly type: 'unpin'; readonly cid: Cid; readonly basedOn: number } & WithTrash)
  /**
   * Many pins in one entry, whatever their versions. A pin that is the same already stays untouched, so the same pins can be sent again.
   */
  | { readonly type: 'merge'; readonly records: readonly PinRecord[]; readonly existing: Existing }
  | { readonly type: 'note'; readonly note: Note }
  /** May be proposed only if every member has the feature `invitations`. */
  | { readonly type: 'admission'; readonly change: AdmissionChange }
  /** May be proposed only if every member has the feature `machines`. */
  | { readonly type: 'machine'; readonly change: MachineChange }
  /** May be proposed only if every member has the feature `tokens`; a swap needs the feature `trash`. */
  | { readonly type: 'token'; readonly change: TokenChange }
  /**
   * Many changes in one entry, each with its own outcome. Changes that the call has already applied are skipped. This and `forget` may be
   * proposed only if every member has the feature `changes`. A `quota` that is not current makes all changes conflicts; it needs the
   * feature `trash`.
   */
  | { readonly type: 'several'; readonly operations: readonly SingleChange[]; readonly call: CallPart | null; readonly quota?: Quota }
  /** Edits rows of the trash; those that do not exist are skipped. Without edits it records that every member has the feature `trash`. */
  | { readonly type: 'trash'; readonly edits: readonly TrashEdit[] }
  /** Removes the records of old calls. */
  | { readonly type: 'forget'; readonly ids: readonly Uint8Array[] }
  /** May be proposed only if every member has the feature `publications`. */
  | { readonly type: 'publication'; readonly change: PublicationChange }
  /** May be proposed only if every member has the feature `deny`. So may a removal or an edit of the trash with a `deniedCid`. */
  | { readonly type: 'deny'; readonly change: DenyChange }
  /** May be proposed only if every member has the feature `backups`. */
  | { readonly type: 'backups'; readonly change: AgreedBackups }
  /** May be proposed only if every member has the feature `balance`. */
  | { readonly type: 'balance'; readonly change: AgreedBalance }
  /**
   * Changes a name together with the pins of its versions, each of which comes once: all of it is applied, or nothing. May be proposed only
   * if every member has the feature `names`.
   */
  | { readonly type: 'name'; readonly change: NameWrite; readonly operations: readonly SingleChange[] }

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
      if ((op.change.verb === 'swap' ? swapOfFields : tokenOfFields)(fieldsOfToken(op.change)) === undefined)
        throw invalid('a token needs a name, a hash, a right and times')
      return
    case 'name':
      if (nameWriteOfFields(fieldsOfNameWrite(op.change)) === undefined)
        throw invalid('a name needs a label, whole numbers and short texts')
      for (const operation of op.operations) requireOperationRoundTrip(operation)
      return
    case 'backups':
      if (backupsOfFields(fieldsOfBackups(op.change)) === undefined) throw invalid('the record of a backup needs whole numbers and times')
      return
    case 'balance':
      if (balanceOfFields(fieldsOfBalance(op.change)) === undefined) throw invalid('the record of a balance needs whole numbers and times')
      return
    case 'deny':
      if (denyChangeOfFields(fieldsOfDenyChange(op.change)) === undefined) throw invalid('a deny rule needs a CID, a reason and a time')
      return
    case 'publication':
      if (publicationOfFields(fieldsOfPublication(op.change)) === undefined)
        throw invalid('a published pinset needs a name, a key and times')
  }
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
    case 'publication':
      return encode([11, ...fieldsOfPublication(op.change)])
    case 'backups':
      return encode([18, ...fieldsOfBackups(op.change)])
    case 'balance':
      return encode([19, ...fieldsOfBalance(op.change)])
    case 'deny':
      return encode([16, ...fieldsOfDenyChange(op.change)])
    case 'name':
      return encode([17, op.operations.map(bytesOf), fieldsOfNameWrite(op.change)])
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
 * @throws Error for an operation that only a later version knows
 */
export function decodeOperation(data: Uint8Array): PinOperation | Unreadable {
  try {
    return operationOf(data)
  } catch (error) {
    return unreadable(data, error)
  }
}

function operationOf(data: Uint8Array): PinOperation {
  const fields: unknown = decode(data)
  const operation = Array.isArray(fields) ? operationOfFields(fields) : undefined
  if (operation === undefined) throw new Error('not the fields of an operation')
  return operation
}

/** The inverse of `bytesOf`; `undefined` if the fields are invalid. */
function operationOfFields(fields: readonly unknown[]): PinOperation | undefined {
  const [type, cid, ...rest] = fields
  if (type === 1) return pinOf(cid, rest)
  if (type === 2 && rest.length === 1 && cid instanceof Uint8Array && Number.isSafeInteger(rest[0]))
    return { type: 'unpin', cid: cidFromBytes(cid), basedOn: rest[0] as number }
  if (type === 3 && rest.length === 1) {
    const records = decodeRecords(cid)
    if (records !== undefined && (rest[0] === 0 || rest[0] === 1))
      return { type: 'merge', records, existing: rest[0] === 1 ? 'keep' : 'replace' }
  }
  if (type === 4 && Number.isSafeInteger(cid) && typeof rest[0] === 'string' && rest.length === 1)
    return { type: 'note', note: { at: cid as number, text: rest[0] } }
  if (type === 5) return withChange('admission', changeOfFields(fields.slice(1)))
  if (type === 6) return withChange('machine', machineOfFields(fields.slice(1)))
  if (type === 7) return withChange('token', tokenOfFields(fields.slice(1)))
  if (type === 15) return withChange('token', swapOfFields(fields.slice(1)))
  if (type === 8 && fields.length === 6) {
    const [prefix, lastPin] = fields.slice(4)
    const operation = isQuota({ prefix, lastPin }) ? pinOf(cid, rest.slice(0, 2)) : undefined
    return operation && { ...operation, quota: { prefix: prefix as string, lastPin: lastPin as number } }
  }
  if (type === 9 && rest.length === 1) {
    const operation = severalOf(cid, rest[0])
    return operation?.operations.some(usesTrash) ? undefined : operation
  }
  if (type === 10 && rest.length === 0 && Array.isArray(cid) && cid.every(isHash)) return { type: 'forget', ids: cid }
  if (type === 11) return withChange('publication', publicationOfFields(fields.slice(1)))
  if (type === 16) return withChange('deny', denyChangeOfFields(fields.slice(1)))
  if (type === 17 && rest.length === 1) {
    const [operations, change] = [severalOf(cid, fieldsOfPart(null))?.operations, nameWriteOfFields(rest[0])]
    return operations && change && { type: 'name', change, operations }
  }
  if (type === 18) return withChange('backups', backupsOfFields(fields.slice(1)))
  if (type === 19) return withChange('balance', balanceOfFields(fields.slice(1)))
  if (type === 12 && rest.length === 2) return withTrashOf(cid, rest)
  if (type === 13 && rest.length === 2) {
    const operation = severalOf(cid, rest[0])
    if (rest[1] === null) return operation
    const [prefix, lastPin, ...more] = Array.isArray(rest[1]) ? (rest[1] as readonly unknown[]) : []
    if (!isQuota({ prefix, lastPin }) || more.length > 0) return undefined
    return operation && { ...operation, quota: { prefix: prefix as string, lastPin: lastPin as number } }
  }
  if (type === 14 && rest.length === 0 && Array.isArray(cid)) {
    const edits = cid.flatMap(edit => editOfFields(edit) ?? [])
    if (edits.length === cid.length) return { type: 'trash', edits }
  }
  return undefined
}

function severalOf(list: unknown, part: unknown): Extract<PinOperation, { readonly type: 'several' }> | undefined {
  if (!Array.isArray(list)) return undefined
  const operations = list.flatMap(bytes => singleChangeOf(bytes) ?? [])
  const call = partOfFields(part, list.length)
  return operations.length === list.length && call !== undefined ? { type: 'several', operations, call } : undefined
}

function withTrashOf(fields: unknown, [removed, edit]: readonly unknown[]): SingleChange | undefined {
  const change =
    Array.isArray(fields) && [1, 2, 8].includes(fields[0]) ? (operationOfFields(fields) as SingleChange | undefined) : undefined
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

/** @returns `undefined` if the fields are invalid */
function pinOf(cid: unknown, rest: readonly unknown[]): Extract<PinOperation, { readonly type: 'pin' }> | undefined {
  const [bytes, basedOn] = rest
  if (!(cid instanceof Uint8Array && bytes instanceof Uint8Array) || rest.length !== 2 || !Number.isSafeInteger(basedOn)) return undefined
  const pin = decodePin(cidFromBytes(cid), bytes)
  const operation = { type: 'pin', pin, basedOn: basedOn as number } as const
  if (pin.version === 0 && !endsInVersion(bytes)) throw new Error('the version of a pin is not one byte')
  return pin.version === 0 ? { ...operation, record: { pin, cid, bytes } } : operation
}

function singleChangeOf(bytes: unknown): SingleChange | undefined {
  const operation = bytes instanceof Uint8Array ? operationOf(bytes) : undefined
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
