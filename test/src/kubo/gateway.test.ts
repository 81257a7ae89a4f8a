import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test } from 'node:test'
import { findGateway } from '../../../src/kubo/gateway.ts'

test('the probe of a gateway sends no host name, which Kubo would look up as a DNSLink', async () => {
  const hosts: unknown[] = []
  await using server = createServer((request, response) => {
    hosts.push(request.headers.host)
    response.end()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  await findGateway(`/dns4/localhost/tcp/${(server.address() as AddressInfo).port}`)
  assert.deepEqual(hosts, ['127.0.0.1'])
})
