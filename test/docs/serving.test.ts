/** docs/serving.md and its Caddyfile, with a real Caddy in front of a gateway that has the settings of the page. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect, type IncomingHttpHeaders } from 'node:http2'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import type { Resolution } from '../../src/api/gateway-hosts.ts'
import { Caddy, findCaddy, obtainCertificate } from '../support/caddy.ts'
import { certificates } from '../support/certificates.ts'
import { testCid } from '../support/cids.ts'
import { freePorts } from '../support/ports.ts'
import { openPublicGateway, self } from '../support/public-gateway.ts'

// Covers: docs/serving.md, docs/production, proxy/gateway

const page = readFileSync(join(import.meta.dirname, '../../docs/serving.md'), 'utf8')
const blocksOf = (language: string) => [...page.matchAll(new RegExp(`\`\`\`${language}\n([^\`]*)`, 'g'))].map(([, block = '']) => block)
const program = findCaddy() ?? ''
const [pinned, foreign, denied] = [testCid(1), testCid(2), testCid(3)]
const script = 'console.log(1)\n'.repeat(200)
const dnsLinks: Readonly<Record<string, Resolution>> = {
  'books.example': { kind: 'found', root: pinned, path: [] },
  'new.example': { kind: 'found', root: pinned, path: [] },
  'foreign.example': { kind: 'found', root: foreign, path: [] },
  'denied.example': { kind: 'found', root: denied, path: [] },
  'slow.example': { kind: 'unknown' }
}

/** As the page says. */
function hidesTruncation(): boolean {
  return /^v?2\.[0-7]\./.test(spawnSync(program, ['version'], { encoding: 'utf8' }).stdout)
}

function openGateway(section: object = {}) {
  const [first, behindProxy] = blocksOf('json').map(block => JSON.parse(block))
  return openPublicGateway({
    section: { ...first.api.gateway, trusted_proxies: behindProxy.trusted_proxies, ...section },
    kubo: ({ url = '', headers }, response) => {
      response.setHeader('Content-Type', 'text/javascript')
      if (url.endsWith('/cut')) response.write(script, () => response.destroy())
      else if (headers.range) response.writeHead(206, { 'Content-Range': `bytes 0-999/${script.length}` }).end(script.slice(0, 1000))
      else if (url.endsWith('.js')) response.end(script)
      else response.end(`${url} for ${headers['x-forwarded-for']}`)
    },
    content: {
      locate: async cid => (cid === foreign ? { kind: 'absent' } : { kind: 'found', extent: 'dag', holders: [{ peer: self }] }),
      isDenied: cid => cid === denied,
      resolveName: async name => dnsLinks[name] ?? { kind: 'absent' }
    }
  })
}

/** By HTTP/2 only, and with a certificate that is valid for `host`. */
async function get({ port, caddy }: { port: number; caddy: Caddy }, host: string, path: string, headers = {}) {
  await obtainCertificate(port, host)
  const ca = [readFileSync(caddy.authorityFile), certificates.wildcard.cert]
  const session = connect(`https://127.0.0.1:${port}`, { servername: host, ca }).on('error', () => {})
  try {
    const stream = session.request({ ':authority': host, ':path': path, ...headers })
    const [head] = (await once(stream, 'response')) as [IncomingHttpHeaders]
    const [status, bytes] = [Number(head[':status']), await buffer(stream)]
    return head['content-encoding'] === 'gzip' ? { status, gzipped: String(gunzipSync(bytes)) } : { status, body: String(bytes) }
  } finally {
    session.destroy()
  }
}

/** The Caddyfile with the page's list of peers, in which `otherPorts` stand for the other machines. */
function withPeers(file: string, otherPorts: readonly [number, number]): string {
  const peers = (blocksOf('caddyfile')[0] ?? '').replaceAll(/10\.0\.0\.(\d):9098/g, (_, host) => `127.0.0.1:${otherPorts[host - 2]}`)
  assert.match(peers, /^reverse_proxy (127\.0\.0\.1:\d+ ){3}\{/)
  return file.replace(/reverse_proxy [^}]*\}/, peers)
}

describe('the Caddyfile', { skip: program === '' && 'Caddy is not installed' }, () => {
  const owned = new AsyncDisposableStack()
  let gatewayPort: number
  let front: { port: number; caddy: Caddy }

  before(async () => {
    gatewayPort = owned.use(await openGateway()).port
    const ports = await freePorts()
    front = { port: ports[0], caddy: owned.use(await Caddy.start(program, { ports, gatewayPort })) }
  })
  after(() => owned.disposeAsync())

  test('serves paths, subdomains and the router by HTTP/2, and a client cannot claim another address or host', async () => {
    const forged = { 'x-forwarded-for': '192.0.2.1', 'x-forwarded-host': `${foreign}.ipfs.example.net` }
    const served = { status: 200, body: `/ipfs/${pinned}/a for 127.0.0.1` }
    assert.deepEqual(await get(front, 'example.net', `/ipfs/${pinned}/a`, forged), served)
    assert.deepEqual(await get(front, `${pinned}.ipfs.example.net`, '/a'), served)
    assert.equal((await get(front, 'example.net', `/ipfs/${foreign}`)).status, 403)
    assert.match(
      (await get(front, 'example.net', `/routing/v1/providers/${pinned}`)).body ?? '',
      /"\/dns\/example.net\/tcp\/443\/tls\/http"/
    )
  })

  test('only a domain whose DNSLink leads to served content gets a certificate', async () => {
    assert.deepEqual(await get(front, 'books.example', '/a'), { status: 200, body: `/ipfs/${pinned}/a for 127.0.0.1` })
    for (const host of ['foreign.example', 'denied.example', 'slow.example', 'other.example', `${pinned}.ipfs.other.example`])
      await assert.rejects(get(front, host, '/'), /alert/, host)
  })

  test('a response that breaks off does not look complete', { skip: hidesTruncation() && 'Caddy before 2.8 hides that' }, async () => {
    await assert.rejects(get(front, 'example.net', `/ipfs/${pinned}/cut`))
    await assert.rejects(get(front, 'example.net', `/ipfs/${pinned}/cut`, { 'accept-encoding': 'gzip' }))
  })

  test('text is compressed, but a range of it is not', async () => {
    const headers = { 'accept-encoding': 'gzip' }
    assert.deepEqual(await get(front, 'books.example', '/a.js', headers), { status: 200, gzipped: script })
    const range = await get(front, 'books.example', '/a.js', { ...headers, range: 'bytes=0-999' })
    assert.deepEqual(range, { status: 206, body: script.slice(0, 1000) })
  })

  test('with several peers, a domain is served although Caddy restarts while the first peer is down', async () => {
    const [ports, [deadPort, port]] = [await freePorts(), await freePorts()]
    await using firstPeer = new AsyncDisposableStack()
    // A reserved port, because another test could get a random one as soon as this peer is down.
    firstPeer.use(await openGateway({ http_listen_multiaddress: `/ip4/127.0.0.1/tcp/${port}` }))
    await using caddy = await Caddy.start(program, { ports, gatewayPort: port, edit: file => withPeers(file, [deadPort, gatewayPort]) })
    const visit = async () => (await get({ port: ports[0], caddy }, 'books.example', '/a')).status
    assert.equal(await visit(), 200)
    await firstPeer.disposeAsync()
    await caddy.restart()
    for (let count = 0; count < 6; count++) assert.equal(await visit(), 200)
    // Caddy 2.6 asks only before it gets a new certificate.
    assert.equal((await get({ port: ports[0], caddy }, 'new.example', '/a')).status, 200)
  })

  test('with the lines for a password, a domain gets its certificate, and visitors must log in', async () => {
    await using gateway = await openGateway({ basic_auth_credentials: { USER: 'PASSWORD' } })
    const [, ask = '', health = ''] = /`(ask http[^`]*)`.*`(health_status \d+)`/.exec(page) ?? []
    const edit = (file: string) =>
      withPeers(file, [gateway.port, gateway.port])
        .replace(/ask http.*/, ask)
        .replace(/health_uri.*/, `$&\n${health}`)
    const ports = await freePorts()
    await using caddy = await Caddy.start(program, { ports, gatewayPort: gateway.port, edit })
    const visit = async (headers = {}) => (await get({ port: ports[0], caddy }, 'books.example', '/a', headers)).status
    assert.equal(await visit(), 401)
    assert.equal(await visit({ authorization: `Basic ${btoa('USER:PASSWORD')}` }), 200)
  })
})
