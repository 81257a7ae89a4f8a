/** The clients and the commands, with the REST API under a path of a real nginx. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { pipeline } from 'node:stream'
import { test } from 'node:test'
import { FlotillaClient as BrowserClient } from '../../src/browser.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { kuboAddress } from '../../src/text/address.ts'
import { testCid } from '../support/cids.ts'
import { CommandHost } from '../support/command-host.ts'
import { FakeKubo } from '../support/fake-kubo.ts'
import { findNginx, Nginx } from '../support/nginx.ts'
import { openTestServer } from '../support/rest.ts'
import { collect } from '../support/stream.ts'
import { type TestCluster, testCluster } from '../support/test-cluster.ts'

const nginx = findNginx() ?? ''
const skip = nginx === '' && 'nginx is not installed'
const cid = testCid(1)

for (const [name, Client] of Object.entries({ 'Node.js': FlotillaClient, browsers: BrowserClient })) {
  test(`the client for ${name} pins, lists and follows the feed under a path`, { skip }, async () => {
    await using site = await openSite()
    await using client = new Client({ address: [`${site.url}/down`, `${site.url}/kept/`, `${site.url}/a/cluster/`] })
    const changes = client.changes()[Symbol.asyncIterator]()
    assert.equal((await changes.next()).value?.kind, 'reset')
    await changes.return?.()
    await client.pin(cid)
    assert.deepEqual(
      (await collect(client.allocations())).map(pin => pin.cid),
      [cid]
    )
    await assert.rejects(client.allocation(testCid(2)), { code: 'not_pinned' })
  })
}

test('a wrong path is not read as "not pinned", and the error pages of nginx are explained', { skip }, async () => {
  await using site = await openSite()
  await site.cluster.pin(cid)
  const failures = [
    ['/kept', 'peer_unreachable', /\/kept is not the address of the REST API: check the path/],
    ['/a/cluster/more', 'peer_unreachable', /\/more is not the address of the REST API/],
    ['/down', 'peer_unreachable', /answers 502: the reverse proxy got no answer/],
    ['/login', 'unauthorized', /wants a user and a password/]
  ] as const
  for (const [path, code, message] of failures) {
    await using client = new FlotillaClient({ address: `${site.url}${path}` })
    await assert.rejects(client.allocation(cid), { code, message })
  }
  await using client = new FlotillaClient({ address: `${site.url}/small` })
  await assert.rejects(client.upload([new File(['0123456789'], 'a')]), { code: 'refused', message: /client_max_body_size/ })
})

test('a change that the reverse proxy answers with 502 has an unknown outcome, so a rollback is not simply repeated', {
  skip
}, async () => {
  await using site = await openSite()
  await using client = new FlotillaClient({ address: `${site.url}/down` })
  await assert.rejects(client.pin(cid), { code: 'outcome_unknown', message: /answers 502/ })
  await assert.rejects(client.rollBackName('books'), { code: 'outcome_unknown', message: /see its history first/ })
})

test('--host, FLOTILLA_HOST and "state import --from" take a path', { skip }, async () => {
  await using site = await openSite()
  await site.cluster.pin(cid)
  site.kubo.pins.set(testCid(2), { mode: 'recursive', name: '' })
  await using host = new CommandHost({ FLOTILLA_HOST: `${site.url}/a/cluster` })
  assert.match((await host.run(['pin', 'ls'])).out, new RegExp(cid))
  assert.match((await host.run(['pin', 'ls', '--host', `${new URL(site.url).host}/a/cluster/`])).out, new RegExp(cid))

  const other = await testCluster()
  await using target = await openTestServer(other)
  for (const path of ['/a/cluster', '/kubo/api/v0']) {
    const { err } = await host.run(['state', 'import', '--from', `${site.url}${path}`, '--host', target.url])
    assert.equal(err, '')
  }
  assert.deepEqual([...(await other.pinset()).keys()], [cid, testCid(2)])
})

async function openSite(): Promise<AsyncDisposable & { url: string; cluster: TestCluster; kubo: FakeKubo }> {
  await using stack = new AsyncDisposableStack()
  const cluster = await testCluster()
  const { url } = stack.use(await openTestServer(cluster))
  const kubo = stack.use(await FakeKubo.start())
  const locations = (folder: string) => [
    `location /a/cluster/ { proxy_pass ${url}/; }`,
    `location /kept/ { proxy_pass ${url}; }`,
    `location /small/ { proxy_pass ${url}/; client_max_body_size 1; }`,
    `location /kubo/ { proxy_pass ${kuboAddress(kubo.api).origin}/; proxy_http_version 1.1; }`,
    `location /down/ { proxy_pass http://unix:${join(folder, 'nothing')}:/; }`,
    'location /login/ { return 401; }'
  ]
  const proxy = stack.use(await Nginx.serve(nginx, folder => [`server { listen unix:${folder}/0; ${locations(folder).join(' ')} }`]))
  // nginx cannot listen on port 0, and `fetch` cannot connect to a socket file.
  const port = createServer(socket => void pipeline(socket, connect(proxy.socketOf(0)), socket, () => {})).listen(0, '127.0.0.1')
  stack.defer(() => void port.close())
  await once(port, 'listening')
  const owned = stack.move()
  return {
    url: `http://127.0.0.1:${(port.address() as AddressInfo).port}`,
    cluster,
    kubo,
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}
