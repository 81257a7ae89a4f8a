/**
 * Trees that others have written get three copies by `ipfs add -r`, and each Kubo then has all of them.
 * `TREES=node_modules,/usr/share/doc` names other trees than the default, a small package with an empty file.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { kuboProgram } from '../support/kubo.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { until } from '../support/until.ts'

// Covers: proxy/kubo/commands, cluster/pipeline

const run = promisify(execFile)
const smallTree = join(import.meta.dirname, '../../node_modules/pino')
const trees = process.env.TREES?.split(',').map(tree => resolve(tree)) ?? [smallTree]
let cluster: LocalCluster

before(async () => {
  cluster = await LocalCluster.start()
})
after(() => cluster[Symbol.asyncDispose]())

async function ipfs(api: string, ...words: string[]): Promise<string> {
  const env = { ...process.env, IPFS_PATH: join(cluster.dir, 'client') }
  return (await run(await kuboProgram(), ['--api', api, ...words], { env })).stdout.trim()
}

test('the default tree has an empty file', async () => {
  assert.notEqual((await run('find', [smallTree, '-type', 'f', '-empty'])).stdout, '')
})

for (const tree of trees)
  for (const version of [0, 1])
    test(`${tree} as CIDv${version} gets three copies, and reads back identical from each Kubo offline`, async () => {
      const root = await ipfs(cluster.peer(0).door, 'add', '-r', '-Q', '--hidden', `--cid-version=${version}`, tree)

      for (const [number, { kubo }] of cluster.peers.entries()) {
        assert.ok(await cluster.hasPin(number, root), `Kubo ${number} has the pin`)
        const copy = join(cluster.dir, 'copy')
        await ipfs(`/ip4/127.0.0.1/tcp/${new URL(kubo).port}`, '--offline', 'get', '--progress=false', '-o', copy, root)
        await run('diff', ['--recursive', '--brief', '--no-dereference', tree, copy])
        await rm(copy, { recursive: true })
      }
    })

test('a page of found pins has their size and copies', async () => {
  await using client = cluster.client(0)
  const [file] = await client.upload([{ path: 'Harbour.txt', content: new Blob([randomBytes(600_000)]) }], {
    name: 'Harbour wall'
  })
  assert.ok(file)
  // A page waits only briefly for a size that is still being measured.
  const page = await until('all copies are pinned, and the size is known', async () => {
    const page = await client.findPins({ search: 'harbour W' })
    const copies = [...(page.pins[0]?.copies.values() ?? [])]
    const arePinned = copies.length === 3 && copies.every(({ status }) => status === 'pinned')
    return arePinned && page.pins[0]?.size != null ? page : undefined
  })
  assert.deepEqual([page.total, page.isTotalExact, page.next], [1, true, null])
  assert.ok(Math.abs((page.pins[0]?.size ?? 0) - 600_000) < 1_000, `${page.pins[0]?.size}`)
})
