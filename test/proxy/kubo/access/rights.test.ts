/** The secret of the peer, made for its own calls to a protected Kubo, gives no client of the IPFS proxy anything. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { testCid } from '../../../support/cids.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { testCluster } from '../../../support/test-cluster.ts'

const cid = testCid(1)
/** Signs that `String.replace` would read as its own. */
const ofPeer = "$& $' $1"
const secrets = { [`Bearer ${ofPeer}`]: ['/'], 'Bearer ann': ['/api/v0/pin/ls', '/api/v0/id'] }
const ann = { headers: { Authorization: 'Bearer ann' } }

async function protectedKubo(): Promise<ScriptedKubo> {
  const kubo = await ScriptedKubo.start({ id: says({ ID: 'x' }), 'config/show': says({ API: {} }), 'pin/ls': says(), version: says({}) })
  kubo.secrets = secrets
  return kubo
}

test('a client gets what its own secret allows in Kubo, for calls that pass and for those of the cluster', async () => {
  await using kubo = await protectedKubo()
  const cluster = await testCluster()
  await cluster.pin(cid)
  await using proxy = await openTestIpfsProxy(cluster, kubo, { nodeAuthorization: `bearer:${ofPeer}` })
  for (const path of ['config/show', 'id', `pin/rm?arg=${cid}`, 'pin/ls?type=recursive', 'repo/gc', 'add']) {
    const { status, text } = await call(proxy, path)
    assert.deepEqual([path, status, text.slice(0, 23)], [path, 403, 'Kubo RPC Access Denied:'])
  }
  assert.equal((await call(proxy, 'id', ann)).status, 200)
  assert.match((await call(proxy, 'pin/ls?type=recursive', ann)).text, new RegExp(cid))
  for (const path of ['config/show', `pin/rm?arg=${cid}`]) assert.equal((await call(proxy, path, ann)).status, 403)
  assert.ok((await cluster.pinset()).has(cid))
  assert.ok(proxy.logged.some(line => line.includes('flotilla.door_access')))
  assert.ok(!proxy.logged.some(line => /Bearer|bearer:/.test(line)))
})

test('secrets of the proxy open its paths with the rights of the peer, and no others', async () => {
  await using kubo = await protectedKubo()
  const access = [{ secret: 'bearer:reader', paths: ['/api/v0/config/show'] }]
  await using proxy = await openTestIpfsProxy(await testCluster(), kubo, { nodeAuthorization: `bearer:${ofPeer}`, access })
  const reader = { headers: { Authorization: 'Bearer reader' } }
  assert.equal((await call(proxy, 'config/show', reader)).status, 200)
  assert.equal((await call(proxy, 'id', reader)).status, 403)
  assert.equal((await call(proxy, 'config/show', ann)).status, 403)
  assert.match((await call(proxy, 'id', reader)).text, /needs \/api\/v0\/id among its AllowedPaths/)
  assert.match((await call(proxy, 'id')).text, /have the load balancer add the header Authorization/)
  assert.doesNotMatch((await call(proxy, 'id', ann)).text, /AllowedPaths|balancer/)
})

test('while a protected Kubo does not answer, nobody changes or reads pins through the proxy', async () => {
  const kubo = await protectedKubo()
  const cluster = await testCluster()
  await cluster.pin(cid)
  await using proxy = await openTestIpfsProxy(cluster, kubo, { nodeAuthorization: `bearer:${ofPeer}` })
  await kubo[Symbol.asyncDispose]()
  for (const path of [`pin/rm?arg=${cid}`, 'pin/ls?type=recursive']) {
    const { status, text } = await call(proxy, path)
    assert.equal(status, 502)
    assert.match(JSON.parse(text).Message, /only Kubo can say what this client may do/)
  }
  assert.ok((await cluster.pinset()).has(cid))
})
