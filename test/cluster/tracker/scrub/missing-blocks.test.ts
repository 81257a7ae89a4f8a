import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fetchMissing } from '../../../../cluster/tracker/scrub/missing-blocks.ts'
import type { Abortable } from '../../../../src/runtime/lifetime.ts'
import type { Cid, FetchProgress } from '../../../../src/types.ts'
import { inline } from '../../../support/cids.ts'

/** A Kubo with a tree of nodes, which notes what is read below which node. */
function treeOf(children: ReadonlyMap<Cid, readonly Cid[]>, { hidesLinks = false, broken }: { hidesLinks?: boolean; broken?: Cid } = {}) {
  const read = new Set<Cid>()
  const roots: Cid[] = []
  const most = { running: 0, now: 0 }
  const below = (cid: Cid): Cid[] => [cid, ...(children.get(cid) ?? []).flatMap(below)]
  const kubo = {
    async links(cid: Cid) {
      if (hidesLinks) return null
      read.add(cid)
      return children.get(cid) ?? []
    },
    async complete({ cid }: { cid: Cid }, { signal, onProgress }: Abortable & { onProgress?: (progress: FetchProgress) => void } = {}) {
      roots.push(cid)
      most.running = Math.max(most.running, ++most.now)
      await new Promise(resolve => setImmediate(resolve))
      signal?.throwIfAborted()
      most.now--
      if (cid === broken) throw new Error('no block arrived')
      let nodes = 0
      for (const node of below(cid)) {
        read.add(node)
        onProgress?.({ nodes: ++nodes, bytes: nodes * 10 })
      }
    }
  }
  return { kubo, read, roots, most }
}

const named = (name: string, count: number) => Array.from({ length: count }, (_, index) => inline(`${name} ${index}`))
const [root, folder] = [inline('root'), inline('folder')]
const files = named('file', 40)
const leaves = new Map(files.map((file, index) => [file, named(`leaf of ${index}`, 3)] as const))
/** A folder in a folder, with 40 files of three blocks. */
const tree = new Map<Cid, readonly Cid[]>([[root, [folder]], [folder, files], ...leaves])
const everything = new Set([root, folder, ...files, ...[...leaves.values()].flat()])

test('all of a pin is read, its parts concurrently, and their progress is one sum', async () => {
  const { kubo, read, roots, most } = treeOf(tree)
  const progress: FetchProgress[] = []
  await fetchMissing(kubo, { cid: root, mode: 'recursive' }, { onProgress: step => progress.push(step) })
  assert.deepEqual(read, everything)
  assert.deepEqual(new Set(roots), new Set(files))
  assert.equal(most.running, 16)
  assert.deepEqual(progress.at(-1), { nodes: 160, bytes: 1_600 })
})

test('one part that does not come ends the others, and is the error', async () => {
  const { kubo, roots } = treeOf(tree, { broken: files.at(-1) as Cid })
  await assert.rejects(fetchMissing(kubo, { cid: root, mode: 'recursive' }), /no block arrived/)
  assert.ok(roots.length <= 32, `${roots.length} parts were begun`)
})

test('a direct pin is its root alone, and a Kubo that does not list links reads all at once', async () => {
  const direct = treeOf(tree)
  await fetchMissing(direct.kubo, { cid: root, mode: 'direct' })
  const refusing = treeOf(tree, { hidesLinks: true })
  await fetchMissing(refusing.kubo, { cid: root, mode: 'recursive' })
  assert.deepEqual([direct.roots, refusing.roots], [[root], [root]])
  assert.deepEqual(refusing.read, everything)
})
