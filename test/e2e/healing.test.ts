/** Block files rot under three running Kubos with default settings, and no other node has the content. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setSetting } from '../../cli/up/local-kubo.ts'
import { blockCid } from '../../src/blocks/cids.ts'
import { flawOf } from '../../src/blocks/verify.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid } from '../../src/types.ts'
import { Random } from '../sim/random.ts'
import { blockFile, damageBlock, damages } from '../support/block-files.ts'
import { start } from '../support/command.ts'
import { type KuboConfig, useDefaultSettings } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { isLongRun } from '../support/long-run.ts'
import { until } from '../support/until.ts'

// Covers: cluster/tracker/scrub

const seed = 1
const limitMs = 180_000
const files = Array.from({ length: 12 }, (_, number) => createHash('shake256', { outputLength: 10_000 }).update(`${number}`).digest())
/** The numbers of the files in each pin. The first two pins share two files. */
const folders = [
  { numbers: [0, 1, 2, 3, 4], cidVersion: 1 },
  { numbers: [3, 4, 5, 6, 7], cidVersion: 1 },
  { numbers: [8, 9, 10, 11], cidVersion: 0 }
]
const pins: { readonly root: Cid; readonly numbers: readonly number[]; readonly inner: readonly Cid[]; readonly below: readonly Cid[] }[] =
  []
let world: KuboWorld
const client = () => world.peer(0).client

/** Each eviction of the key cache costs a second of CPU time. In the gate, `block-replacer.test.ts` has that cache. */
function configure(config: KuboConfig): void {
  useDefaultSettings(config)
  if (!isLongRun) setSetting(config, 'Datastore.BlockKeyCacheSize', 0)
}

before(async () => {
  world = await KuboWorld.open({ peers: 3, configure, variables: { CLUSTER_METRICS_ENABLESTATS: 'true' } })
  for (const { numbers, cidVersion } of folders) {
    const form = new FormData()
    for (const number of numbers) form.append('file', new Blob(files.slice(number, number + 1)), `${number}`)
    const added = await world.source.call(`add?wrap-with-directory=true&chunker=size-1000&progress=false&cid-version=${cidVersion}`, form)
    const inner = cidsIn(added.text)
    const root = inner.at(-1) as Cid
    pins.push({ root, numbers, inner, below: cidsIn((await world.source.call(`refs?arg=${root}&recursive=true`)).text) })
    await client().pin(root, { replicationMin: 3, replicationMax: 3 })
    await Array.fromAsync(client().follow(root, { until: 'all' }))
  }
  await world.source.stop()
  await world.untilStartChecked()
})
after(() => world[Symbol.asyncDispose]())

// Evidence for: A block is corrupt; Damage is repaired
test(`one scrub heals 100 blocks of which one good copy is left, and each peer counts its own (seed ${seed})`, async () => {
  const random = new Random(seed)
  const chosen = new Set(pins.flatMap(({ inner }) => inner))
  while (chosen.size < 100) chosen.add(random.any(pins.flatMap(({ below }) => below)) as Cid)
  const spared = new Map([...chosen].map(cid => [cid, random.any(world.kubos)]))
  const damaged = world.kubos.map(kubo => [...chosen].filter(cid => spared.get(cid) !== kubo))
  for (const [number, cids] of damaged.entries())
    for (const cid of cids) await damageBlock(world.kubo(number), cid, random.pick(damages), random.below(100) / 100)

  await Array.fromAsync(client().recoverAll({ scrub: 'full' }))

  await untilHealed([...chosen])
  await assertWhole()
  const events = await Array.fromAsync(client().events())
  for (const [number, cids] of damaged.entries()) {
    const metrics = await (await fetch(`http://${world.peer(number).metrics}/metrics`)).text()
    const counted = Number(/^flotilla_repaired_blocks_total (\d+)$/m.exec(metrics)?.[1])
    // Bitswap may bring a deleted block first.
    assert.ok(counted > cids.length / 2 && counted <= cids.length, `${counted} of ${cids.length} blocks were counted`)
    assert.ok(events.some(({ text }) => text.includes(`replaced in the Kubo of peer-${number}`)))
  }
})

test('a corrupt block that a backup meets is replaced without a scrub', async () => {
  await damageBlock(world.kubo(0), sharedLeaf(), 'flip')
  await backup('create')
  await untilHealed([sharedLeaf()])
})

// Evidence for: Every copy is lost; A block is corrupt
test('a block that is bad everywhere is reported with its pins and the way on, and a restore heals all copies', async () => {
  const leaf = sharedLeaf()
  const [first, second, unharmed] = pins.map(({ root }) => root) as [Cid, Cid, Cid]
  for (const [number, damage] of damages.entries()) await damageBlock(world.kubo(number), leaf, damage)

  await Array.fromAsync(client().recoverAll({ scrub: 'full' }))

  const isAdvice = (problem: string) => [first, second, 'flotilla backup restore'].every(part => problem.includes(part))
  await until('health names both pins', async () => (await client().overview()).problems.some(isAdvice), limitMs)
  const cause = new RegExp(`${blockCid(leaf)}.*no member has it intact.*flotilla backup restore TARGET --lost`)
  for (const root of [first, second])
    await until('each copy names the block', async () => (await copiesOf(root)).every(({ error }) => cause.test(error)), limitMs)
  assert.deepEqual(
    (await copiesOf(unharmed)).map(({ status }) => status),
    ['pinned', 'pinned', 'pinned']
  )

  await backup('restore', '--lost')
  await untilHealed([leaf])
  await assertWhole()
})

function cidsIn(answer: string): readonly Cid[] {
  return [...answer.matchAll(/"(?:Hash|Ref)":"(\w+)"/g)].map(([, cid = '']) => parseCid(cid))
}

function sharedLeaf(): Cid {
  return pins[0]?.below.at(-1) as Cid
}

async function copiesOf(root: Cid) {
  return [...(await client().status(root)).peers.values()]
}

async function backup(command: string, ...options: readonly string[]): Promise<void> {
  const { folder } = world.source
  const words = ['backup', command, join(folder, 'backup'), ...options, '--host', world.peer(0).rest]
  const { code, out, err } = await start(words, { XDG_CACHE_HOME: join(folder, 'cache') })
  assert.equal(code, 0, `${out}${err}`)
}

/** It reads the files, because a read by Kubo would change its key cache. */
async function untilHealed(cids: readonly Cid[]): Promise<void> {
  for (const kubo of world.kubos)
    for (const cid of cids) {
      const isIntact = async () => flawOf({ cid, bytes: await readFile(blockFile(kubo, cid)).catch(() => Buffer.of()) }) === undefined
      await until(`${cid} is intact`, isIntact, limitMs)
    }
  for (const { root } of pins)
    await until(`${root} is pinned`, async () => (await copiesOf(root)).every(({ status }) => status === 'pinned'), limitMs)
}

async function assertWhole(): Promise<void> {
  for (const kubo of world.kubos) {
    assert.match((await kubo.call('repo/verify')).text, /all blocks validated/)
    for (const { root, numbers } of pins)
      for (const number of numbers) {
        const answer = await fetch(`${kubo.url}/api/v0/cat?arg=${root}/${number}&offline=true`, { method: 'POST' })
        assert.deepEqual(Buffer.from(await answer.bytes()), files[number])
      }
  }
}
