import assert from 'node:assert/strict'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { test } from 'node:test'
import { allowOrigin, type CorsSettings, defaultCors, foreignRefusal } from '../../../proxy/http/cors.ts'
import fc from '../../support/fast-check.ts'

const refusalOf = (method: string, headers: Record<string, string>, cors: Partial<CorsSettings> = {}, hasToken = false) =>
  foreignRefusal({ method, headers } as unknown as IncomingMessage, { ...defaultCors, ...cors }, { section: 'api.restapi', hasToken })

/** The origin to which the answer's headers open it. */
function permitted(method: string, headers: Record<string, string>, cors: CorsSettings): string | undefined {
  const set = new Map<string, unknown>()
  const response = { setHeader: (name: string, value: unknown) => set.set(name.toLowerCase(), value) }
  allowOrigin({ method, headers } as unknown as IncomingMessage, response as unknown as ServerResponse, cors)
  return set.get('access-control-allow-origin') as string | undefined
}

test('a page changes something only if its origin and the method are named, and the refusal names what is missing', () => {
  const origin = 'https://ui.example'
  assert.equal(
    refusalOf('POST', { origin }),
    'a page of "https://ui.example" may not change anything here: to allow it, add "https://ui.example" to api.restapi.cors_allowed_origins and "POST" to api.restapi.cors_allowed_methods'
  )
  assert.match(refusalOf('POST', { origin }, { allowedMethods: ['GET', 'POST'] }) ?? '', /add "https:\/\/ui.example" to \S+_origins$/)
  assert.match(refusalOf('DELETE', { origin }, { allowedOrigins: [origin] }) ?? '', /add "DELETE" to \S+_methods$/)
  assert.equal(refusalOf('POST', { origin }, { allowedOrigins: ['*', 'HTTPS://ui.example'], allowedMethods: ['POST'] }), undefined)
})

test('a pattern that any page can match lets only those read that send a token', () => {
  for (const [origin, pattern] of [
    ['https://ui.example', '*'],
    ['https://ui.example', 'https://*'],
    ['null', '*'],
    ['null', 'null']
  ] as const) {
    const cors = { allowedOrigins: [pattern], allowedMethods: ['GET', 'POST'] }
    for (const method of ['GET', 'HEAD']) assert.match(refusalOf(method, { origin }, cors) ?? '', /may not read/, pattern)
    assert.equal(refusalOf('GET', { origin }, cors, true), undefined)
    assert.match(refusalOf('POST', { origin }, cors, true) ?? '', /may not change/)
  }
  const image = { 'sec-fetch-site': 'cross-site', 'sec-fetch-mode': 'no-cors' }
  assert.match(refusalOf('GET', image, { allowedOrigins: ['*'] }) ?? '', /may not read/)
})

test('one * within an origin stands for any text, and permits changes only if the domain is named', () => {
  const may = (method: string, origin: string, pattern: string) => {
    const cors = { ...defaultCors, allowedOrigins: [pattern], allowedMethods: ['get', 'POST'] }
    const isServed = refusalOf(method, { origin }, cors) === undefined
    assert.equal(permitted(method, { origin }, cors), isServed ? origin : undefined)
    return isServed
  }
  for (const method of ['GET', 'POST']) {
    assert.ok(may(method, 'https://ui.example.com', 'https://*.Example.com'))
    assert.ok(may(method, 'http://localhost:3000', 'http://localhost:*'))
    assert.ok(!may(method, 'https://example.com', 'https://*.example.com'))
    assert.ok(!may(method, 'https://ui.example.com.evil.org', 'https://*.example.com'))
    assert.ok(!may(method, 'https://.example.com', 'https://*.a.example.com'))
  }
  for (const pattern of ['https://*', 'https://*.com', 'https://*example.com', 'https://ui.*', '*://ui.example.com.*']) {
    assert.ok(!may('POST', 'https://ui.example.com', pattern), pattern)
  }
})

test('a page that does not say its origin is of another one, and cannot be named', () => {
  const all = { allowedOrigins: ['*', 'null'], allowedMethods: ['GET', 'POST'] }
  assert.match(refusalOf('POST', { origin: 'null' }, all) ?? '', /without an origin/)
  for (const site of ['cross-site', 'same-site']) assert.match(refusalOf('POST', { 'sec-fetch-site': site }, all) ?? '', /unknown origin/)
})

test('programs are served: they name no origin', () => {
  for (const method of ['POST', 'DELETE', 'PUT']) {
    for (const headers of [{}, { 'sec-fetch-mode': 'cors' }, { 'sec-fetch-site': 'none' }, { 'sec-fetch-site': 'same-origin' }]) {
      assert.equal(refusalOf(method, headers as Record<string, string>), undefined)
    }
  }
})

test('what came from outside is escaped and cut', () => {
  const reason = refusalOf('POST', { origin: `http://a"\u001b[2J\u009b\u00fc${'x'.repeat(9_000)}` }) ?? ''
  assert.match(reason, /^a page of "http:\/\/a\\"\\u001b\[2J\\u009b\\u00fcx+\.\.\." may not/)
  assert.ok(reason.length < 800 && /^[ -~]+$/.test(reason))
})

test('a pre-flight permits what the request itself may do, and nothing else', async () => {
  const origins = ['http://a', 'http://b', 'null', '*']
  const methods = ['GET', 'POST', 'DELETE', 'PUT']
  const settings = fc.record({ allowedOrigins: fc.subarray(origins), allowedMethods: fc.subarray(methods) })
  await fc.assert(
    fc.property(settings, fc.constantFrom(...origins), fc.constantFrom('POST', 'DELETE', 'PUT'), (some, origin, method) => {
      const cors = { ...defaultCors, ...some }
      const asked = permitted('OPTIONS', { origin, 'access-control-request-method': method }, cors)
      assert.equal(asked !== undefined, refusalOf(method, { origin }, cors) === undefined)
      assert.equal(asked, permitted(method, { origin }, cors))
      assert.notEqual(asked, '*')
    })
  )
})
