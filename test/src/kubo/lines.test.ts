import assert from 'node:assert/strict'
import { test } from 'node:test'
import { byteLinesOf, LineSplitter } from '../../../src/kubo/lines.ts'
import fc from '../../support/fast-check.ts'
import { excessOf } from '../../support/growth.ts'
import { collect } from '../../support/stream.ts'

test('lines are the same in whatever pieces they come, the last one without an end too', async () => {
  const pieces = fc.array(fc.constantFrom('a', 'bc', '\n', '\n\n', 'é', ''), { maxLength: 20 })
  await fc.assert(
    fc.property(pieces, async pieces => {
      async function* stream() {
        for (const piece of pieces) yield Buffer.from(piece)
      }
      const expected = pieces.join('').split('\n')
      if (expected.at(-1) === '') expected.pop()
      assert.deepEqual(
        (await collect(byteLinesOf(stream()))).map(line => line.toString()),
        expected
      )
    })
  )
})

test('a line without an end is not kept', () => {
  const splitter = new LineSplitter()
  const mebibyte = Buffer.alloc(1 << 20, 'x')
  assert.throws(() => {
    for (let count = 0; count < 20; count++) for (const _ of splitter.split(mebibyte));
  }, /line without end/)
})

test('a line takes linear time, in however many pieces it comes', async () => {
  const piece = Buffer.alloc(1 << 12, 'x')
  const read = (bytes: number) => {
    const splitter = new LineSplitter()
    for (let at = 0; at < bytes; at += piece.length) for (const _ of splitter.split(piece));
  }
  assert.ok((await excessOf(read, { small: 1 << 20, factor: 8, enough: 3 })) < 3)
})
