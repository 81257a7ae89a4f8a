import assert from 'node:assert/strict'
import { test } from 'node:test'
import { headersFor, parseHeaders } from '../../../src/sites/headers-file.ts'
import { pathOf } from '../../../src/sites/paths.ts'

function apply(file: string, path = '/'): Record<string, readonly string[]> {
  return Object.fromEntries(headersFor(parseHeaders(Buffer.from(file)).rules, { host: ['a', 'example'], path: pathOf(path) }))
}

const problemsOf = (file: string) => parseHeaders(Buffer.from(file)).problems.map(({ line, kind }) => `${line} ${kind}`)

test('all rules that match add, replace and remove headers in their order', () => {
  const file = `# all\n/*\n  A: 1\n  X-Frame-Options: DENY\nhttps://a.example/f/:name\na: :name\nx-frame-options: SAMEORIGIN\n/*.jpg\n\t! A\nhttps://b.example/*\n B: 1`
  assert.deepEqual(problemsOf(file), [])
  assert.deepEqual(apply(file), { a: ['1'], 'x-frame-options': ['DENY'] })
  assert.deepEqual(apply(file, '/f/b\r\nc'), { a: ['1', 'b%0D%0Ac'], 'x-frame-options': ['SAMEORIGIN'] })
  assert.deepEqual(apply(file, '/x/y.jpg').a, [])
})

test('a header that affects framing, a proxy or another origin is named and left out', () => {
  const names = 'Content-Length Transfer_Encoding Connection Clear-Site-Data Service-Worker-Allowed Alt-Svc X-Accel-Redirect NEL ETag'
  const values = ['Set-Cookie: a=b; DOMAIN =example', 'Set-Cookie: flotilla-version=1', 'Content-Type: multipart/mixed', 'B: \0', 'B: €']
  for (const line of [...names.split(' ').flatMap(name => [`${name}: 1`, `! ${name}`]), ...values]) {
    const file = `/*\n ${line}\n A: 1`
    assert.deepEqual([apply(file), problemsOf(file)], [{ a: ['1'] }, ['2 ignored']], line)
  }
  const file = '/*\n Strict-Transport-Security: max-age=5; includeSubDomains; :splat\n Set-Cookie: a=:splat'
  assert.deepEqual(apply(file, '/;Domain=example'), { 'strict-transport-security': ['max-age=5'], 'set-cookie': ['a=:splat'] })
  assert.deepEqual(problemsOf(file), ['2 ignored'])
})

test('the headers below a wrong path do not join the rule above it', () => {
  for (const path of ['assets/*', '/*/*.js', 'index.html']) {
    const file = `/*\n A: 1\n${path}\n B: 1`
    assert.deepEqual([apply(file), problemsOf(file)], [{ a: ['1'] }, ['3 ignored']], path)
  }
})

test('a password is reported wherever it stands, and is neither quoted nor sent', () => {
  const file = `basic-auth: ann:sesame\n/*\n Basic-Auth: ann:sesame\n # Basic-Auth: ann:sesame\n${'#'.repeat(300_000)}\nAuthorization: sesame`
  assert.deepEqual(problemsOf(file), ['1 password', '3 password', '4 password', '5 ignored', '6 password'])
  assert.doesNotMatch(JSON.stringify(parseHeaders(Buffer.from(file))), /sesame/)
})

test('the headers of one response are bounded', () => {
  assert.deepEqual(Object.keys(apply('/*\n A: :splat\n B: :splat\n C: :splat', `/${'a'.repeat(5_000)}`)), ['a', 'b'])
})

test('a later rule replaces a lifetime and a policy, and the lines of one rule are joined', () => {
  const file =
    '/*\n Cache-Control: max-age=0\n Cross-Origin-Opener-Policy: a\n/a/*\n Cache-Control: max-age=9\n Cache-Control: immutable\n Cross-Origin-Opener-Policy: b'
  assert.deepEqual(apply(file, '/a/b'), { 'cache-control': ['max-age=9', 'immutable'], 'cross-origin-opener-policy': ['b'] })
})

test('the last encoding counts, and one for all files gets a warning', () => {
  const file = '/*\n Content-Encoding: gzip\n/*.br\n Content-Encoding: br'
  assert.deepEqual(
    ['/', '/a.js', '/a.gz', '/a.br'].map(path => apply(file, path)['content-encoding']),
    [['gzip'], ['gzip'], ['gzip'], ['br']]
  )
  assert.deepEqual(problemsOf(file), ['2 ignored'])
})

test('a wrapped value and an oversized rule are named, and the headers below the first stay', () => {
  const file = "/*\n Content-Security-Policy: script-src 'self'\n  https://cdn.example;\n A: 1"
  assert.deepEqual([apply(file).a, problemsOf(file)], [['1'], ['3 ignored']])
  assert.deepEqual(problemsOf(`/*\n A: ${'a'.repeat(7_000)}\n B: ${'b'.repeat(7_000)}`), ['1 ignored'])
})
