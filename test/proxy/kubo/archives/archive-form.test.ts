import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ArchiveForm } from '../../../../proxy/kubo/archives/archive-form.ts'
import { cidBytes } from '../../../../src/text/codec.ts'
import type { Cid } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { boundary, multipart } from '../../../support/http-bytes.ts'

/** The header of a CAR file: its length, and `{ roots: [root] }` in CBOR. */
function archive(root: Cid): Buffer {
  const cid = cidBytes(root)
  const header = Buffer.from([0xa1, 0x65, ...Buffer.from('roots'), 0x81, 0xd8, 42, 0x58, cid.length + 1, 0, ...cid])
  return Buffer.from([header.length, ...header])
}

test('in pieces of any size, the form ends with its closing delimiter, and the roots of all archives are found', () => {
  const roots = [testCid(1), testCid(2)]
  const whole = multipart(...roots.map(root => ({ content: archive(root) })))
  const body = Buffer.concat([whole, Buffer.from('epilogue')])
  for (let size = 1; size <= body.length; size++) {
    const form = new ArchiveForm(boundary)
    const sent: Buffer[] = []
    for (let at = 0; at < body.length; at += size) sent.push(form.read(body.subarray(at, at + size)))
    assert.deepEqual([Buffer.concat(sent), form.roots, form.hasUnknownRoots], [whole.subarray(0, -2), roots, false], `size ${size}`)
  }
})

test('a file whose header cannot be read may have any roots', () => {
  const form = new ArchiveForm(boundary)
  form.read(multipart({ content: 'no archive' }))
  assert.ok(form.hasUnknownRoots)
})
