import assert from 'node:assert/strict'
import { test } from 'node:test'
import { applyRedirects, parseRedirects } from '../../../proxy/gateway/redirects-file.ts'
import { pathOf } from '../../../src/sites/paths.ts'

function apply(file: string, path: string, query = ''): string | undefined {
  const rules = parseRedirects(Buffer.from(file))
  if (typeof rules === 'string') return rules
  const result = applyRedirects(rules, pathOf(path), query)
  return result && `${result.status} ${result.kind === 'redirect' ? result.location : result.segments.join('|')}`
}

test('the first rule that matches is applied, with its placeholders and the query', () => {
  const file = `# moved\r\n\r\n/old/ /new\r\n/posts/:p/:page /é/:page/:p?v=1#top 302\n/go/* https://a.example:8443/:splat 308\n/app/* /a/../:splat.html 200\n/* /404.html 404`
  for (const [path, query, expected] of [
    ['/old', '', '301 /new'],
    ['/old/', '?a=b', '301 /new?a=b'],
    ['/posts/:page/two words', '?a=b', '302 /%C3%A9/two%20words/:page?v=1&a=b#top'],
    ['/posts/1', '', '404 404.html'],
    ['/go/a/b?c', '', '308 https://a.example:8443/a/b%3Fc'],
    ['/go', '', '404 404.html'],
    ['/app/x/y z', '', '200 x|y z.html']
  ] as const)
    assert.equal(apply(file, path, query), expected, path)
  assert.equal(apply('/a /b', '/a/c'), undefined)
})

test('a visitor cannot turn a rule into a redirect to another host, or into a header', () => {
  assert.equal(apply('/old/* /:splat', '/old//other.example'), '301 /other.example')
  assert.equal(apply('/old/* /:splat', '/old/\\other.example\r\nA: b'), '301 /%5Cother.example%0D%0AA:%20b')
  assert.throws(() => apply(`/* /${':splat'.repeat(100)}`, `/${'a'.repeat(1_000)}`), { status: 414 })
})

test('a rule never shows a file outside its site', () => {
  for (const rule of ['/a/* /../other 200', '/a/* /b/../../other 404', '/a/* /.:splat/other 200', '/a/* ipfs://other 200'])
    assert.throws(() => apply(rule, rule.includes(':splat') ? '/a/.' : '/a/b'), { status: 500 }, rule)
})

test('a wrong file is refused with its line', () => {
  for (const [line, problem] of [
    ['/a', /expected "from to/],
    ['/a /b 301 x', /expected "from to/],
    ['a /b', /"from" must begin/],
    ['/*/a /b', /asterisk only at its end/],
    ['/a javascript:1', /"to" must begin/],
    ['/a /b 301!', /forced redirects/],
    ['/a /b 500', /status must be one of/]
  ] as const) {
    assert.match(apply(`/x /y\n${line}`, '/x') ?? '', problem)
    assert.match(apply(`/x /y\n${line}`, '/x') ?? '', /^line 2: /)
  }
  assert.match(apply('#'.repeat(65_537), '/') ?? '', /cannot exceed 65536 bytes/)
})
