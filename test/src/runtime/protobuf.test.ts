import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeFields, encodeFields } from '../../../src/runtime/protobuf.ts'

test('a number of 64 bits is written exactly, and empty bytes are not the number 0', () => {
  assert.deepEqual(encodeFields([[1, 2n ** 64n - 1n]]), Uint8Array.fromHex('08ffffffffffffffffff01'))
  const fields = [
    [1, 0],
    [2, Uint8Array.of()]
  ] as const
  assert.deepEqual([...(decodeFields(encodeFields(fields)) ?? [])], fields)
})

test('fields of a fixed width are skipped', () => {
  for (const first of [`09${'00'.repeat(8)}`, '0d00000000'])
    assert.deepEqual(decodeFields(Uint8Array.fromHex(`${first}1007`)), new Map([[2, 7]]))
})

test('a message is damaged if it is cut off, or has a varint of more than ten bytes, the field 0 or an unknown type', () => {
  for (const hex of ['08', '0880', '08808080', '12', '1203aabb', '0900', '0d00', `08${'80'.repeat(10)}00`, '0001', '0e00'])
    assert.equal(decodeFields(Uint8Array.fromHex(hex)), undefined, hex)
})
