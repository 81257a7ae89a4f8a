import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { z } from 'zod'
import { Transport } from '../../../cluster/kubo/transport.ts'
import { KuboError } from '../../../src/kubo/kubo-error.ts'
import { testCid } from '../../support/cids.ts'
import { kuboClient } from '../../support/kubo-client.ts'
import { until } from '../../support/until.ts'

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

async function transportTo(listener: RequestListener, owned: AsyncDisposableStack): Promise<Transport> {
  const server = owned.use(createServer(listener))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const api = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  return owned.use(new Transport({ api, authorization: null, requestTimeoutMs: 60_000 }))
}

test('a stream yields all its lines before the error in its trailer', async () => {
  await using owned = new AsyncDisposableStack()
  const transport = await transportTo((_, response) => {
    response.writeHead(200, { trailer: 'X-Stream-Error' }).write('1\n'.repeat(1_000))
    response.addTrailers({ 'X-Stream-Error': 'the disk has failed' })
    response.end()
  }, owned)
  let lines = 0
  const read = async (): Promise<void> => {
    for await (const line of transport.stream('pin/ls', z.number(), {})) lines += line
  }
  await assert.rejects(read, error => error instanceof KuboError && error.message === 'the disk has failed')
  assert.equal(lines, 1_000)
})

test('an endless response is read no faster than it is used, and ends when its reader leaves', async () => {
  await using owned = new AsyncDisposableStack()
  const piece = Buffer.alloc(1 << 16)
  let sentBytes = 0
  let isClosed = false
  const transport = await transportTo((_, response) => {
    const send = (): void => {
      do sentBytes += piece.length
      while (response.write(piece))
    }
    response.on('drain', send).on('close', () => (isClosed = true))
    send()
  }, owned)
  let readBytes = 0
  for await (const chunk of transport.chunks('dag/export', {})) {
    if (readBytes === 0) {
      await sleep(300)
      // The buffers of the kernel hold some megabytes.
      assert.ok(sentBytes < 32 << 20, `${sentBytes} bytes were sent`)
    }
    readBytes += chunk.length
    if (readBytes > 64 << 20) break
  }
  await until('the connection is closed', () => isClosed)
})
