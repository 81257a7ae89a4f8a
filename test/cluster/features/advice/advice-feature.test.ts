import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type TestCluster, testCluster } from '../../../support/test-cluster.ts'

const everywhere = '/ip4/0.0.0.0/tcp/9000'
const exposed = { http_listen_multiaddress: everywhere }
const passwords = { basic_auth_credentials: { ann: 'secret' } }
const flotilla = { trusted_networks: ['private'] }
const proxy = { ipfsproxy: { listen_multiaddress: everywhere } }
const [login, gateway, nothing] = [/^Advice for peer-0: .*require_token.*$/, /^Advice for peer-0: .*pinned_only\.$/, /^$/]

async function notesOf(cluster: TestCluster): Promise<string> {
  return (await cluster.overview()).notes?.join('\n') ?? ''
}

for (const [title, file, expected] of [
  ['ports on loopback', { api: { restapi: {}, ipfsproxy: {}, gateway: {} } }, nothing],
  ['tags without the default one', { informer: { tags: { tags: { region: 'eu' } } } }, nothing],
  ['a tag that no peer has', { allocator: { balanced: { allocate_by: ['tag:rack'] } } }, /lacks "rack"/],
  ['a port that refuses other machines', { api: { restapi: exposed } }, nothing],
  ['an open REST API', { api: { restapi: exposed }, flotilla }, login],
  ['an open pinning service beside a REST API with passwords', { api: { restapi: passwords, pinsvcapi: exposed }, flotilla }, login],
  ['an open IPFS proxy', { api: proxy, flotilla }, login],
  ['an IPFS proxy whose Kubo has a login', { api: proxy, flotilla: { ...flotilla, kubo_authorization: 'bearer:peer' } }, nothing],
  ['a port with passwords', { api: { restapi: { ...exposed, ...passwords } }, flotilla }, nothing],
  ['a port that requires a token', { api: { restapi: exposed }, flotilla: { ...flotilla, require_token: true } }, nothing],
  ['an open gateway', { api: { gateway: { ...exposed, pinned_only: false } } }, gateway],
  ['an open gateway behind a reverse proxy', { api: { gateway: { public_url: 'https://example.net', pinned_only: false } } }, gateway],
  ['a gateway with passwords', { api: { gateway: { ...exposed, ...passwords } } }, nothing],
  ['a gateway for pinned content', { api: { gateway: exposed } }, nothing]
] as const)
  test(`health has ${expected === nothing ? 'no advice' : 'advice'} for ${title}`, async () => {
    // The peer would otherwise look for Kubo's gateway on this machine, and index its blocks.
    assert.match(
      await notesOf(await testCluster({ files: [file], settings: { gateway: null, proxyKubo: null, isPinnedOnly: false } })),
      expected
    )
  })

test('a port on loopback without a login gets advice once there is a customer', async () => {
  const cluster = await testCluster({ files: [{ api: { restapi: {} } }] })
  await cluster.addToken('admin', { may: 'administer' })
  assert.equal(await notesOf(cluster), '')
  await cluster.addToken('ann', { prefix: 'ann/' })
  assert.match(await notesOf(cluster), login)
})

test('the advice names the member that lacks a tag or a login, and the leader that does not repin', async () => {
  const common = {
    cluster: { disable_repinning: true },
    flotilla: { ...flotilla, config_format: 3 },
    allocator: { balanced: { allocate_by: ['tag:region', 'freespace'] } }
  }
  const tagged = { ...common, informer: { tags: { tags: { region: 'eu' } } } }
  const notes = await notesOf(await testCluster({ peers: 3, files: [tagged, common, { ...tagged, api: { restapi: exposed } }] }))
  assert.match(notes, /^Advice for peer-2: .*no login.*\nAdvice for peer-1: .* lacks "region".*\nAdvice for peer-0: .*disable_repinning/m)
})
