import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodePath, encodePath, pathOf } from '../../../src/sites/paths.ts'
import { matches } from '../../../src/sites/patterns.ts'
import { destinationOf, parseRedirects, parseRedirectsStrictly } from '../../../src/sites/redirects-file.ts'

function apply(file: string | Buffer, path: string, query = ''): string | undefined {
  const address = { host: ['www', 'a', 'example'], path: pathOf(path) }
  const rule = parseRedirects(Buffer.from(file)).rules.find(({ from }) => matches(from, address))
  const result = rule && destinationOf(rule, address, query)
  if (result?.kind === 'refusal') return `${result.status}`
  return result && `${result.status} ${result.kind === 'redirect' ? result.location : result.path.segments.join('|')}`
}

const strictly = (file: string) => String(parseRedirectsStrictly(Buffer.from(file)))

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
  assert.equal(apply('/q/:id /:id?id=:id', '/q/a&b'), '301 /a&b?id=a%26b')
})

test('a visitor cannot turn a rule into a redirect to another host, or into a header', () => {
  assert.equal(apply('/old/* /:splat', '/old//other.example'), '301 /other.example')
  assert.equal(apply('/old/* /:splat', '/old/\\other.example\r\nA: b'), '301 /%5Cother.example%0D%0AA:%20b')
  assert.equal(apply('/old* /:splat', '/old/other.example'), '301 /other.example')
  assert.equal(apply('/old/* /:splat/other.example', '/old/'), '301 /other.example')
  assert.equal(apply(`/* /${':splat'.repeat(100)}`, `/${'a'.repeat(1_000)}`), '414')
})

test('a rule never shows a file outside its site', () => {
  for (const rule of ['/a/* /../other 200', '/a/* /b/../../other 404', '/a/* /%2e%2e/other 200', '/a/* ipfs://other 200'])
    assert.equal(apply(rule, '/a/b'), undefined, rule)
  assert.equal(apply('/a/* /.:splat/other 200', '/a/.'), '500')
  assert.equal(apply('/a* /:splat/other 200', '/a..'), '500')
})

test('by the specification, a wrong file is refused with its line', () => {
  for (const [line, problem] of [
    ['/a', /expected "from to/],
    ['/a /b 301 x', /expected "from to/],
    ['a /b', /"from" must begin/],
    ['/*/a /b', /asterisk only at its end/],
    ['/a javascript:1', /"to" must begin/],
    ['/a /b 301!', /forced redirects/],
    ['/a /b 500', /status must be one of/]
  ] as const) {
    assert.match(strictly(`/x /y\n${line}`), problem)
    assert.match(strictly(`/x /y\n${line}`), /^line 2: /)
  }
  assert.match(strictly('#'.repeat(65_537)), /cannot exceed 65536 bytes/)
})

test('rules match as on static hosts', () => {
  for (const [file, path, expected] of [
    ['/old/* /new/:splat', '/old/', '301 /new/'],
    ['/old/* /new/:splat', '/old/a/', '301 /new/a/'],
    ['/caf%C3%A9/a%20b /c%20d?e 200', '/café/a b', '200 c d'],
    ['/*.php /:splat', '/a/b.php', '301 /a/b'],
    ['/ab*ba /x', '/aba', undefined],
    ['/*/:page.htm /:page/:splat', '/a/b/c.htm', '301 /c/a/b'],
    ['https://WWW.a.example/* https://a.example/:splat 301!', '/', '301 https://a.example/'],
    ['https://:sub.a.example/* /:sub', '/x', '301 /www'],
    ['https://a.example/* /x', '/', undefined],
    ['/a /b\r/c /d#e 302 # moved', '/c', '302 /d#e'],
    [Buffer.from('\ufeff/a /b', 'utf16le'), '/a', '301 /b']
  ] as const)
    assert.equal(apply(file, path), expected, String(file))
})

test('a line that cannot be served is named, and the others work', () => {
  const wrong = ['/s id=:id /i/:id', '/ /de 302 Language=de', '/api/* https://b.example/:splat 200', '/a b', '/*/* /b', '/a?b=c /d']
  const file = [...wrong, 'http://a.example/* https://a.example/:splat 301!', '/a /b 301!', '/c /d 302!', '/* /index.html 200'].join('\n')
  const { rules, problems } = parseRedirects(Buffer.from(file))
  assert.equal(rules.map(({ line }) => line).join(), '8,9,10')
  assert.deepEqual(
    problems.map(({ line, kind }) => `${line} ${kind}`),
    [...[1, 2, 3, 4, 5, 6, 7].map(line => `${line} ignored`), '8 unportable']
  )
})

test('of a file that is too long, the whole lines within the limit work', () => {
  for (const [text, count] of [
    ['/a /b\n'.repeat(6_000), 5_000],
    [`/a /b\n/c /${'d'.repeat(300_000)}`, 1]
  ] as const) {
    const { rules, problems } = parseRedirects(Buffer.from(text))
    assert.deepEqual([rules.length, problems.at(-1)?.line], [count, count + 1])
  }
})

test('a path keeps its bytes if they are not UTF-8, and is still split and decoded', () => {
  for (const path of ['/men%FC.txt', '/%C0%AF%ED%B2%80%F4%90%80%80', '/%F0%9F%92%80%FF%C3%A9%25'])
    assert.equal(encodePath(pathOf(decodePath(path))), path)
  assert.deepEqual(pathOf(decodePath('/%FF%2f%2e%2e/%C3%A9')).segments, ['\udcff', '..', 'é'])
})
