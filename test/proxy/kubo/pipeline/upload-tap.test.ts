import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { UploadTap } from '../../../../proxy/kubo/pipeline/upload-tap.ts'
import { carHeader } from '../../../../src/blocks/car.ts'
import { blockCid } from '../../../../src/blocks/cids.ts'
import { sectionHead } from '../../../../src/blocks/sections.ts'
import type { Block } from '../../../../src/blocks/types.ts'
import { flawOf } from '../../../../src/blocks/verify.ts'
import { openLog } from '../../../../src/runtime/log.ts'
import type { Cid } from '../../../../src/types.ts'
import { blockOf } from '../../../support/dags.ts'
import fc from '../../../support/fast-check.ts'

const log = openLog({ level: 'silent', name: 'test' })
const chunkBytes = 16
const partOf = (content: Uint8Array) =>
  Buffer.concat([Buffer.from('\r\n--edge\r\nContent-Type: application/octet-stream\r\n\r\n'), content])
const preamble = Buffer.alloc(2 << 20)
const archiveOf = (blocks: readonly Block[]) => Buffer.concat([carHeader(), ...blocks.flatMap(block => [sectionHead(block), block.bytes])])
const nearDelimiters = fc.array(fc.constantFrom('\r', '\n', '\r\n--edg', '\r\n\r\n', 'text'), { minLength: 1 })
const contents = fc.array(nearDelimiters.map(words => Buffer.from(words.join(''))))
const pieceBytes = fc.integer({ min: 1, max: 80 })

/** The CIDs that reach the pipeline from a large upload that ends with these files. */
async function tapped(command: 'add' | 'dag/import', files: readonly Uint8Array[], step: number, hasMetadata = false) {
  const cids: string[] = []
  const add = (block: Block) => {
    assert.equal(flawOf(block), undefined)
    cids.push(block.cid)
  }
  const uploads = { openPipeline: async () => ({ isOpen: true, add, onRoot() {}, [Symbol.dispose]() {} }) }
  const readLeafFormat = async () => ({ chunkBytes, kind: 'raw' as const, hasMetadata })
  using tap = new UploadTap({ uploads, log, readLeafFormat }, { command, boundary: 'edge', caller: undefined })
  tap.read(preamble)
  await nextTurn()
  const form = Buffer.concat([...files.map(partOf), Buffer.from('\r\n--edge--\r\n')])
  for (let at = 0; at < form.length; at += step) tap.read(form.subarray(at, at + step))
  return cids
}

test('the leaves of files are found, however the form is split', () =>
  fc.assert(
    fc.property(contents, pieceBytes, async (files, step) => {
      const chunksOf = (file: Buffer) =>
        Array.from({ length: Math.ceil(file.length / chunkBytes) }, (_, at) => file.subarray(at * chunkBytes, (at + 1) * chunkBytes))
      assert.deepEqual(
        await tapped('add', files, step),
        files.flatMap(chunksOf).map(chunk => blockOf(chunk).cid)
      )
    }),
    { seed: 1 }
  ))

test('with a mode or time, only files of several chunks have leaves', async () => {
  const longer = Buffer.alloc(chunkBytes + 1, 'c')
  const files = [Buffer.alloc(chunkBytes, 'a'), longer, Buffer.from('b')]
  for (const step of [1, 7, 1_000]) assert.deepEqual(await tapped('add', files, step, true), await tapped('add', [longer], step))
})

test('a damaged archive gives only intact blocks, and does not affect the next one', () =>
  fc.assert(
    fc.property(contents, pieceBytes, fc.array(fc.tuple(fc.nat(), fc.nat(255))), async (files, step, changes) => {
      const blocks = files.map(bytes => blockOf(bytes))
      const damaged = archiveOf(blocks)
      for (const [at, byte] of changes) damaged[at % damaged.length] = byte
      const cids = await tapped('dag/import', [damaged, archiveOf(blocks)], step)
      assert.deepEqual(
        cids.slice(cids.length - blocks.length),
        blocks.map(({ cid }) => cid)
      )
    }),
    { seed: 1, numRuns: 300 }
  ))

test('the roots of small files are those that Kubo makes, until a part is large or lies in a folder', () => {
  const rootsOf = (files: Readonly<Record<string, string>>, step: number) => {
    const roots: Block[] = []
    const uploads = { openPipeline: async () => undefined, expectRoot: (root: Block) => void roots.push(root) }
    using tap = new UploadTap(
      { uploads, log, readLeafFormat: async () => undefined },
      { command: 'add', boundary: 'edge', caller: undefined }
    )
    const parts = Object.entries(files).map(([name, text]) => `--edge\r\nContent-Disposition: file; filename="${name}"\r\n\r\n${text}\r\n`)
    const form = Buffer.from(`${parts.join('')}--edge--\r\n`)
    for (let at = 0; at < form.length; at += step) {
      const piece = Buffer.from(form.subarray(at, at + step))
      tap.read(piece)
      piece.fill(0)
    }
    assert.deepEqual(
      roots.flatMap(root => flawOf(root) ?? []),
      []
    )
    return roots.map(({ cid }) => cid)
  }
  const hello = [blockCid('QmT78zSuBmuS4z925WZfrqQ1qHaJ56DQaTfyMUF7F8ff5o' as Cid), blockOf(Buffer.from('hello world\n')).cid]
  for (const step of [3, 100_000]) {
    assert.deepEqual(rootsOf({ empty: '', a: 'hello world\n', 'folder%2Fb': 'b', c: 'c' }, step), hello)
    assert.deepEqual(rootsOf({ a: 'hello world\n', large: 'b'.repeat(70_000), c: 'c' }, step), hello)
  }
})
