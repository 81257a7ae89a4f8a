import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { unjoined } from '../../../src/runtime/unjoined.ts'

test('the chunks come as they are, and an error or an early close after them', async () => {
  const chunks = [Buffer.of(1), Buffer.of(2)]
  const read = await Array.fromAsync(unjoined(Readable.from(chunks, { objectMode: false })))
  assert.deepEqual(
    read.flat().map(chunk => chunks.indexOf(chunk as never)),
    [0, 1]
  )
  for (const error of [new Error('broken'), undefined]) {
    const stream = new Readable({ read() {} })
    const items = unjoined(stream)
    stream.push('a')
    await items.next()
    stream.destroy(error)
    await assert.rejects(items.next(), error ?? /closed before its end/)
  }
})

test('a reader that waits holds the stream back, and one that stops destroys it', async () => {
  let chunks = 0
  const stream = new Readable({ read: () => void stream.push(++chunks > 1_000 ? null : Buffer.alloc(64 << 10)) })
  const items = unjoined(stream)
  await items.next()
  await setImmediate()
  assert.ok(chunks < 50, `${chunks} chunks`)
  await items.return()
  assert.ok(stream.destroyed)
})
