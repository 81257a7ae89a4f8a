import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HeadTranslator } from '../../../../proxy/kubo/access/head-translator.ts'

const ports = { proxy: 9095, kubo: 5001 }

function translated(target: string, hasOwnSecrets: boolean, headers = ['Host', 'x', 'Authorization', 'Bearer of-the-client']) {
  const heads = new HeadTranslator({ authorization: 'Bearer of-the-peer', host: null }, hasOwnSecrets)
  return heads.translate({ method: 'POST', target, headers }, ports).head
}

test('a secret for the proxy does not reach Kubo, neither as a header nor in the query', () => {
  const target = '/api/v0/cat?api-auth=bearer%3Aof-the-client&arg=a%2Fb'
  assert.deepEqual(translated(target, true), {
    method: 'POST',
    target: '/api/v0/cat?arg=a%2Fb',
    headers: ['Host', 'x', 'Authorization', 'Bearer of-the-peer']
  })
  assert.equal(translated('/api/v0/id?api-auth=bearer:of-the-client', true).target, '/api/v0/id')
  // Without secrets of the proxy, the client shows its own to Kubo.
  assert.deepEqual(translated(target, false), { method: 'POST', target, headers: ['Host', 'x', 'Authorization', 'Bearer of-the-client'] })
})

test("repeated headers keep their order and spelling, and those of the client's connection are left out", () => {
  const ofConnection = ['Connection', 'Upgrade', 'Upgrade', 'h2c', 'Expect', '100-continue', 'Transfer-Encoding', 'chunked']
  const { headers } = translated('/', false, ['x-A', '1', ...ofConnection, 'B', '2', 'X-a', '3'])
  assert.deepEqual(headers, ['Host', 'kubo', 'x-A', '1', 'B', '2', 'X-a', '3'])
})
