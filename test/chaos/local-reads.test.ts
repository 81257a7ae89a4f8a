import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { brokenPromises, type LocalRead, type VersionedPin } from './local-reads.ts'

const none: ReadonlySet<string> = new Set()
const origins = new Map(Object.entries({ a: 'p', b: 'q', c: 'p' }))

function seen(at: number, pin: VersionedPin | null, more: Partial<LocalRead> = {}): LocalRead {
  return { key: 'k', peer: 'p', calledAt: at, returnedAt: at + 1, pin, ...more }
}
const a = { name: 'a', version: 3 }
const b = { name: 'b', version: 5 }

describe('what every read must show', () => {
  test('a CID goes forward: pinned, replaced, ended, pinned again', () => {
    const later = { name: 'c', version: 9 }
    const localReads = [seen(0, null), seen(2, a), seen(4, b), seen(6, null, { ended: b }), seen(8, null), seen(10, later)]
    assert.deepEqual(brokenPromises(localReads, { denied: none, origins }), [])
  })

  test('reads beside each other may see the old and the new', () => {
    assert.deepEqual(brokenPromises([seen(0, b, { returnedAt: 9 }), seen(1, a, { returnedAt: 10 })], { denied: none, origins }), [])
  })

  test('another peer may be behind', () => {
    assert.deepEqual(brokenPromises([seen(0, b), seen(2, a, { peer: 'q' })], { denied: none, origins }), [])
  })

  for (const [title, localReads] of Object.entries({
    'an older pin comes back': [seen(0, b), seen(2, a)],
    'a pin comes back after its unpin': [seen(0, null, { ended: a }), seen(2, a)],
    'a pin comes back that was not there any more': [seen(0, a), seen(2, null), seen(4, a)],
    'one version is two pins': [seen(0, a), seen(2, { ...b, version: a.version }, { peer: 'q' })],
    'a slow read does not hide what was seen before it': [seen(0, b), seen(2, a, { returnedAt: 50 })]
  })) {
    test(`broken: ${title}`, () => assert.equal(brokenPromises(localReads, { denied: none, origins }).length, 1))
  }

  test('with Raft, pins of several CIDs share a version only if one peer was asked for them', () => {
    const beside = (name: string) => [seen(0, a), seen(2, { name, version: a.version }, { key: 'other' })]
    assert.deepEqual(brokenPromises(beside('c'), { denied: none, origins }), [])
    assert.equal(brokenPromises(beside('b'), { denied: none, origins }).length, 1)
  })

  test('with etcd, one version may be pins of several CIDs, but not two of one', () => {
    const shared = [seen(0, a), seen(2, { ...b, version: a.version }, { key: 'other' })]
    assert.deepEqual(brokenPromises(shared, { denied: none, origins, engine: 'etcd' }), [])
    const twice = [seen(0, a), seen(2, { ...b, version: a.version }, { peer: 'q' })]
    assert.equal(brokenPromises(twice, { denied: none, origins, engine: 'etcd' }).length, 1)
  })

  test('broken: what was denied is there', () => {
    assert.equal(brokenPromises([seen(0, a)], { denied: new Set(['a']), origins }).length, 1)
  })
})
