import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Page } from '../../../../cluster/features/feed/page-builder.ts'
import { UnreadCopies } from '../../../../cluster/features/feed/unread-copies.ts'
import type { ResetItem } from '../../../../src/api/feed.ts'
import type { PeerId } from '../../../../src/types.ts'

const [a, b] = ['a', 'b'] as [PeerId, PeerId]
const readAll: ResetItem = { kind: 'reset', lists: ['pins', 'copies'], peer: null, reason: 'the feed begins here' }
const pageWith = (silent: readonly PeerId[], items: Page['items'] = []): Page => ({
  items,
  cursor: { pins: 1, copies: new Map(), events: new Map(), lists: { peers: 0, problems: 0 } },
  missing: silent.map(peer => ({ kind: 'copy', peer, peerName: peer, reason: 'it does not answer' }))
})
const unreadIn = ({ items }: Page) => items.flatMap(item => (item.kind === 'reset' && item.peer !== null ? [item.peer] : []))

test('copies of a member that was silent while a reader read the lists are read again when it is back', () => {
  let nowMs = 0
  const unread = new UnreadCopies({ monotonicMs: () => nowMs })
  assert.deepEqual(unreadIn(unread.addResets(pageWith([a], [readAll]))), [])
  // The reader may still be reading when the silence of another one is noticed.
  nowMs = 15_000
  assert.deepEqual(unreadIn(unread.addResets(pageWith([a, b]))), [])
  assert.deepEqual(unreadIn(unread.addResets(pageWith([b]))), [a])
  assert.deepEqual(unreadIn(unread.addResets(pageWith([]))), [b])
  assert.deepEqual(unreadIn(unread.addResets(pageWith([]))), [])
  // A reset that the page has anyway is not added twice.
  unread.addResets(pageWith([a]))
  assert.deepEqual(unreadIn(unread.addResets(pageWith([], [{ ...readAll, lists: ['copies'], peer: a }]))), [a])
  unread.addResets(pageWith([a]))
  assert.deepEqual(unreadIn(unread.addResets(pageWith([], [readAll]))), [])
  // Long after the lists were read, everything that changes is sent.
  nowMs = 200_000
  unread.addResets(pageWith([a]))
  assert.deepEqual(unreadIn(unread.addResets(pageWith([]))), [])
})
