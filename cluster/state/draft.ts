/** Applies a batch of operations to an in-memory copy of the state that they touch. Each sees the earlier ones. Nothing is stored yet. */

import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import type { OperationResult, PinOperation, SingleChange, TableOperation } from './operations.ts'
import { encodePin, type PinRecord, recordOf, withVersion } from './record.ts'
import { isSameBytes, keyText } from './store/keys.ts'
import type { WriteOp } from './store/store.ts'
import { type CallRecord, callKey, isMarkedDone, recorded, writeCall } from './tables/calls.ts'
import { changedPeerAdmission, notedPeerAdmission, type PeerAdmission, type PeerAdmissionStep } from './tables/invitations.ts'
import { changedMachines, type Machines } from './tables/machines.ts'
import type { Note } from './tables/notes.ts'
import type { SkippedEntry } from './tables/skipped.ts'
import { TablesDraft, type TableViews } from './tables/table-rows.ts'
import { changedTokens, lastPinOf, pinnedUnder, type Quota, type Tokens } from './tables/tokens.ts'
import { edited, type Removal, type TrashChange, type TrashEdit, type TrashRow, trashMarker } from './tables/trash.ts'
import type { Unreadable } from './unreadable.ts'

export interface PinChange {
  readonly cid: Cid
  readonly cidBytes: Uint8Array
  readonly before: Pin | undefined
  readonly after: Pin | undefined
  /** The encoded form of `after`. */
  readonly record: Uint8Array | undefined
  /** That of `before`, if the trash has needed it. Saves encoding it again for the hash. */
  readonly recordBefore?: Uint8Array | undefined
  /** Log index of the operation. */
  readonly index: number
}

/** The core's agreed state besides pins, calls and the trash. It is small, so all of it is cached in memory. */
export interface Registry {
  readonly admission: PeerAdmission
  /** Only with etcd: changes with every change of admission. `null` before the first. */
  readonly admissionStamp: number | null
  readonly machines: Machines
  readonly tokens: Tokens
}

/** The stored rows that the operations refer to. The draft changes these maps. */
export interface Loaded {
  readonly pins: Map<Cid, Pin | undefined>
  /** Both by `keyText` of the id. */
  readonly calls: Map<string, CallRecord>
  readonly trash: Map<string, TrashRow | undefined>
}

export class Draft {
  readonly changes: PinChange[] = []
  readonly trashChanges: TrashChange[] = []
  readonly tables: TablesDraft
  readonly notes: { readonly index: number; readonly note: Note }[] = []
  readonly skipped: SkippedEntry[] = []
  /** Must be written after the notes, because they may delete some. */
  readonly admissionWrites: WriteOp[] = []
  /** Rows of machines, tokens and calls. */
  readonly otherWrites: WriteOp[] = []
  /** After the operations so far. */
  registry: Registry
  readonly #calls: Map<string, CallRecord>
  readonly #present: Map<Cid, Pin | undefined>
  readonly #trash: Loaded['trash']

  constructor({ pins, calls, trash }: Loaded, registry: Registry, views: TableViews) {
    this.tables = new TablesDraft(views)
    this.#present = pins
    this.#trash = trash
    this.registry = registry
    this.#calls = calls
  }

  apply(operation: PinOperation | Unreadable, index: number): OperationResult {
    switch (operation.type) {
      case 'pin':
      case 'unpin':
        return this.#change(operation, index)
      case 'trash':
        for (const edit of operation.edits) this.#editTrash(edit, index)
        if (operation.edits.length > 0) return { status: 'done' }
        return this.#update({ writes: [{ type: 'put', key: trashMarker, value: Buffer.alloc(1) }] })
      case 'merge':
        return this.#merge(operation, index)
      case 'note':
        this.notes.push({ index, note: operation.note })
        return this.#admit(notedPeerAdmission(this.registry.admission, operation.note, index))
      case 'admission':
        return this.#admit(changedPeerAdmission(this.registry.admission, operation.change, index))
      case 'machine':
        return this.#update(changedMachines(this.registry.machines, operation.change))
      case 'token':
        return this.#update(changedTokens(this.registry.tokens, operation.change))
      case 'table':
        return this.#changeTable(operation, index)
      case 'several':
        return this.#several(operation, index)
      case 'forget':
        for (const id of operation.ids) {
          this.#calls.delete(keyText(id))
          this.otherWrites.push({ type: 'delete', key: callKey(id) })
        }
        return { status: 'done' }
      case 'unreadable':
        this.skipped.push({ index, cause: operation.cause, cids: new Set(operation.cids) })
        return { status: 'skipped' }
    }
  }

  #changeTable({ table, change, operations }: TableOperation, index: number): OperationResult {
    const arePinsCurrent = operations.every(operation => this.#allows(operation))
    if (!arePinsCurrent || !this.tables.apply(table, change, index)) return { status: 'conflict', version: 0 }
    for (const operation of operations) this.#change(operation, index)
    return { status: 'done' }
  }

  #allows(operation: SingleChange): boolean {
    const { basedOn, restored } = operation
    const [cid, quota] = operation.type === 'pin' ? [operation.pin.cid, operation.quota] : [operation.cid]
    return basedOn === (this.#present.get(cid)?.version ?? 0) && this.#isCurrent(quota) && (!restored || this.#isInTrash(restored))
  }

  #change(operation: SingleChange, index: number): OperationResult {
    const { removal, restored } = operation
    const isPin = operation.type === 'pin'
    const cid = isPin ? operation.pin.cid : operation.cid
    const quota = isPin ? operation.quota : undefined
    const before = this.#present.get(cid)
    if (!this.#allows(operation)) return { status: 'conflict', version: before?.version ?? 0 }
    const recordBefore = removal?.record === null ? before && encodePin(before) : undefined
    const change = this.#put(cid, isPin ? (operation.record ?? recordOf(operation.pin)) : undefined, { index, recordBefore })
    if (quota !== undefined) this.#update(pinnedUnder(this.registry.tokens, quota.prefix, index))
    if (removal !== undefined) this.#addToTrash(removal, change)
    if (restored !== undefined) this.#editTrash(restored, index)
    return { status: 'done' }
  }

  #isCurrent(quota: Quota | undefined): boolean {
    return quota === undefined || lastPinOf(this.registry.tokens, quota.prefix) === quota.lastPin
  }

  #isInTrash({ id, change }: TrashEdit): boolean {
    const row = this.#trash.get(keyText(id))
    return row !== undefined && (typeof change === 'string' || !change.some(key => row.taken.includes(key)))
  }

  #addToTrash(removal: Removal, { cidBytes, before, recordBefore, index }: PinChange): void {
    const record = removal.record ?? recordBefore
    if (before === undefined || record === undefined) return
    const { stamp, by, address, port, reason, heldUntil, count, deniedCid } = removal
    const id = Buffer.concat([stamp, cidBytes])
    this.#putTrash(id, {
      id,
      by,
      address,
      port,
      reason,
      heldUntil,
      count,
      record,
      taken: [],
      version: index,
      ...(deniedCid && { deniedCid })
    })
  }

  #editTrash(edit: TrashEdit, index: number): void {
    const row = this.#trash.get(keyText(edit.id))
    if (row !== undefined) this.#putTrash(edit.id, edited(row, edit, index))
  }

  #putTrash(id: Uint8Array, after: TrashRow | undefined): void {
    const name = keyText(id)
    this.trashChanges.push({ id, before: this.#trash.get(name), after })
    this.#trash.set(name, after)
  }

  #update({ writes, isDone = true, ...parts }: Partial<Registry> & { writes: readonly WriteOp[]; isDone?: boolean }): OperationResult {
    this.registry = { ...this.registry, ...parts }
    this.otherWrites.push(...writes)
    return isDone ? { status: 'done' } : { status: 'conflict', version: 0 }
  }

  #admit({ admission, writes, denial }: PeerAdmissionStep): OperationResult {
    this.registry = { ...this.registry, admission }
    this.admissionWrites.push(...writes)
    return denial === null ? { status: 'done' } : { status: 'denied', denial }
  }

  #several({ operations, call, quota }: Extract<PinOperation, { type: 'several' }>, index: number): OperationResult {
    const before = call === null ? undefined : this.#calls.get(keyText(call.id))
    if (call && before && !isSameBytes(before.body, call.body)) return { status: 'other_body' }
    const done: number[] = []
    const isCurrent = this.#isCurrent(quota)
    const outcomes = operations.map((operation, at) => {
      const number = call?.numbers[at] ?? 0
      if (before && isMarkedDone(before, number)) return 'repeated'
      if (!isCurrent || this.#change(operation, index).status !== 'done') return 'conflict'
      done.push(number)
      return 'done'
    })
    if (quota !== undefined && done.length > 0) this.#update(pinnedUnder(this.registry.tokens, quota.prefix, index))
    if (call !== null) {
      const record = recorded(before ?? { at: call.at, body: call.body, done: new Uint8Array() }, done)
      this.#calls.set(keyText(call.id), record)
      this.otherWrites.push(...writeCall(call.id, record))
    }
    return { status: 'several', outcomes }
  }

  #merge({ records, existing }: Extract<PinOperation, { type: 'merge' }>, index: number): OperationResult {
    let added = 0
    let replaced = 0
    for (const record of records) {
      const { cid } = record.pin
      const before = this.#present.get(cid)
      if (before === undefined) added++
      else if (existing === 'replace' && !isSame(before, record)) replaced++
      else continue
      this.#put(cid, record, { index })
    }
    return { status: 'merged', added, replaced, unchanged: records.length - added - replaced }
  }

  #put(cid: Cid, given: PinRecord | undefined, { index, recordBefore }: Pick<PinChange, 'index' | 'recordBefore'>): PinChange {
    const before = this.#present.get(cid)
    const after = given && { ...given.pin, version: index }
    this.#present.set(cid, after)
    const bytes = given?.cid ?? cidBytes(cid)
    const change = { cid, cidBytes: bytes, before, after, record: given && withVersion(given.bytes, index), recordBefore, index }
    this.changes.push(change)
    return change
  }
}

/** Whether the pins are equal but for their versions. */
function isSame(before: Pin, { bytes }: PinRecord): boolean {
  return isSameBytes(recordOf(before).bytes, bytes)
}
