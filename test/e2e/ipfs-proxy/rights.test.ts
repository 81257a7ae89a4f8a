/** A real Kubo with `API.Authorizations` behind the proxy: each client gets what its own secret allows there. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Secret } from '../../../src/secret.ts'
import { TestDaemon } from '../../support/daemon.ts'
import { call } from '../../support/ipfs-proxy.ts'
import { TestKubo } from '../../support/kubo.ts'
import { until } from '../../support/until.ts'

// Covers: proxy/kubo

const shows = (token: string) => ({ headers: { Authorization: `Bearer ${token}` } })

test('a protected Kubo: clients show their own secret, and the one of the peer opens nothing for others', { timeout: 90_000 }, async () => {
  await using kubo = await TestKubo.start({
    authorization: 'Bearer peer',
    configure: config => {
      config.API = {
        ...config.API,
        Authorizations: {
          peer: { AuthSecret: 'bearer:peer', AllowedPaths: ['/api/v0'] },
          uploader: { AuthSecret: 'bearer:uploader', AllowedPaths: ['/api/v0/add', '/api/v0/pin/ls'] }
        }
      }
    }
  })
  await using daemon = await TestDaemon.start(kubo.address, { flotilla: { kuboAuthorization: new Secret('bearer:peer') } })
  const proxy = { url: `http://127.0.0.1:${daemon.port}` }
  const upload = () => {
    const body = new FormData()
    body.append('file', new Blob(['of the uploader']), 'a')
    return body
  }
  const { Hash } = JSON.parse((await call(proxy, 'add', { ...shows('uploader'), body: upload() })).text) as { Hash: string }
  assert.match((await call(proxy, 'pin/ls?type=recursive', shows('uploader'))).text, new RegExp(Hash))
  const refused = [
    await call(proxy, `pin/rm?arg=${Hash}`, shows('uploader')),
    await call(proxy, `pin/rm?arg=${Hash}`),
    await call(proxy, 'add', { body: upload() }),
    await call(proxy, 'config/show', shows('uploader')),
    await call(proxy, 'config/show'),
    await call(proxy, 'id')
  ]
  for (const { status, text } of refused) assert.deepEqual([status, text.slice(0, 22)], [403, 'Kubo RPC Access Denied'])
  assert.equal((await call(proxy, 'config/show', shows('peer'))).status, 200)

  await kubo.kill()
  // Connections on which Kubo has answered end with Kubo, maybe while the next call is on its way.
  const status = async () => (await call(proxy, `pin/rm?arg=${Hash}`).catch(() => null))?.status
  await until('the proxy knows', async () => (await status()) === 502, 20_000)
  assert.equal((await call(proxy, 'pin/ls?type=recursive')).status, 502)
  await using client = daemon.client()
  const kept: string[] = []
  for await (const { cid } of client.allocations()) kept.push(cid)
  assert.equal(kept.length, 1)
})
