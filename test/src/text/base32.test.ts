import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CID } from 'multiformats/cid'
import { tryParse } from '../../../src/errors.ts'
import { cidBytes, cidFromBytes, parseCid, tryCid } from '../../../src/text/codec.ts'
import fc from '../../support/fast-check.ts'

const cids = fc
  .tuple(fc.nat(2 ** 40), fc.nat(2 ** 40), fc.uint8Array({ maxLength: 200, size: 'max' }))
  .map(([codec, hash, digest]) => CID.createV1(codec, { code: hash, size: digest.length, digest, bytes: multihash(hash, digest) }))

test('text and bytes are those of the library', async () => {
  await fc.assert(
    fc.property(cids, cid => {
      assert.equal(cidFromBytes(cid.bytes), cid.toString())
      assert.deepEqual(cidBytes(parseCid(cid.toString())), new Uint8Array(cid.bytes))
    })
  )
})

test('other spellings become the canonical text, and malformed text and bytes are refused', async () => {
  const known = 'bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy'
  for (const text of [known, known.toUpperCase(), known.replace('gh', 'GH'), `${known}==`]) assert.equal(tryCid(text), known, text)
  const malformed = ['', 'b', `${known}a`, known.slice(0, -1), `${known.slice(0, -1)}z`, known.replace('k', '1'), `${known}é`, `${known}\n`]
  for (const text of malformed) assert.equal(tryCid(text), undefined, text)
  await fc.assert(
    fc.property(fc.string({ unit: fc.constantFrom(...'abcdefz234567') }), rest => {
      const text = `baf${rest}`
      assert.equal(
        tryCid(text),
        tryParse(() => CID.parse(text).toString())
      )
    })
  )
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 12 }), tail => {
      const bytes = new Uint8Array([1, ...tail])
      assert.equal(
        tryParse(() => cidFromBytes(bytes)),
        tryParse(() => CID.decode(bytes).toString())
      )
    })
  )
})

function multihash(code: number, digest: Uint8Array): Uint8Array<ArrayBuffer> {
  return new Uint8Array([...varint(code), ...varint(digest.length), ...digest])
}

function varint(number: number): number[] {
  return number < 128 ? [number] : [(number % 128) + 128, ...varint(Math.floor(number / 128))]
}
