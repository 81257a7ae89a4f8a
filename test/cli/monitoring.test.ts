/** What ipfs-cluster-ctl can do beside pins: garbage collection, metrics, alerts, the graph of connections; and updates of pins. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { drawingOf } from '../../cli/commands/health/graph.ts'
import { testCid } from '../support/cids.ts'
import { answeredOnTerminal, runner } from '../support/command.ts'
import { clusterWithGarbage, garbage } from '../support/garbage.ts'
import { changeOverview } from '../support/overrides.ts'
import { peerIds } from '../support/peer-ids.ts'
import { openTestServer } from '../support/rest.ts'
import { answering, testCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

const documents = (text: string) =>
  text
    .split('\n')
    .filter(line => line !== '')
    .map(line => JSON.parse(line))

test('an update pins the new version with the options of the old one, which stays', async () => {
  const cluster = await testCluster({ peers: 3 })
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  const [from, to] = [testCid(1), testCid(2)]
  await run('pin', 'add', '--name', 'site', '--rmin', '1', '--rmax', '2', from)
  assert.deepEqual(await run('pin', 'update', from, `ipfs://${to}`), { code: 0, out: `${to}  agreed, assigned to 2 peers\n`, err: '' })
  const pin = (await cluster.pinset()).get(to)
  assert.deepEqual([pin?.name, pin?.replicationMax, pin?.pinUpdate], ['site', 2, from])
  assert.ok((await cluster.pinset()).has(from))
  assert.equal((await run('pin', 'update', '--name', 'next', '--wait=all', from, to)).out, `${to}  pinned by 2 peers\n`)
  assert.equal((await cluster.pinset()).get(to)?.name, 'next')
  assert.equal((await run('pin', 'update', testCid(3), to)).code, 1)
  assert.equal((await run('pin', 'update', from)).code, 2)
})

test('a garbage collection counts what each peer removes, and fails if one of them does', async () => {
  await using server = await openTestServer(await clusterWithGarbage())
  const run = runner(server.url)
  assert.deepEqual(await run('ipfs', 'gc', '--local'), { code: 0, out: 'peer-0  1 block removed\n', err: '' })
  const all = await run('ipfs', 'gc')
  assert.deepEqual([all.code, all.err], [1, ''])
  assert.equal(all.out, 'peer-0  1 block removed\npeer-1  1 block removed\npeer-2  failed: connection refused\n')
  const { code, out } = await run('ipfs', 'gc', '--json')
  assert.equal(code, 1)
  assert.deepEqual(documents(out)[0], { peer: peerIds[0], cid: garbage, error: '' })
})

for (const [content, unpinDelayMs, expected] of [
  ['asks at a terminal, and warns in a script', 0, /Collect garbage\?.*nothing was changed\nexit 1/s],
  ['does not ask if the content is held', 3_600_000, /0 blocks removed\nexit 0/]
] as const)
  test(`after a mass removal, a garbage collection ${content}`, async () => {
    const cluster = await testCluster({
      settings: { massRemovalThreshold: 3, unpinDelayMs },
      prepare: kubo => kubo.faults.set('repo/gc', answering())
    })
    const cids = [1, 2, 3, 4, 5, 6].map(testCid)
    for (const cid of cids) await cluster.pin(cid)
    await cluster.settled()
    await using server = await openTestServer(cluster)
    const run = runner(server.url)
    for (const cid of cids) await cluster.unpin(cid, { author: { name: 'cleanup', address: '' } })
    await until('the problem', async () => (await cluster.overview()).problemDetails?.some(({ code }) => code === 'mass-removal'))
    const plain = await run('ipfs', 'gc')
    assert.equal(plain.code, 0)
    assert.match(plain.err, unpinDelayMs === 0 ? /mass removal of \d pin requests/ : /^$/)
    assert.match(await answeredOnTerminal(server.url, 'flotilla ipfs gc', 'n'), expected)
  })

test('events --since leaves out earlier events', async () => {
  let nowMs = Date.parse('2026-05-11T10:00:00Z')
  const cluster = await testCluster({ wallMs: () => nowMs })
  await using server = await openTestServer(cluster)
  await cluster.addToken('early-bird', {})
  nowMs += 1_000
  await cluster.addToken('late-comer', {})
  const { out } = await runner(server.url)('events', '--since', '2026-05-11 10:00:01 UTC')
  assert.deepEqual(out.match(/early-bird|late-comer/g), ['late-comer'])
})

test('metrics are listed by name, and those of a silent peer are alerts', async () => {
  const cluster = await testCluster({ peers: 3 })
  changeOverview(cluster, {}, [{ freeBytes: 12_345_678_901 }, {}, { role: 'unreachable', silentMs: 60_000 }])
  // The graph is read twice, and the peers could report the links of their Kubos in between.
  const peers = await Array.fromAsync(cluster.peers())
  cluster.peers = async function* () {
    yield* peers
  }
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  assert.equal((await run('health', 'metrics')).out, 'freespace\nping\npinqueue\ntag:group\n')
  assert.match((await run('health', 'metrics', 'freespace')).out, /^PEER .*\npeer-0 .* 12\.3 GB\npeer-1 .*\n$/)
  assert.match((await run('health', 'alerts')).out, /^peer-2 {2}ping has expired at .* UTC\n$/)
  const unknown = await run('health', 'metrics', 'speed')
  assert.deepEqual([unknown.code, unknown.out], [2, ''])
  assert.match(unknown.err, /^flotilla: no metric is called "speed": expected one of freespace, ping, pinqueue, tag:group\n$/)
  for (const [words, path] of [
    ['metrics', '/monitor/metrics'],
    ['graph', '/health/graph']
  ] as const) {
    assert.deepEqual(documents((await run('health', words, '--json')).out), [await (await fetch(`${server.url}${path}`)).json()])
  }
  const [alert] = documents((await run('health', 'alerts', '--json')).out)
  assert.deepEqual([alert.peer, alert.name, typeof alert.triggered_at], [peerIds[2], 'ping', 'string'])
})

test('health alone still reports what is wrong, and nothing if all is well', async () => {
  const cluster = await testCluster()
  await using server = await openTestServer(cluster)
  const run = runner(server.url)
  assert.deepEqual(await run('health'), { code: 0, out: '', err: '' })
  assert.deepEqual(await run('health', 'alerts'), { code: 0, out: '', err: '' })
  changeOverview(cluster, { problems: ['one'] })
  assert.deepEqual(await run('health'), { code: 1, out: 'one\n', err: '' })
  assert.equal((await run('health', 'frob')).code, 2)
})

test('the graph has each connection once, and names cannot leave their quotes', () => {
  const [a, b] = peerIds
  const drawing = drawingOf({
    answeredBy: a,
    names: { [a]: 'x" ]\n', [b]: '' },
    peerLinks: { [a]: [b], [b]: [a] },
    kuboLinks: { K: [] },
    kubos: { [a]: 'K' }
  })
  assert.deepEqual(drawing, [
    'graph flotilla {',
    `  "${a}" [shape=box, label="x\\" ]\\\\n"]`,
    `  "${b}" [shape=box, label="${b}"]`,
    '  "K" [label="Kubo of x\\" ]\\\\n"]',
    `  "${a}" -- "K" [style=dashed]`,
    `  "${a}" -- "${b}"`,
    '}'
  ])
})
