/** `pin edit` for many pins, and the other ways to lower the number of copies. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import type { ReplicationOutcome } from '../../../../src/api/replication.ts'
import { FlotillaClient } from '../../../../src/client/node-client.ts'
import { ClusterError } from '../../../../src/errors.ts'
import type { Cid } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { CommandHost } from '../../../support/command-host.ts'
import { changeOverview, failingLate } from '../../../support/overrides.ts'
import { peerIds } from '../../../support/peer-ids.ts'
import { openTestServer } from '../../../support/rest.ts'
import { collect } from '../../../support/stream.ts'
import { startCluster, type TestCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const host = new CommandHost({})
after(() => host[Symbol.asyncDispose]())

const two = ['--rmin', '2', '--rmax', '2']
const cidsOf = (count: number): Cid[] => Array.from({ length: count }, (_, number) => testCid(number))
const file = { informer: { disk: { metric_ttl: '1s' } } }

/** Three peers that have pinned `cids` everywhere. */
async function open(cids: readonly Cid[]) {
  await using opened = new AsyncDisposableStack()
  const cluster = opened.use(await startCluster({ peers: 3, files: [file, file, file] }))
  const { url } = opened.use(await openTestServer(cluster))
  await Promise.all(cids.map(cid => cluster.pin(cid, { name: 'own', metadata: { year: '2026' } })))
  await cluster.settled()
  const pipe = async (stdin: string, ...words: string[]) => {
    const { code, out, err } = await host.run(['--host', url, ...words], stdin)
    return { code, out, err }
  }
  const run = (...words: string[]) => pipe('', ...words)
  const customer = async (name: string, copiesMax?: number) => {
    const token = (await cluster.addToken(name, { prefix: `${name}/`, ...(copiesMax && { copiesMax }) })).token.reveal()
    return owned.use(new FlotillaClient({ address: url, token }))
  }
  const owned = opened.move()
  return { cluster, run, pipe, customer, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

async function fill(cluster: TestCluster, numbers: readonly number[]): Promise<void> {
  for (const { kubo } of numbers.map(cluster.member)) kubo.repoBytes = kubo.maxBytes
  await until('they are full', async () => (await cluster.overview()).peers.filter(peer => peer.freeBytes === 0).length === numbers.length)
}

async function factorsOf(cluster: TestCluster, cid: Cid): Promise<Record<string, string>> {
  return Object.fromEntries((await cluster.requests(cid)).map(one => [one.name, `${one.replicationMin} ${one.replicationMax}`]))
}

test('a full cluster is advised to lower its copies, and each member then gives up about a third of its pins', async () => {
  const cids = cidsOf(60)
  await using subject = await open(cids)
  const { cluster, run } = subject
  const advice = async () => /"flotilla (pin edit [^"]+)"/.exec((await cluster.overview()).notes?.join() ?? '')?.[1]
  assert.equal(await advice(), undefined)
  const before = await cluster.requests(testCid(0))
  await fill(cluster, [0, 1, 2])
  const command = (await until('there is advice', advice)).split(' ')
  assert.deepEqual(await run(...command), { code: 0, out: '60 pins: 60 changed to "2 copies", 0 as they were\n', err: '' })
  assert.deepEqual(await cluster.requests(testCid(0)), [{ ...before[0], replicationMin: 2, replicationMax: 2 }])
  await until('the third copies are gone', () => {
    const copies = cids.map(cid => cluster.kubos.filter(({ pins }) => pins.has(cid)).length)
    assert.ok(Math.min(...copies) >= 2)
    return Math.max(...copies) === 2
  })
  for (const { pins } of cluster.kubos) assert.ok(pins.size >= 30 && pins.size <= 50, `${pins.size}`)
  await until('the advice is gone', async () => (await advice()) === undefined)

  const pins = await cluster.pinset()
  assert.equal((await run(...command)).out, '60 pins: 0 changed to "2 copies", 60 as they were\n')
  assert.deepEqual(await cluster.pinset(), pins)
})

test('however the maximum is lowered, the full members that have the copies keep them, and not the one with space', async () => {
  await using subject = await open([])
  const { cluster, run, pipe } = subject
  const cids = cidsOf(24)
  cluster.member(2).kubo.faults.set('pin/add', { type: 'hang' })
  for (const [at, cid] of cids.entries()) await cluster.pin(cid, at % 2 === 0 ? {} : { replicationMin: 3, replicationMax: 3 })
  await until('two members have the copies', async () => {
    const statuses = await collect(cluster.statuses({ cids }))
    return statuses.every(({ peers }) => [0, 1].every(number => peers.get(peerIds[number] ?? assert.fail())?.status === 'pinned'))
  })
  await fill(cluster, [0, 1])
  assert.equal((await run('pin', 'edit', ...two, ...cids.slice(0, 8))).code, 0)
  for (const cid of cids.slice(8, 16)) await cluster.pin(cid, { replicationMin: 2, replicationMax: 2 })
  const exported = (await run('pin', 'ls', '--json', ...cids.slice(16))).out
  assert.equal((await pipe(exported, 'state', 'import', '--rmin', '1', '--rmax', '2')).code, 0)
  for (const { allocations } of (await cluster.pinset()).values()) assert.deepEqual(allocations, [peerIds[0], peerIds[1]].sort())
})

test('an import lowers the copies while all members are full', async () => {
  await using subject = await open(cidsOf(3))
  const { cluster, run, pipe } = subject
  await fill(cluster, [0, 1, 2])
  assert.equal((await pipe((await run('state', 'export')).out, 'state', 'import', ...two)).code, 0)
  for (const { allocations } of (await cluster.pinset()).values()) assert.equal(allocations.length, 2)
})

test('a pin that is removed meanwhile stays removed, and only in a given list is that a failure', async () => {
  const [removed, late, kept] = [testCid(0), testCid(1), testCid(2)]
  await using subject = await open([removed, late, kept])
  const { cluster, run, pipe } = subject
  const { setReplication } = cluster
  cluster.setReplication = async function* (change, options) {
    await cluster.unpin(removed)
    // The first outcome comes after the pins were read, and before any change is prepared.
    for await (const outcome of setReplication(change, options)) {
      if (outcome.cid === removed) await cluster.unpin(late)
      yield outcome
    }
  }
  assert.deepEqual(await run('pin', 'edit', '--all', ...two), {
    code: 0,
    out: '3 pins: 1 changed to "2 copies", 0 as they were, 2 removed meanwhile\n',
    err: ''
  })
  cluster.setReplication = setReplication
  const { code, out, err } = await pipe(`${removed}\n${kept}\n`, 'pin', 'edit', '--rmin', '3', '--rmax', '3', '--json', '-')
  assert.equal(code, 1)
  const counts = { pins: 2, changed: 1, unchanged: 0, not_pinned: 1, failed: 0, left_of_customers: 0, left_over_limit: 0 }
  assert.deepEqual(JSON.parse(out.split('\n')[0] ?? ''), counts)
  assert.match(err, new RegExp(`${removed}: it is not pinned`))
  assert.deepEqual([...(await cluster.pinset()).keys()], [kept])
  assert.equal((await cluster.allocation(kept)).allocations.length, 3)
})

test("customers' requests change only on request, and within the limits of their tokens", async () => {
  const shared = testCid(0)
  await using subject = await open([shared])
  const { cluster, run, pipe, customer } = subject
  const [ann, bob] = [await customer('ann'), await customer('bob', 2)]
  await ann.pin(shared, { name: 'a' })
  await bob.pin(shared, { name: 'b', replicationMin: 1, replicationMax: 1 })
  assert.match((await run('pin', 'edit', '--all', ...two)).err, /2 requests of customers\. To change those too, add --customers/)
  assert.deepEqual(await factorsOf(cluster, shared), { own: '2 2', 'ann/a': '-1 -1', 'bob/b': '1 1' })
  assert.deepEqual((await cluster.allocation(shared)).allocations, [])

  const { err } = await run('pin', 'edit', '--all', '--customers', '--rmin', '2', '--rmax', '3')
  assert.match(err, /1 request of customers whose tokens allow fewer copies/)
  assert.deepEqual(await factorsOf(cluster, shared), { own: '2 3', 'ann/a': '2 3', 'bob/b': '1 1' })
  await run('pin', 'edit', '--all', '--owner', 'bob', ...two)
  assert.deepEqual(await factorsOf(cluster, shared), { own: '2 3', 'ann/a': '2 3', 'bob/b': '2 2' })
  await pipe((await run('pin', 'ls', '--name-prefix', 'ann/', '--json')).out, 'pin', 'edit', '--customers', ...two, '-')
  assert.deepEqual(await factorsOf(cluster, shared), { own: '2 3', 'ann/a': '2 2', 'bob/b': '2 2' })

  await cluster.pin(testCid(1))
  const pins = [{ cid: testCid(1) }, { cid: shared, matched: ['base'] }]
  const set = (copies: number, owner?: string): Promise<ReplicationOutcome[]> =>
    collect(bob.setReplication({ replicationMin: 1, replicationMax: copies, pins, withCustomers: true }, { owner }))
  await assert.rejects(set(3), /the token bob allows 2 copies/)
  await assert.rejects(set(1, 'ann'), /about the whole cluster/)
  assert.deepEqual(
    (await set(1)).map(({ result }) => result),
    ['not_pinned', 'changed']
  )
  assert.deepEqual(await factorsOf(cluster, shared), { own: '2 3', 'ann/a': '2 2', 'bob/b': '1 1' })
})

test('the versions of a site get the new number, and chosen peers keep their pins', async () => {
  await using subject = await open([])
  const { cluster, run } = subject
  const [site, ...placed] = cidsOf(9)
  await collect(cluster.setName('books', site ?? assert.fail()))
  for (const cid of placed) await cluster.pin(cid, { replicationMin: 3, replicationMax: 3, userAllocations: [peerIds[2]] })
  await cluster.settled()
  assert.equal((await run('pin', 'edit', '--all', '--rmin', '1', '--rmax', '1')).code, 0)
  assert.deepEqual(await factorsOf(cluster, site ?? assert.fail()), { books: '1 1' })
  for (const cid of placed) assert.deepEqual((await cluster.allocation(cid)).allocations, [peerIds[2]])
})

test('with a member that does not answer, it warns, and the others keep the pins', async () => {
  await using subject = await open(cidsOf(6))
  const { cluster, run } = subject
  await cluster.member(2).stop()
  await until('it is missed', async () => (await cluster.overview()).peers.some(({ role }) => role === 'unreachable'))
  assert.match((await run('pin', 'edit', '--all', ...two)).err, /^peer-2: the peer or its Kubo does not answer/)
  for (const { allocations } of (await cluster.pinset()).values()) assert.deepEqual(allocations, [peerIds[0], peerIds[1]].sort())
})

test('bad input changes nothing, and each error has the way on', async () => {
  const cid = testCid(0)
  await using subject = await open([cid, testCid(1)])
  const { cluster, run, pipe } = subject
  const before = await cluster.pinset()
  const cases: readonly (readonly [readonly string[], RegExp])[] = [
    [two, /give either CIDs, - for a list on stdin, or --all/],
    [['--all', cid, ...two], /give either CIDs/],
    [['--all', '--rmax', '2'], /give both --rmin and --rmax/],
    [['--all', '--rmin', '3', '--rmax', '2'], /--rmin and --rmax do not fit/],
    [['--all', '--permanent', ...two], /only --rmin and --rmax can be given/],
    [['--all', '--owner=', ...two], /--owner/],
    [['--all', '--owner', 'nobody', ...two], /there is no token nobody/],
    [['--all', '--rmin', '4', '--rmax', '4'], /needs as many members, and the cluster has 3/],
    [['-', ...two], /stdin: line 2: .*nothing was done/]
  ]
  for (const [words, expected] of cases) {
    const { code, err } = await pipe(`${cid}\nnonsense\n`, 'pin', 'edit', ...words)
    assert.match(err, expected)
    assert.notEqual(code, 0)
  }
  assert.deepEqual(await cluster.pinset(), before)
  cluster.setReplication = failingLate(
    cluster.setReplication,
    new ClusterError({ code: 'no_leader', voters: 3, reached: 1 }, 'there is no leader')
  )
  assert.match((await run('pin', 'edit', '--all', ...two)).err, /no leader \(after at least 1 of 2: solve the problem and run it again\)/)
})

test('the warning about silent members leaves out a Kubo that passes its heartbeat', async () => {
  await using world = await open(cidsOf(1))
  changeOverview(world.cluster, {}, [
    { name: 'slow', kuboError: 'no answer to repo/stat', isKuboUp: true },
    { name: 'down', kuboError: 'connection refused' }
  ])
  const { err } = await world.run('pin', 'edit', '--all', ...two)
  assert.match(err, /^down: the peer or its Kubo does not answer/)
})
