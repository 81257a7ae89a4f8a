import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BlockBatches } from '../../../cluster/kubo/block-batches.ts'
import { KuboError } from '../../../cluster/kubo/transport.ts'
import { carHeader } from '../../../src/content/blocks/car.ts'
import type { Cid } from '../../../src/types.ts'
import { Dags } from '../../support/dags.ts'

const failure = (Message: string) => new KuboError(500, JSON.stringify({ Message }))

for (const fault of ['a full disk', 'a collection that takes the list', 'an export that fails'])
  test(`after ${fault}, blocks are read one by one, and offline`, async () => {
    const dags = new Dags()
    const cids = Array.from({ length: 20 }, () => dags.leaf())
    dags.blocks.delete(cids[5] as Cid)
    const kubo = new BlockBatches({
      async bytes(path) {
        assert.match(path, /offline=true/)
        if (path.startsWith('block/put')) return fault === 'a full disk' ? Promise.reject(failure('no space left on device')) : Buffer.of()
        const cid = /arg=(\w+)/.exec(path)?.[1] as Cid
        return dags.blocks.get(cid) ?? Promise.reject(failure(`ipld: could not find ${cid}`))
      },
      async *chunks() {
        yield [carHeader()]
        if (fault === 'an export that fails') throw new KuboError(200, 'block was not found locally (offline)')
      }
    })
    const read = await Array.fromAsync(kubo.read(cids, { ahead: 16 }), ({ cid }) => cid)
    assert.deepEqual(read, [...dags.blocks.keys()])
  })

test('a block that Kubo cannot read is an error, and does not pass as absent', async () => {
  const kubo = new BlockBatches({ bytes: () => Promise.reject(failure('input/output error')), async *chunks() {} })
  await assert.rejects(Array.fromAsync(kubo.read([new Dags().leaf()], {})), /input\/output error/)
})
