/** Kubo stores what `block/put` and `dag/put` give it, even if it cannot decode that. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { until } from '../../support/until.ts'
import { cluster, owned } from './cluster.ts'

describe('undecodable blocks', () => {
  async function post(origin: string, call: string, ...files: string[]): Promise<string> {
    const body = new FormData()
    for (const file of files) body.append('file', new Blob([file]))
    return (await fetch(`${origin}/api/v0/${call}`, { method: 'POST', ...(files.length > 0 && { body }) })).text()
  }

  test('a block that Kubo cannot decode leaves no pin, also below a root or behind another such block', async () => {
    const { kubo, door } = cluster.peer(0)
    const proxy = `http://127.0.0.1:${door.split('/').at(-1)}`
    const before = await cluster.agreed(0)
    const { Key: bad } = JSON.parse(await post(kubo, 'block/put?cid-codec=dag-pb', 'text'))
    for (const codec of ['dag-pb', 'dag-cbor', 'json', 'eth-block'])
      assert.match(await post(proxy, `block/put?pin=true&cid-codec=${codec}`, 'one', 'two'), /was not pinned, because Kubo cannot decode/)
    assert.match(await post(proxy, 'dag/put?pin=true', JSON.stringify({ link: { '/': bad } })), /was not pinned/)
    assert.deepEqual((await cluster.agreed(0)).difference(before), new Set())
    // To list the indirect pins, Kubo decodes all that a garbage collection would.
    await until('Kubo can walk its pins', async () => 'Keys' in JSON.parse(await post(kubo, 'pin/ls')))
    assert.match(await post(proxy, 'block/put?pin=true&cid-codec=json', '{}'), /"Key"/)
  })

  test('a pin of the CID of such a block fails, and stops no garbage collection', async () => {
    const client = owned.use(cluster.client(0))
    for (const codec of ['dag-pb', 'json']) {
      const { Key: cid } = JSON.parse(await post(cluster.peer(0).kubo, `block/put?cid-codec=${codec}`, 'other text'))
      await client.pin(cid)
      await assert.rejects(Array.fromAsync(client.follow(cid)))
      const collected = await Array.fromAsync(client.collectGarbage({ which: 'local' }))
      assert.deepEqual(
        collected.filter(({ error }) => error),
        []
      )
      await client.unpin(cid)
    }
  })
})
