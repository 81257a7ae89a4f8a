import assert from 'node:assert/strict'
import { test } from 'node:test'
import { importer } from 'ipfs-unixfs-importer'
import { fixedSize } from 'ipfs-unixfs-importer/chunker'
import { blockCid, blockCidOf } from '../../../src/blocks/cids.ts'
import { linksOf } from '../../../src/blocks/links.ts'
import { RemainderBuilder } from '../../../src/blocks/remainder.ts'
import { parseCid } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { Content } from '../../support/backup-world.ts'

const content = new Content()

/** Imports files in chunks of four bytes. @returns the root */
async function add(files: Readonly<Record<string, string>>): Promise<Cid> {
  const entries = Object.entries(files).map(([path, text]) => ({ path, content: Buffer.from(text) }))
  const store: Parameters<typeof importer>[1] = {
    put(cid, bytes) {
      content.blocks.set(blockCidOf(cid.bytes), bytes as Uint8Array)
      return cid
    }
  }
  const added = await Array.fromAsync(importer(entries, store, { cidVersion: 0, rawLeaves: false, chunker: fixedSize({ chunkSize: 4 }) }))
  return parseCid(String(added.at(-1)?.cid))
}

function without(root: Cid, denied: Cid): Promise<Cid | null> {
  return new RemainderBuilder({
    async inspect(cid) {
      const bytes = content.blocks.get(cid) ?? assert.fail(cid)
      return cid === blockCid(denied) ? 'drop' : { bytes, links: linksOf({ cid, bytes }) }
    },
    put: async ({ cid, bytes }) => void content.blocks.set(cid, bytes)
  }).build(root)
}

test('nested folders lose each copy of a file, a file with such a chunk, and a folder that has nothing else', async () => {
  const rest = { 'top/a/b/fine': 'a long letter', 'top/c/fine': 'good' }
  const root = await add({ ...rest, 'top/a/b/copy': 'evil', 'top/chunk': 'goodevil', 'top/only/copy': 'evil' })
  assert.equal(await without(root, await add({ file: 'evil' })), await add(rest))
})

test('nothing remains of a folder with only the denied file, and a DAG without it stays as it is', async () => {
  const [denied, clean] = [await add({ file: 'evil' }), await add({ 'top/file': 'good' })]
  assert.deepEqual([await without(await add({ 'top/file': 'evil' }), denied), await without(clean, denied)], [null, clean])
})

test('a deep DAG with countless paths to the denied block is rewritten once for each node', async () => {
  const denied = content.leaf('denied')
  let root = denied
  for (let level = 0; level < 2_000; level++) root = content.node([content.node([root]), root])
  const remainder = (await without(root, denied)) ?? assert.fail()
  assert.notEqual(remainder, root)
  assert.equal(await without(remainder, denied), remainder)
})
