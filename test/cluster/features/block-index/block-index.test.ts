import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { leaseMs, unusedMs } from '../../../../cluster/features/block-index/block-index.ts'
import { blocksPerSecondMax } from '../../../../cluster/features/block-index/indexer.ts'
import { openLevelDb } from '../../../../cluster/state/store/leveldb.ts'
import { KuboError } from '../../../../src/kubo/kubo-error.ts'
import { otherVersionOf } from '../../../../src/text/codec.ts'
import { inline, testCid } from '../../../support/cids.ts'
import { IndexWorld, nodeCid } from '../../../support/index-world.ts'
import { until } from '../../../support/until.ts'

const leaves = (name: string, length: number) => Array.from({ length }, (_, at) => testCid(`${name} ${at}`))
const [a, b, leaf] = [nodeCid('a'), nodeCid('b'), testCid('leaf')]
const never = new Promise<void>(() => {})
const missing = new KuboError(200, 'could not find a block')

test('a multihash finds the copies that have it: as a root, below one, under any codec, and held, but no manual pin', async () => {
  await using world = await IndexWorld.open()
  const member = world.at(0)
  const [old, manual] = [otherVersionOf(nodeCid('old')) ?? a, nodeCid('manual')]
  await world.pin(a, [leaf, nodeCid('leaf'), inline('text')])
  await world.pin(leaf, [])
  await world.pin(b, [leaf], [0], { mode: 'direct' })
  world.below.set(old, [leaf]).set(manual, [leaf])
  await member.hold(old)
  await member.record(manual, { isOurs: false, version: 0 })
  await world.current()
  assert.deepEqual(await member.copiesWith(leaf), [a, leaf, old].sort())
  assert.deepEqual(await member.copiesWith(testCid('old')), [old])
  assert.deepEqual(await member.copiesWith(inline('text')), [a])
  assert.deepEqual(member.walked.sort(), [a, old].sort())
})

test('without a need there is no folder and no walk; a need builds it, and it is deleted a day after the last', async () => {
  await using world = await IndexWorld.open(1, { isWanted: false })
  const member = world.at(0)
  await world.pin(a, [leaf])
  await world.clock.advance(60_000)
  assert.deepEqual([existsSync(member.folder), member.walked, member.index.status], [false, [], null])
  await assert.rejects(member.copiesWith(leaf), /nothing needs it/)
  {
    using _need = member.index.need()
    await world.current()
    assert.deepEqual(await member.copiesWith(leaf), [a])
    member.index.lease()
  }
  await world.clock.advance(leaseMs - 1)
  assert.notEqual(member.index.status, null)
  await world.run('it is closed', () => member.index.status === null)
  await world.pin(b, [leaf])
  assert.deepEqual([existsSync(member.folder), member.walked], [true, [a]])
  await world.clock.advance(unusedMs)
  await until('it is deleted', () => !existsSync(member.folder))
})

test('a removed copy leaves no row, also after it was held, restored, or stopped halfway', async () => {
  await using world = await IndexWorld.open()
  const member = world.at(0)
  let announced = 0
  member.index.onIndexed((_, { length }) => (announced += length))
  await world.pin(a, leaves('a', 600))
  await world.pin(b, [...leaves('b', 300), never])
  // Rows are counted before they are announced.
  await world.run('both have rows', () => member.index.status?.blocks === 601 + 256 && announced === 601 + 256)
  announced = 0
  await member.hold(a)
  await world.run('it is held', async () => (await member.index.read(rows => rows.entry(a)))?.label === 'held')
  assert.deepEqual([await member.copiesWith(testCid('a 599')), announced], [[a], 0])
  await member.record(a)
  await world.run('the restore is announced', () => announced === 601)
  await member.hold(a)
  await member.remove(a)
  await member.remove(b)
  await world.run('the rows are gone', () => member.index.status?.blocks === 0)
  assert.deepEqual(member.walked, [a, b])
  await member.stop()
  const db = await openLevelDb(member.folder)
  const rows = await db.iterate({ gte: Uint8Array.of(0), lt: Uint8Array.of(255) }, { reverse: false, limit: -1 }).next()
  await db.close()
  assert.deepEqual(
    rows.map(([key]) => String(key)),
    ['m/counts']
  )
})

test('after a restart it reads only what is unfinished or new, and removes what went meanwhile', async () => {
  await using world = await IndexWorld.open()
  const member = world.at(0)
  const [gone, added] = [nodeCid('gone'), nodeCid('added')]
  await world.pin(a, [leaf])
  await world.pin(gone, [leaf])
  await world.pin(b, [...leaves('b', 600), never])
  await until('two chunks are written', () => member.index.status?.blocks === 4 + 512)
  await member.stop()
  world.below.set(b, leaves('b', 700))
  await member.remove(gone)
  await world.pin(added, [leaf])
  member.walked.length = 0
  member.start()
  await world.current()
  assert.deepEqual(member.walked.sort(), [added, b].sort())
  assert.deepEqual(await member.copiesWith(leaf), [a, added].sort())
  assert.deepEqual([await member.copiesWith(testCid('b 0')), await member.copiesWith(testCid('b 699'))], [[b], [b]])
  assert.deepEqual(member.index.status, { isCurrent: true, indexed: 3, waiting: 0, failed: 0, damaged: 0, blocks: 705, error: '' })
})

test('a pass finds the changes that did not fit into the queues, over several pages', async () => {
  await using world = await IndexWorld.open()
  const member = world.at(0)
  await member.stop()
  member.start({ queueMax: 3 })
  await world.current()
  const roots = Array.from({ length: 1_300 }, (_, at) => nodeCid(at))
  await Promise.all(roots.map(root => world.pin(root, [leaf])))
  assert.equal(member.index.lagMs, null)
  await world.run('all are indexed', () => member.index.status?.isCurrent)
  assert.deepEqual(await member.copiesWith(leaf), roots.toSorted())
  await Promise.all(roots.slice(10).map(root => member.remove(root)))
  await world.run('the others are removed', () => member.index.status?.indexed === 10)
  assert.deepEqual(await member.copiesWith(leaf), roots.slice(0, 10).sort())
})

test('a new pin is indexed while the backlog and other new pins take long, and these are finished later', async () => {
  await using world = await IndexWorld.open(1, { isWanted: false })
  const member = world.at(0)
  const slow = Promise.withResolvers<void>()
  for (let at = 0; at < 5; at++) await world.pin(nodeCid(`old ${at}`), [slow.promise])
  using _need = member.index.need()
  await until('the backlog is read', () => member.walked.length === 2)
  assert.equal(member.index.status?.waiting, 5)
  for (let at = 0; at < 12; at++) await world.pin(nodeCid(`huge ${at}`), [slow.promise])
  await world.pin(a, [leaf])
  await world.run('the small one is found', async () => (await member.copiesWith(leaf)).length === 1)
  slow.resolve()
  await world.run('all are indexed', () => member.index.status?.isCurrent)
  assert.equal(member.index.status?.indexed, 18)
})

test('a large pin is written at a bounded pace', async () => {
  await using world = await IndexWorld.open()
  const { index } = world.at(0)
  await world.pin(a, leaves('a', blocksPerSecondMax / 2))
  await until('it pauses', () => world.clock.pendingMs.some(ms => ms < 100))
  assert.ok((index.status?.blocks ?? 0) < blocksPerSecondMax / 4)
  await world.run('it is indexed', () => index.status?.isCurrent, 200)
})

test('a copy that Kubo cannot read stalls no other, is checked, and is read again later or after its repair', async () => {
  await using world = await IndexWorld.open()
  const member = world.at(0)
  const counts = () => `${member.index.status?.indexed} ${member.index.status?.failed} ${member.index.status?.damaged}`
  const other = nodeCid('other')
  await world.pin(a, [leaf, missing])
  await world.pin(b, [missing])
  await world.pin(other, [leaf])
  await world.current()
  assert.deepEqual([counts(), member.checked.sort(), await member.copiesWith(leaf)], ['1 2 0', [a, b].sort(), [a, other].sort()])
  await member.record(a, { isDamaged: true, error: 'a block is missing' })
  await until('it counts as damaged', () => counts() === '1 1 1')
  world.below.set(a, [leaf, testCid('late')]).set(b, [])
  await world.run('the failed one is read again', () => counts() === '2 0 1', 20_000)
  assert.deepEqual(member.index.partlyIndexed, [a])
  await member.stop()
  member.start()
  await world.current()
  assert.deepEqual(member.index.partlyIndexed, [a], 'it is named after a restart too')
  await member.record(a)
  await world.current()
  assert.deepEqual([counts(), await member.copiesWith(testCid('late'))], ['3 0 0', [a]])
})

for (const [cause, fields, error] of [
  ['Kubo is down', { isKuboUp: false }, /does not answer/],
  ['the disk is nearly full', { isDiskFull: true }, /nearly full/]
] as const) {
  test(`while ${cause} the index says so and is not current, and it catches up afterwards`, async () => {
    await using world = await IndexWorld.open()
    const member = world.at(0)
    Object.assign(member, fields)
    await world.pin(a, [leaf])
    assert.match(await until('an error', () => member.index.status?.error), error)
    assert.deepEqual([member.index.lagMs, member.index.status?.failed], [null, 0])
    Object.assign(member, { isKuboUp: true, isDiskFull: false })
    await world.run('it is current', () => member.index.status?.isCurrent)
    assert.deepEqual([await member.copiesWith(leaf), member.index.status?.error], [[a], ''])
  })
}

test('damaged files are deleted, and the index is built again', async () => {
  await using world = await IndexWorld.open()
  const member = world.at(0)
  await world.pin(a, [leaf])
  await world.current()
  await member.stop()
  await writeFile(join(member.folder, 'CURRENT'), 'rubbish')
  member.start()
  assert.match(await until('an error', () => member.index.status?.error), /cannot be used: Corruption/)
  await world.run('it is current', () => member.index.status?.isCurrent)
  assert.deepEqual(await member.copiesWith(leaf), [a])
})

test('so is a table whose damage shows only in a read, without the advice to replace the peer', async () => {
  await using world = await IndexWorld.open()
  const member = world.at(0)
  await world.pin(a, [leaf])
  await world.current()
  await member.stop()
  // Opening the store turns its log into a table.
  await (await openLevelDb(member.folder)).close()
  const table = join(member.folder, (await readdir(member.folder)).find(name => name.endsWith('.ldb')) ?? assert.fail('no table'))
  await writeFile(table, (await readFile(table)).fill(0xff))
  member.start()
  assert.match(await until('an error', () => member.index.status?.error), /cannot be used: the engine cannot read one of its files$/)
  await world.run('it is current', () => member.index.status?.isCurrent)
  assert.deepEqual(await member.copiesWith(leaf), [a])
})
