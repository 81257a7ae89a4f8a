/** `test/e2e/ipfs-paths.test.ts` compares the parser with a real Kubo. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { base58btc } from 'multiformats/bases/base58'
import { cidBytes, parseCid } from '../../../src/text/codec.ts'
import { parseTarget, rootCidOf, soleNameOf, tryPath } from '../../../src/text/ipfs-path.ts'
import { testCid } from '../../support/cids.ts'

const [one, other] = [testCid(1), testCid(2)]

test('a path with nothing below its root is that CID, in every spelling', () => {
  const spellings = [`/ipfs/${one}/`, `/ipld/${one}`, `ipfs://${one}`, `IPLD:${one}`, `/${one}`, `${one}/a/..`, `//ipfs/.//${one}`]
  for (const text of spellings) assert.equal(parseTarget(text), one, text)
  const version0 = parseCid('QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWnPbdG')
  assert.equal(parseTarget(`/ipfs/${base58btc.encode(cidBytes(version0))}`), version0)
})

test('dot segments can replace the root and the namespace', () => {
  assert.equal(rootCidOf(`/ipfs/${one}/../${other}/a`), other)
  assert.equal(rootCidOf(`/ipns/name/../../ipfs/${other}`), other)
  assert.equal(rootCidOf(`/ipfs/${one}/../../ipns/name`), undefined)
  assert.equal(parseTarget(`ipfs://${one}/../${other}//a/./b/`), `/ipfs/${other}/a/b/`)
})

test('the command decides what a text without a namespace means', () => {
  assert.deepEqual([tryPath(one)?.namespace, tryPath(one, { bare: 'ipns' })?.namespace], ['ipfs', 'ipns'])
  for (const inMfs of [one, `/${one}`, '/ipfs/notes']) assert.equal(tryPath(inMfs, { bare: 'none' }), undefined)
  assert.deepEqual(['IPNS://books/', '/ipns/books/a', 'books'].map(soleNameOf), ['books', undefined, undefined])
})

test('an error names the root if only that is wrong', () => {
  assert.throws(() => parseTarget('ipfs://nonsense/a'), /"nonsense" is not a CID/)
  assert.throws(() => parseTarget('/ipfs/'), /is neither a CID nor a path/)
})
