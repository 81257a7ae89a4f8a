import assert from 'node:assert/strict'
import { test } from 'node:test'
import { humanSize } from '../../../../proxy/kubo/commands/repository.ts'
import { clusterWithGarbage, garbage } from '../../../support/garbage.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { type TestCluster, testCluster } from '../../../support/test-cluster.ts'

const own = { RepoSize: 500, StorageMax: 10_000, NumObjects: 3, RepoPath: '/data', Version: 'fs-repo@18' }

/** The second Kubo has no limit, and the third one fails. */
async function clusterWithSizes(): Promise<TestCluster> {
  const cluster = await testCluster({ peers: 3 })
  const text = `{"RepoSize":1000,"StorageMax":${2n ** 64n - 1n},"NumObjects":10}`
  cluster.member(1).kubo.faults.set('repo/stat', { type: 'body', text })
  cluster.member(2).kubo.faults.set('repo/stat', { type: 'error', message: 'connection refused' })
  return cluster
}

test('sizes are sums over the peers that answer, and never more than no limit', async () => {
  await using kubo = await ScriptedKubo.start({ 'repo/stat': says(own) })
  await using proxy = await openTestIpfsProxy(await clusterWithSizes(), kubo)
  for (const command of ['repo/stat', 'stats/repo']) {
    const { text } = await call(proxy, command)
    const sums = '{"RepoSize":1500,"StorageMax":18446744073709551615,"NumObjects":13,"RepoPath":"/data","Version":"fs-repo@18"}\n'
    assert.equal(text, sums)
  }
  const text = await call(proxy, 'repo/stat?encoding=text&human=true')
  assert.equal(text.text, 'NumObjects: 13\nRepoSize:   1.5 kB\nStorageMax: 18 EB\nRepoPath:   /data\nVersion:    fs-repo@18\n')
  assert.match((await call(proxy, 'repo/stat?encoding=xml')).text, /^<Stat><RepoSize>1500<.*<Version>fs-repo@18<\/Version><\/Stat>$/)
})

test('a peer that is not in a sum is named, and the sum does not wait for it for long', async () => {
  const cluster = await clusterWithSizes()
  const sizes = cluster.repositories.bind(cluster)
  const limits: (number | undefined)[] = []
  cluster.repositories = options => {
    limits.push(options?.limitMs)
    return sizes(options)
  }
  await using kubo = await ScriptedKubo.start({ 'repo/stat': says(own) })
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const { headers } = await call(proxy, 'repo/stat')
  assert.equal(headers.get('x-flotilla-missing'), peerIds[2])
  assert.ok(
    limits.every(limitMs => limitMs !== undefined && limitMs >= 5_000 && limitMs < 60_000),
    `${limits}`
  )
  cluster.repositories = async function* (options) {
    for await (const size of sizes(options)) if (size.error === '') yield size
  }
  assert.equal((await call(proxy, 'repo/stat')).headers.get('x-flotilla-missing'), null)
})

test('sums of one peer are for a setting to ask for', async () => {
  await using kubo = await ScriptedKubo.start({ 'repo/stat': says(own), 'repo/gc': says({ Key: { '/': 'own' } }) })
  await using proxy = await openTestIpfsProxy(await clusterWithSizes(), kubo, { sums: 'local' })
  assert.deepEqual(JSON.parse((await call(proxy, 'repo/stat')).text), own)
  assert.equal((await call(proxy, 'repo/gc')).text, '{"Key":{"/":"own"}}\n')
})

test('all peers collect garbage, and those that fail are reported at the end', async () => {
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(await clusterWithGarbage(), kubo)
  const key = `{"Key":{"/":"${garbage}"}}\n`
  // An answer of status 200, broken off by the trailer that this client cannot read.
  assert.deepEqual(await call(proxy, 'repo/gc').then(({ status, text }) => [status, text]), [200, key + key])
  const { text } = await call(proxy, 'repo/gc?stream-errors=true')
  assert.equal(text, `${key}${key}{"Key":null,"Error":"${peerIds[2]}: connection refused"}\n`)
  assert.equal((await call(proxy, 'repo/gc?silent=true')).text, '')
  assert.match(
    (await call(proxy, 'repo/gc?encoding=text&stream-errors=')).text,
    /^removed bafk.*\nremoved bafk.*\nError: 12D3.*: connection refused\n$/
  )
})

test('sizes for people are those of Kubo', () => {
  const shown = [0n, 9n, 10n, 999n, 1_000n, 20_814n, 82_854_982n, 10_000_000_000n, 2n ** 64n - 1n].map(humanSize)
  assert.deepEqual(shown, ['0 B', '9 B', '10 B', '999 B', '1.0 kB', '21 kB', '83 MB', '10 GB', '18 EB'])
})
