/** What the log of requests does for a server, whatever its handler does. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Writable } from 'node:stream'
import { test } from 'node:test'
import { requestLog } from '../../../proxy/http/request-log.ts'
import { type LogLevel, openLog } from '../../../src/runtime/log.ts'
import { until } from '../../support/until.ts'

for (const level of ['info', 'debug'] as const satisfies readonly LogLevel[]) {
  test(`a response that fails is logged and does not end the process, at level ${level}`, async () => {
    const logged: { level: number; requestId?: string; err?: { code?: string } }[] = []
    const sink = new Writable({
      write(chunk, _encoding, done) {
        logged.push(JSON.parse(String(chunk)))
        done()
      }
    })
    const begin = requestLog(openLog({ level, name: 'test' }, sink))
    const server = createServer((request, response) => {
      begin(request, response)
      response.end('whole')
      response.write('too late')
    })
    server.listen(0, '127.0.0.1')
    await once(server, 'listening')
    try {
      const answer = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`, { headers: { 'x-request-id': 'late' } })
      assert.equal(await answer.text(), 'whole')
      const isLogged = () =>
        logged.some(({ level, requestId, err }) => level === 50 && requestId === 'late' && err?.code === 'ERR_STREAM_WRITE_AFTER_END')
      await until('it is logged', isLogged)
    } finally {
      server.close()
      server.closeAllConnections()
    }
  })
}
