import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { test } from 'node:test'
import { ImportedBlocks } from '../../../../proxy/kubo/leases/imported-blocks.ts'
import { leasedBlocksMax } from '../../../../src/api/leases.ts'
import { blockCidOf, dagPbCodec, withCodec } from '../../../../src/blocks/cids.ts'
import { sectionHead } from '../../../../src/blocks/sections.ts'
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

test('every file of an archive counts as uploaded, also beyond the blocks that a lease can list', () => {
  const blocks = Array.from({ length: leasedBlocksMax + 3_000 }, (_, number) => {
    const bytes = Buffer.from(String(number))
    return { cid: blockCidOf(withCodec(dagPbCodec, Uint8Array.of(0x12, 32, ...hash('sha256', bytes, 'buffer')))), bytes }
  })
  const body = multipart({ content: Buffer.concat([archiveOf(testCid(1)), ...blocks.flatMap(block => [sectionHead(block), block.bytes])]) })
  const uploaded = new Set()
  const form = new ImportedBlocks(boundary, { onUploaded: cid => uploaded.add(cid) })
  for (let at = 0; at < body.length; at += 1 << 16) form.read(body.subarray(at, at + (1 << 16)))
  assert.equal(blocks.filter(({ cid }) => !uploaded.has(cid)).length, 0)
})
