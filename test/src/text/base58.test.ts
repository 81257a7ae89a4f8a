import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CID } from 'multiformats/cid'
import { tryParse } from '../../../src/errors.ts'
import { cidBytes, cidFromBytes, parseCid, tryCid } from '../../../src/text/codec.ts'
import fc from '../../support/fast-check.ts'

test('the text of a CID of version 0 is that of the library', async () => {
  const digests = fc.oneof(
    fc.uint8Array({ minLength: 32, maxLength: 32 }),
    fc.constantFrom(0, 255).map(byte => new Uint8Array(32).fill(byte))
  )
  await fc.assert(
    fc.property(digests, digest => {
      const bytes = new Uint8Array([0x12, 0x20, ...digest])
      const text = CID.decode(bytes).toString()
      assert.equal(cidFromBytes(bytes), text)
      assert.deepEqual(cidBytes(parseCid(text)), bytes)
    })
  )
})

test('bytes and text that only begin like a CID of version 0 are refused', () => {
  const digest = new Array<number>(32).fill(7)
  for (const bytes of [[], [0x12, 0x20], [0x12, 0x20, ...digest, 1], [0x12, 0x1f, ...digest.slice(1)]]) {
    assert.throws(() => cidFromBytes(new Uint8Array(bytes)))
  }
  for (const digit of ['1', 'z', '0', '_']) assert.equal(tryCid(`Qm${digit.repeat(44)}`), undefined, digit)
})

test('a common CID with one changed character is accepted only if the library accepts it', () => {
  const v0 = [0, 255].map(byte => CID.decode(new Uint8Array([0x12, 0x20, ...new Uint8Array(32).fill(byte)])))
  for (const known of [...v0, ...v0.map(cid => cid.toV1()), ...v0.map(cid => CID.createV1(0x55, cid.multihash))].map(String)) {
    for (let at = 1; at < known.length; at++) {
      for (const character of '0123456789ABHIJKOZ_abcdefghiklmqyz') {
        const text = known.slice(0, at) + character + known.slice(at + 1)
        const expected = tryParse(() => CID.decode(CID.parse(text).bytes).toString())
        assert.equal(tryCid(text), expected, text)
      }
    }
  }
})
