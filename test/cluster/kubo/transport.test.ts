import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { testCid } from '../../support/cids.ts'
import { kuboClient } from '../../support/kubo-client.ts'

test('a long list of pins leaves turns of the event loop to heartbeats, although its reader never waits', async () => {
  const line = `${JSON.stringify({ Cid: testCid(1) })}\n`
  await using server = createServer((_, response) => response.writeHead(200, { connection: 'close' }).end(line.repeat(20_000)))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  await using kubo = kuboClient(`/ip4/127.0.0.1/tcp/${(server.address() as AddressInfo).port}`, { timeoutMs: 60_000 })
  const perTurn = [0]
  let turn = setImmediate(function next() {
    perTurn.push(0)
    turn = setImmediate(next)
  })
  try {
    for await (const _ of kubo.pins('recursive')) perTurn.push((perTurn.pop() ?? 0) + 1)
  } finally {
    clearImmediate(turn)
  }
  assert.equal(
    perTurn.reduce((sum, count) => sum + count),
    20_000
  )
  assert.equal(
    perTurn.find(count => count > 500),
    undefined
  )
})
