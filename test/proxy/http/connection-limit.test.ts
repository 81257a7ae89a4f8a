import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import { type AddressInfo, connect } from 'node:net'
import { test } from 'node:test'
import { connect as connectSecurely } from 'node:tls'
import { limitConnections } from '../../../proxy/http/connection-limit.ts'
import { certificates } from '../../support/certificates.ts'
import { until } from '../../support/until.ts'

for (const isSecure of [false, true])
  test(`at the limit the oldest idle connection is closed, and none with a request (${isSecure ? 'HTTPS' : 'HTTP'})`, async t => {
    const responses: ServerResponse[] = []
    const server = isSecure ? createSecureServer(certificates.first) : createServer()
    server.on('request', (_request, response) => responses.push(response))
    limitConnections(server, 3)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.after(() => server.close().closeAllConnections())
    const where = { host: '127.0.0.1', port: (server.address() as AddressInfo).port }
    const closed: string[] = []
    const open = (name: string) =>
      (isSecure ? connectSecurely({ ...where, rejectUnauthorized: false }) : connect(where))
        .on('error', () => {})
        .on('close', () => closed.push(name))
        .resume()
    const request = async (name: string) => {
      const before = responses.length
      open(name).write('GET / HTTP/1.1\r\nHost: x\r\n\r\n')
      await until(`${name} is served`, () => responses.length > before)
      return responses[before] as ServerResponse
    }
    await request('busy')
    await once((await request('answered')).end(), 'close')
    const accepted = once(server, 'connection')
    open('silent')
    await accepted
    await request('fourth')
    await until('one is closed', () => closed.length === 1)
    await request('fifth')
    await until('two are closed', () => closed.length === 2)
    open('refused')
    await until('three are closed', () => closed.length === 3)
    assert.deepEqual(closed, ['answered', 'silent', 'refused'])
  })
