/**
 * One ordered key-value store for each peer, with two engines behind one interface: RocksDB and LevelDB. One batch is in flight at a time,
 * and writes that arrive meanwhile go into the next: the engines reorder overlapping batches, and may report success after an EIO. Any
 * write error is fatal.
 */

export type WriteOp = (
  | { readonly type: 'put'; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly type: 'delete'; readonly key: Uint8Array }
) & {
  /** Among the writes of the state: a row that changes in the same batch, but lies outside the state and its checksum. */
  readonly isLocal?: true
}

/** Bounds on keys, compared bytewise: `gte` included, `lt` not. */
export interface Range {
  readonly gte: Uint8Array
  readonly lt: Uint8Array
}

export type Row = readonly [key: Uint8Array, value: Uint8Array]

export interface RowsOptions {
  readonly reverse?: boolean
  readonly limit?: number
  /** The values are not needed, and may come empty. Copying even the shortest costs as much as its key. */
  readonly keysOnly?: boolean
}

export interface Rows {
  get(key: Uint8Array): Promise<Uint8Array | undefined>
  /** The values in the order of the keys. One promise for all, because a promise costs as much as a read. */
  getMany(keys: readonly Uint8Array[]): Promise<readonly (Uint8Array | undefined)[]>
  /** Rows in key order, from a snapshot taken at the first `next()`. Leaving the loop early closes the iterator. */
  rows(range: Range, options?: RowsOptions): AsyncIterable<Row>
  /** As {@link rows}, in pages as the engine gives them, because a step for each row costs more than the row. */
  pages(range: Range, options?: RowsOptions): AsyncIterable<readonly Row[]>
}

export interface WriteOptions {
  readonly sync: boolean
  readonly canWait?: boolean
}

export type Engine = 'rocksdb' | 'leveldb'

export interface Store extends Rows, AsyncDisposable {
  readonly engine: Engine
  /**
   * Applies `ops` in order, all or nothing, after all earlier writes. Writes that wait for the running one are merged into one batch.
   * `sync`: resolves once they are on disk, not only in the operating system. `canWait`: they may wait some milliseconds for the batch of
   * another write, if such batches come often, and reads see them at once. Without it, reads are sure to see them only after the write ends.
   *
   * @throws ClusterError `storage_failed`, and then for every later write too: the owner stops the peer
   */
  write(ops: readonly WriteOp[], options: WriteOptions): Promise<void>
  /** Deletes the rows in several batches, so not atomically. */
  clear(range: Range): Promise<void>
  /** Verifies the checksums of the engine's files, which its scans do not. A store in memory has none. @throws StoreDamage */
  verifyFiles?(): Promise<void>
}
