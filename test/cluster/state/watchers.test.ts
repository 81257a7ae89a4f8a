import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Watchers } from '../../../cluster/state/watchers.ts'

test('a watcher is notified of its key until it is disposed, also from within a call', () => {
  const watchers = new Watchers<string>()
  const reported: string[] = []
  const first = watchers.watch('a', () => {
    reported.push('first')
    first[Symbol.dispose]()
  })
  using _second = watchers.watch('a', () => reported.push('second'))
  watchers.notify('b')
  watchers.notify('a')
  watchers.notify('a')
  assert.deepEqual(reported, ['first', 'second', 'second'])
})
