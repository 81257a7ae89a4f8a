import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ImportedBlocks } from '../../../../proxy/kubo/leases/imported-blocks.ts'
import { archiveOf } from '../../../support/archives.ts'
import { testCid } from '../../../support/cids.ts'
import { boundary, multipart } from '../../../support/http-bytes.ts'

function rootsOf(body: Buffer, pieceBytes = body.length) {
  const form = new ImportedBlocks(boundary, { onUploaded() {} })
  for (let at = 0; at < body.length; at += pieceBytes) form.read(body.subarray(at, at + pieceBytes))
  return form.roots
}

test('in pieces of any size, and with either line end, the roots of all archives are found', () => {
  const roots = [testCid(1), testCid(2)]
  const whole = Buffer.concat([multipart(...roots.map(root => ({ content: archiveOf(root) }))), Buffer.from('\r\n\r\nepilogue')])
  for (const body of [whole, Buffer.from(whole.toString('latin1').replaceAll('\r\n', '\n'), 'latin1')])
    for (let size = 1; size <= body.length; size++) assert.deepEqual(rootsOf(body, size), roots, `size ${size}`)
})

test('an archive may have thousands of roots', () => {
  const roots = Array.from({ length: 5_000 }, (_, number) => testCid(number))
  assert.deepEqual(rootsOf(multipart({ content: archiveOf(...roots) }), 1 << 16), roots)
})

test('an archive of a few bytes has no root', () => {
  assert.deepEqual(rootsOf(multipart({ content: archiveOf() }), 1), [])
})

test('a file whose header cannot be read may have any roots', () => {
  assert.equal(rootsOf(multipart({ content: 'no archive' })), undefined)
})
