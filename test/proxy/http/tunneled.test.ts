/** Connections that reach a server through another transport, besides those to its own addresses. */
import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type Duplex, duplexPair } from 'node:stream'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { openRestServer } from '../../../proxy/rest/server.ts'
import { certificates } from '../../support/certificates.ts'
import { testCid } from '../../support/cids.ts'
import { silent } from '../../support/network.ts'
import { watchFollows } from '../../support/overrides.ts'
import { noLeases, noOtherMembers, restSettings } from '../../support/rest.ts'
import { type TestCluster, testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

type Settings = Partial<typeof restSettings>

async function open(api: TestCluster, settings: Settings = {}) {
  let accept: ((connection: Duplex) => void) | undefined
  const server = await openRestServer(
    {
      uploads: {
        requireHolders: async () => {},
        admit: async () => undefined,
        refusal: () => undefined,
        wouldWait: () => false,
        ...noLeases,
        openPipeline: async () => undefined
      },
      api,
      failover: noOtherMembers,
      access: api.access,
      canTakePins: () => api.canTakePins(),
      log: silent,
      async serveHttp(given) {
        accept = given
        return { [Symbol.asyncDispose]: async () => void (accept = undefined) }
      }
    },
    { ...restSettings, ...settings }
  )
  return {
    isServed: () => accept !== undefined,
    ask(path: string, headers = {}): Promise<IncomingMessage> {
      const [client, server] = duplexPair()
      accept?.(server)
      return new Promise((resolve, reject) =>
        request({ path, headers, createConnection: () => client })
          .once('response', resolve)
          .once('error', reject)
          .end()
      )
    },
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]()
  }
}

test('they are asked for the same passwords, and speak plain HTTP also if the port has a certificate', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-tunneled-'))
  const [certFile, keyFile] = [join(folder, 'cert.pem'), join(folder, 'key.pem')]
  await writeFile(certFile, certificates.first.cert)
  await writeFile(keyFile, certificates.first.key)
  try {
    await using server = await open(await testCluster(), { certificate: { certFile, keyFile }, basicAuth: { ann: 'hunter2' } })
    assert.equal((await server.ask('/id')).statusCode, 401)
    const answer = await server.ask('/id', { authorization: `Basic ${btoa('ann:hunter2')}` })
    assert.equal(answer.statusCode, 200)
    assert.match(await text(answer), /"cluster_peers"/)
  } finally {
    await rm(folder, { recursive: true })
  }
})

for (const ending of ['finishes in time', 'is cut off after the grace period']) {
  test(`a closing server accepts no more of them, and a request in progress ${ending}`, async () => {
    const finishes = ending === 'finishes in time'
    const cluster = await testCluster()
    const cid = testCid(1)
    const follows = watchFollows(cluster)
    cluster.hold(cid)
    await cluster.pin(cid)
    const server = await open(cluster, { closeTimeoutMs: finishes ? 3_600_000 : 50 })
    const lines = text(await server.ask(`/pins/${cid}/progress`)).catch(() => 'cut off')
    const closed = server[Symbol.asyncDispose]()
    await until('it accepts no more', () => !server.isServed())
    if (finishes) cluster.release(cid)
    await closed
    assert.match(await lines, finishes ? /"done":true/ : /^cut off$/)
    await until('the call behind it has ended', () => follows.open === 0)
  })
}
