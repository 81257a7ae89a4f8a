/** Three real peers on real stores. One is stopped, gets one bit of its files flipped, and is started again beside the others. */
import assert from 'node:assert/strict'
import { cp, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { canLoad, findRocksDb } from '../../../cluster/state/store/rocksdb.ts'
import { messageOf } from '../../../src/errors.ts'
import { EtcdServers, leaseSettings, withoutEtcd } from '../../support/etcd.ts'
import { inputCount, seededRandom } from '../../support/long-run.ts'
import { rocksDbFolder } from '../../support/optional-programs.ts'
import { StoredPeers } from '../../support/stored-peers.ts'

const rocksPath = findRocksDb(rocksDbFolder)
const withoutRocksDb = !(rocksPath && (await canLoad(rocksPath))) && 'RocksDB is not built: "npm run test:all -- --build" builds it'
const few = inputCount({ gate: 5, long: 50 })

/** Every file is as likely as any other, so that the small ones are hit too. @returns where the bit is */
async function flipBit(folder: string, random: () => number): Promise<string> {
  const names = (await readdir(folder)).filter(name => /^(CURRENT|MANIFEST-\d+|\d+\.(ldb|sst|log))$/.test(name)).sort()
  const name = names[Math.floor(random() * names.length)] ?? assert.fail()
  const bytes = await readFile(join(folder, name))
  const bit = Math.floor(random() * 8 * bytes.length)
  bytes.writeUInt8(bytes.readUInt8(bit >> 3) ^ (1 << (bit & 7)), bit >> 3)
  await writeFile(join(folder, name), bytes)
  return `bit ${bit} of ${name}`
}

async function tryFlips(peers: StoredPeers, flips: number): Promise<void> {
  // Each start turns the write-ahead log into a table.
  for (const round of [0, 1, 2]) {
    if (round > 0) await peers.start(2)
    await peers.fill(`round-${round}`, 30)
    await peers.stop(2)
  }
  const [folder, image] = [peers.folderOf(2), `${peers.folderOf(2)}.image`]
  await cp(folder, image, { recursive: true })
  const [agreed, copies] = [await peers.contents(0), peers.copies()]
  const random = seededRandom()
  let detected = 0
  // The last round flips nothing, and must not be refused.
  for (let round = 0; round <= flips; round++) {
    await rm(folder, { recursive: true })
    await cp(image, folder, { recursive: true })
    const where = round < flips ? await flipBit(join(folder, peers.engine), random) : 'no flip'
    try {
      await peers.start(2)
    } catch (error) {
      if (round === flips) throw error
      assert.match(messageOf(error), /damaged.*replace the peer/s, `${where}: ${messageOf(error)}`)
      detected++
      continue
    }
    assert.deepEqual(await peers.contents(2), agreed, where)
    await peers.sweep(2)
    await peers.stop(2)
  }
  console.log(`${detected} of ${flips} flips were detected, and the others changed nothing`)
  assert.deepEqual(peers.copies(), copies)
  for (const other of [0, 1]) assert.deepEqual(await peers.contents(other), agreed)
  assert.ok(peers.fatal.every(({ number }) => number === 2))
}

// Evidence for: A peer's disk fails
test('a flipped bit in LevelDB is detected or changes nothing, unpins nothing, and reaches no other peer', async () => {
  await using peers = await StoredPeers.open({ peers: 3 })
  await tryFlips(peers, inputCount({ gate: 60, long: 300 }))
})

test('so does one in RocksDB', { skip: withoutRocksDb }, async () => {
  await using peers = await StoredPeers.open({ peers: 3, engine: 'rocksdb' })
  await tryFlips(peers, few)
})

test('so does one in a mirror of etcd', { skip: withoutEtcd }, async () => {
  await using etcd = await EtcdServers.start()
  const consensus = { etcd: { endpoints: etcd.endpoints, ...leaseSettings } }
  await using peers = await StoredPeers.open({ peers: 3, file: { consensus } })
  await tryFlips(peers, few)
})
