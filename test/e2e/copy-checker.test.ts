/** Bad block files in a real Kubo, which notices wrong bytes by itself only with the recommended settings. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sectionBytesMax } from '../../src/blocks/sections.ts'
import type { Cid, PinMode } from '../../src/types.ts'
import { damageBlock, damages } from '../support/block-files.ts'
import { Dags } from '../support/dags.ts'
import { TestKubo, useDefaultSettings } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'

// Covers: cluster/tracker/scrub, cluster/kubo

for (const [settings, configure] of [
  ['default', useDefaultSettings],
  ['recommended', undefined]
] as const)
  test(`with ${settings} settings, flipped, emptied and deleted blocks are found, also inner and oversized ones`, async () => {
    await using kubo = await TestKubo.start({ configure })
    await using client = kuboClient(kubo.address, { timeoutMs: 60_000 })
    const dags = new Dags()
    const victims = damages.flatMap(damage => [dags.leaf(), dags.tree(2, 1)].map(cid => ({ cid, damage })))
    victims.push({ cid: dags.leaf(sectionBytesMax + 1), damage: 'flip' })
    const root = dags.node([...victims.map(({ cid }) => cid), ...Array.from({ length: 20 }, () => dags.leaf())])
    for (const bytes of dags.blocks.values()) {
      const form = new FormData()
      form.append('file', new Blob([Buffer.from(bytes)]))
      await kubo.call('block/put?allow-big-block=true', form)
    }
    const faultsOf = async (cid: Cid, mode: PinMode) =>
      new Map(await Array.fromAsync(client.checker.badBlocks({ cid, mode }), ({ cid, fault }) => [cid, fault] as const))
    assert.deepEqual(await faultsOf(root, 'recursive'), new Map())

    for (const { cid, damage } of victims) await damageBlock(kubo, cid, damage)

    const expected = new Map(victims.map(({ cid, damage }) => [cid, damage === 'delete' ? 'absent' : 'corrupt']))
    assert.deepEqual(await faultsOf(root, 'recursive'), expected)
    assert.deepEqual(await faultsOf(root, 'direct'), new Map())
  })
