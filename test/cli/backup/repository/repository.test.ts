import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { CarBlockIterator } from '@ipld/car/iterator'
import { renewalMs, staleMs } from '../../../../cli/backup/repository/lock.ts'
import { blockCidOf, rawCodec, withCodec } from '../../../../src/blocks/cids.ts'
import { cidBytes, otherVersionOf } from '../../../../src/text/codec.ts'
import { Content, Machine, MemoryTarget, refusing } from '../../../support/backup-world.ts'
import { until } from '../../../support/until.ts'

function world() {
  const machine = new Machine()
  return { machine, target: new MemoryTarget(), content: new Content(), [Symbol.dispose]: () => machine[Symbol.dispose]() }
}

async function packedCids(target: MemoryTarget): Promise<string[]> {
  const cids = []
  for (const name of target.names('packs/'))
    for await (const { cid } of await CarBlockIterator.fromBytes(target.bytesOf(name))) cids.push(String(cid))
  return cids.sort()
}

test('each block is stored once, in CARs that another reader reads, and a later run on any machine fetches only new blocks', async () => {
  using w = world()
  using other = new Machine()
  const { machine, target, content } = w
  const [first, shared] = [content.tree('a'), content.tree('b')]
  const both = content.node([first, shared, content.leaf('', 0)])
  await machine.create(target, content, [first, shared, both])
  content.sent.length = 0

  const unchanged = await other.create(target, content, [first, shared, both])
  const leaf = content.leaf('new')
  const next = content.node([shared, leaf])
  await machine.create(target, content, [next])

  assert.deepEqual(unchanged.written, { blocks: 0, bytes: 0 })
  assert.deepEqual(content.sent, [next, leaf])
  assert.deepEqual(await packedCids(target), [...content.blocks.keys()].sort())
  assert.deepEqual(await other.states(target), ['complete', 'complete', 'complete'])
  assert.deepEqual(await other.restore(target), [])
})

test('a stored parent does not stand for its children: after a direct pin, the same bytes as raw, or a source with a hole', async () => {
  using w = world()
  const { machine, target, content } = w
  const [direct, hidden, holed] = [content.tree('direct'), content.tree('hidden'), content.tree('holed')]
  const asRaw = content.add(rawCodec, content.blocks.get(hidden)!)
  content.blocks.delete(content.leaf('holed 1'))
  await machine.create(target, content, [{ cid: direct, mode: 'direct' }, asRaw, holed])
  content.leaf('holed 1')

  await machine.create(target, content, [direct, hidden, holed])

  assert.deepEqual(await machine.states(target), ['incomplete', 'complete'])
  assert.deepEqual(await machine.restore(target), [])
})

test('a root in version 0, and blocks below an inline CID, survive a prune', async () => {
  using w = world()
  const { machine, target, content } = w
  const v0 = otherVersionOf(content.add(0x70, Uint8Array.of(0x0a, 0x02, 0x08, 0x01)))!
  const below = cidBytes(content.leaf('below'))
  const list = Uint8Array.of(0xd8, 42, 0x58, below.length + 1, 0, ...below)
  const inline = blockCidOf(withCodec(0x71, Uint8Array.of(0, list.length, ...list)))
  await machine.create(target, content, [content.tree('old'), v0, inline])
  await machine.create(target, content, [v0, inline])

  await machine.prune(target, { policy: { last: 1 }, isCompact: true })

  assert.equal((await packedCids(target)).length, 2)
  assert.deepEqual(await machine.states(target), ['complete'])
  assert.deepEqual(await machine.restore(target), [])
})

test('one small pin is read by one range request, and a chain by few', async () => {
  using machine = new Machine({ packBytes: 1 << 20 })
  const [target, content] = [new MemoryTarget(), new Content()]
  const small = content.leaf('small')
  const chain = Array.from({ length: 500 }).reduce<typeof small>(below => content.node([below]), content.leaf('end'))
  await machine.create(target, content, [content.tree('a', 100), small])
  const { id } = await machine.create(target, content, [chain])
  const packReads = () => target.calls.splice(0).filter(({ verb, name }) => verb === 'get' && name.startsWith('packs/'))
  await using repository = await machine.open(target, 'restore')
  await using blocks = await repository.openBlocks()

  assert.deepEqual(await Array.fromAsync(blocks.read([small])), [{ cid: small, bytes: content.blocks.get(small) }])
  assert.deepEqual(
    packReads().map(({ range = [0, 0] }) => range[1] - range[0]),
    [201]
  )
  assert.deepEqual(await machine.restore(target, snapshot => snapshot.id === id), [])
  assert.ok(packReads().length < 20)
})

test('a large part is split into files that cat and gunzip join, and a flipped byte in one is never passed on', async () => {
  using w = world()
  const { machine, target } = w
  const lines = Array.from({ length: 9_000 }, (_, at) => `${`é ${at}`.padEnd(1_000)}\n`)
  await using repository = await machine.open(target, 'create')
  await using blocks = await repository.openBlocks()
  const draft = await repository.begin(blocks, { cluster: 'c', prefix: '' })
  await Promise.all(lines.map(line => draft.write('pins', line)))
  assert.deepEqual(await machine.list(target), [])
  const snapshot = await draft.commit({ isComplete: true, waived: 'state' })
  const files = target.names(`snapshots/${snapshot.id}/pins.`)

  assert.equal(files.length, 3)
  assert.ok(gunzipSync(Buffer.concat(files.map(name => target.bytesOf(name)))).toString() === lines.join(''))
  assert.ok(Buffer.concat(await Array.fromAsync(repository.readPart(snapshot, 'pins'))).toString() === lines.join(''))
  target.flip(files[1]!, 100)
  await assert.rejects(Array.fromAsync(repository.readPart(snapshot, 'pins')), /pins.000001.gz is damaged/)
})

test('a target that is no backup, or of a later version, is refused, and nothing is written to it', async () => {
  using w = world()
  const { machine, target, content } = w
  await assert.rejects(machine.list(target), /there is no backup in memory/)
  target.replace('photos/a.jpg', Buffer.of(1))
  await assert.rejects(machine.create(target, content, []), /is not a backup: it has "photos\/a.jpg"/)
  target.replace('flotilla-backup.json', Buffer.from('{"format":"flotilla-backup","version":2}'))
  await assert.rejects(machine.create(target, content, []), /has the format 2.*upgrade/)
  target.replace('flotilla-backup.json', Buffer.from('{"format":"flotilla-bac'))
  await assert.rejects(machine.prune(target, {}), /is damaged/)
  assert.equal(target.files.size, 2)
})

test('create, check and repair work where nothing can be deleted, and their locks do not stay in force', async () => {
  using w = world()
  const { machine, target, content } = w
  const appendOnly = target.through(refusing('denied', ({ verb }) => verb === 'delete'))
  const root = content.tree('a')
  await machine.create(appendOnly, content, [root])
  target.flip(target.names('packs/')[0]!, 90)
  target.flip(target.names('index/')[1]!, 30)
  await machine.check(appendOnly)
  await machine.create(appendOnly, content, [root])

  assert.deepEqual(await machine.states(target), ['complete', 'complete'])
  await assert.rejects(machine.prune(appendOnly, { policy: { last: 1 } }), /delete .*denied/)
  await machine.prune(target, { policy: { last: 1 } })
  assert.deepEqual(target.names('locks/'), [])
  assert.deepEqual(await machine.restore(target), [])
})

test('restore works with a target that can only be read, also if every index file is lost', async () => {
  using w = world()
  using other = new Machine()
  const { machine, target, content } = w
  await machine.create(target, content, [content.tree('a')])
  const indexes = target.names('index/').map(name => [name, target.bytesOf(name)] as const)
  for (const [name] of indexes) target.files.delete(name)

  assert.deepEqual(
    await other.restore(target.through(refusing('denied', ({ verb }) => verb === 'put' || verb === 'delete')), () => true),
    []
  )
  await machine.create(target, content, [])
  assert.deepEqual(
    target.names('index/').map(name => [name, target.bytesOf(name)]),
    indexes
  )
})

test('a lock keeps a prune out while it is renewed, by the clock of the target alone', async () => {
  using w = world()
  using other = new Machine()
  const { machine, target, content } = w
  await machine.create(target, content, [])
  other.clock.setWallMs(machine.clock.wallMs() + 86_400_000)
  await using _restore = await machine.open(target, 'restore')

  for (let ms = 0; ms < 2 * staleMs; ms += renewalMs) {
    target.clock.jump(renewalMs)
    await machine.clock.advance(renewalMs)
    await assert.rejects(other.prune(target, {}), /backup restore is running/)
  }
  assert.equal(target.names('locks/').length, 1)
  target.clock.jump(staleMs + 1)
  await other.prune(target, {})
})

test('a create waits for a prune to end', async () => {
  using w = world()
  const { machine, target, content } = w
  const notes: string[] = []
  using other = new Machine({ onNote: note => notes.push(note) })
  await machine.create(target, content, [])
  const pruning = await machine.open(target, 'prune')

  const creating = other.create(target, content, [])
  await until('it waits', () => notes.length > 0)
  await other.clock.advance(60_000)
  assert.equal(target.names('snapshots/').filter(name => name.endsWith('started.json')).length, 1)
  await pruning[Symbol.asyncDispose]()
  await other.clock.advance(2_000)
  await creating
  assert.match(notes.join(), /^Waiting for flotilla backup prune/)
})

test('the cache is used again, and does not mislead: for another backup at the same place, or after a prune elsewhere', async () => {
  using w = world()
  using other = new Machine()
  const { machine, target, content } = w
  const [a, b] = [content.tree('a'), content.tree('b')]
  await machine.create(target, content, [a])
  target.calls.length = 0
  await machine.create(target, content, [a])
  assert.deepEqual(
    target.calls.filter(({ verb, name }) => verb === 'get' && /^(index|packs)/.test(name)),
    []
  )

  await other.create(target, content, [b])
  await other.prune(target, { policy: { last: 1 } })
  await machine.create(target, content, [a])
  const fresh = new MemoryTarget()
  await machine.create(fresh, content, [a])

  assert.deepEqual([await other.restore(target), await other.restore(fresh)], [[], []])
})

test('commands work if the cache is in use, cannot be made, or is damaged, and leave no index but the cache', async () => {
  using w = world()
  const { machine, target, content } = w
  const root = content.tree('a')
  await machine.create(target, content, [root])
  const [cache = ''] = readdirSync(machine.cacheFolder)
  {
    await using repository = await machine.open(target, 'restore')
    await using _blocks = await repository.openBlocks()
    assert.equal((await machine.create(target, content, [root])).written.blocks, 0)
  }
  assert.deepEqual(readdirSync(machine.cacheFolder), [cache])
  using homeless = new Machine({ cacheFolder: join(machine.cacheFolder, cache, 'CURRENT', 'below a file') })
  assert.equal((await homeless.create(target, content, [root])).written.blocks, 0)

  // A link in the row of the root.
  const table = join(machine.cacheFolder, cache, readdirSync(join(machine.cacheFolder, cache)).find(name => name.endsWith('.ldb'))!)
  const bytes = readFileSync(table)
  const at = bytes.indexOf(cidBytes(content.leaf('a 0')))
  bytes.writeUInt8(bytes.readUInt8(at + 20) ^ 1, at + 20)
  writeFileSync(table, bytes)
  await assert.rejects(machine.create(target, content, [root]), /the local index .* has failed: a row is damaged. It is dropped/)
  assert.equal((await machine.create(target, content, [root])).written.blocks, 0)
})
