/** Applies a batch of operations to an in-memory copy of the state that they touch. Each sees the earlier ones. Nothing is stored yet. */

import { cidBytes } from '../../src/text/codec.ts'
import type { Cid, Pin } from '../../src/types.ts'
import { type Admission, type AdmissionStep, changedAdmission, notedAdmission } from './admission.ts'
import { type CallRecord, callKey, isDone, recorded, writeCall } from './calls.ts'
import { isSameBytes, keyText } from './keys.ts'
import { changedMachines, type Machines } from './machines.ts'
import type { Note } from './notes.ts'
import type { OperationResult, PinOperation } from './operations.ts'
import { changedPublications, type Publications } from './publications.ts'
import { type PinRecord, recordOf, withVersion } from './record.ts'
import type { SkippedEntry } from './skipped.ts'
import type { WriteOp } from './store.ts'
import { changedTokens, pinnedUnder, type Tokens } from './tokens.ts'
import type { Unreadable } from './unreadable.ts'

export interface PinChange {
  readonly cid: Cid
  readonly cidBytes: Uint8Array
  readonly before: Pin | undefined
  readonly after: Pin | undefined
  /** The encoded form of `after`. */
  readonly record: Uint8Array | undefined
  /** Log index of the operation. */
  readonly index: number
}

/** The agreed state besides pins and calls. It is small, so all of it is cached in memory. */
export interface Registry {
  readonly admission: Admission
  /** Only with etcd: changes with every change of admission. `null` before the first. */
  readonly admissionStamp: number | null
  readonly machines: Machines
  readonly tokens: Tokens
  readonly publications: Publications
}

export class Draft {
  readonly changes: PinChange[] = []
  readonly notes: { readonly index: number; readonly note: Note }[] = []
  readonly skipped: SkippedEntry[] = []
  /** Must be written after the notes, because they may delete some. */
  readonly admissionWrites: WriteOp[] = []
  /** Rows of machines, tokens, publications and calls. */
  readonly otherWrites: WriteOp[] = []
  /** After the operations so far. */
  registry: Registry
  /** Whether the row of a call was written or deleted. */
  hasCalls = false
  readonly #calls: Map<string, CallRecord>
  readonly #present: Map<Cid, Pin | undefined>

  /** @param present the stored pins that the operations refer to, and `calls` likewise; the operations change both maps */
  constructor(present: Map<Cid, Pin | undefined>, registry: Registry, calls = new Map<string, CallRecord>()) {
    this.#present = present
    this.registry = registry
    this.#calls = calls
  }

  apply(operation: PinOperation | Unreadable, index: number): OperationResult {
    switch (operation.type) {
      case 'pin':
        return this.#pin(operation, index)
      case 'unpin':
        return this.#change(operation.cid, undefined, operation.basedOn, index)
      case 'merge':
        return this.#merge(operation, index)
      case 'note':
        this.notes.push({ index, note: operation.note })
        return this.#admit(notedAdmission(this.registry.admission, operation.note, index))
      case 'admission':
        return this.#admit(changedAdmission(this.registry.admission, operation.change, index))
      case 'machine':
        return this.#update(changedMachines(this.registry.machines, operation.change))
      case 'token':
        return this.#update(changedTokens(this.registry.tokens, operation.change))
      case 'publication':
        return this.#update(changedPublications(this.registry.publications, operation.change))
      case 'several':
        return this.#several(operation, index)
      case 'forget':
        for (const id of operation.ids) {
          this.#calls.delete(keyText(id))
          this.hasCalls = true
          this.otherWrites.push({ type: 'delete', key: callKey(id) })
        }
        return { status: 'done' }
      case 'unreadable':
        this.skipped.push({ index, cause: operation.cause, cids: new Set(operation.cids) })
        return { status: 'skipped' }
    }
  }

  #pin({ pin, record, basedOn, quota }: Extract<PinOperation, { type: 'pin' }>, index: number): OperationResult {
    if (quota !== undefined && (this.registry.tokens.lastPins.get(quota.prefix) ?? 0) !== quota.lastPin)
      return { status: 'conflict', version: this.#present.get(pin.cid)?.version ?? 0 }
    const result = this.#change(pin.cid, record ?? recordOf(pin), basedOn, index)
    if (quota !== undefined && result.status === 'done') this.#update(pinnedUnder(this.registry.tokens, quota.prefix, index))
    return result
  }

  #change(cid: Cid, after: PinRecord | undefined, basedOn: number, index: number): OperationResult {
    const version = this.#present.get(cid)?.version ?? 0
    if (basedOn !== version) return { status: 'conflict', version }
    this.#put(cid, after, index)
    return { status: 'done' }
  }

  #update({ writes, isDone = true, ...parts }: Partial<Registry> & { writes: readonly WriteOp[]; isDone?: boolean }): OperationResult {
    this.registry = { ...this.registry, ...parts }
    this.otherWrites.push(...writes)
    return isDone ? { status: 'done' } : { status: 'conflict', version: 0 }
  }

  #admit({ admission, writes, denial }: AdmissionStep): OperationResult {
    this.registry = { ...this.registry, admission }
    this.admissionWrites.push(...writes)
    return denial === null ? { status: 'done' } : { status: 'denied', denial }
  }

  #several({ operations, call }: Extract<PinOperation, { type: 'several' }>, index: number): OperationResult {
    const before = call === null ? undefined : this.#calls.get(keyText(call.id))
    if (call && before && !isSameBytes(before.body, call.body)) return { status: 'other_body' }
    const done: number[] = []
    const outcomes = operations.map((operation, at) => {
      const number = call?.numbers[at] ?? 0
      if (before && isDone(before, number)) return 'repeated'
      if (this.apply(operation, index).status !== 'done') return 'conflict'
      done.push(number)
      return 'done'
    })
    if (call !== null) {
      const record = recorded(before ?? { at: call.at, body: call.body, done: new Uint8Array() }, done)
      this.#calls.set(keyText(call.id), record)
      this.hasCalls = true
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
      this.#put(cid, record, index)
    }
    return { status: 'merged', added, replaced, unchanged: records.length - added - replaced }
  }

  #put(cid: Cid, given: PinRecord | undefined, index: number): void {
    const before = this.#present.get(cid)
    const after = given && { ...given.pin, version: index }
    this.#present.set(cid, after)
    const bytes = given?.cid ?? cidBytes(cid)
    this.changes.push({ cid, cidBytes: bytes, before, after, record: given && withVersion(given.bytes, index), index })
  }
}

/** Whether the pins are equal but for their versions. */
function isSame(before: Pin, { bytes }: PinRecord): boolean {
  return isSameBytes(recordOf(before).bytes, bytes)
}
