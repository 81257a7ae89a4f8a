import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HeadTranslator } from '../../../../proxy/kubo/access/head-translator.ts'
import type { RequestHead } from '../../../../proxy/kubo/http/head.ts'

const ports = { proxy: 9095, kubo: 5001 }

function translated(line: string, hasOwnSecrets: boolean): string {
  const text = `${line}\r\nHost: x\r\nAuthorization: Bearer of-the-client\r\n\r\n`
  const headers = ['Host', 'x', 'Authorization', 'Bearer of-the-client']
  const heads = new HeadTranslator({ authorization: 'Bearer of-the-peer', host: null }, hasOwnSecrets)
  return heads.request({ text, headers } as unknown as RequestHead, ports)
}

test('a secret for the proxy does not reach Kubo, neither as a header nor in the query', () => {
  const line = 'POST /api/v0/cat?api-auth=bearer%3Aof-the-client&arg=a%2Fb HTTP/1.1'
  const head = translated(line, true)
  assert.match(head, /^POST \/api\/v0\/cat\?arg=a%2Fb HTTP\/1\.1\r\n/)
  assert.doesNotMatch(head, /of-the-client/)
  assert.match(head, /Authorization: Bearer of-the-peer\r\n/)
  assert.match(translated('POST /api/v0/id?api-auth=bearer:of-the-client HTTP/1.1', true), /^POST \/api\/v0\/id HTTP\/1\.1\r\n/)
  // Without secrets of the proxy, the client shows its own to Kubo.
  assert.ok(translated(line, false).startsWith(line))
})
