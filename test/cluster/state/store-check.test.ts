/** Rows that are damaged although the engine's own checksums are right, as they are once a compaction has rewritten a flipped bit. */
import assert from 'node:assert/strict'
import { readdir, readFile, rm, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { appliedWrite } from '../../../cluster/consensus/log/marker.ts'
import { StateTally } from '../../../cluster/state/checksum.ts'
import { allRows } from '../../../cluster/state/indexes/group-rows.ts'
import { StoreDamage } from '../../../cluster/state/store/damage.ts'
import { KeySpaces } from '../../../cluster/state/store/key-spaces.ts'
import { key, keyText } from '../../../cluster/state/store/keys.ts'
import { openStore } from '../../../cluster/state/store/open-store.ts'
import type { Row, WriteOp } from '../../../cluster/state/store/store.ts'
import { isTableIntact } from '../../../cluster/state/store/table-files.ts'
import { StoreCheck } from '../../../cluster/state/store-check.ts'
import { salvage } from '../../../cluster/stopped-peer.ts'
import { TimeSlicer } from '../../../src/runtime/time-slicer.ts'
import { runWorker } from '../../../src/runtime/worker.ts'
import { cidBytes } from '../../../src/text/codec.ts'
import { testCid } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { PinsetWorld } from '../../support/pinset-world.ts'
import { put } from '../../support/store.ts'
import { StoredPeers } from '../../support/stored-peers.ts'
import { collect } from '../../support/stream.ts'
import { until } from '../../support/until.ts'

const losePin: WriteOp = { type: 'delete', key: key('0/s/', cidBytes(testCid('round 2'))) }

async function filledPeer(): Promise<StoredPeers> {
  const peers = await StoredPeers.open({ peers: 1 })
  await peers.fill('round', 4)
  return peers
}

function flawOf(rows: readonly Row[]): string | undefined {
  const tally = new StateTally()
  tally.add(rows)
  return tally.flaw()
}

function checkOf({ store, state, folder }: PinsetWorld, clock = new ManualClock()): StoreCheck {
  return new StoreCheck({ store, state, folder, clock, onDamage: () => {} })
}

/** Applies an entry that writes one row. */
async function applyAs(version: 'this' | '0.4.0', world: PinsetWorld, write: WriteOp): Promise<void> {
  const writes = [write, appliedWrite({ index: ++world.index, term: 1 })]
  if (version === 'this') writes.push(await world.pinset.checksumWrite(writes, world.index))
  await world.store.write(world.state.current.writes(writes), { sync: false })
}

// Evidence for: A peer's disk fails
test('the sums show any row that is lost or changed: pins, indexes, the trash, tokens, names and deny rules', async () => {
  await using peers = await filledPeer()
  const rows = (await collect((await KeySpaces.open(peers.store(0))).current.everything())).flat()
  const flipped = (bytes: Uint8Array) => Uint8Array.from(bytes).with(-1, (bytes.at(-1) ?? 0) ^ 1)
  assert.equal(flawOf(rows), undefined)
  for (const [at, [name, value]] of rows.entries()) {
    assert.ok(flawOf(rows.with(at, [name, flipped(value)])), `the value of ${keyText(name)}`)
    // Older releases have no checksum, and Raft itself requires its configuration.
    if (['p/checksum', 'p/configuration'].includes(keyText(name))) continue
    assert.ok(flawOf(rows.with(at, [flipped(name), value])), `the key ${keyText(name)}`)
    assert.ok(flawOf(rows.toSpliced(at, 1)), `without ${keyText(name)}`)
  }
})

test('a pin that is lost while the peer runs stays in Kubo, the verdict outlasts the evidence, and the other pins can be salvaged', async () => {
  await using peers = await filledPeer()
  // A restart empties the cache of pins.
  await peers.stop(0)
  await peers.start(0)
  // The sweep of the start would otherwise meet the damage while the check of the start still counts as recent.
  await peers.sweep(0)
  // Virtual time passes only once that check has ended. One that ran across the skipped time would count as recent for hours.
  await sleep(100)
  const copies = peers.copies()
  const value = (await peers.store(0).get(losePin.key)) ?? assert.fail()
  // A sweep reads the index, so the pin looks removed only if its row there is lost too.
  const indexed = await collect(peers.store(0).rows(allRows))
  const [indexKey] = indexed.find(([row]) => keyText(row).endsWith(keyText(losePin.key, '0/s/'.length))) ?? assert.fail()
  await peers.store(0).write([losePin, { type: 'delete', key: indexKey }], { sync: false })
  peers.skippedMs += 600_000
  await peers.sweep(0)
  await until('the damage or an unpin is seen', () => peers.fatal.length > 0 || peers.copies()[0]?.length !== copies[0]?.length)
  assert.deepEqual(peers.copies(), copies)

  await peers.store(0).write([{ type: 'put', key: losePin.key, value }, put('0/s/junk', 'junk')], { sync: false })
  await peers.stop(0)
  await assert.rejects(peers.start(0), /it has 2 pins instead of 3/)
  assert.equal((await collect(salvage({ dataFolder: peers.folderOf(0), store: { engine: 'auto' } }))).length, 3)
})

test('an export that lacks a pin ends in an error, and stops the peer', async () => {
  await using peers = await filledPeer()
  await peers.store(0).write([losePin], { sync: false })
  await assert.rejects(collect((await peers.peer(0).exportState()).pins), StoreDamage)
  assert.equal(peers.fatal.length, 1)
})

test('a state that 0.4.0 has changed in between is accepted, and is covered again after one check', async () => {
  await using world = await PinsetWorld.open()
  for (const versions of [['0.4.0'], ['this'], ['0.4.0', 'this'], ['this', '0.4.0']] as const) {
    for (const version of versions) await applyAs(version, world, put('y/call', `at ${world.index}`))
    await checkOf(world).passed()
    const rows = (await collect(world.state.current.everything())).flat()
    assert.equal(flawOf(rows), undefined)
    assert.ok(flawOf(rows.slice(0, -1)), `after ${versions}`)
  }
})

test('the daily check finds damage that nothing has read, and nothing of it is offered to a restored etcd', async () => {
  await using world = await PinsetWorld.open()
  const clock = new ManualClock()
  await using check = checkOf(world, clock)
  const ended = assert.rejects(runWorker(check.worker, { clock, signal: new AbortController().signal }), StoreDamage)
  await until('the first check has passed', () => clock.pendingMs.length > 0)
  await world.store.write([put('0/y/call', 'from nowhere')], { sync: false })
  await clock.advance(86_400_000)
  await ended
  assert.equal(check.hasPassed, false)
  await assert.rejects(collect(world.pinset.missingIn(world.state.spare)), StoreDamage)
})

/** A closed store with one table, and a write-ahead log. @returns the path of its file with an ending */
async function closeWithTable(world: PinsetWorld): Promise<(ending: string) => string> {
  const rows = Array.from({ length: 600 }, (_, number) => put(`k/a long prefix that the index compresses/${number}`, 'x'.repeat(200)))
  await world.store.write(rows, { sync: false })
  await world.store[Symbol.asyncDispose]()
  await reopen(world)
  const folder = join(world.folder, 'data/leveldb')
  const names = await readdir(folder)
  return ending => join(folder, names.find(name => name.endsWith(ending)) ?? assert.fail())
}

async function reopen({ folder }: PinsetWorld): Promise<void> {
  await using _store = await openStore(join(folder, 'data'), { engine: 'leveldb' })
}

test('a flipped bit is found in the rows, the filter and the indexes of a LevelDB table', async () => {
  await using world = await PinsetWorld.open()
  const table = await readFile((await closeWithTable(world))('.ldb'))
  const slicer = new TimeSlicer()
  assert.ok(await isTableIntact(table, slicer))
  for (let at = table.length - 49; at >= 0; at -= 13)
    assert.equal(await isTableIntact(Buffer.from(table.with(at, table.readUInt8(at) ^ 4)), slicer), false, `byte ${at}`)
})

test('a closed store that has lost its last writes or its file CURRENT is refused, and keeps its tables', async () => {
  await using world = await PinsetWorld.open()
  const file = await closeWithTable(world)
  await truncate(file('.log'))
  await assert.rejects(reopen(world), /its latest writes are missing/)
  await rm(file('CURRENT'))
  await assert.rejects(reopen(world), /CURRENT is missing/)
  await readFile(file('.ldb'))
})
