/** Erasing blocks from all snapshots of a target in memory, also with a crash at each step. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rawCid } from '../../../../src/blocks/cids.ts'
import type { Cid } from '../../../../src/types.ts'
import { Content, Machine, MemoryTarget, refusing } from '../../../support/backup-world.ts'

const content = new Content()
const [secret, shared, letter] = ['secret', 'shared', 'letter'].map(text => content.leaf(text)) as [Cid, Cid, Cid]
const file = content.node([secret, shared])
const folder = content.node([content.node([file, letter]), content.leaf('photo')])
const innocent = content.node([shared])

/** Three snapshots, of which the first two have the file. */
async function saved(machine: Machine): Promise<MemoryTarget> {
  const target = new MemoryTarget()
  for (const roots of [[folder, innocent], [folder, file, innocent], [innocent]]) await machine.create(target, content, roots)
  return target
}

function textsIn({ files }: MemoryTarget): readonly string[] {
  return ['secret', 'shared', 'letter', 'photo'].filter(text => files.values().some(({ bytes }) => bytes.includes(`${text} ${text}`)))
}

async function assertSound(machine: Machine, target: MemoryTarget, erasedPins: readonly number[]): Promise<void> {
  const expected = erasedPins.map(count => `complete ${count}`)
  const listed = async () => (await machine.list(target)).map(({ state, erasedPins }) => `${state} ${erasedPins}`)
  assert.deepEqual(await listed(), expected)
  assert.deepEqual((await machine.check(target)).damagedPacks, [])
  assert.deepEqual([await listed(), await machine.restore(target)], [expected, []])
}

test('a file goes from every pack, under any codec; snapshots, shared chunks and other files stay, also after a prune', async () => {
  // The file is a small part of one pack, which a plain prune would leave.
  using machine = new Machine({ packBytes: 10_000 })
  const target = await saved(machine)
  const { pins, snapshots } = await machine.erase(target, [rawCid(file)])
  assert.deepEqual(Object.fromEntries(pins.map(({ cid, remainder }) => [cid, remainder !== null])), { [folder]: true, [file]: false })
  assert.deepEqual([snapshots.length, textsIn(target)], [2, ['shared', 'letter', 'photo']])
  await machine.prune(target, { isCompact: true })
  assert.deepEqual(textsIn(target), ['shared', 'letter', 'photo'])
  await assertSound(machine, target, [1, 2, 0])
})

test('a later erasure takes more out of a remainder, and erasing the original folder erases its remainder', async () => {
  using machine = new Machine()
  const target = await saved(machine)
  for (const cid of [file, letter]) await machine.erase(target, [cid])
  assert.deepEqual(textsIn(target), ['shared', 'photo'])
  await assertSound(machine, target, [1, 2, 0])
  await machine.erase(target, [folder])
  assert.deepEqual(textsIn(target), ['shared'])
  assert.equal((await machine.check(target)).blocks, 2, 'no listing of a subfolder stays')
  await assertSound(machine, target, [1, 2, 0])
})

test('after a crash at any write every snapshot restores, and the same command finishes the work', async () => {
  using machine = new Machine()
  const original = await saved(machine)
  for (let [writes, isDone] = [0, false]; !isDone; writes++) {
    const target = original.copy()
    let left = writes
    const crashing = refusing(
      'failed',
      ({ verb, name }) => (verb === 'put' || verb === 'delete') && !name.startsWith('locks/') && left-- <= 0
    )
    isDone = await machine.erase(target.through(crashing), [file]).then(Boolean, error => assert.match(error.message, /: failed$/) ?? false)
    assert.deepEqual(await machine.restore(target, () => true), [], `after ${writes} writes`)
    await machine.erase(target, [file])
    assert.deepEqual(textsIn(target), ['shared', 'letter', 'photo'], `after ${writes} writes`)
    await assertSound(machine, target, [1, 2, 0])
  }
})

test('damage in a remainder is found, and its repair does not bring the erased file back', async () => {
  using machine = new Machine()
  const target = await saved(machine)
  await machine.erase(target, [file])
  flip(target, 'letter')
  assert.deepEqual(Object.values((await machine.check(target)).verdicts), [1, 1, 0])
  await machine.create(target, content, [innocent])
  await machine.prune(target, {})
  assert.deepEqual(textsIn(target), ['shared', 'letter', 'photo'])
  await assertSound(machine, target, [1, 2, 0, 0])
})

test('a damaged pack that cannot be rewritten is named', async () => {
  using machine = new Machine({ packBytes: 10_000 })
  const target = await saved(machine)
  const pack = flip(target, 'letter')
  await machine.check(target)
  assert.deepEqual(
    (await machine.erase(target, [file])).damagedPacks.map(name => `packs/${name}.car`),
    [pack]
  )
})

test('content that is pinned again is saved whole, and a direct pin of a folder is not touched', async () => {
  using machine = new Machine()
  const target = await saved(machine)
  await machine.create(target, content, [{ cid: folder, mode: 'direct' }])
  await machine.erase(target, [file])
  await machine.create(target, content, [folder])
  await machine.prune(target, { isCompact: true })
  await assertSound(machine, target, [1, 2, 0, 0, 0])
})

test('a damaged erasure puts the snapshots in doubt, loses no other file, and is replaced by erasing again', async () => {
  using machine = new Machine()
  const target = await saved(machine)
  await machine.erase(target, [file])
  target.flip(target.names('erasures/')[0] ?? '', 30)
  assert.deepEqual(await machine.states(target), ['unverified', 'unverified', 'unverified'])
  await machine.check(target)
  await machine.prune(target, { isCompact: true })
  await machine.erase(target, [file])
  assert.deepEqual(textsIn(target), ['shared', 'letter', 'photo'])
  await assertSound(machine, target, [1, 2, 0])
})

test('if the blocks of a remainder are lost, a prune keeps the other files, and erasing again repairs it', async () => {
  using machine = new Machine()
  const target = await saved(machine)
  await machine.erase(target, [file])
  const run = target.names('erasures/')[0]?.slice('erasures/'.length, -'.json'.length)
  for (const name of [...target.names(`packs/${run}`), ...target.names(`index/${run}`)]) target.files.delete(name)
  assert.deepEqual(Object.values((await machine.check(target)).verdicts), [1, 1, 0])
  await machine.prune(target, { isCompact: true })
  assert.deepEqual(textsIn(target), ['shared', 'letter', 'photo'])
  await machine.erase(target, [file])
  await assertSound(machine, target, [1, 2, 0])
})

/** @returns the file of the pack */
function flip(target: MemoryTarget, text: string): string {
  const pack = target.names('packs/').find(name => target.bytesOf(name).includes(text)) ?? ''
  target.flip(pack, target.bytesOf(pack).indexOf(text))
  return pack
}
