import assert from 'node:assert/strict'
import { test } from 'node:test'
import { proxyFor } from '../../../cli/config/proxy-variables.ts'

const [plain, secure] = [new URL('http://s3.test'), new URL('https://s3.test')]

test('the scheme chooses the variable, lower case comes first, and a blank value counts as unset', () => {
  assert.equal(proxyFor(plain, { HTTPS_PROXY: 'a:1' }), undefined)
  assert.deepEqual(proxyFor(secure, { HTTPS_PROXY: 'a:1', http_proxy: 'b:1' }), { variable: 'HTTPS_PROXY', url: 'http://a:1/' })
  assert.equal(proxyFor(secure, { HTTPS_PROXY: 'a:1', https_proxy: 'b:1' })?.variable, 'https_proxy')
  assert.equal(proxyFor(plain, { HTTP_PROXY: 'a:1', http_proxy: 'b:1' })?.variable, 'http_proxy')
  assert.equal(proxyFor(secure, { HTTPS_PROXY: ' ', HTTP_PROXY: 'b:1' })?.variable, 'HTTP_PROXY')
})

test('this machine and the hosts in NO_PROXY are called directly', () => {
  const list = 'A.test, .b.test *.c.test,d.test:443,10.0.0.0/8,fd00::/16,[fd01::1]:9,fd02::1,bad/entry,11.0.0.0/,'
  const direct =
    'localhost:9000 x.localhost 127.0.0.1 [::1] a.test x.a.test. b.test x.c.test d.test 10.1.2.3 [fd00::5] [fd01::1]:9 [fd02::1]'
  const proxied = 'localhost.test xa.test c.test d.test:8 11.1.2.3 [fd01::1]'
  for (const name of ['NO_PROXY', 'no_proxy']) {
    const hosts = `${direct} ${proxied}`
      .split(' ')
      .filter(host => proxyFor(new URL(`https://${host}`), { HTTPS_PROXY: 'a:1', [name]: list }))
    assert.equal(hosts.join(' '), proxied)
  }
  assert.equal(proxyFor(secure, { HTTPS_PROXY: 'a:1', NO_PROXY: '*' }), undefined)
})

test('a bad value is refused without being quoted, and only where it would be used', () => {
  for (const HTTP_PROXY of ['ftp://me:secret@a', 'http://me:secret@', 'http://me:12/secret@a', 'me:secret%@a', 'a secret']) {
    assert.throws(() => proxyFor(plain, { HTTP_PROXY }), { message: /^HTTP_PROXY is not the URL of a proxy(?!.*secret)/ })
    assert.equal(proxyFor(new URL('http://localhost'), { HTTP_PROXY }), undefined)
  }
})
