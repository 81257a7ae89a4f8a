/** LevelDB by `classic-level`. It is prebuilt for every platform, so it runs if RocksDB is not installed. */

import { ClassicLevel } from 'classic-level'
import type { Binding } from './engine.ts'
import { buffer } from './keys.ts'
import { verifyTables } from './table-files.ts'

/**
 * Rows fetched in one call, which costs as much as a hundred rows. Pages begin short: the binding reserves 64 bytes for each row that
 * is asked for, and keeps them after `close` until a full garbage collection. Thousands of short reads can come before that.
 */
const pageRows = { first: 16, growth: 8, max: 1_000 }
/** Bytes after which a call ends. Copying this many costs the main thread a millisecond. */
const pageBytes = 128 << 10
const noValue = Buffer.alloc(0)

/** @param folder made if it is missing */
export async function openLevelDb(folder: string): Promise<Binding> {
  const options = {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    // The size of the memtable. Each flushed table is compacted with all tables below it, so fewer and larger ones cost less.
    writeBufferSize: 8 << 20,
    cacheSize: 2 << 20,
    // Open tables are mapped into memory, and their pages count as memory of this process. This allows 64 tables of 1 MiB; both are the
    // least that LevelDB accepts.
    maxOpenFiles: 74,
    maxFileSize: 1 << 20
  } as const
  const db = new ClassicLevel<Buffer, Buffer>(folder, options)
  await db.open()
  return {
    engine: 'leveldb',
    getNow: key => db.getSync(buffer(key)),
    getMany: keys => db.getMany(keys.map(buffer)),
    async batch(ops, sync) {
      // Added one by one: an array of operations is copied twice on the way, which takes two to three times as long.
      const batch = db.batch()
      for (const op of ops) {
        if (op.type === 'put') batch.put(buffer(op.key), buffer(op.value))
        else batch.del(buffer(op.key))
      }
      await batch.write({ sync })
    },
    iterate({ gte, lt }, { reverse, limit, keysOnly }) {
      const range = { gte: buffer(gte), lt: buffer(lt), reverse, limit, highWaterMarkBytes: pageBytes }
      let pages = 0
      const nextRows = () => Math.min(pageRows.max, pageRows.first * pageRows.growth ** pages++)
      if (keysOnly) {
        const keys = db.keys(range)
        return { next: async () => (await keys.nextv(nextRows())).map(key => [key, noValue]), end: () => keys.close() }
      }
      const iterator = db.iterator(range)
      return { next: () => iterator.nextv(nextRows()), end: () => iterator.close() }
    },
    verifyFiles: () => verifyTables('leveldb', folder, db.getProperty('leveldb.sstables')),
    close: () => db.close()
  }
}
