/** The rules of the IPFS proxy judge a path by what Kubo makes of it, however it is spelled. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { readsMfs } from '../../../proxy/kubo/access/token-rights.ts'
import { type NameDirectory, OwnNameMatcher } from '../../../proxy/kubo/commands/own-names.ts'
import { rootCidOf } from '../../../src/text/ipfs-path.ts'
import { testCid } from '../../support/cids.ts'
import { call, clusterOf, openTestIpfsProxy, ScriptedKubo, says } from '../../support/ipfs-proxy.ts'
import { testCluster } from '../../support/test-cluster.ts'

const [one, other] = [testCid(1), testCid(2)]

test('files/stat counts as a read of MFS, which tokens may not make, unless its argument begins with a CID', () => {
  const isOfMfs = (arg: string): boolean => readsMfs('files/stat', `/api/v0/files/stat?arg=${encodeURIComponent(arg)}`)
  for (const arg of ['/ipfs/notes', 'ipfs://notes', `/${one}`, `/ipfs/${one}/..`, `/ipfs/${one}/../notes`]) assert.ok(isOfMfs(arg), arg)
  for (const arg of [`/ipfs/${one}/a`, `ipfs://${one}`, `/notes/../ipfs/${one}`]) assert.ok(!isOfMfs(arg), arg)
})

test('a read is admitted for the root that Kubo will read, and a path in MFS has none', async () => {
  await using kubo = await ScriptedKubo.start({ cat: says(), 'files/read': says(), 'files/stat': says() })
  const admitted: (string | undefined)[] = []
  const admitRead = async (paths: readonly string[]) => void admitted.push(...paths.map(rootCidOf))
  await using proxy = await openTestIpfsProxy(await testCluster(), kubo, {}, undefined, { ...clusterOf(), admitRead })
  const calls = [`cat?arg=/ipfs/${one}/../${other}`, `cat?arg=IPFS:${one}`, `files/read?arg=/ipfs/${one}`, `files/stat?arg=/${one}`]
  for (const path of calls) await call(proxy, path)
  assert.deepEqual(admitted, [other, one, undefined, undefined])
})

test('files/cp has an upload fetched whole, whichever way its source is spelled', async () => {
  await using kubo = await ScriptedKubo.start({ 'files/cp': says() })
  const cluster = await testCluster()
  const fetched: string[] = []
  cluster.uploads.isUploaded = async path => rootCidOf(path) === one
  cluster.uploads.fetchWhole = async path => void fetched.push(path)
  await using proxy = await openTestIpfsProxy(cluster, kubo, {}, undefined, clusterOf())
  const sources = [`ipfs://${one}`, `//ipfs/${other}/../${one}`, `/ipld/${one}`, `/${one}`, `/ipfs/${one}/../${other}`]
  for (const source of sources) await call(proxy, `files/cp?arg=${source}&arg=/copy`)
  assert.deepEqual(fetched, [`/ipfs/${one}`, `/ipfs/${one}`, `/ipld/${one}`])
})

test('a name of the cluster is found in every spelling, and dots do not lead above its version', () => {
  const books = { current: { root: one, path: ['public'] } }
  const names = new OwnNameMatcher({ ownName: (name: string) => (name === 'books' ? books : undefined) } as NameDirectory)
  for (const arg of ['IPNS://books/a', '//ipns/other/../books/a']) assert.equal(names.pathOf(arg), `/ipfs/${one}/public/a`, arg)
  assert.equal(names.pathOf('/ipns/books/../private'), undefined)
})
