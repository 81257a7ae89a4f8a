/** The reference of the REST API has each route that there is and no other, and its examples have the fields of the answers. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { fastify } from 'fastify'
import { Authentication } from '../../proxy/http/auth.ts'
import { RequestCallers } from '../../proxy/http/callers.ts'
import { TrustedCallers } from '../../proxy/http/trusted-callers.ts'
import { Upstream } from '../../proxy/kubo/http/upstream.ts'
import { addUploads } from '../../proxy/rest/add.ts'
import { addRoutes } from '../../proxy/rest/routes.ts'
import { openLog } from '../../src/runtime/log.ts'
import { testCid } from '../support/cids.ts'
import { clusterWithGarbage } from '../support/garbage.ts'
import { changeOverview, endFeeds, reportDenyStates } from '../support/overrides.ts'
import { peerIds } from '../support/peer-ids.ts'
import { openTestServer } from '../support/rest.ts'
import { streamOf } from '../support/stream.ts'
import { testCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

const page = readFileSync(join(resolve(import.meta.dirname, '../..'), 'docs/reference/rest-api.md'), 'utf8')

interface Section {
  /** Such as `GET /pins/{cid}`. */
  readonly routes: readonly string[]
  readonly example: unknown
}

const sections: readonly Section[] = page
  .split(/^### /m)
  .slice(1)
  .map(text => {
    const [heading = ''] = text.split('\n')
    const [, example] = /```json\n([\s\S]*?)```/.exec(text) ?? []
    return { routes: [...heading.matchAll(/`([^`]+)`/g)].map(([, route = '']) => route), example: example && JSON.parse(example) }
  })

test('the page has each route, and no other', async () => {
  const api = await testCluster()
  const app = fastify({ exposeHeadRoutes: false })
  const paths = new Set<string>()
  app.addHook('onRoute', ({ url }) => void paths.add(url))
  const callers = new RequestCallers({
    authentication: new Authentication(null),
    access: api.access,
    isTokenRequired: false,
    trusted: new TrustedCallers([])
  })
  const kubo = new Upstream('/ip4/127.0.0.1/tcp/1', null)
  addRoutes(app, { api, kubo, callers, canTakePins: api.canTakePins })
  addUploads(
    app,
    {
      api,
      kubo,
      access: api.access,
      uploads: api.uploads,
      failover: api.failover,
      callers,
      log: openLog({ level: 'silent', name: 'test' })
    },
    { node: '/ip4/127.0.0.1/tcp/1', authorization: null, pinTimeoutMs: 120_000 }
  )
  await app.ready()
  const routes: string[] = []
  for (const path of paths) {
    // A path refuses the methods that it does not have, and names the others.
    const { headers } = await app.inject({ method: 'PATCH', url: path.replace('*', 'x') })
    const shown = path.replace(/:(\w+)/g, '{$1}').replace('*', '{path}')
    // `HEAD` is possible wherever `GET` is.
    for (const method of String(headers.allow).split(', ')) if (method !== 'HEAD') routes.push(`${method} ${shown}`)
  }
  await app.close()
  // It belongs to every port that has users.
  routes.push('POST /token')
  const described = sections.flatMap(({ routes }) => routes)
  for (const route of routes) assert.ok(described.includes(route), `docs/reference/rest-api.md needs a heading "### \`${route}\`"`)
  assert.deepEqual(described.toSorted(), routes.toSorted())
})

/** Every path to a value, without the names of pins and peers, and without lists and maps that are empty. */
function fieldsOf(value: unknown, path = ''): ReadonlySet<string> {
  if (typeof value !== 'object' || value === null) return new Set([path])
  const inner = Object.entries(value).flatMap(([key, item]) => [
    ...fieldsOf(item, `${path}.${/^(\d+|Qm\w+|12D3.*|baf.*)$/.test(key) ? '*' : key}`)
  ])
  return new Set(inner)
}

/** They say nothing where the cluster of this test has nothing to say. */
const mayBeMissing =
  /^\.(ipfs\.(id|addresses)|ipfs_links|cluster_to_ipfs|links\.kubos|cluster_peers_addresses|services|peers\.\*\.block_index)\b/

test('the examples have the fields that the API answers with', async () => {
  const cluster = await clusterWithGarbage()
  await using server = await openTestServer(cluster, { basicAuth: { ann: 'hunter2' } })
  const headers = { authorization: `Basic ${Buffer.from('ann:hunter2').toString('base64')}` }
  const cid = testCid(1)
  await fetch(`${server.url}/pins/${cid}?name=site&replication-min=1&replication-max=2&meta-owner=ann`, { method: 'POST', headers })
  await cluster.addToken('site', { prefix: 'site/' })
  await cluster.addToken('freespace', { prefix: 'freespace/' })
  const publication = await cluster.publish('books', { addresses: ['https://a.example'] })
  // The list is built in the background, and only during a build does the real answer have `progress`.
  cluster.publications = async () => [publication]
  await cluster.pin(testCid(2))
  await fetch(`${server.url}/pins/${testCid(2)}`, { method: 'DELETE', headers })
  await cluster.deny(testCid(3), { reason: 'phishing' })
  reportDenyStates(cluster).set(peerIds[0], { state: 'kept', keptBy: [{ kind: 'mfs', name: '/drafts' }] })
  endFeeds(cluster)
  const tolerance = { machines: 2, domains: [{ tag: 'region', failures: 1 }], weakest: 2 }
  const capacity = { copies: 3, fitBytes: 1, spreadBytes: 1, minCopies: 1, minCopiesFitBytes: 1, uncounted: [] }
  changeOverview(cluster, { tolerance, capacity, copies: { pinned: 2, pinning: 0 }, problems: [], problemDetails: [], notes: [] })
  const [event = assert.fail()] = await Array.fromAsync(cluster.events())
  cluster.events = () => streamOf([{ ...event, problem: { id: 'a', code: 'peer-unreachable', since: 0 } }])
  await until('the copies are counted', () => cluster.shortage())
  let compared = 0
  const wrong: string[] = []
  for (const { routes, example } of sections) {
    const [method = '', path = ''] = routes[0]?.split(' ') ?? []
    if (example === undefined || path === '/add') continue
    // Only now, because the examples of pins have no version among them.
    if (path === '/names') await Array.fromAsync(cluster.setName('books', testCid(4), { domains: ['books.example'] }))
    await cluster.settled()
    const filled = path.replace('{cid}', cid).replace('{peer}', peerIds[0]).replace('{name}', 'freespace')
    const options = method === 'POST' && filled.endsWith(cid) ? '?name=site&replication-min=1&replication-max=2&meta-owner=ann' : ''
    const peers = path === '/peers/plan/stop' ? `?peers=${peerIds[0]}` : ''
    const answer = await fetch(`${server.url}${filled}${options}${peers}`, { method, headers })
    const [line = ''] = (await answer.text()).split('\n')
    const [said, shown] = [fieldsOf(JSON.parse(line)), fieldsOf(example)]
    const odd = [...said.symmetricDifference(shown)].filter(field => !mayBeMissing.test(field))
    wrong.push(...odd.map(field => `${method} ${path}: ${field} is only in the ${said.has(field) ? 'answer' : 'example'}`))
    compared++
  }
  assert.deepEqual(wrong, [])
  assert.ok(compared > 12)
})
