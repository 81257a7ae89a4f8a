/** What the calls about names accept. */
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { SigningKey } from '../../../../cluster/features/ipns/keys.ts'
import { RecordLookup } from '../../../../cluster/features/ipns/record-lookup.ts'
import { newName } from '../../../../cluster/features/names/name-edits.ts'
import { nameTable } from '../../../../cluster/features/names/name-table.ts'
import type { SavedName } from '../../../../cluster/features/names/names.ts'
import { Names } from '../../../../cluster/features/names/names.ts'
import { Pinset } from '../../../../cluster/state/pinset.ts'
import { parseDomain, requireLabel } from '../../../../src/api/names.ts'
import { Secret } from '../../../../src/secret.ts'
import type { IpfsPath } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { kuboIds } from '../../../support/peer-ids.ts'
import { answering, type TestCluster, testCluster } from '../../../support/test-cluster.ts'

const cid = testCid(1)
const key = new SigningKey(SigningKey.newSeed())
const file = new Secret(key.export('protobuf'))
const set = async (cluster: TestCluster, ...call: Parameters<TestCluster['setName']>) =>
  (await Array.fromAsync(cluster.setName(...call))).at(-1)

/** The parts behind the calls of a peer. Its workers and a restore use more of them than the API offers. */
async function namesOf(cluster: TestCluster): Promise<{ names: Names; pinset: Pinset }> {
  const [get, table] = [mock.method(Names.prototype, 'get'), mock.method(Pinset.prototype, 'table')]
  await cluster.name('any')
  mock.restoreAll()
  const [names, pinset] = [get.mock.calls[0]?.this, table.mock.calls.at(-1)?.this]
  assert.ok(names instanceof Names && pinset instanceof Pinset)
  return { names, pinset }
}

test('a domain has one form, whatever its case, script or trailing dot, and nothing else passes for one', () => {
  for (const text of ['bücher.example', 'BÜCHER.Example.', 'xn--bcher-kva.example'])
    assert.equal(parseDomain(text), 'xn--bcher-kva.example')
  for (const text of [
    'https://books.example/',
    'books.example:443',
    'books.example/docs',
    'ann@books.example',
    ' books.example',
    'books%2eexample'
  ])
    assert.throws(() => parseDomain(text), { code: 'invalid', message: /write books\.example$|is no domain/ }, text)
  for (const text of [
    '',
    'books',
    '*.books.example',
    '10.0.0.1',
    '[::1]',
    'a..example',
    '-a.example',
    'a.example..',
    `${'a'.repeat(64)}.example`
  ])
    assert.throws(() => parseDomain(text), /is no domain/, text)
})

test('a label is short and plain, and cannot be taken for a key', () => {
  for (const label of ['books', 'Books_2.example', 'ann/site']) requireLabel(label)
  requireLabel('Ann & Co: site', 'Ann & Co: ')
  for (const label of ['', '..', 'a/../b', 'a b', 'a\nb', '-a', 'a/', 'a'.repeat(101), 'self', key.ipnsName, cid])
    assert.throws(() => requireLabel(label), { code: 'invalid' }, label)
  assert.throws(() => requireLabel('self', 'se'), /key of each Kubo/)
})

test('the dry run refuses what the call refuses, and neither changes anything', async () => {
  const cluster = await testCluster()
  await set(cluster, 'other', testCid(2), { domains: ['books.example'] })
  cluster.member(0).kubo.faults.set('key/list', answering({ Keys: [{ Name: 'site', Id: kuboIds[0] }] }))
  for (const [label, options, message] of [
    ['books', { domains: ['Books.example.'] }, /belongs to the name other/],
    ['books', { domains: Array.from({ length: 21 }, (_, at) => `d${at}.example`) }, /at most 20 domains/],
    ['site', {}, /the Kubo of peer-0 has a key called site/],
    ['self', {}, /key of each Kubo/],
    ['books', { mustExist: true }, /there is no name "books"/],
    ['books', { keep: 1.5 }, /keeps 1 to 50/],
    ['books', { ttlMs: Number.NaN }, /TTL/],
    ['books', { message: 'two\nlines' }, /one line/],
    ['books', { replicationMin: 3, replicationMax: 2 }, /larger than max/],
    ['other', { sequence: 0 }, /is at sequence number 0/],
    ['other', { sequence: 2 ** 53 }, /whole number/]
  ] as const) {
    await assert.rejects(cluster.checkName(label, options), message)
    await assert.rejects(set(cluster, label, cid, options), message)
  }
  await assert.rejects(cluster.importName('site', file), /has a key called site/)
  await assert.rejects(set(cluster, 'books', `/ipfs/${cid}/../a` as IpfsPath), { code: 'invalid' })
  assert.equal(await cluster.checkName('books'), null)
  assert.deepEqual(
    [[...(await namesOf(cluster)).pinset.table(nameTable).rows.keys()], [...(await cluster.pinset()).keys()]],
    [['other'], [testCid(2)]]
  )
})

test('a version may be a path below its root, which is pinned whole', async () => {
  const cluster = await testCluster()
  cluster.link(`/ipfs/${cid}/my docs`, testCid(2))
  const { name } = (await set(cluster, 'books', `/ipfs/${cid}//my docs/` as IpfsPath)) ?? {}
  assert.deepEqual([name?.versions[0]?.path, [...(await cluster.pinset()).keys()]], ['/my docs', [cid]])
})

test('records go on above the sequence number that the network has, and above any count of Kubo if it has none', async t => {
  const [cluster, unknown] = [await testCluster(), await testCluster()]
  let sequence: number | undefined = 5_000
  t.mock.method(RecordLookup.prototype, 'knownSequence', async () => sequence)
  t.mock.method(RecordLookup.prototype, 'search', async () => sequence && { sequence })
  assert.equal((await cluster.importName('books', file, { sequence: 7 })).sequence, 5_000)
  assert.equal((await set(cluster, 'books', cid))?.name?.sequence, 5_001)
  sequence = 6_000
  assert.equal((await cluster.rollBackName('books', { to: 1 })).sequence, 6_001)
  sequence = undefined
  assert.ok(((await unknown.importName('books', file)).sequence ?? 0) > 1e9)
})

test('a renewal that has read the name before a deploy stores nothing', async () => {
  const cluster = await testCluster()
  const { names, pinset } = await namesOf(cluster)
  const read = () => pinset.table(nameTable).byLabel('books') ?? assert.fail()
  await set(cluster, 'books', cid)
  const stale = read()
  await set(cluster, 'books', testCid(2))
  assert.deepEqual([await names.renew(stale), await names.renew(read(), { above: 40 })], [false, true])
  assert.deepEqual([read().current, read().record?.sequence], [2, 41])
})

test('a restore creates a name with its current version pinned, and only raises the sequence number of one that exists', async () => {
  const cluster = await testCluster()
  const { names } = await namesOf(cluster)
  await set(cluster, 'other', testCid(2), { domains: ['taken.example'] })
  const saved: SavedName = {
    ...newName('books', { createdAt: 1, createdBy: 'ann' }),
    ...{
      id: key.ipnsName,
      key: new Secret(key.secret),
      sequence: 10,
      domains: ['books.example', 'taken.example'],
      current: 3,
      lastNumber: 3
    },
    versions: [{ number: 3, cid, path: '', message: '', createdAt: 2, createdBy: 'ann' }]
  }
  assert.deepEqual([(await names.restore(saved, { isTrial: true })).result, await cluster.name('books')], ['created', null])
  assert.deepEqual(await names.restore(saved), { result: 'created', leftOutDomains: ['taken.example'] })
  assert.equal((await cluster.name('books'))?.versions[0]?.state, 'pinned')
  await set(cluster, 'books', testCid(3))
  assert.deepEqual([(await names.restore(saved)).result, (await names.restore({ ...saved, sequence: 99 })).result], ['kept', 'raised'])
  const { current, sequence } = (await cluster.name('books')) ?? {}
  assert.deepEqual([current, sequence], [4, 100])
  await assert.rejects(names.restore({ ...saved, label: 'other' }), /the name other exists/)
})

test('a rollback to a version of which no peer has a copy is refused after a while, and changes nothing', async t => {
  const cluster = await testCluster()
  for (const number of [1, 2]) await set(cluster, 'books', testCid(number))
  const { kubo } = cluster.member(0)
  cluster.hold(cid)
  kubo.pins.delete(cid)
  await cluster.recover(cid)
  await cluster.settled()
  // Time runs a hundred times as fast.
  const startMs = performance.now()
  t.mock.method(cluster.clock, 'monotonicMs', () => startMs + 100 * (performance.now() - startMs))
  await assert.rejects(cluster.rollBackName('books'), /no peer that answers has a whole copy of version 1/)
  assert.equal((await cluster.name('books'))?.current, 2)
})

test('a source that goes back to the version of a rollback gives a new version, so that its next change is seen', async () => {
  const cluster = await testCluster()
  const { names } = await namesOf(cluster)
  const source = '/ipns/wiki.example' as IpfsPath
  const follow = (number: number) => Array.fromAsync(names.setName('wiki', testCid(number), { source }))
  await cluster.trackName('wiki', source)
  for (const number of [1, 2]) await follow(number)
  await cluster.rollBackName('wiki')
  for (const number of [1, 1]) await follow(number)
  const name = await cluster.name('wiki')
  assert.deepEqual([name?.current, name?.versions[0]?.cid], [3, cid])
})
