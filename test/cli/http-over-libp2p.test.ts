/** The REST API on the port of the peers, as ipfs-cluster has it: the real `ipfs-cluster-ctl` with `--secret`, and daemons without Kubo. */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { inline } from '../support/cids.ts'
import type { Outcome } from '../support/command.ts'
import type { TestHost } from '../support/host.ts'
import { TestHosts } from '../support/hosts.ts'
import { ipfsClusterFolder, withoutIpfsCluster } from '../support/optional-programs.ts'
import { examplePin } from '../support/pins.ts'
import { collect, streamOf } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cli/connection.ts, cli/http-client.ts, cluster/net

const skip = withoutIpfsCluster
const program = join(ipfsClusterFolder, 'ipfs-cluster-ctl')

async function secretOf(host: TestHost): Promise<string> {
  return JSON.parse(await readFile(join(host.folder, 'service.json'), 'utf8')).cluster.secret
}

/** @param words behind the address and the secret */
async function ctl(host: TestHost, secret: string, words: string): Promise<Outcome> {
  await using client = host.client()
  const { id } = await client.id().catch(async () => JSON.parse(await readFile(join(host.folder, 'identity.json'), 'utf8')))
  return host.run(`${program} --host ${host.address}/p2p/${id} --secret ${secret} ${words}`)
}

test('ipfs-cluster-ctl reaches a peer by its port for peers with the secret, old or new, and not without', {
  skip,
  timeout: 120_000
}, async () => {
  await using world = await TestHosts.open('a')
  const [a] = world.hosts as [TestHost]
  await a.run('flotilla init')
  await a.start()
  const old = await secretOf(a)
  assert.match((await ctl(a, old, 'id')).out, / \| a \| Sees 0 other peers\n/)
  await using client = a.client()
  const pins = Array.from({ length: 2_000 }, (_, count) => ({ ...examplePin, cid: inline(`pin ${count}`) }))
  await collect(client.importPins(streamOf(pins)))
  assert.equal((await ctl(a, old, 'pin ls')).out.trimEnd().split('\n').length, 2_000)
  assert.equal((await a.run('flotilla secret replace --keep-old')).code, 0)
  const news = await secretOf(a)
  for (const secret of [old, news]) assert.equal((await ctl(a, secret, 'version')).code, 0)
  assert.equal((await a.run('flotilla secret end-old')).code, 0)
  assert.equal((await ctl(a, news, 'version')).code, 0)
  for (const secret of [old, randomBytes(32).toString('hex')]) assert.notEqual((await ctl(a, secret, 'version')).code, 0)

  // An invitation contains the secret. Without a Kubo, the wait keeps its connection in use.
  const awaited = inline('awaited')
  const waiting = ctl(a, news, `pin add --wait --wait-timeout 30s ${awaited}`)
  await until('the call waits', () => client.allocation(awaited).catch(() => undefined))
  await client.revokeInvitation((await client.invite()).id)
  const { code, out, err } = await waiting
  assert.notEqual(code, 0)
  assert.doesNotMatch(out + err, /deadline exceeded/)
  assert.notEqual((await ctl(a, news, 'version')).code, 0)
})

test('passwords hold there, too, and without the section api.restapi nobody is served', { skip, timeout: 120_000 }, async () => {
  await using world = await TestHosts.open('a')
  const [a] = world.hosts as [TestHost]
  await a.run('flotilla init')
  const secret = await secretOf(a)
  await a.start({ CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ann:hunter2' })
  const refused = await ctl(a, secret, 'id')
  assert.deepEqual([refused.code, /Code: 401/.test(refused.out)], [2, true])
  assert.equal((await ctl(a, secret, '--force-http --basic-auth ann:hunter2 id')).code, 0)
  await a.kill()
  const file = join(a.folder, 'service.json')
  const config = JSON.parse(await readFile(file, 'utf8'))
  delete config.api.restapi
  await a.run('cat > .flotilla.json && mv .flotilla.json "$HOME/.flotilla/service.json"', { stdin: JSON.stringify(config) })
  await a.start()
  const closed = await ctl(a, secret, 'id')
  assert.notEqual(closed.code, 0)
  assert.match(closed.out + closed.err, /protocols not supported/)
})
