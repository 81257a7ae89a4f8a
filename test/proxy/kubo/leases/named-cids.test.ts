import assert from 'node:assert/strict'
import { test } from 'node:test'
import { cidText } from '../../../../proxy/kubo/commands/cid-text.ts'
import { NamedCids } from '../../../../proxy/kubo/leases/named-cids.ts'
import type { Cid } from '../../../../src/types.ts'
import { blockOf } from '../../../support/dags.ts'
import fc from '../../../support/fast-check.ts'

test('the CIDs of an answer are found in any encoding, wherever it is cut into pieces', async () => {
  const encodings = [(cid: string) => `{"Name":"a","Hash":"${cid}"}\n`, (cid: string) => `<Key>${cid}</Key>`, (cid: string) => ` ${cid}`]
  const line = fc.record({
    cid: fc.string().map(text => blockOf(Buffer.from(text)).cid),
    base: fc.constantFrom(null, 'base58btc', 'base36', 'base16', 'base32upper'),
    encode: fc.constantFrom(...encodings)
  })
  await fc.assert(
    fc.property(fc.array(line), fc.integer({ min: 1, max: 400 }), (lines, pieceBytes) => {
      const answer = Buffer.from(
        lines.map(({ cid, base, encode }) => encode(cidText(cid, base === null ? null : { name: base, upgrades: true }))).join('')
      )
      const found: Cid[] = []
      const named = new NamedCids(cid => found.push(cid))
      for (let at = 0; at < answer.length; at += pieceBytes) named.read(answer.subarray(at, at + pieceBytes))
      named.end()
      assert.deepEqual(
        found,
        lines.map(({ cid }) => cid)
      )
    })
  )
})
