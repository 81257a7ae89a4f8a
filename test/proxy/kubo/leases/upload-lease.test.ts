import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encode } from 'cborg'
import { UploadLease } from '../../../../proxy/kubo/leases/upload-lease.ts'
import { type Lease, leasedBlocksMax } from '../../../../src/api/leases.ts'
import { cborLink } from '../../../../src/blocks/car.ts'
import { emptyCid } from '../../../../src/blocks/cids.ts'
import { framed, sectionHead } from '../../../../src/blocks/sections.ts'
import type { Block } from '../../../../src/blocks/types.ts'
import type { Cid } from '../../../../src/types.ts'
import { blockOf } from '../../../support/dags.ts'

const [root, leaf] = ['root', 'leaf'].map(text => blockOf(Buffer.from(text))) as [Block, Block]

function archive(roots: readonly Cid[], blocks: readonly Block[]): Buffer {
  return Buffer.concat([
    framed(encode({ roots: roots.map(cborLink), version: 1 })),
    ...blocks.flatMap(block => [sectionHead(block), block.bytes])
  ])
}

/** What the lease is told of an import that Kubo answers with these roots, each with its error. */
async function imported(archives: readonly Buffer[], pinned: readonly (readonly [Cid, string])[] = [], { hasFailed = false } = {}) {
  const told = { kept: [] as Parameters<Lease['keep']>[], isKnown: false }
  const lease: Lease = {
    keep: (...kept) => void told.kept.push(kept),
    markKnown: () => void (told.isKnown = true),
    signal: new AbortController().signal,
    [Symbol.dispose]() {}
  }
  {
    const call = { port: 'proxy', command: 'dag/import', pins: pinned.length > 0, boundary: 'edge' } as const
    using upload = await UploadLease.begin({ admit: async () => undefined, lease: async () => lease, onUploaded() {} }, call)
    for (const bytes of archives) upload.read(Buffer.concat([Buffer.from('--edge\r\nA: b\r\n\r\n'), bytes, Buffer.from('\r\n')]))
    upload.read(Buffer.from('--edge--'))
    for (const [cid, PinErrorMsg] of pinned) upload.onLine(JSON.stringify({ Root: { Cid: { '/': cid }, PinErrorMsg } }))
    if (!hasFailed) upload.onStored()
  }
  return told
}

test('an archive needs no grace period if Kubo has pinned its root, or if the import has failed', async () => {
  const whole = archive([root.cid], [root, leaf])
  assert.deepEqual(await imported([whole], [[root.cid, '']]), { kept: [], isKnown: true })
  assert.deepEqual(await imported([whole], [], { hasFailed: true }), { kept: [], isKnown: true })
})

test('an archive whose root is not pinned is kept under that root', async () => {
  const whole = archive([root.cid], [root, leaf])
  const told = { kept: [[root.cid, [root.cid, leaf.cid]]], isKnown: true }
  assert.deepEqual(await imported([whole]), told)
  assert.deepEqual(await imported([whole], [[root.cid, 'a block is missing']]), told)
})

test('the blocks of an archive that lacks its root are kept one by one, whatever Kubo has pinned', async () => {
  const told = { kept: [[leaf.cid]], isKnown: true }
  assert.deepEqual(await imported([archive([], [leaf])]), told)
  assert.deepEqual(await imported([archive([root.cid], [leaf])]), told)
  assert.deepEqual(await imported([archive([emptyCid], [leaf])], [[emptyCid, '']]), told)
  const { kept } = await imported([archive([], [leaf]), archive([root.cid], [root])], [[root.cid, '']])
  assert.deepEqual(kept, [[leaf.cid], [root.cid]])
})

test('what an archive with too many blocks has stored is unknown, until its root is pinned', async () => {
  const many = new Array<Block>(leasedBlocksMax + 1).fill(leaf)
  assert.deepEqual(await imported([archive([root.cid], many)]), { kept: [[root.cid, 'unknown']], isKnown: true })
  assert.deepEqual(await imported([archive([emptyCid], many)]), { kept: [], isKnown: false })
})
