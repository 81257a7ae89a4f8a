import assert from 'node:assert/strict'
import { test } from 'node:test'
import { add, blockPut, dagImport, dagPut, uploadLine } from '../../../../proxy/kubo/commands/uploads.ts'

/** As Kubo 0.42 prints them. */
const lines = [
  [add, '{"Name":"a","Hash":"Qm","Size":"9"}', '&{a Qm %!s(int64=0) 9  %!s(int64=0) %!s(int=0)}'],
  [blockPut, '{"Key":"bafk","Size":9}', 'bafk\n'],
  [dagPut, '{"Cid":{"/":"bafy"}}', 'bafy\n'],
  [dagImport, '{"Root":{"Cid":{"/":"bafy"},"PinErrorMsg":""}}', 'Pinned root\tbafy\tsuccess\n'],
  [dagImport, '{"Root":{"Cid":{"/":"bafy"},"PinErrorMsg":"no"}}', 'Pinned root\tbafy\tFAILED: no\n'],
  [dagImport, '{"Stats":{"BlockCount":2,"BlockBytesCount":30}}', 'Imported 2 blocks (30 bytes)\n']
] as const

test('lines of uploads are printed as Kubo prints them', () => {
  for (const [upload, json, text] of lines) {
    assert.equal(uploadLine(upload, { format: 'text', cidBase: null }, `${json}\n`), text)
    assert.equal(uploadLine(upload, { format: 'json', cidBase: null }, `${json}\n`), `${json}\n`)
  }
})

test('XML escapes what a name may hold', () => {
  assert.match(
    uploadLine(add, { format: 'xml', cidBase: null }, '{"Name":"<&>","Hash":"Qm","Size":"9"}\n'),
    /^<AddEvent><Name>&lt;&amp;&gt;<\/Name><Hash>Qm<\/Hash>/
  )
})
