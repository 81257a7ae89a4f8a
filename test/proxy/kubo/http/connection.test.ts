/** Pipelined bytes take memory in proportion to their length, however fragmented they arrive. */
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { Connection } from '../../../../proxy/kubo/http/connection.ts'

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

test('bytes that come one by one while a call is answered take no more memory than a few pieces', async () => {
  const client = Object.assign(new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() }), { setNoDelay() {} })
  const heads: string[] = []
  new Connection({
    client: client as unknown as Socket,
    decide: ({ target }) => {
      heads.push(target)
      return { kind: 'serve', serve: ({ signal }) => new Promise(resolve => signal.addEventListener('abort', () => resolve())) }
    },
    connect: () => assert.fail('nothing passes'),
    unreachable: () => {},
    onFailedCall() {},
    onFailure: error => assert.fail(String(error))
  })
  client.emit('data', Buffer.from('POST /first HTTP/1.1\r\nHost: x\r\n\r\n'))
  const used = async () => {
    collectGarbage()
    // Node subtracts the memory of collected buffers a tick later.
    await nextTurn()
    collectGarbage()
    const { heapUsed, external } = process.memoryUsage()
    return heapUsed + external
  }
  const before = await used()
  for (let sent = 0; sent < 60_000; sent++) client.emit('data', Buffer.from(new Uint8Array([120]).buffer))
  const grownKiB = ((await used()) - before) / 1_024
  assert.deepEqual(heads, ['/first'])
  assert.ok(grownKiB < 1_024, `60,000 bytes take ${grownKiB.toFixed(0)} KiB`)
  client.destroy()
})
