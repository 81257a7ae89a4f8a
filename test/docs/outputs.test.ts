/** The outputs that the guides show, compared with those of three real peers and Kubos. Each names its cluster's state: `output state=full`. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseCid } from '../../src/text/codec.ts'
import { answeredOnTerminal } from '../support/command.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { blocksOf, type PageBlock, unprintedLines } from '../support/page-blocks.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: docs, cli/commands, src/status, cluster/health

/** Within a state, the blocks run in this order. The first page shows a cluster without a backup. */
const pages = [
  ...['monitoring', 'production', 'by-hand', 'applications', 'pinning', 'operations', 'members'],
  ...['places', 'garbage-collection', 'backup', 'capacity', 'failures']
]
const blocks = pages.flatMap(page => blocksOf(`${page}.md`))
/** applications.md uploads it. */
const hello = parseCid('QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN')

/** What leads from each state to the next. */
const states: Readonly<Record<string, (world: KuboWorld) => Promise<unknown>>> = {
  empty: async () => {},
  async well(world) {
    for (const size of [100_000, 200_000, 300_000]) {
      const body = new FormData()
      body.append('file', new Blob([randomBytes(size)]))
      await (await fetch(`${world.peer(0).proxy}/api/v0/add?pin-name=scans-${size}`, { method: 'POST', body })).text()
    }
    await settled(world.daemons)
  },
  down: world => world.kill(2),
  async full(world) {
    await world.start(2)
    await world.peer(0).client.unpin(hello)
    await settled(world.daemons)
    for (const kubo of world.kubos) assert.equal((await kubo.call('config?arg=Datastore.StorageMax&arg=100kB')).status, 200)
  }
}

test('each state that a guide names is tested', async () => {
  const guides = (await readdir(join(import.meta.dirname, '../../docs'))).filter(name => name.endsWith('.md'))
  // operations.test.ts compares the outputs that need no Kubo.
  const tagged = guides.flatMap(blocksOf).filter(({ state }) => state !== undefined && state !== 'any')
  assert.deepEqual(
    tagged.map(({ location }) => location).toSorted(),
    blocks.flatMap(({ state = '', location }) => (state in states ? location : [])).toSorted()
  )
})

test('the commands of the guides print what the guides show', { timeout: 400_000 }, async t => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-outputs-'))
  t.after(() => rm(folder, { recursive: true, force: true }))
  await using world = await KuboWorld.open({ peers: 3, variables: { CLUSTER_DISK_METRICTTL: '1s' } })
  for (const [state, arrange] of Object.entries(states)) {
    await arrange(world)
    for (const block of blocks) if (block.state === state) await t.test(block.location, () => compare(block, world, folder))
  }
})

/** Repeats the commands until the cluster has noticed its state. */
async function compare(block: PageBlock, world: KuboWorld, folder: string): Promise<void> {
  const { rest, proxy } = world.peer(0)
  const script = block.script
    .replace(/^sudo | +# .*$/gm, '')
    .replace('-H "Authorization: Bearer TOKEN"', '')
    .replace('http://127.0.0.1:9095', proxy)
    .replaceAll('/mnt/backup', join(folder, 'backup'))
  let printed = ''
  const matches = async () => {
    printed = await answeredOnTerminal(rest, `export HOME='${folder}' FLOTILLA_PATH='${world.folderOf(0)}'; cd; ${script}`, 'y')
    printed = printed.replaceAll(folder, '/mnt')
    return unprintedLines(block, printed).length === 0
  }
  await until('the output', matches, 60_000).catch(() => assert.fail(`not printed: ${unprintedLines(block, printed)}\n${printed}`))
}
