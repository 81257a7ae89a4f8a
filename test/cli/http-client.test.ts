/** The proxy of these tests answers by itself, and leads every tunnel to a TLS server in this process. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type IncomingMessage, type RequestListener } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { type TestContext, test } from 'node:test'
import { setDefaultCACertificates } from 'node:tls'
import { inspect } from 'node:util'
import { Webhook } from '../../cli/daemon/webhook.ts'
import { HttpClient } from '../../cli/http-client.ts'
import { remotePins } from '../../cli/state/import-remote.ts'
import { Secret } from '../../src/secret.ts'
import { certificates } from '../support/certificates.ts'

const login = `Basic ${btoa('me:secret/1')}`
const get = { origin: 'http://s3.test', path: '/a', method: 'GET' } as const

async function openProxy(t: TestContext, answer: RequestListener = (_request, reply) => reply.end('plain')) {
  const seen: string[] = []
  const admits = ({ method, url, headers }: IncomingMessage) => {
    seen.push(`${method} ${url}`)
    return url?.startsWith('/') || headers['proxy-authorization'] === login
  }
  const secure = createTlsServer(certificates.wildcard, ({ headers }, reply) => reply.end(headers['proxy-authorization'] ?? 'no login'))
  const server = createServer((request, reply) => (admits(request) ? answer(request, reply) : reply.writeHead(407).end()))
  server.on('connect', (request, socket) => {
    socket.on('error', () => {})
    if (admits(request)) socket.write('HTTP/1.1 200 OK\r\n\r\n', () => secure.emit('connection', socket))
    else socket.end('HTTP/1.1 407 Login\r\n\r\n')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())
  const host = `127.0.0.1:${(server.address() as AddressInfo).port}`
  return { seen, host, url: `http://me:secret%2F1@${host}` }
}

test('HTTP is forwarded and HTTPS is tunnelled, with the login for the proxy alone, and the certificate checked', async t => {
  const { url, seen } = await openProxy(t)
  setDefaultCACertificates([certificates.wildcard.cert])
  await using http = new HttpClient({ variables: { HTTP_PROXY: url, HTTPS_PROXY: url } })
  assert.equal(await (await http.request(get)).body.text(), 'plain')
  assert.equal(await (await http.request({ ...get, origin: 'https://a.ipfs.example.net' })).body.text(), 'no login')
  assert.deepEqual(seen, ['GET http://s3.test/a', 'CONNECT a.ipfs.example.net:443'])
  await assert.rejects(http.request({ ...get, origin: 'https://s3.test' }), { code: 'ERR_TLS_CERT_ALTNAME_INVALID' })
})

test('the proxy is chosen again after a redirect', async t => {
  const { url, host, seen } = await openProxy(t, (request, reply) =>
    reply.writeHead(request.url === '/a' ? 302 : 200, { location: 'http://s3.test/b' }).end()
  )
  await using http = new HttpClient({ variables: { HTTP_PROXY: url } })
  assert.equal((await http.fetch(`http://${host}/a`)).status, 200)
  assert.deepEqual(seen, ['GET /a', 'GET http://s3.test/b'])
})

test('a refusal names the variable and the status, and not the password', async t => {
  const { host } = await openProxy(t)
  await using http = new HttpClient({ variables: { HTTP_PROXY: `me:wrong-secret@${host}` } })
  for (const origin of ['http://s3.test', 'https://s3.test']) {
    for (const error of [await http.request({ ...get, origin }).catch(error => error), await http.fetch(origin).catch(error => error)]) {
      assert.equal(error.message, 'the proxy in HTTP_PROXY answers with status 407')
      assert.doesNotMatch(inspect(error, { depth: 9 }), /secret/)
    }
  }
})

test('the limits on size and silence hold through a proxy, and a disposed client sends nothing', async t => {
  const { url } = await openProxy(t, (request, reply) => request.method === 'GET' && reply.end('too long'))
  const variables = { HTTP_PROXY: url }
  await using small = new HttpClient({ variables, answerBytesMax: 2 })
  await assert.rejects(
    small.request(get).then(({ body }) => body.text()),
    { code: 'UND_ERR_RES_EXCEEDED_MAX_SIZE' }
  )
  await using quick = new HttpClient({ variables, silenceMs: 1 })
  await assert.rejects(quick.request({ ...get, method: 'DELETE' }), { code: 'UND_ERR_HEADERS_TIMEOUT' })
  const disposed = new HttpClient({ variables })
  await disposed[Symbol.asyncDispose]()
  await assert.rejects(disposed.request(get), { code: 'UND_ERR_DESTROYED' })
})

test('the webhook and an import from a URL use the proxy of the environment', async t => {
  const { url, host, seen } = await openProxy(t)
  const variables = { HTTP_PROXY: url }
  t.mock.property(process, 'env', variables)
  const webhook = new Webhook(new Secret('http://chat.test/hook'))
  await webhook.try()
  await assert.rejects(remotePins('http://pins.test', undefined).next(), /is neither/)
  assert.deepEqual(seen.slice(0, 2), ['POST http://chat.test/hook', 'GET http://pins.test/version'])
  variables.HTTP_PROXY = host
  await assert.rejects(webhook.try(), { message: 'cannot be reached through the proxy in HTTP_PROXY (407)' })
  variables.HTTP_PROXY = 'no proxy'
  await assert.rejects(webhook.try(), /cannot be reached, because HTTP_PROXY is not the URL of a proxy/)
})
