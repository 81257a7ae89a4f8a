import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { CID } from 'multiformats/cid'
import { type AddSettings, addFile, addFolder, type Folder, insertEntry } from '../../../../cli/up/built-in-node/adding.ts'
import { NodeBlocks } from '../../../../cli/up/built-in-node/blocks.ts'
import { entryOf, fileContentOf, resolve } from '../../../../cli/up/built-in-node/files.ts'
import { Random } from '../../../sim/random.ts'

test('any part of a file can be read, in all the shapes that its blocks can have', async () => {
  const seed = 3
  const random = new Random(seed)
  for (const bytes of [0, 1, 262_144, 262_145, 3_000_000, 175 * 262_144 + 5]) {
    const content = Buffer.alloc(bytes, `${bytes} ${seed} `)
    for (const hasRawLeaves of [false, true]) {
      const world = new MemoryBlocks({ hasRawLeaves })
      const { cid, size } = await addFile(chunks(content), world.settings)
      const entry = await entryOf(world.blocks, cid, {})
      assert.deepEqual([size, entry.size, entry.isFolder], [bytes, bytes, false])
      for (let round = 0; round < 8; round++) {
        const start = random.below(bytes + 1)
        const end = round === 0 ? bytes : random.between(start, bytes)
        const read = Buffer.concat(await Array.fromAsync(fileContentOf(world.blocks, entry, { start, end })))
        assert.ok(read.equals(content.subarray(start, end)), `seed ${seed}: ${start} to ${end} of ${bytes}`)
      }
    }
  }
})

test('a path leads to a file in folders, and one that leads nowhere is refused with its name', async () => {
  const world = new MemoryBlocks({ hasRawLeaves: false })
  const file = await addFile(chunks(Buffer.from('hello')), world.settings)
  const root: Folder = new Map()
  insertEntry(root, 'b/a file', file)
  insertEntry(root, 'b', new Map())
  insertEntry(root, 'empty', new Map())
  const paths: string[] = []
  let top = file.cid
  for await (const { path, cid } of addFolder(root, '', world.settings)) {
    paths.push(path)
    top = cid
  }
  assert.deepEqual(paths, ['b', 'empty', ''])
  const resolved = async (path: string) => String(await resolve(world.blocks, path, {}))
  for (const path of [`/ipfs/${top}/b/a file`, `${top}//b/a file/`, `ipfs://${top}/b/a file`, `/ipfs/${file.cid}`])
    assert.equal(await resolved(path), String(file.cid), path)
  await assert.rejects(resolved(`/ipfs/${top}/c`), new RegExp(`no link named "c" under ${top}$`))
  await assert.rejects(resolved(`/ipfs/${top}/b/a file/x`), /no link named "x" under/)
  await assert.rejects(resolved('nothing'), /invalid path "nothing": invalid cid$/)
  await assert.rejects(resolved('/ipns/example.org'), /^Error: IPNS needs Kubo/)
})

test('no entry of a folder takes the place of another, and a folder that Kubo would split is refused', async () => {
  const { settings } = new MemoryBlocks({ hasRawLeaves: false })
  const file = await addFile(chunks(), settings)
  const root: Folder = new Map()
  insertEntry(root, 'a', file)
  assert.throws(() => insertEntry(root, 'a', file), /already has entry by that name/)
  assert.throws(() => insertEntry(root, 'a', new Map()), /already has entry by that name/)
  assert.throws(() => insertEntry(root, 'a/b', file), /"a" in "a\/b" is a file/)
  for (let number = 0; number < 6_500; number++) insertEntry(root, `file ${number}`, file)
  await assert.rejects(Array.fromAsync(addFolder(root, 'many', settings)), /^Error: a folder with as many entries as "many" needs Kubo/)
})

async function* chunks(...all: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  yield* all
}

/** Blocks in memory. No other node is asked. */
class MemoryBlocks {
  readonly #bytes = new Map<string, Uint8Array>()
  readonly blocks = new NodeBlocks({ read: async (cid: CID) => this.#bytes.get(String(cid)) }, null)
  readonly settings: AddSettings

  constructor({ hasRawLeaves }: { readonly hasRawLeaves: boolean }) {
    const put = async (cid: CID, bytes: Uint8Array) => void this.#bytes.set(String(cid), bytes)
    this.settings = { version: 0, hasRawLeaves, put }
  }
}
