/** CIDs and paths as people type, copy and save them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { base16 } from 'multiformats/bases/base16'
import { base36 } from 'multiformats/bases/base36'
import { CID } from 'multiformats/cid'
import { ClusterError } from '../../../src/errors.ts'
import { typedCid, typedTarget } from '../../../src/text/typed-cid.ts'
import { testCid } from '../../support/cids.ts'

const cid = testCid(1)
const old = 'QmYwAPJzv5CZsnA625s3Xf2nemtYgPpHdWEz79ojWKPMbd'

const refusal = (sentence: RegExp) => (error: unknown) =>
  error instanceof ClusterError && error.code === 'invalid' && sentence.test(error.message)

test('a CID is understood as it is copied', () => {
  const copied = [
    cid,
    `  ${cid}\n`,
    `"${cid}"`,
    `${cid}/`,
    `/ipfs/${cid}`,
    `ipfs:${cid}`,
    `ipfs://${cid}`,
    `IPFS://${cid}/`,
    `ipfs://ipfs/${cid}`,
    `https://ipfs.io/ipfs/${cid}`,
    `http://127.0.0.1:8080/ipfs/${cid}/?filename=a.txt#top`,
    `https://${cid}.ipfs.dweb.link/`,
    `"${cid}",`,
    `'/ipfs/${cid}',`,
    `“${cid}”`,
    `<https://ipfs.io/ipfs/${cid}>`,
    `\ufeff${cid}`,
    `\u200b${cid.slice(0, 20)}\u00ad\u200b${cid.slice(20)}\u200e`,
    `\u00a0/ipfs/${cid}/\r`,
    `${cid}?filename=a.txt`,
    `web+ipfs://${cid}`,
    `dweb:/ipfs/${cid}`,
    CID.parse(cid).toString(base16),
    `ipfs://${CID.parse(cid).toString(base36)}`,
    cid.toUpperCase(),
    `http://${cid}.ipfs.localhost:8080`
  ]
  for (const text of copied) assert.deepEqual([typedCid(text), typedTarget(text)], [cid, cid], text)
  assert.equal(typedCid(`ipfs://${old}`), old, 'the letters of an old CID keep their size')
})

test('paths and names are understood, with characters that a browser escapes', () => {
  const paths = [
    [`${cid}/a/b`, `/ipfs/${cid}/a/b`],
    [`ipfs://${cid}/a%20b?x=1`, `/ipfs/${cid}/a b`],
    [`/ipfs/${cid}/a%20b`, `/ipfs/${cid}/a%20b`],
    [`https://${cid}.ipfs.dweb.link/ipfs/x`, `/ipfs/${cid}/ipfs/x`],
    [`/ipfs/${cid}/what?.txt`, `/ipfs/${cid}/what?.txt`],
    [`/ipfs/${cid}/a, b,`, `/ipfs/${cid}/a, b,`],
    // An emoji of three, held together by invisible characters.
    [`${cid}/\u{1f468}\u200d\u{1f469}\u200d\u{1f467}.jpg`, `/ipfs/${cid}/\u{1f468}\u200d\u{1f469}\u200d\u{1f467}.jpg`],
    ['ipns://docs.ipfs.tech', '/ipns/docs.ipfs.tech'],
    ['https://ipfs.io/ipns/docs.ipfs.tech/install', '/ipns/docs.ipfs.tech/install'],
    ['https://docs-my--site-org.ipns.dweb.link/', '/ipns/docs.my-site.org/']
  ] as const
  for (const [text, path] of paths) assert.equal(typedTarget(text), path)
  assert.throws(() => typedCid(`ipfs://${cid}/a`), refusal(/is a path, and only a CID can be named here/))
})

test('what is no CID is named, with what was expected', () => {
  assert.throws(() => typedTarget('https://docs.ipfs.tech/install'), refusal(/"https:.*" is not the address of a gateway: expected/))
  assert.throws(() => typedTarget(`https://ipfs.io/ipfs/${cid}/%zz`), refusal(/has a % without two digits/))
  assert.throws(() => typedTarget('ipfs://nope'), refusal(/^"nope" is not a CID: expected/))
  assert.throws(() => typedTarget(''), refusal(/^"" is neither a CID nor a path: expected/))
})
