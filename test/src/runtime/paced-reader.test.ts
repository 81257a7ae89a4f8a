import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { chunkBytes } from '../../../src/runtime/chunks.ts'
import { PacedReader } from '../../../src/runtime/paced-reader.ts'

/** Sockets that always have bytes. A turn reads from each as libuv does: up to 32 times, unless it is paused. */
function readersOf(count: number) {
  const readers = Array.from({ length: count }, () => {
    const socket = { isPaused: false, reads: 0 }
    return Object.assign(socket, {
      pace: new PacedReader({ pause: () => (socket.isPaused = true), resume: () => (socket.isPaused = false) })
    })
  })
  const turn = async (onRead = (_reader: (typeof readers)[number]) => {}) => {
    let reads = 0
    for (const reader of readers)
      for (let count = 0; count < 32 && !reader.isPaused; count++, reads++) {
        reader.reads++
        reader.pace.count(chunkBytes)
        onRead(reader)
      }
    await nextTurn()
    return reads
  }
  const stop = async () => {
    for (const { pace } of readers) pace.hold()
    await nextTurn()
  }
  return { readers, turn, [Symbol.asyncDispose]: stop }
}

for (const [title, isHeldAfterReads] of [
  ['50 readers get one chunk a turn, in turn', false],
  ['readers that backpressure has held and released wait for their turn too', true]
] as const)
  test(title, async t => {
    t.mock.method(performance, 'now', () => 0)
    await using world = readersOf(50)
    const turn = () =>
      world.turn(({ pace }) => {
        if (!isHeldAfterReads) return
        pace.hold()
        pace.release()
      })
    assert.equal(await turn(), 50, 'none had to wait before its first read')
    for (let count = 0; count < 150; count++) assert.equal(await turn(), 1)
    assert.deepEqual(new Set(world.readers.map(({ reads }) => reads)), new Set([4]))
  })

test('a reader that is held is not resumed by its turn', async t => {
  t.mock.method(performance, 'now', () => 0)
  await using world = readersOf(1)
  await world.turn(({ pace }) => pace.hold())
  assert.equal(await world.turn(), 0)
  world.readers[0]?.pace.release()
  assert.equal(await world.turn(), 1)
})

test('after a long turn of other work, readers get more, but a bounded amount', async t => {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  await using world = readersOf(1)
  await world.turn(() => (nowMs += 12))
  assert.equal(await world.turn(() => (nowMs += 1_000)), 3)
  assert.equal(await world.turn(), 4)
  assert.equal(await world.turn(), 1)
})

test('waiting readers pause for a message between peers, but messages without end leave them half of the time', async t => {
  let nowMs = 10_000
  t.mock.method(performance, 'now', () => nowMs)
  t.mock.timers.enable({ apis: ['setTimeout'] })
  await using world = readersOf(5)
  await world.turn()
  const reads: number[] = []
  for (; nowMs < 11_000; nowMs++) {
    PacedReader.giveWay()
    t.mock.timers.tick(1)
    reads.push(await world.turn())
  }
  assert.deepEqual(reads.slice(1, 30), Array(29).fill(0))
  const readingMs = reads.filter(count => count > 0).length
  assert.ok(readingMs > 450 && readingMs < 650, `${readingMs} ms`)
  nowMs += 100
  t.mock.timers.tick(100)
})
