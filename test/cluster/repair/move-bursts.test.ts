import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MoveBursts } from '../../../cluster/repair/move-bursts.ts'

/** A minute of moves that take `moveSeconds` each. @returns one character for each second: `#` if moves run */
function timeline({ hasClients, moveSeconds }: { hasClients: boolean; moveSeconds: number }) {
  let second = 0
  const pinset = { count: 0 }
  const bursts = new MoveBursts({ pinset, clock: { monotonicMs: () => 1_000 * second } })
  bursts.watchClients()
  let running: { endsAt: number; end: () => void }[] = []
  let line = ''
  for (; second < 60; second++) {
    if (hasClients) pinset.count++
    bursts.watchClients()
    for (const { endsAt, end } of running) if (endsAt === second) end()
    running = running.filter(({ endsAt }) => endsAt > second)
    while (running.length < 100 && bursts.allowance(100) > 0) running.push({ endsAt: second + moveSeconds, end: bursts.begin() })
    line += running.length > 0 ? '#' : '.'
  }
  return { line, running: running.length }
}

test('small moves leave half of the time to clients, and use all of it without any', () => {
  assert.equal(timeline({ hasClients: true, moveSeconds: 3 }).line, '###...'.repeat(10))
  assert.equal(timeline({ hasClients: false, moveSeconds: 3 }).line, '#'.repeat(60))
})

test('moves that never end do not keep further ones from beginning', () => {
  assert.equal(timeline({ hasClients: true, moveSeconds: 1_000 }).running, 100)
})
