/** Which settings of Kubo let a bad block be overwritten. */
import assert from 'node:assert/strict'
import { mkdir, readFile, rm } from 'node:fs/promises'
import { test } from 'node:test'
import { setSetting } from '../../cli/up/local-kubo.ts'
import { type BlockGate, openGate } from '../../cluster/kubo/block-gate.ts'
import type { Block } from '../../src/blocks/types.ts'
import { blockFile, damageBlock } from '../support/block-files.ts'
import { blockOf } from '../support/dags.ts'
import { TestKubo, useDefaultSettings } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'

// Covers: cluster/tracker/scrub, cluster/kubo

const blocks = Array.from({ length: 20 }, (_, number) => blockOf(Buffer.from(`block ${number}`)))
const [first, second, third, fourth] = blocks as [Block, Block, Block, Block]

/** A Kubo that has all blocks, with these settings of `Datastore`, and otherwise its defaults. */
async function open(settings: Readonly<Record<string, unknown>>) {
  await using owned = new AsyncDisposableStack()
  const kubo = owned.use(
    await TestKubo.start({
      configure(config) {
        useDefaultSettings(config)
        for (const [name, value] of Object.entries(settings)) setSetting(config, `Datastore.${name}`, value)
      }
    })
  )
  const denied = new Set<string>()
  const gate: BlockGate = {
    admit: (offered, options) =>
      openGate.admit(
        offered.filter(({ cid }) => !denied.has(cid)),
        options
      )
  }
  const { batches, replacer } = owned.use(kuboClient(kubo.address, { timeoutMs: 60_000 }, gate))
  await batches.write(blocks, { purpose: 'restore' })
  const isIntact = async ({ cid, bytes }: Block) => (await readFile(blockFile(kubo, cid))).equals(bytes)
  return Object.assign(owned.move(), { kubo, batches, replacer, isIntact, denied })
}

test('blocks in the key cache are replaced and counted, except one that is denied, has wrong bytes, or cannot be written', async () => {
  await using world = await open({ HashOnRead: true })
  const { kubo, batches, replacer, isIntact } = world
  for (const { cid } of blocks.filter(block => block !== fourth)) await damageBlock(kubo, cid, 'flip')
  await rm(blockFile(kubo, third.cid))
  await mkdir(blockFile(kubo, third.cid))
  await batches.write(blocks, { purpose: 'restore' })
  const read = await Array.fromAsync(
    batches.readEach(
      blocks.map(({ cid }) => cid),
      { expectsAbsence: true }
    )
  )
  assert.equal(read.filter(item => 'fault' in item && item.fault === 'corrupt').length, 18, 'an import replaces nothing')

  world.denied.add(first.cid)
  const failures = await replacer.replace(blocks.with(1, { ...second, bytes: first.bytes }), {})

  assert.deepEqual([...failures.keys()], [first.cid, second.cid, third.cid])
  assert.match(failures.get(third.cid) ?? '', /^Kubo cannot write it/)
  assert.deepEqual([await isIntact(first), await isIntact(second), replacer.replaced], [false, false, 16])
  for (const block of blocks.slice(3)) assert.ok(await isIntact(block))
})

test('a Kubo that skips the write is found out, and its setting is named', async () => {
  await using world = await open({ WriteThrough: false })
  await damageBlock(world.kubo, first.cid, 'flip')
  await damageBlock(world.kubo, second.cid, 'delete')
  const failures = await world.replacer.replace([first, second], {})
  assert.match(failures.get(first.cid) ?? '', /set Datastore.WriteThrough to true/)
  assert.deepEqual([await world.isIntact(second), world.replacer.replaced], [true, 1])
})

test('with HashOnRead and no key cache, a corrupt block comes from a node that is no member', async () => {
  await using world = await open({ HashOnRead: true, BlockKeyCacheSize: 0 })
  await using other = await open({})
  await world.kubo.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${other.kubo.swarm}/p2p/${other.kubo.id}`)
  await damageBlock(world.kubo, first.cid, 'flip')
  world.denied.add(first.cid)
  assert.deepEqual(await world.replacer.refetch([first.cid], {}), [])
  world.denied.clear()
  assert.deepEqual(await world.replacer.refetch([first.cid], {}), [first.cid])
  assert.ok(await world.isIntact(first))
})
