/**
 * The store on top of a storage engine, with group commit. One batch is in flight at a time, the first write error is final, and the engine
 * is never called after it is closed.
 */

import { ClusterError, messageOf } from '../../../src/errors.ts'
import { type DiskFault, diskFaultOf } from '../../../src/runtime/disk-fault.ts'
import { damageOf } from './damage.ts'
import { keyText } from './keys.ts'
import type { Engine, Range, Row, RowsOptions, Store, WriteOp, WriteOptions } from './store.ts'

/** An engine. `batch` is called only after the last one has ended, and nothing is called after `close`. */
export interface Binding {
  readonly engine: Engine
  /** @returns the values in the order of the keys */
  getMany(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]>
  /** Reads one value synchronously. If it is cached, that takes a hundredth of the time of a call to the thread pool. */
  getNow?(key: Uint8Array): Uint8Array | undefined
  batch(ops: readonly WriteOp[], sync: boolean): Promise<void>
  /** Rows as of this call. `limit` -1: all. */
  iterate(range: Range, options: { readonly reverse: boolean; readonly limit: number; readonly keysOnly?: boolean }): RowIterator
  /** Verifies one file in each step. @throws StoreDamage */
  verifyFiles?(): AsyncIterable<void>
  close(): Promise<void>
}

interface StoreHooks {
  /** Called with the first write error or unreadable block, before any caller gets it. It must not throw. */
  readonly onFailure?: ((error: ClusterError) => void) | undefined
  /** Called after the last write, unless a write has failed. It must not reject. */
  readonly beforeClose?: (() => Promise<void>) | undefined
}

export interface RowIterator {
  /** The next few rows; none at the end. */
  next(): Promise<readonly Row[]>
  end(): Promise<void>
}

interface PendingWrite {
  readonly ops: readonly WriteOp[]
  readonly sync: boolean
  readonly canWait: boolean
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

interface PendingRead {
  readonly key: Uint8Array
  readonly resolve: (value: Uint8Array | undefined) => void
  readonly reject: (error: unknown) => void
}

/** Operations in one batch while clearing a range. */
const clearBatch = 2_000
/** Operations merged into one batch at most. */
const batchOpsMax = 20_000
/** A deferrable write waits at most this long for an urgent one, and only if the last urgent write is at most this old. */
const deferMs = 20
/** Concurrent read calls. A call costs ten times as much as reading a row, so under load further keys are batched into the next call. */
const readCallsMax = 2
/** Keys in one read call. */
const readKeysMax = 500
/** A synchronous read that took longer has probably waited for the disk, so for `asyncReadsMs` reads go to the thread pool. */
const slowReadMs = 5
const asyncReadsMs = 1_000

/** What an operator can do about each disk fault. */
const remedies: Readonly<Record<DiskFault, string>> = {
  full: 'Free some space on this disk, or raise the quota',
  read_only: 'Most systems do so after a fault of the disk: check it, mount it again for writing, and start this peer',
  broken: 'The disk fails: check or replace it, and start this peer. If its data are lost, let it join as a new one'
}

export class GroupCommitStore implements Store {
  readonly #binding: Binding
  readonly #onFailure: (error: ClusterError) => void
  readonly #beforeClose: StoreHooks['beforeClose']
  /** Calls into the binding that have not returned. A close waits for them. */
  #calls = 0
  #onIdle: (() => void) | undefined
  readonly #iterators = new Set<RowIterator>()
  #pendingWrites: PendingWrite[] = []
  #pendingReads: PendingRead[] = []
  #readCalls = 0
  #lastUrgentMs = Number.NEGATIVE_INFINITY
  /** Deferrable writes that are not in the engine yet, the oldest first. Each maps a key, as text, to its last operation. */
  readonly #unwritten: ReadonlyMap<string, WriteOp>[] = []
  /** The latest deferrable write. */
  #lastDeferred: Promise<void> | undefined
  #asyncReadsUntilMs = Number.NEGATIVE_INFINITY
  /** As of the last slow read. */
  #usage = process.resourceUsage()
  /** Ends the wait for an urgent write. */
  #endDeferral: (() => void) | undefined
  #writing: Promise<void> | undefined
  #failure: ClusterError | undefined
  #closing: Promise<void> | undefined

  constructor(binding: Binding, { onFailure = () => {}, beforeClose }: StoreHooks = {}) {
    this.#binding = binding
    this.#onFailure = onFailure
    this.#beforeClose = beforeClose
  }

  get engine(): Engine {
    return this.#binding.engine
  }

  async write(ops: readonly WriteOp[], { sync, canWait = false }: WriteOptions): Promise<void> {
    if (this.#failure) throw this.#failure
    this.#requireOpen()
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    this.#pendingWrites.push({ ops, sync, canWait, resolve, reject })
    if (canWait) {
      this.#unwritten.push(new Map(ops.map(op => [keyText(op.key), op])))
      this.#lastDeferred = promise
    } else {
      this.#lastUrgentMs = performance.now()
      this.#endDeferral?.()
    }
    this.#writing ??= this.#drain()
    await promise
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#lookup(key)
  }

  async getMany(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]> {
    const values = keys.map(key => this.#lookup(key))
    return values.some(value => value instanceof Promise) ? Promise.all(values) : (values as readonly (Uint8Array | undefined)[])
  }

  /** The value itself if it can be read synchronously, else a promise. */
  #lookup(key: Uint8Array): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    this.#requireOpen()
    const unwritten = this.#unwrittenOf(key)
    if (unwritten) return unwritten.type === 'put' ? unwritten.value : undefined
    const startMs = performance.now()
    if (this.#binding.getNow && startMs >= this.#asyncReadsUntilMs) {
      const value = this.#getNow(key)
      const endMs = performance.now()
      if (endMs - startMs > slowReadMs && !this.#wasOnlyPreempted()) this.#asyncReadsUntilMs = endMs + asyncReadsMs
      return value
    }
    const { promise, resolve, reject } = Promise.withResolvers<Uint8Array | undefined>()
    this.#pendingReads.push({ key, resolve, reject })
    if (this.#readCalls < readCallsMax) {
      this.#readCalls++
      // In a microtask, so that all keys requested in this tick share the call.
      queueMicrotask(() => void this.#read())
    }
    return promise
  }

  /** On a busy machine a read is also slow if the process loses its processor, and the thread pool would only add to the load. */
  #wasOnlyPreempted(): boolean {
    const before = this.#usage
    this.#usage = process.resourceUsage()
    const { fsRead, majorPageFault, involuntaryContextSwitches } = this.#usage
    const hasReadDisk = fsRead > before.fsRead || majorPageFault > before.majorPageFault
    return !hasReadDisk && involuntaryContextSwitches > before.involuntaryContextSwitches
  }

  async *rows(range: Range, options?: RowsOptions): AsyncIterable<Row> {
    for await (const page of this.pages(range, options)) yield* page
  }

  async *pages(range: Range, { reverse = false, limit = -1, keysOnly = false }: RowsOptions = {}): AsyncIterable<readonly Row[]> {
    await this.#flushDeferred()
    this.#requireOpen()
    const iterator = this.#binding.iterate(range, { reverse, limit, keysOnly })
    this.#iterators.add(iterator)
    let ahead: Promise<readonly Row[]> | undefined
    try {
      for (let isLong = false; ; isLong = true) {
        this.#requireOpen()
        const page = await (ahead ?? this.#call(iterator.next()))
        ahead = undefined
        if (page.length === 0) return
        // A reader that takes a second page usually takes more, so the next one is read ahead.
        if (isLong) {
          ahead = this.#call(iterator.next())
          ahead.catch(() => {})
        }
        yield page
      }
    } finally {
      await ahead?.catch(() => {})
      // If the store is closing, that ends the iterator.
      if (this.#iterators.delete(iterator)) await this.#call(iterator.end())
    }
  }

  async clear(range: Range): Promise<void> {
    // Each batch continues at the last one, because the engine would step over all deleted rows again.
    for (let { gte } = range; ;) {
      const keys = await Array.fromAsync(this.rows({ ...range, gte }, { limit: clearBatch }), ([key]) => key)
      if (keys.length === 0) return
      gte = keys.at(-1) ?? gte
      const deletes = keys.map((key): WriteOp => ({ type: 'delete', key }))
      await this.write(deletes, { sync: false })
    }
  }

  async verifyFiles(): Promise<void> {
    this.#requireOpen()
    for await (const _ of this.#binding.verifyFiles?.() ?? []) this.#requireOpen()
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /** Finishes the writes and calls in flight, ends the iterators, then closes the binding. */
  async #close(): Promise<void> {
    this.#endDeferral?.()
    await this.#writing
    // Checked again, because a listing that ends meanwhile makes one more call.
    while (this.#calls > 0) await new Promise<void>(resolve => (this.#onIdle = resolve))
    const open = [...this.#iterators]
    this.#iterators.clear()
    await Promise.all(open.map(iterator => iterator.end()))
    if (!this.#failure) await this.#beforeClose?.()
    await this.#binding.close()
  }

  /** Writes the deferred rows, because an iterator sees only what is in the engine. */
  async #flushDeferred(): Promise<void> {
    if (this.#unwritten.length === 0) return
    this.#lastUrgentMs = Number.NEGATIVE_INFINITY
    this.#endDeferral?.()
    await this.#lastDeferred
  }

  /** Writes until the queue is empty. Never rejects: each caller gets its own error. */
  async #drain(): Promise<void> {
    // Writes of the same tick go into the first batch.
    await null
    while (this.#pendingWrites.length > 0) {
      if (this.#pendingWrites.every(({ canWait }) => canWait)) await this.#defer()
      const group = this.#takeBatch()
      const ops = group.flatMap(({ ops }) => ops)
      const sync = group.some(({ sync }) => sync)
      try {
        if (this.#failure) throw this.#failure
        if (ops.length > 0) await this.#call(this.#binding.batch(ops, sync))
        this.#unwritten.splice(0, group.filter(({ canWait }) => canWait).length)
        for (const { resolve } of group) resolve()
      } catch (error) {
        this.#fail(error)
        for (const { reject } of group) reject(this.#failure)
      }
    }
    this.#writing = undefined
  }

  #unwrittenOf(key: Uint8Array): WriteOp | undefined {
    if (this.#unwritten.length === 0) return undefined
    const name = keyText(key)
    return this.#unwritten.findLast(ops => ops.has(name))?.get(name)
  }

  /** If urgent writes are frequent, waits to share a batch with one, because a batch costs more than the rows in it. */
  #defer(): Promise<void> | undefined {
    if (performance.now() - this.#lastUrgentMs > deferMs || this.#closing) return undefined
    return new Promise(resolve => {
      this.#endDeferral = () => {
        clearTimeout(timer)
        this.#endDeferral = undefined
        resolve()
      }
      const timer = setTimeout(this.#endDeferral, deferMs)
    })
  }

  /** The first error is final: after a failed fsync, a later one may report success for data that is not there. */
  #fail(error: unknown): void {
    if (this.#failure) return
    const fault = diskFaultOf(error)
    const remedy = fault === null ? '' : `. ${remedies[fault]}`
    this.#failure =
      damageOf(error) ??
      new ClusterError({ code: 'storage_failed' }, `the store cannot write: ${messageOf(error)}${remedy}`, { cause: error })
    this.#onFailure(this.#failure)
  }

  #takeBatch(): PendingWrite[] {
    let ops = 0
    let end = 0
    for (const { length } of this.#pendingWrites.map(waiting => waiting.ops)) {
      ops += length
      if (ops > batchOpsMax && end > 0) break
      end++
    }
    return this.#pendingWrites.splice(0, end)
  }

  /** Reads until the queue is empty. Never rejects: each caller gets its own error. */
  async #read(): Promise<void> {
    for (let reads = this.#pendingReads.splice(0, readKeysMax); reads.length > 0; reads = this.#pendingReads.splice(0, readKeysMax)) {
      try {
        this.#requireOpen()
        const values = await this.#call(this.#binding.getMany(reads.map(({ key }) => key)))
        for (const [position, { resolve }] of reads.entries()) resolve(values[position])
      } catch (error) {
        for (const { reject } of reads) reject(error)
      }
    }
    this.#readCalls--
  }

  async #call<T>(call: Promise<T>): Promise<T> {
    this.#calls++
    try {
      return await call
    } catch (error) {
      throw this.#failIfDamaged(error)
    } finally {
      if (--this.#calls === 0) this.#onIdle?.()
    }
  }

  #getNow(key: Uint8Array): Uint8Array | undefined {
    try {
      return this.#binding.getNow?.(key)
    } catch (error) {
      throw this.#failIfDamaged(error)
    }
  }

  /** @returns the error to throw */
  #failIfDamaged(error: unknown): unknown {
    const damage = damageOf(error)
    if (damage) this.#fail(damage)
    return damage ?? error
  }

  #requireOpen(): void {
    if (this.#closing) throw new ClusterError({ code: 'storage_failed' }, 'the store is closed')
  }
}
