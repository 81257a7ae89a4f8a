/** What published lists need of a real Kubo: blocks, signed names, and that a list is pinned without the content that it lists. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { blockBytesMax, encodeRoot, encodeShard, linkOf } from '../../cluster/features/followers/format/list-format.ts'
import { readRecord, signedRecord } from '../../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../../cluster/features/ipns/keys.ts'
import { testCid } from '../support/cids.ts'
import { TestKubo } from '../support/kubo.ts'
import { kuboClient } from '../support/kubo-client.ts'

// Covers: cluster/features/followers

test('Kubo takes a list with its name, and refuses an older one', async () => {
  // Without routing, Kubo takes every name and finds none.
  await using daemon = await TestKubo.start({ configure: config => void (config.Routing = { Type: 'dhtserver' }) })
  await using kubo = kuboClient(daemon.address, { timeoutMs: 30_000 })
  const { blocks } = kubo
  const shard = encodeShard([{ cid: testCid('nobody has this'), size: 1, name: 'lost' }])
  const shards = [{ link: linkOf(shard), pins: 1, bytes: 1 }]
  const root = encodeRoot({ title: 'books', addresses: ['http://127.0.0.1:9098'], bits: 0, shards })
  const cid = linkOf(root)
  await blocks.import([
    [linkOf(shard), shard],
    [cid, root]
  ])
  assert.ok(await kubo.hasPin({ cid, mode: 'recursive' }))
  assert.deepEqual(Buffer.from(await blocks.get(cid, { bytesMax: blockBytesMax, isOffline: true })), Buffer.from(root))
  await assert.rejects(blocks.get(cid, { bytesMax: 10 }), /more than 10 bytes/)
  await assert.rejects(blocks.get(testCid('nobody has this'), { bytesMax: 10, isOffline: true }), /not find|not found/)

  const key = new SigningKey(SigningKey.newSeed())
  const record = (sequence: number) => signedRecord(key, { root: cid, sequence, validUntil: Date.now() + 3_600_000 }, { ttlMs: 60_000 })
  const second = record(2)
  await blocks.putName(key.ipnsName, second)
  assert.deepEqual(readRecord(key.ipnsName, await blocks.getName(key.ipnsName)).sequence, 2)
  await assert.rejects(blocks.putName(key.ipnsName, record(1)), /old|better|sequence|newer/i)
  await blocks.putName(key.ipnsName, record(1), { isUnchecked: true })
  assert.equal(readRecord(key.ipnsName, await blocks.getName(key.ipnsName)).sequence, 2, 'the later record wins over an unchecked put')
  await assert.rejects(blocks.putName(new SigningKey(SigningKey.newSeed()).ipnsName, second))
  const { text } = await daemon.call(`name/resolve?arg=${key.ipnsName}`)
  assert.match(text, new RegExp(cid))
})
