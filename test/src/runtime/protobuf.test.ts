import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeFields, encodeFields, readFields } from '../../../src/runtime/protobuf.ts'

test('a number of 64 bits is written exactly, and empty bytes are not the number 0', () => {
  assert.deepEqual(encodeFields([[1, 2n ** 64n - 1n]]), Buffer.from('08ffffffffffffffffff01', 'hex'))
  const fields = [
    [1, 0],
    [2, Buffer.of()]
  ] as const
  assert.deepEqual([...(decodeFields(encodeFields(fields)) ?? [])], fields)
})

test('only strict reading refuses fields of a fixed width, and varints of more than ten bytes', () => {
  for (const first of [`09${'00'.repeat(8)}`, '0d00000000', `08${'80'.repeat(10)}00`]) {
    const message = Buffer.from(`${first}1007`, 'hex')
    const values: number[] = []
    readFields(message, { subject: 'it', isStrict: false }, (_field, value) => values.push(value))
    assert.equal(values.at(-1), 7)
    assert.equal(decodeFields(message), undefined)
  }
})
