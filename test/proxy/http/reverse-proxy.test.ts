import assert from 'node:assert/strict'
import { test } from 'node:test'
import { afterBody, type ReverseProxy, reverseProxyOf } from '../../../proxy/http/reverse-proxy.ts'
import { collect, streamOf } from '../../support/stream.ts'

const proxyOf = (head: string) => reverseProxyOf(head.split(/: |, /))

test('nginx is known by the place of its own headers, also since it sends no Connection', () => {
  for (const head of [
    'Host: a, Connection: close, Transfer-Encoding: chunked, User-Agent: curl, Content-Type: x',
    'Host: a, Connection: close, User-Agent: curl, Accept: */*',
    'Host: a, Connection: close, Transfer-Encoding: chunked',
    'Host: a, Content-Length: 9, authorization: x',
    'Host: a, X-Forwarded-For: 192.0.2.1, Connection: te, TE: trailers, Content-Length: 1, Content-Type: x',
    'Host: a, Content-Length: 9, User-Agent: go-ipfs-cmds/http, Content-Type: x',
    'Host: a, Transfer-Encoding: chunked, content-type: x, accept: */*'
  ])
    assert.equal(proxyOf(head), 'nginx', head)
  assert.equal(proxyOf('Host: a, User-Agent: Go, X-Forwarded-For: 192.0.2.1'), 'other')
})

test('direct clients are not taken for nginx, also if they close their connections', () => {
  for (const head of [
    'Host: a, Connection: close, Content-Length: 0',
    'content-type: x, Host: a, Connection: close',
    'Host: a, Transfer-Encoding: chunked',
    'Host: a, Content-Length: 4, Transfer-Encoding: chunked, Content-Type: x',
    'Host: a, Content-Length: 9, Content-Type: x, Connection: close',
    'Host: a, Connection: close, Content-Type: x, Content-Length: 9',
    'Host: a, User-Agent: go-ipfs-cmds/http, Connection: close, Content-Type: x',
    'Host: a, User-Agent: curl, Accept: */*',
    'Content-Length: 9, Host: a, User-Agent: Java-http-client/17, Content-Type: x',
    'Host: a, Accept-Encoding: identity, Content-Length: 9, Content-Type: x',
    'Host: a, Content-Length: 9, Expect: 100-continue, Content-Type: x',
    'Host: a, Connection: keep-alive, Content-Length: 9, User-Agent: Mozilla',
    'host: a, connection: close, content-type: x'
  ])
    assert.equal(proxyOf(head), undefined, head)
})

/** The lines that a client gets, with `|` where the body ends. A line with `%` is progress. */
async function received(proxy: ReverseProxy | undefined, lines: string, lineBytes = 1): Promise<string> {
  let got = ''
  const source = async function* () {
    for (const line of lines) {
      if (line === '|') got += line
      else yield line
    }
  }
  const options = { proxy, hasBodyEnded: () => got.includes('|'), isProgress: (line: string) => line === '%', bytesOf: () => lineBytes }
  for await (const line of afterBody(source(), options)) got += line
  return got
}

test('behind a reverse proxy lines come after the body, and without the progress until then', async () => {
  assert.equal(await received(undefined, '%a%b|%c'), '%a%b|%c')
  assert.equal(await received('nginx', '%a%b|%c'), '|ab%c')
  assert.equal(await received('other', '%a%b|'), '|ab')
})

test('held lines have a bound, at which nginx gets a refusal and other proxies the lines', async () => {
  assert.equal(await received('other', 'abcd|e', 20 << 20), 'abcd|e')
  const options = { proxy: 'nginx', hasBodyEnded: () => false, isProgress: () => false, bytesOf: () => 20 << 20 } as const
  await assert.rejects(collect(afterBody(streamOf([1, 2]), options)), /too many files to pass through nginx/)
})
