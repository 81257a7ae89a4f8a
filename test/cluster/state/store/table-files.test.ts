/** The tables of RocksDB. `test/cluster/state/store-check.test.ts` covers those of LevelDB. */
import assert from 'node:assert/strict'
import { mkdtempDisposable, readdir, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { allKeys } from '../../../../cluster/state/store/keys.ts'
import { openStore } from '../../../../cluster/state/store/open-store.ts'
import { canLoad, findRocksDb } from '../../../../cluster/state/store/rocksdb.ts'
import { rocksDbFolder } from '../../../support/optional-programs.ts'

const path = findRocksDb(rocksDbFolder)
const skip = !(path && (await canLoad(path))) && 'RocksDB is not built: "npm run test:all -- --build" builds it'

test('a damaged table of RocksDB is refused before a scan can end the process, and can still be salvaged', { skip }, async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-tables-'))
  const open = (isSalvage = false) => openStore(folder.path, { engine: 'rocksdb', rocksdb: rocksDbFolder, isSalvage })
  {
    await using store = await open()
    const rows = Array.from(
      { length: 500 },
      (_, at) => ({ type: 'put', key: Buffer.from(`row ${at}`), value: Buffer.alloc(50, at) }) as const
    )
    await store.write(rows, { sync: true })
  }
  // The next start turns the write-ahead log into a table.
  await (await open())[Symbol.asyncDispose]()
  const tables = join(folder.path, 'rocksdb')
  const file = join(tables, (await readdir(tables)).find(name => name.endsWith('.sst')) ?? assert.fail('no table'))
  const intact = await readFile(file)
  const damageAt = (at: number) => writeFile(file, intact.with(at, intact.readUInt8(at) ^ 4))

  const footerBytes = 53
  for (let at = intact.length - footerBytes - 1; at >= 0; at -= 499) {
    await damageAt(at)
    await assert.rejects(open(), /damaged.*replace the peer/s, `byte ${at}`)
  }

  const inFirstValue = 40
  await damageAt(inFirstValue)
  await using salvaged = await open(true)
  assert.ok((await Array.fromAsync(salvaged.rows(allKeys))).length >= 500)
})
