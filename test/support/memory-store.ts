/** A store in memory that is still there after its process has ended, like a disk. */
import type { Range, RowsOptions, Store, WriteOp } from '../../cluster/state/store/store.ts'
import { Table } from '../sim/table.ts'

export class MemoryDisk {
  readonly #rows = new Table()

  copy(): MemoryDisk {
    const disk = new MemoryDisk()
    disk.#rows.apply(
      this.#rows.range({ gte: Uint8Array.of(), lt: Uint8Array.of(255, 255) }).map(([key, value]) => ({ type: 'put', key, value }))
    )
    return disk
  }

  /** @param life after its end, nothing more is written, because the process is dead */
  open(life: { readonly isOver: boolean }): Store {
    const rows = this.#rows
    return {
      engine: 'leveldb',
      get: async key => rows.get(key),
      getMany: async keys => keys.map(key => rows.get(key)),
      async *rows(range: Range, options?: RowsOptions) {
        yield* rows.range(range, options)
      },
      async *pages(range: Range, options?: RowsOptions) {
        yield rows.range(range, options)
      },
      async write(ops: readonly WriteOp[]) {
        if (!life.isOver) rows.apply(ops)
      },
      async clear(range: Range) {
        if (!life.isOver) rows.apply(rows.range(range).map(([key]) => ({ type: 'delete', key })))
      },
      async [Symbol.asyncDispose]() {}
    }
  }
}
