import assert from 'node:assert/strict'
import { test } from 'node:test'
import { resolveReported } from '../../../src/client/takedown-steps.ts'
import { refused } from '../../../src/errors.ts'
import { parseCid } from '../../../src/text/codec.ts'
import { parseTarget } from '../../../src/text/ipfs-path.ts'
import { testCid } from '../../support/cids.ts'

test('the clean URL of a site leads to the page that it shows', async () => {
  const [page, file, folder] = [testCid('page'), testCid('file'), parseCid('QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn')]
  const entries = new Map(Object.entries({ 'a.html': page, guide: folder, 'guide/': folder, 'guide.html': page, b: file, 'b.html': page }))
  const resolve = async (path: string) => entries.get(path.split('/').slice(3).join('/')) ?? Promise.reject(refused(`no ${path}`))
  const find = (path: string) => resolveReported({ resolve }, parseTarget(path))
  for (const [path, cids] of Object.entries({ a: [page], 'a/': [page], 'a[.]html': [page], guide: [folder, page], b: [file] }))
    assert.deepEqual(await find(`/ipns/site.example/${path}`), cids, path)
  await assert.rejects(find('/ipns/site.example/c'), /example\/c$/)
  await assert.rejects(find(`/ipfs/${folder}/a`), /\/a$/)
})
