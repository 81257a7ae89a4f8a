import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BlockBatches } from '../../../cluster/kubo/block-batches.ts'
import { openGate } from '../../../cluster/kubo/block-gate.ts'
import type { Transport } from '../../../cluster/kubo/transport.ts'
import { carHeader } from '../../../src/blocks/car.ts'
import { linksOf } from '../../../src/blocks/links.ts'
import { sectionHead } from '../../../src/blocks/sections.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import type { Cid } from '../../../src/types.ts'
import { blockOf, Dags } from '../../support/dags.ts'

const failure = (Message: string) => new KuboError(500, JSON.stringify({ Message }))

function batchesOf(transport: Partial<Transport>): BlockBatches {
  const unexpected = (path: string) => assert.fail(path)
  return new BlockBatches({ bytes: unexpected, chunks: unexpected, stream: unexpected, ...transport }, openGate, async () => false)
}

for (const fault of ['a full disk', 'a collection that takes the list', 'an export that fails'])
  test(`after ${fault}, blocks are read one by one, and offline`, async () => {
    const dags = new Dags()
    const cids = Array.from({ length: 20 }, () => dags.leaf())
    dags.blocks.delete(cids[5] as Cid)
    const kubo = batchesOf({
      async bytes(path) {
        assert.match(path, /offline=true/)
        if (path.startsWith('block/put')) return fault === 'a full disk' ? Promise.reject(failure('no space left on device')) : Buffer.of()
        const cid = /arg=(\w+)/.exec(path)?.[1] as Cid
        return dags.blocks.get(cid) ?? Promise.reject(failure(`ipld: could not find ${cid}`))
      },
      async *chunks() {
        yield Buffer.from(carHeader())
        if (fault === 'an export that fails') throw new KuboError(200, 'block was not found locally (offline)')
      }
    })
    const read = await Array.fromAsync(kubo.read(cids, { ahead: 16 }), ({ cid }) => cid)
    assert.deepEqual(read, [...dags.blocks.keys()])
  })

test('the slower export is asked only for what follows a missing block, also if a proxy drops the error of the first', async () => {
  const dags = new Dags()
  const cids = Array.from({ length: 20 }, () => dags.leaf())
  const exports: [blocks: number, isLocalOnly: boolean][] = []
  let list = blockOf(Buffer.of())
  const kubo = batchesOf({
    async bytes(_, { file }) {
      if (file === undefined) throw failure('ipld: could not find node')
      list = blockOf(Buffer.concat(file), 0x71)
      return Buffer.of()
    },
    async *chunks(path) {
      const [links, isLocalOnly] = [linksOf(list), path.includes('local-only')]
      exports.push([links.length, isLocalOnly])
      yield* [carHeader(), sectionHead(list), list.bytes].map(part => Buffer.from(part))
      for (const cid of links) {
        const bytes = dags.blocks.get(cid)
        if (bytes !== undefined) yield* [sectionHead({ cid, bytes }), bytes].map(part => Buffer.from(part))
        else if (!isLocalOnly) return
      }
    }
  })
  const read = () => Array.fromAsync(kubo.read(cids, {}), ({ cid }) => cid)
  assert.deepEqual([await read(), exports.splice(0)], [cids, [[20, false]]])
  dags.blocks.delete(cids[5] as Cid)
  assert.deepEqual(await read(), [...dags.blocks.keys()])
  assert.deepEqual(exports.flat(), [20, false, 15, true])
})

test('a block that Kubo cannot read does not pass as absent, and a refused login is not blamed on a block', async () => {
  const cid = new Dags().leaf()
  const read = (error: Error) => Array.fromAsync(batchesOf({ bytes: () => Promise.reject(error) }).readEach([cid], {}))
  assert.deepEqual(await read(failure('input/output error')), [{ cid, fault: 'unreadable', message: 'input/output error' }])
  await assert.rejects(read(new KuboError(403, 'Kubo RPC Access Denied')), /Access Denied/)
})
