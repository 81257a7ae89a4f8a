import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Blocks } from '../../../cluster/kubo/blocks.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'

/** A Kubo that answers the commands under `name/` with this status, and those under `routing/` as version 0.37 does. */
function blocksOf(status: number): Blocks {
  const records = new Map<string | null, Buffer>()
  return new Blocks({
    parse: (text, shape) => shape.parse(JSON.parse(text)),
    stream: () => assert.fail('nothing is listed'),
    async bytes(path, { file = [] }) {
      const { pathname, searchParams } = new URL(path, 'http://kubo')
      if (pathname.startsWith('/name/')) throw new KuboError(status, 'not done')
      assert.equal(searchParams.get('arg'), '/ipns/k51name')
      if (pathname === '/routing/put') records.set(searchParams.get('arg'), Buffer.concat(file))
      return Buffer.from(JSON.stringify({ Extra: records.get(searchParams.get('arg'))?.toString('base64'), Type: 5 }))
    }
  })
}

test('a Kubo without name/put and name/get publishes and finds records by routing/put and routing/get', async () => {
  const [blocks, record] = [blocksOf(404), Buffer.of(0, 255, 10, 200)]
  await blocks.putName('k51name', record)
  assert.deepEqual(await blocks.getName('k51name'), record)
})

test('other errors of name/put and name/get are passed on', async () => {
  await assert.rejects(blocksOf(500).putName('k51name', Buffer.of(1)), /not done/)
  await assert.rejects(blocksOf(500).getName('k51name'), /not done/)
})
