/** What leaves a peer for a member, and what a member takes. `test/e2e/ipfs-proxy/failover.test.ts` has real Kubos. */
import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Duplex, duplexPair } from 'node:stream'
import { text as textOf } from 'node:stream/consumers'
import { test } from 'node:test'
import { relayHeaders } from '../../../../proxy/kubo/failover/relayed-request.ts'
import type { FailoverApi } from '../../../../src/api/proxy-failover.ts'
import { HttpConnections } from '../../../../src/runtime/http-connections.ts'
import { archiveOf } from '../../../support/archives.ts'
import { call, clusterOf, openTestIpfsProxy, type Scripted, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const open = async (kubo: ScriptedKubo, failover: FailoverApi, settings: Parameters<typeof openTestIpfsProxy>[2] = {}) =>
  openTestIpfsProxy(await testCluster(), kubo, settings, undefined, failover)

test("a member gets no secret of the proxy, and only calls that the client and this peer's secret may make", async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-profile-'))
  await using kubo = await ScriptedKubo.start()
  kubo.secrets = { 'Bearer peer': ['/api/v0/cat', '/api/v0/ls', '/api/v0/add'] }
  await using sick = await ScriptedKubo.start({ cat: (_, response) => void response.writeHead(502).end() })
  await using member = await ScriptedKubo.start({ cat: ({ url, rawHeaders }, response) => void response.end(`${url} ${rawHeaders}`) })
  const profileFile = join(folder.path, 'profile')
  const access = [{ secret: 'bearer:hidden', paths: ['/api/v0/cat', '/api/v0/get', '/api/v0/add'] }]
  await using proxy = await open(
    kubo,
    { ...clusterOf(sick, member), holdersForRead: async () => [] },
    { access, nodeAuthorization: 'bearer:peer', profileFile }
  )
  await until('the settings are known', () => existsSync(profileFile))
  await kubo[Symbol.asyncDispose]()
  const headers = { authorization: 'Bearer hidden' }
  const { text } = await call(proxy, 'cat?arg=x&api-auth=bearer:hidden', { headers })
  assert.match(text, /^\/api\/v0\/cat\?arg=x /)
  assert.doesNotMatch(text, /hidden|bearer/i)
  assert.equal((await call(proxy, 'ls?arg=x', { headers })).status, 403)
  assert.equal((await call(proxy, 'get?arg=x', { headers })).status, 502)
  assert.match((await call(proxy, 'add', { headers, body: new FormData() })).text, /has not shown its Import settings/)
})

test('while Kubo is down, a read ends at its timeout although the member says nothing', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-profile-'))
  await using kubo = await ScriptedKubo.start()
  await using frozen = await ScriptedKubo.start({ cat: () => {} })
  const profileFile = join(folder.path, 'profile')
  await using proxy = await open(kubo, { ...clusterOf(frozen), holdersForRead: async () => [] }, { profileFile })
  await until('the settings are known', () => existsSync(profileFile))
  await kubo[Symbol.asyncDispose]()
  const { status, text } = await call(proxy, 'cat?arg=x&timeout=10ms')
  assert.deepEqual([status, JSON.parse(text).Message, frozen.calls], [500, 'context deadline exceeded', ['cat?arg=x&timeout=10ms']])
})

test('a member takes no call that is about its node', async () => {
  await using kubo = await ScriptedKubo.start({ cat: says('content') })
  const served = Promise.withResolvers<(connection: Duplex) => void>()
  const serve: FailoverApi['serve'] = accept => {
    served.resolve(accept)
    return new DisposableStack()
  }
  await using _proxy = await open(kubo, { ...clusterOf(), serve })
  const accept = await served.promise
  for (const path of ['cat?arg=x', 'config/show', 'refs/local', 'pin/rm?arg=x', 'add?nocopy', 'add?to-files=/x']) {
    const [near, far] = duplexPair()
    accept(far)
    using connections = new HttpConnections(() => near, { count: 0, ms: 1 })
    using response = connections.send({ method: 'POST', path: `/api/v0/${path}`, headers: relayHeaders({ address: '' }) })
    assert.equal((await response.head()).status, path === 'cat?arg=x' ? 200 : 403, path)
  }
})

test("clients keep a Kubo that refuses only the peer's secret", async () => {
  await using kubo = await ScriptedKubo.start({ id: says({ ID: 'own' }) })
  kubo.secrets = { 'Bearer ann': ['/'] }
  let checks = 0
  await using proxy = await open(kubo, { ...clusterOf(), isKuboSuspected: () => ++checks > 0 })
  await until('the first suspicion has been dismissed', () => checks > 1)
  assert.match((await call(proxy, 'id', { headers: { authorization: 'Bearer ann' } })).text, /own/)
})

test('while Kubo collects garbage, it still gets the whole of an upload that a member has read and refused', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-profile-'))
  const bodies: string[] = []
  const reading =
    (status: number): Scripted =>
    async (request, response) => {
      bodies.push(await textOf(request))
      response.writeHead(status).end()
    }
  await using kubo = await ScriptedKubo.start({ 'dag/import': reading(200) })
  await using member = await ScriptedKubo.start({ 'dag/import': reading(502) })
  const cluster = await testCluster()
  cluster.uploads.wouldWait = () => true
  const profileFile = join(folder.path, 'profile')
  await using proxy = await openTestIpfsProxy(cluster, kubo, { profileFile }, undefined, clusterOf(member))
  await until('the settings are known', () => existsSync(profileFile))
  const body = new FormData()
  body.append('file', new Blob([archiveOf(), 'the archive']))
  assert.equal((await call(proxy, 'dag/import', { body })).status, 200)
  assert.deepEqual(
    bodies.map(text => text.includes('the archive')),
    [true, true]
  )
  // An import that pins nothing is not even offered.
  assert.equal((await call(proxy, 'dag/import?local-only=true', { body })).status, 200)
  assert.deepEqual(
    [kubo.calls.some(one => one.includes('local-only')), member.calls.some(one => one.includes('local-only'))],
    [true, false]
  )
})
