import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Snapshot, SnapshotState } from '../../../../cli/backup/repository/catalog.ts'
import { keptBy, parsePolicy } from '../../../../cli/backup/repository/retention.ts'

function snapshot(
  id: string,
  { state = 'complete' as SnapshotState, cluster = 'c', prefix = '', origins = ['o'], keys = 'none' as Snapshot['keys'] } = {}
) {
  const hadAllContent = state !== 'incomplete'
  return {
    id,
    time: Date.parse(id),
    cluster,
    origins,
    prefix,
    keys,
    state,
    hadAllContent,
    isComplete: hadAllContent && keys !== 'left_out'
  }
}

function kept(rules: string, snapshots: readonly ReturnType<typeof snapshot>[]): string[] {
  return [...keptBy(parsePolicy([rules]), snapshots).keys()].sort()
}

test('each rule keeps the last snapshot of its latest periods that have one, and weeks begin on Monday', () => {
  const times = [
    '2026-11-30T10:00Z',
    '2026-12-31T10:00Z',
    '2027-01-03T23:00Z',
    '2027-01-04T01:00Z',
    '2027-01-09T01:00Z',
    '2027-01-09T02:00Z'
  ]
  const keptOf = (rules: string) =>
    kept(
      rules,
      times.map(time => snapshot(time))
    ).map(time => times.indexOf(time))

  assert.deepEqual(keptOf('2'), [4, 5])
  assert.deepEqual(keptOf('hourly=2'), [4, 5])
  assert.deepEqual(keptOf('daily=3'), [2, 3, 5])
  assert.deepEqual(keptOf('weekly=3'), [0, 2, 5])
  assert.deepEqual(keptOf('monthly=9'), [0, 1, 5])
  assert.deepEqual(keptOf('last=2,yearly=2'), [1, 4, 5])
})

test('snapshots that are not complete push out no complete one, and do not pile up', () => {
  const states = ['complete', 'complete', 'complete', 'incomplete', 'damaged', 'incomplete'] as const
  const snapshots = states.map((state, at) => snapshot(`2027-01-0${at + 1}`, { state }))

  assert.deepEqual(kept('2', snapshots), ['2027-01-02', '2027-01-03', '2027-01-05', '2027-01-06'])
})

test('each cluster and each prefix is counted by itself', () => {
  const snapshots = [{ cluster: 'old' }, { prefix: 'alice/' }, {}, {}].map((series, at) => snapshot(`2027-01-0${at + 1}`, series))

  assert.deepEqual(kept('1', snapshots), ['2027-01-01', '2027-01-02', '2027-01-04'])
})

test('a rule that would keep nothing, or is not understood, is refused', () => {
  for (const text of ['0', '', 'daily=0', '7d', 'dayly=7', 'constructor=1', '-1', '1.5', '3,', '1,last=2'])
    assert.throws(() => parsePolicy([text]), /--keep/, text)
})

test('a snapshot is not pushed out by one of a new cluster with the same id, by one without state, or by those without its keys', () => {
  const [first, second, third] = ['2027-01-01', '2027-01-02', '2027-01-03']
  const saved = snapshot(first, { keys: 'saved' })
  for (const later of [{ origins: ['new'] }, { origins: [] }, { keys: 'left_out' as const }])
    assert.deepEqual(kept('1', [saved, snapshot(second, later), snapshot(third, later)]), [first, third])
  assert.deepEqual(kept('1', [saved, snapshot(second, { keys: 'left_out' }), snapshot(third, { keys: 'saved' })]), [third])
})

test('a year of snapshots that lack only the keys keeps the last complete one and the last with all content, and no more', () => {
  const day = (at: number) => new Date(Date.UTC(2027, 0, 1 + at)).toISOString().slice(0, 10)
  const nights = Array.from({ length: 365 }, (_, at) =>
    snapshot(day(at), { keys: at < 9 ? 'none' : 'left_out', state: at < 300 ? 'complete' : 'incomplete' })
  )
  assert.deepEqual(kept('2', nights), [8, 298, 299, 363, 364].map(day))
})

test('an unconfirmed snapshot pushes out no other, and goes once later ones are made', () => {
  const earlier = [
    snapshot('2027-01-01', { keys: 'saved' }),
    snapshot('2027-01-02', { keys: 'left_out' }),
    snapshot('2027-01-03', { keys: 'left_out', state: 'incomplete' })
  ]
  const unconfirmed = { ...snapshot('2027-01-04', { keys: 'saved', state: 'incomplete' }), isUnconfirmed: true }
  assert.deepEqual(kept('1', [...earlier, unconfirmed]), ['2027-01-01', '2027-01-02', '2027-01-03', '2027-01-04'])
  assert.deepEqual(kept('1', [...earlier, unconfirmed, snapshot('2027-01-05', { keys: 'saved' })]), ['2027-01-05'])
})
