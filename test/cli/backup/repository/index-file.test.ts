import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { type Entry, indexBytes, packLinks, parseIndex, sectionOf, unpackLinks } from '../../../../cli/backup/repository/index-file.ts'
import { blockCidOf, withCodec } from '../../../../src/blocks/cids.ts'
import { sectionHead } from '../../../../src/blocks/sections.ts'
import fc from '../../../support/fast-check.ts'

const pack = { name: 'pack', bytes: 1 << 24 }
const cids = fc
  .tuple(fc.constantFrom(0x55, 0x70, 0x71), fc.uint8Array({ maxLength: 64 }))
  .map(([codec, digest]) => blockCidOf(withCodec(codec, Uint8Array.of(0x12, digest.length, ...digest))))
const sizes = fc.oneof(fc.nat(130), fc.integer({ min: 16_300, max: 16_400 }))
const indexes = fc.array(fc.record({ cid: cids, size: sizes, links: fc.array(cids, { maxLength: 3 }) }), { maxLength: 5 }).map(blocks => {
  let end = 26
  return blocks.map(({ cid, size, links }): Entry => {
    const offset = end + sectionHead({ cid, bytes: new Uint8Array(size) }).length
    end = offset + size
    return { cid, offset, size, links: packLinks(links) }
  })
})
const edits = fc.record({ at: fc.nat(), removed: fc.nat(8), added: fc.uint8Array({ maxLength: 8 }) })

function edited(bytes: Buffer, { at, removed, added }: { at: number; removed: number; added: Uint8Array }): Buffer {
  const from = at % (bytes.length + 1)
  return Buffer.concat([bytes.subarray(0, from), added, bytes.subarray(from + removed)])
}

test('an index is read as it was written, with sections that follow each other, and only for its own pack', async () => {
  await fc.assert(
    fc.property(indexes, entries => {
      const file = indexBytes(pack.name, entries)
      assert.deepEqual(parseIndex(pack, file), entries)
      assert.equal(parseIndex({ ...pack, name: 'other' }, file), undefined)
      for (const [at, entry] of entries.entries()) assert.equal(sectionOf(entry)[0], at === 0 ? 26 : sectionOf(entries[at - 1]!)[1])
    }),
    { numRuns: 300 }
  )
})

test('any change of an index file is noticed', async () => {
  await fc.assert(
    fc.property(indexes, edits, (entries, edit) => {
      const file = indexBytes(pack.name, entries)
      const changed = edited(file, edit)
      assert.ok(changed.equals(file) || parseIndex(pack, changed) === undefined)
    }),
    { numRuns: 500 }
  )
})

test('any bytes with a right checksum are refused, or are entries within the pack that would be written the same', async () => {
  await fc.assert(
    fc.property(indexes, fc.array(edits, { maxLength: 3 }), (entries, changes) => {
      const body = changes.reduce(edited, indexBytes(pack.name, entries).subarray(0, -32))
      const file = Buffer.concat([body, createHash('sha256').update(pack.name).update(body).digest()])

      const parsed = parseIndex(pack, file)

      if (parsed === undefined) return
      const again = parsed.map(entry => ({ ...entry, links: packLinks(unpackLinks(entry.links)) }))
      assert.deepEqual(indexBytes(pack.name, again), file)
      const edges = [0, ...parsed.flatMap(sectionOf), pack.bytes]
      assert.deepEqual(
        edges,
        edges.toSorted((one, other) => one - other)
      )
    }),
    { numRuns: 3_000 }
  )
})
