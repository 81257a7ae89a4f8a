/**
 * RocksDB by the npm package `rocksdb`, which operators can install. On official builds of Node >= 22, merely loading its binary aborts
 * the process (https://github.com/Level/rocksdb/issues/228), so a child process tries it first. Any call after `close` ends the process
 * too. The store in `engine.ts` makes none.
 */
import { execFile } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { tryParse } from '../../../src/errors.ts'
import type { Binding, RowIterator } from './engine.ts'
import { buffer } from './keys.ts'
import type { Range, WriteOp } from './store.ts'
import { verifyTables } from './table-files.ts'

type Done<T = void> = (error: Error | null, value: T) => void

/** The parts of the binding (abstract-leveldown 7) that are used here. */
interface Down {
  open(options: object, done: Done): void
  close(done: Done): void
  getMany(keys: readonly Buffer[], options: object, done: Done<(Buffer | undefined)[]>): void
  batch(ops: readonly object[], options: object, done: Done): void
  iterator(options: object): DownIterator
  getProperty(name: string): string
}

interface DownIterator {
  next(done: (error: Error | null, key?: Buffer, value?: Buffer) => void): void
  end(done: Done): void
}

/** Rows in one page. */
const pageRows = 200

/**
 * The entry file of the package. It is looked for in `folder` if that is given, else beside this program, else in the working directory.
 * `undefined` if it is not installed.
 */
export function findRocksDb(folder?: string): string | undefined {
  if (folder !== undefined) return resolve(join(folder, 'package.json'), '.')
  return resolve(import.meta.filename, 'rocksdb') ?? resolve(join(process.cwd(), 'package.json'), 'rocksdb')
}

function resolve(from: string, name: string): string | undefined {
  return tryParse(() => createRequire(from).resolve(name))
}

/** Whether the binding at `path` loads on this Node.js. A child process tries it, because a failure aborts the process. */
export async function canLoad(path: string): Promise<boolean> {
  try {
    await promisify(execFile)(process.execPath, ['-e', 'require(process.argv[1])', path], { timeout: 20_000 })
    return true
  } catch {
    return false
  }
}

/** @param path of a package for which `canLoad` is true */
export async function openRocksDb(folder: string, path: string): Promise<Binding> {
  const create = createRequire(import.meta.filename)(path) as (folder: string) => Down
  const db = create(folder)
  // Records are short and their CIDs random: compressing them costs more than it saves. The binding changes the object that it gets.
  const options = { createIfMissing: true, compression: false, writeBufferSize: 8 << 20, cacheSize: 8 << 20, maxOpenFiles: 200 }
  await called<void>(done => db.open(options, done))
  return {
    engine: 'rocksdb',
    getMany: keys => called<(Buffer | undefined)[]>(done => db.getMany(keys.map(buffer), { asBuffer: true }, done)),
    batch: (ops, sync) => called<void>(done => db.batch(batchOf(ops), { sync }, done)),
    iterate: (range, { reverse, limit }) => iterate(db, range, { reverse, limit }),
    verifyFiles: () => verifyTables('rocksdb', folder, db.getProperty('rocksdb.sstables')),
    close: () => called<void>(done => db.close(done))
  }
}

function iterate(db: Down, { gte, lt }: Range, options: { readonly reverse: boolean; readonly limit: number }): RowIterator {
  const iterator = db.iterator({ gte: buffer(gte), lt: buffer(lt), ...options, keyAsBuffer: true, valueAsBuffer: true })
  return {
    next() {
      const rows: (readonly [Buffer, Buffer])[] = []
      return new Promise((resolve, reject) => {
        const step = () =>
          iterator.next((error, key, value) => {
            if (error) return reject(error)
            if (key === undefined || value === undefined) return resolve(rows)
            if (rows.push([key, value]) === pageRows) return resolve(rows)
            step()
          })
        step()
      })
    },
    end: () => called<void>(done => iterator.end(done))
  }
}

function called<T>(call: (done: Done<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => call((error, value) => (error ? reject(error) : resolve(value))))
}

/** The operations in the form that the binding takes. */
function batchOf(ops: readonly WriteOp[]): ({ type: 'put'; key: Buffer; value: Buffer } | { type: 'del'; key: Buffer })[] {
  return ops.map(op =>
    op.type === 'put' ? { type: 'put', key: buffer(op.key), value: buffer(op.value) } : { type: 'del', key: buffer(op.key) }
  )
}
