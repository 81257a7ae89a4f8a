/** A pinset in a real store, without a log: operations are applied directly. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { appliedWrite } from '../../cluster/consensus/log/marker.ts'
import { tables } from '../../cluster/features/features.ts'
import { encodeOperation, type PinOperation } from '../../cluster/state/operations.ts'
import { Pinset } from '../../cluster/state/pinset.ts'
import { recordOf } from '../../cluster/state/record.ts'
import { KeySpaces } from '../../cluster/state/store/key-spaces.ts'
import { openStore } from '../../cluster/state/store/open-store.ts'
import type { Store, WriteOp } from '../../cluster/state/store/store.ts'
import type { Pin, PinFilter } from '../../src/types.ts'
import { AgreedRows } from './agreed-rows.ts'
import { collect } from './stream.ts'

export class PinsetWorld implements AsyncDisposable {
  readonly folder: string
  store!: Store
  state!: KeySpaces
  pinset!: Pinset
  tables = tables
  index = 0
  /** Number of rows that were read in batches, as lists read the pins of index keys. */
  read = 0
  /** Number of scans of the store. */
  scanned = 0

  constructor(folder: string) {
    this.folder = folder
  }

  static async open(known = tables): Promise<PinsetWorld> {
    const world = new PinsetWorld(await mkdtemp(join(tmpdir(), 'flotilla-pinset-')))
    world.tables = known
    await world.start(await openStore(join(world.folder, 'data'), { engine: 'leveldb' }))
    return world
  }

  async start(store: Store): Promise<void> {
    this.store = store
    const pages = store.pages.bind(store)
    store.pages = (...range) => {
      this.scanned++
      return pages(...range)
    }
    const getMany = store.getMany.bind(store)
    store.getMany = keys => {
      this.read += keys.length
      return getMany(keys)
    }
    this.state = await KeySpaces.open(store)
    this.pinset = new Pinset({ state: this.state, store, tables: this.tables })
    await this.pinset.start()
  }

  /** Applies each operation as one entry, all in one batch. */
  async apply(...operations: PinOperation[]): Promise<void> {
    const { writes, committed } = await this.pinset.apply(
      operations.map(operation => ({ index: ++this.index, data: encodeOperation(operation) }))
    )
    await this.write(writes, this.index)
    committed()
  }

  /** Stores a batch as consensus does: with its applied index and the checksum. */
  async write(writes: readonly WriteOp[], index: number): Promise<void> {
    const marks = [appliedWrite({ index, term: 1 }), await this.pinset.checksumWrite(writes, index)]
    await this.store.write(this.state.current.writes([...writes, ...marks]), { sync: false })
  }

  async merge(...pins: Pin[]): Promise<void> {
    await this.apply({ type: 'merge', records: pins.map(recordOf), existing: 'replace' })
  }

  async names(filter: PinFilter): Promise<string[]> {
    return (await collect(this.pinset.find(filter))).map(({ name }) => name)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.store[Symbol.asyncDispose]()
    await rm(this.folder, { recursive: true, force: true })
  }
}

/** Applies operations as Raft does, or through the rows of etcd. */
export function engineOf(world: PinsetWorld, engine: string, rows = new AgreedRows()): (operation: PinOperation) => Promise<void> {
  return async operation => {
    if (engine === 'raft') return world.apply(operation)
    const before = rows.changes.length
    rows.take(await world.pinset.plan(encodeOperation(operation), rows.index + 1))
    const { writes, committed } = await world.pinset.applyRows(rows.changes.slice(before))
    await world.write(writes, rows.index)
    committed()
  }
}
