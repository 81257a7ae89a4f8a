import assert from 'node:assert/strict'
import { test } from 'node:test'
import { afterBody, type ReverseProxy, reverseProxyOf } from '../../../proxy/http/reverse-proxy.ts'
import { collect, streamOf } from '../../support/stream.ts'

test('nginx is known by the place of its Connection header, and programs that close their connections are not taken for it', () => {
  const proxyOf = (head: string) => reverseProxyOf(head.split(/: |, /))
  assert.equal(proxyOf('Host: a, Connection: close, Transfer-Encoding: chunked, User-Agent: curl, Content-Type: x'), 'nginx')
  assert.equal(proxyOf('Host: a, Connection: te, TE: trailers, Content-Length: 1, Content-Type: x'), 'nginx')
  assert.equal(proxyOf('Host: a, User-Agent: Go, X-Forwarded-For: 192.0.2.1'), 'other')
  assert.equal(proxyOf('Host: a, User-Agent: go-ipfs-cmds/http, Connection: close, Content-Type: x'), undefined)
  assert.equal(proxyOf('content-type: x, Host: a, Connection: close'), undefined)
  assert.equal(proxyOf('host: a, connection: keep-alive, content-type: x'), undefined)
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
