import assert from 'node:assert/strict'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { typedHours, typedSpace } from '../../cli/follow/follow.ts'
import { changeWishes, readWishes } from '../../cli/follow/follow-file.ts'
import { typedLink } from '../../cli/follow/link.ts'
import { isWithin } from '../../cluster/following/follow.ts'
import { linkText } from '../../src/publications.ts'

const ipns = `k51${'q'.repeat(59)}`

test('a link is read as people type and copy it', async () => {
  const link = { ipns, addresses: ['http://archive.example:9098', 'https://other.example/books'] }
  assert.deepEqual(await typedLink(` ${linkText(link)} `), link)
  assert.deepEqual(await typedLink(`/ipns/${ipns}`), { ipns, addresses: [] })
  assert.deepEqual(await typedLink(`ipns://${ipns}@archive.example/`), { ipns, addresses: ['http://archive.example'] })
  for (const wrong of ['', 'k51', 'a b', `${ipns}@ann:secret@archive.example`, `${ipns}@http://archive.example?x`, '-x.example'])
    await assert.rejects(typedLink(wrong), /expected text like/)
  for (const address of ['ftp://archive.example', 'https:/archive.example', 'https//archive.example', '/dns4/archive.example/tcp/9098'])
    await assert.rejects(typedLink(`${ipns}@${address}`), /is no address of a publisher/)
})

test('hours may go over midnight', () => {
  const at = (hour: number, minute = 0) => new Date(2026, 4, 11, hour, minute)
  const night = typedHours('22:00-06:00')
  assert.deepEqual(
    [21, 22, 3, 6].map(hour => isWithin(night, at(hour))),
    [false, true, true, false]
  )
  assert.deepEqual(typedHours('9 - 17:30'), [540, 1_050])
  assert.ok(isWithin(typedHours('always'), at(12)))
  for (const wrong of ['', '9', '9-9', '25:00-26:00', '9:70-10', 'now']) assert.throws(() => typedHours(wrong), /expected text like/)
})

test('space without a unit is refused', () => {
  assert.deepEqual(['200GB', '1.5 TiB', '200B'].map(typedSpace), [200e9, 1.5 * 2 ** 40, 200])
  for (const bare of ['200', ' 0 ', '1.5']) assert.throws(() => typedSpace(bare), /has no unit: expected text like 200GB/)
})

test('changes at the same time do not undo each other', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-follow-'))
  const follow = { ipns, addresses: [], space: 1, isPaused: false, hours: null, except: [], confirmedAt: 0, end: null }
  const names = ['a', 'b', 'c', 'd', 'e']
  await Promise.all(
    names.map(name => changeWishes(folder.path, wishes => ({ ...wishes, follows: [...wishes.follows, { ...follow, name }] })))
  )
  assert.deepEqual((await readWishes(folder.path)).follows.map(({ name }) => name).toSorted(), names)
})
