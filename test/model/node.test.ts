import assert from 'node:assert/strict'
import { mkdtemp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { inline } from '../support/cids.ts'
import { freeBase } from '../support/ports.ts'
import { until } from '../support/until.ts'
import { ModelNode } from './node.ts'

test('a node that is closed during a call writes nothing afterwards', async context => {
  const [folder, port] = [await mkdtemp(join(tmpdir(), 'flotilla-node-')), await freeBase(1)]
  context.after(() => rm(folder, { recursive: true, force: true, maxRetries: 100 }))
  const node = await ModelNode.start(join(folder, 'node'), { port, published: { blocks: new Map(), records: new Map() } })
  const pins = async () => (await readdir(join(folder, 'node/store/pins'))).length
  const query = Array.from({ length: 1_000 }, (_, number) => `arg=${inline(String(number))}`).join('&')
  const call = fetch(`http://127.0.0.1:${port}/api/v0/pin/add?${query}`, { method: 'POST' }).catch(() => {})
  await until('the first pin is written', async () => (await pins()) > 0)

  await node[Symbol.asyncDispose]()

  const count = await pins()
  await Promise.all([call, sleep(100)])
  assert.equal(await pins(), count)
})
