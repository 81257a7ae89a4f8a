/**
 * The index files of a target in a LevelDB on this machine, by block. It is only a cache: it says where a block was put, and the catalog says
 * whether that pack is still there. The names of packs are unique in the world, so a stale or a foreign cache can never mislead.
 */
import { hash } from 'node:crypto'
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import { ClassicLevel } from 'classic-level'
import { ClusterError } from '../../../src/errors.ts'
import { diskFaultOf, reasonOfWrite } from '../../../src/runtime/disk-fault.ts'
import type { Cid } from '../../../src/types.ts'
import { codeOf } from '../../files.ts'
import type { Entry } from './index-file.ts'

export interface IndexedBlock {
  /** More than one after a repair, a prune or simultaneous runs. */
  readonly places: readonly Place[]
  readonly links: Uint8Array
}

export interface Place {
  /** The key under which its pack was added. */
  readonly pack: string
  /** Its position among the entries of the pack. */
  readonly ordinal: number
  readonly offset: number
  readonly size: number
}

type Database = ClassicLevel<string, Buffer>

/**
 * Holds the next number, and begins the keys of packs. Those of blocks are the texts of their CIDs, which begin with "b": as bytes, each key
 * would be a native allocation.
 */
const counterKey = '#'
/** A batch has native memory that only a garbage collection frees, so it must die young. */
const batchRows = 1_000
/** Of the rows. A cache with another one has another folder. */
const layout = 1
const placeBytes = 16
/** Indexes that are not kept, and that one user may have open at a time before the folder for temporary files is used. */
const scratchesMax = 16

export class LocalIndex implements AsyncDisposable {
  readonly #db: Database
  /** By key. A number is never used twice, so the rows of a dropped pack stay dead. */
  readonly #numbers = new Map<string, number>()
  readonly #keys = new Map<number, string>()
  #nextNumber = 0
  #isKept: boolean
  #last: Promise<unknown> = Promise.resolve()

  private constructor(db: Database, isKept: boolean) {
    this.#db = db
    this.#isKept = isKept
  }

  /**
   * The cache of a target; or an empty index that is deleted at the end, if another process has the cache or its folder cannot be written.
   * @param options.location of the target; without it the index is always empty
   */
  static async open({ folder, location }: { readonly folder: string | undefined; readonly location?: string }): Promise<LocalIndex> {
    const isUsable =
      folder !== undefined &&
      (await mkdir(folder, { recursive: true, mode: 0o700 }).then(
        () => true,
        () => false
      ))
    if (isUsable && location !== undefined) {
      const path = join(folder, hash('sha256', `${layout} ${location}`).slice(0, 16))
      const index =
        (await LocalIndex.#tryOpen(path, { isKept: true })) ?? (await LocalIndex.#tryOpen(path, { isKept: true, isEmptied: true }))
      if (index !== undefined) return index
    }
    // With fixed names, the next run removes what a killed one has left.
    for (let number = 0; isUsable && number < scratchesMax; number++) {
      const index = await LocalIndex.#tryOpen(join(folder, `scratch-${number}`), { isKept: false, isEmptied: true })
      if (index !== undefined) return index
    }
    const path = await mkdtemp(join(tmpdir(), 'flotilla-index-')).catch(() => undefined)
    const index = path === undefined ? undefined : await LocalIndex.#tryOpen(path, { isKept: false })
    if (index !== undefined) return index
    throw new ClusterError(
      { code: 'storage_failed' },
      'there is no folder for the index: set XDG_CACHE_HOME to one that has space and can be written'
    )
  }

  static async #tryOpen(
    path: string,
    { isKept, isEmptied = false }: { isKept: boolean; isEmptied?: boolean }
  ): Promise<LocalIndex | undefined> {
    let db: Database | undefined
    try {
      // Fails while another process has it open.
      if (isEmptied) await ClassicLevel.destroy(path)
      // Open tables are mapped, and count as memory of the process: 64 of 1 MiB are the least that LevelDB accepts. Hashes do not compress.
      const limits = { writeBufferSize: 8 << 20, cacheSize: 1 << 20, maxOpenFiles: 74, maxFileSize: 1 << 20, compression: false }
      db = new ClassicLevel(path, { keyEncoding: 'utf8', valueEncoding: 'buffer', ...limits })
      await db.open()
      const index = new LocalIndex(db, isKept)
      for await (const [key, value] of db.iterator({ lt: 'b' })) {
        const number = index.#verified(key, value).readUInt32BE()
        if (key.length === 1) index.#nextNumber = number
        else index.#name(key.slice(1), number)
      }
      // Most of its rows belong to packs that are gone.
      if (index.#nextNumber > 2 * index.#numbers.size + 100) throw new Error('stale')
      return index
    } catch {
      await db?.close().catch(() => {})
      return undefined
    }
  }

  has(pack: string): boolean {
    return this.#numbers.has(pack)
  }

  /** Drops all other packs. */
  keepOnly(packs: ReadonlySet<string>): Promise<void> {
    return this.#change(async () => {
      const gone = [...this.#numbers].filter(([pack]) => !packs.has(pack))
      await this.#db.batch(gone.map(([pack]) => ({ type: 'del', key: `${counterKey}${pack}` })))
      for (const [pack, number] of gone) {
        this.#numbers.delete(pack)
        this.#keys.delete(number)
      }
    })
  }

  /** The row of the pack is written last, so a killed process leaves it known whole or not at all. */
  add(pack: string, entries: readonly Entry[]): Promise<void> {
    return this.#change(async () => {
      if (this.has(pack)) return
      const number = this.#nextNumber++
      await this.#putNumber(counterKey, this.#nextNumber)
      // Sorted as a whole, so that each table is opened once for the pack.
      const sorted = [...entries.entries()].sort(([, one], [, other]) => (one.cid < other.cid ? -1 : 1))
      for (let first = 0; first < sorted.length; first += batchRows) {
        const some = sorted.slice(first, first + batchRows)
        const known = await this.find(some.map(([, { cid }]) => cid))
        const batch = this.#db.batch()
        for (const [at, [ordinal, { cid, offset, size, links }]] of some.entries()) {
          const places = [...(known[at]?.places ?? []), { pack, ordinal, offset, size }]
          const row = Buffer.allocUnsafe(8 + placeBytes * places.length + links.length)
          let end = row.writeUInt32BE(places.length, 4)
          for (const place of places)
            for (const field of [this.#numbers.get(place.pack) ?? number, place.ordinal, place.offset, place.size])
              end = row.writeUInt32BE(field, end)
          row.set(links, end)
          batch.put(cid, sealed(cid, row))
        }
        await batch.write()
      }
      await this.#putNumber(`${counterKey}${pack}`, number)
      this.#name(pack, number)
    })
  }

  async find(cids: readonly Cid[]): Promise<readonly (IndexedBlock | undefined)[]> {
    // The way to a thread and back takes longer than a few lookups.
    if (cids.length < 8) return cids.map(cid => this.findNow(cid))
    // In the order of the keys, each table is opened once.
    const keys = cids.toSorted()
    const rows = await this.#db.getMany(keys).catch(error => this.#fail(error))
    const found = new Map(keys.map((cid, at) => [cid, rows[at] && this.#parse(cid, rows[at])]))
    return cids.map(cid => found.get(cid))
  }

  findNow(cid: Cid): IndexedBlock | undefined {
    let row: Buffer | undefined
    try {
      row = this.#db.getSync(cid)
    } catch (error) {
      this.#fail(error)
    }
    return row && this.#parse(cid, row)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#last
    await this.#db.close().catch(() => {})
    if (this.#isKept) return
    // Not `rm` for a folder that another process may have opened by now.
    await ClassicLevel.destroy(this.#db.location).catch(() => {})
    if (this.#db.location.startsWith(join(tmpdir(), 'flotilla-index-'))) await rm(this.#db.location, { recursive: true, force: true })
  }

  #putNumber(key: string, number: number): Promise<void> {
    const row = Buffer.alloc(8)
    row.writeUInt32BE(number, 4)
    return this.#db.put(key, sealed(key, row))
  }

  #name(pack: string, number: number): void {
    this.#numbers.set(pack, number)
    this.#keys.set(number, pack)
  }

  /** One at a time, because each reads the rows that it rewrites. */
  #change(change: () => Promise<void>): Promise<void> {
    const done = this.#last.then(change).catch(error => this.#fail(error))
    this.#last = done.catch(() => {})
    return done
  }

  #parse(key: string, row: Buffer): IndexedBlock | undefined {
    const value = this.#verified(key, row)
    const linksAt = 4 + placeBytes * value.readUInt32BE()
    const places: Place[] = []
    for (let at = 4; at < linksAt; at += placeBytes) {
      const pack = this.#keys.get(value.readUInt32BE(at))
      if (pack !== undefined)
        places.push({ pack, ordinal: value.readUInt32BE(at + 4), offset: value.readUInt32BE(at + 8), size: value.readUInt32BE(at + 12) })
    }
    return places.length === 0 ? undefined : { places, links: value.subarray(linksAt) }
  }

  /** LevelDB does not verify what it reads, and a wrong link would leave blocks out of a backup. */
  #verified(key: string, row: Buffer): Buffer {
    const value = row.subarray(4)
    if (value.length < 4 || row.readUInt32BE() !== crc32(value, crc32(key))) this.#fail(new Error('a row is damaged'))
    return value
  }

  #fail(error: unknown): never {
    if (error instanceof ClusterError || codeOf(error) === 'LEVEL_DATABASE_NOT_OPEN') throw error
    this.#isKept = false
    const advice = diskFaultOf(error) === null ? 'It is dropped: run the command again' : 'Set XDG_CACHE_HOME to a folder on another disk'
    const reason = reasonOfWrite(error, {})
    throw new ClusterError({ code: 'storage_failed' }, `the local index in ${this.#db.location} has failed: ${reason}. ${advice}`, {
      cause: error
    })
  }
}

/** Writes the checksum into the first four bytes. */
function sealed(key: string, row: Buffer): Buffer {
  row.writeUInt32BE(crc32(row.subarray(4), crc32(key)))
  return row
}
