import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseShare } from '../../../../cli/commands/backup/check.ts'
import type { Cid } from '../../../../src/types.ts'
import { Content, Machine, MemoryTarget, refusing } from '../../../support/backup-world.ts'
import { seededRandom } from '../../../support/long-run.ts'

/** Two snapshots: one of `a`, `b` and `both`, and a later one of `b` alone. */
async function world() {
  const [machine, target, content] = [new Machine(), new MemoryTarget(), new Content()]
  const [a, b] = [content.tree('a'), content.tree('b')]
  const both = content.node([a, b])
  const first = await machine.create(target, content, [a, b, both])
  await machine.create(target, content, [b])
  const damage = (cid: Cid) => {
    const bytes = Buffer.from(content.blocks.get(cid)!)
    const pack = target.names('packs/').find(name => target.bytesOf(name).includes(bytes))!
    target.flip(pack, target.bytesOf(pack).indexOf(bytes) + 5)
    return pack
  }
  return { machine, target, content, a, b, both, first, damage, [Symbol.dispose]: () => machine[Symbol.dispose]() }
}

test('a flipped byte is named with its pins and snapshots, and a create with an older cache repairs it, also for a removed pin', async () => {
  using w = await world()
  using other = new Machine()
  const { machine, target, content, a, b, both, first } = w
  const leaf = content.leaf('a 4')
  const pack = w.damage(leaf)
  const found: unknown[] = []

  await other.check(target, {
    onDamagedBlock: ({ cid, pack }) => found.push([cid, `packs/${pack}.car`]),
    onDamagedPin: ({ snapshot, root, blocks }) => found.push([snapshot.id, root.cid, root.name, blocks])
  })

  assert.deepEqual(
    new Set(found),
    new Set([
      [leaf, pack],
      [first.id, a, 'pin 0', [leaf]],
      [first.id, both, 'pin 2', [leaf]]
    ])
  )
  assert.deepEqual(await machine.states(target), ['damaged', 'complete'])
  assert.deepEqual(new Set(await machine.restore(target, () => true)), new Set([a, both]))
  content.sent.length = 0
  await machine.create(target, content, [b])
  assert.deepEqual(content.sent, [leaf])
  assert.deepEqual(await other.states(target), ['complete', 'complete', 'complete'])
  assert.deepEqual(await other.restore(target), [])

  await other.prune(target, {})
  assert.ok(!target.files.has(pack))
  assert.deepEqual((await other.check(target)).damagedPacks, [])
  assert.deepEqual(await machine.restore(target), [])
})

test('whichever byte of whichever file is flipped, check notices, and no complete snapshot is broken before or after the next create', async () => {
  using w = await world()
  const random = seededRandom()
  for (const name of w.target.names('').filter(name => !/^flotilla|started/.test(name))) {
    const size = w.target.bytesOf(name).length
    // In a pack, the header and the length of the first section.
    for (const at of [Math.floor(random() * (size - 1)), ...(name === w.target.names('packs/')[0] ? [3, 26] : [])]) {
      const target = w.target.copy()
      target.flip(name, at)

      const { damagedPacks, rebuiltIndexes, verdicts } = await w.machine.check(target)

      const what = `${name} at ${at}`
      assert.equal(damagedPacks.length + rebuiltIndexes + Object.values(verdicts).filter(one => one === 'unreadable').length, 1, what)
      assert.deepEqual(await w.machine.restore(target), [], what)
      await w.machine.create(target, w.content, [w.a, w.b])
      assert.deepEqual(await w.machine.restore(target), [], what)
      const notComplete = (await w.machine.states(target)).filter(state => state !== 'complete')
      assert.deepEqual(notComplete, name.startsWith('snapshots/') ? ['unreadable'] : [], what)
    }
  }
})

for (const [loss, lose] of Object.entries({
  'is missing': (target, pack) => target.files.delete(pack),
  'is cut short': (target, pack) => target.replace(pack, target.bytesOf(pack).subarray(0, 300)),
  'is missing with its index': (target, pack) => target.files.delete(pack) && target.files.delete(target.names('index/')[1]!)
} satisfies Record<string, (target: MemoryTarget, pack: string) => unknown>))
  test(`if a pack ${loss}, ls sees it without a check, prune stops, a check without data names the snapshot, and create repairs`, async () => {
    using w = await world()
    const { machine, target, content } = w
    lose(target, target.names('packs/')[1]!)
    const files = target.names('')

    assert.deepEqual(await machine.states(target), ['unverified', 'unverified'])
    await assert.rejects(machine.prune(target, { policy: { last: 2 } }), /lacks blocks: run flotilla backup check/)
    assert.deepEqual(target.names(''), files)
    const unchecked = target.copy()
    await machine.check(target, { reads: () => false })
    assert.equal((await machine.states(target))[0], 'damaged')
    for (const each of [target, unchecked]) {
      await machine.create(each, content, [])
      assert.deepEqual(await machine.states(each), ['complete', 'complete', 'complete'])
      await machine.prune(each, {})
      assert.deepEqual(await machine.states(each), ['complete', 'complete', 'complete'])
      assert.deepEqual(await machine.restore(each), [])
    }
  })

test('a prune keeps what lies below a block that cannot be repaired yet, and the snapshot stays damaged until it is', async () => {
  using w = await world()
  const { machine, target, content, a } = w
  const bytes = content.blocks.get(a)!
  w.damage(a)
  await machine.check(target)
  const later = new Content()
  await machine.create(target, later, [])
  await machine.prune(target, { isCompact: true })
  await machine.prune(target, { remove: [(await machine.list(target))[1]!.id], isCompact: true })
  assert.deepEqual(await machine.states(target), ['damaged', 'complete'])

  later.add(0x71, bytes)
  await machine.create(target, later, [])

  assert.deepEqual(await machine.states(target), ['complete', 'complete', 'complete'])
  assert.deepEqual(await machine.restore(target), [])
})

test('in a chain, damage reaches the pins above it and none below', async () => {
  using machine = new Machine()
  const [target, content] = [new MemoryTarget(), new Content()]
  const chain = [content.leaf('first')]
  for (let at = 1; at < 12; at++) chain.push(content.node([chain[at - 1]!, content.leaf(`entry ${at}`)]))
  await machine.create(target, content, [chain[11]!])
  await machine.create(target, content, chain)
  const pack = target.names('packs/').find(name => target.bytesOf(name).includes('entry 6 '))!
  target.flip(pack, target.bytesOf(pack).indexOf('entry 6 '))
  const damaged = new Set<number>()

  await machine.check(target, { onDamagedPin: ({ root }) => damaged.add(chain.indexOf(root.cid)) })

  assert.deepEqual(damaged, new Set([6, 7, 8, 9, 10, 11]))
})

test('damage below a pin that an earlier snapshot lists as missing counts for the later one that has saved it', async () => {
  using w = await world()
  const { machine, target, content } = w
  const late = content.leaf('late')
  const root = content.node([late])
  content.blocks.delete(late)
  await machine.create(target, content, [root])
  content.leaf('late')
  await machine.create(target, content, [root])
  w.damage(late)

  assert.deepEqual(Object.values((await machine.check(target)).verdicts), [0, 0, 0, 1])
})

test('every block of a tree is marked whose levels have more links than one batch takes', async () => {
  using machine = new Machine({ packBytes: 1 << 20 })
  const [target, content] = [new MemoryTarget(), new Content()]
  const shared = Array.from({ length: 70 }, (_, at) => content.leaf(`shared ${at}`))
  const root = content.node(Array.from({ length: 300 }, (_, at) => content.node([...shared, content.leaf(`own ${at}`)])))
  await machine.create(target, content, [root])

  assert.equal((await machine.check(target)).blocks, content.blocks.size)
})

test('a pack that is put back from another copy counts again after a check', async () => {
  using w = await world()
  const sound = w.target.copy()
  const pack = w.damage(w.a)
  await w.machine.check(w.target)
  w.target.replace(pack, sound.bytesOf(pack))

  await w.machine.check(w.target)

  assert.deepEqual(await w.machine.states(w.target), ['complete', 'complete'])
  assert.equal((await w.machine.create(w.target, w.content, [w.a])).written.blocks, 0)
})

test('a pack that the disk cannot read is damage, not the end of the check', async () => {
  using w = await world()
  const pack = w.target.names('packs/')[0]!

  const { damagedPacks } = await w.machine.check(w.target.through(refusing('unreadable', ({ name }) => name === pack)))

  assert.deepEqual(
    damagedPacks.map(({ name }) => `packs/${name}.car`),
    [pack]
  )
})

test('a check of a sound backup writes nothing, and one that cannot record damage says so', async () => {
  using w = await world()
  const files = w.target.names('')
  assert.equal((await w.machine.check(w.target)).isRecorded, true)
  assert.deepEqual(w.target.names(''), files)

  w.damage(w.a)
  assert.equal((await w.machine.check(w.target.through(refusing('denied', ({ verb }) => verb === 'put')))).isRecorded, false)
})

test('a create fails if a check finds damage just before its manifest, which is not complete even where it cannot be deleted', async () => {
  using w = await world()
  using other = new Machine()
  w.damage(w.a)
  for (const isAppendOnly of [false, true]) {
    const target = w.target.copy()
    const stalling = target.through(call => {
      refusing('denied', ({ verb }) => verb === 'delete' && isAppendOnly)(call)
      return call.verb === 'put' && call.name.endsWith('snapshot.json') && other.check(target)
    })

    await assert.rejects(w.machine.create(stalling, w.content, [w.a]), /found damaged during this backup/)

    assert.deepEqual(await other.states(target), ['damaged', 'complete', ...(isAppendOnly ? ['unverified'] : [])])
  }
})

test('the groups of --share hold every pack once, and a percentage about that many', () => {
  const packs = Array.from({ length: 2_000 }, (_, at) => `pack-${at}`)
  assert.deepEqual([1, 2, 3].flatMap(group => packs.filter(parseShare(`${group}/3`))).sort(), packs.toSorted())
  assert.equal(packs.filter(parseShare('100%')).length, packs.length)
  // Ten standard deviations.
  assert.ok(Math.abs(packs.filter(parseShare('25%')).length - 500) < 200)
  for (const text of ['0%', '101%', '0/7', '8/7', '5', '']) assert.throws(() => parseShare(text), /--share takes/)
})

test('a check fails if ranges of intact packs come wrong, and records no damage', async () => {
  using w = await world()
  const shifting = w.target.through(() => {})
  shifting.get = (name, { range } = {}) => w.target.get(name, range && { range: [0, range[1] - range[0]] })
  for (const readsAll of [false, true]) await assert.rejects(w.machine.check(shifting, { reads: () => readsAll }), /a restore would fail/)
  assert.deepEqual(await w.machine.states(w.target), ['complete', 'complete'])
})

test('damage that the sample meets is reported as damage', async () => {
  using w = await world()
  for (const name of w.target.names('packs/')) w.target.replace(name, Buffer.alloc(w.target.bytesOf(name).length))
  assert.notDeepEqual((await w.machine.check(w.target, { reads: () => false })).damagedPacks, [])
})
