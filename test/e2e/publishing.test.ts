/** Published pinsets on real Kubos: the list, its name, and that other peers go on. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { readRecord } from '../../cluster/features/ipns/ipns-record.ts'
import { linkIn } from '../../src/api/followers.ts'
import { runner } from '../support/command.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/followers, cli/commands/publish.ts

let world: KuboWorld
before(async () => {
  world = await KuboWorld.open({
    peers: 3,
    variables: { CLUSTER_FLOTILLA_FOLLOWERINTERVAL: '2s' },
    configure: config => void (config.Routing = { Type: 'dhtserver' })
  })
})
after(() => world[Symbol.asyncDispose]())

test('publishing a name again keeps the options that are left out', async t => {
  const { client, rest } = world.peer(0)
  t.after(() => client.unpublish('shelf'))
  const publish = async (...words: string[]) => {
    const { code, err } = await runner(rest)('publish', 'shelf', ...words)
    assert.equal(code, 0, err)
    const [{ prefix, metadata, hasNames, link } = assert.fail('nothing is published')] = await client.publications()
    return [prefix, metadata, hasNames, link.split('@')[1]]
  }
  await publish('--prefix', 'books/', '--meta', 'open=yes', '--names', '--address', '127.0.0.1:1')
  assert.deepEqual(await publish('--address', '127.0.0.1:2'), ['books/', { open: 'yes' }, true, '127.0.0.1:2'])
  assert.deepEqual(await publish('--no-names'), ['books/', { open: 'yes' }, false, '127.0.0.1:2'])
  assert.deepEqual(await publish('--prefix', ''), ['', {}, false, '127.0.0.1:2'])
  const hasCustomers = async (...words: string[]) => publish(...words).then(async () => (await client.publications())[0]?.withCustomers)
  assert.deepEqual([await hasCustomers(), await hasCustomers('--customers'), await hasCustomers('--names')], [false, true, true])
})

test('a published list follows the pins, also after the peer that made it is lost', { timeout: 120_000 }, async () => {
  const cids = await world.content(6)
  const { client } = world.peer(0)
  for (const [number, cid] of cids.entries()) await client.pin(cid, { name: number < 4 ? `books/${number}` : 'other' })
  const made = await client.publish('books', { prefix: 'books/', addresses: ['http://127.0.0.1:1'] })
  const listed = (pins: number, peer = 0) =>
    until(`a list of ${pins} pins`, async () => {
      const [publication] = await world.peer(peer).client.publications()
      return publication?.pins === pins && publication.waiting === 0 ? publication : undefined
    })
  const first = await listed(4)
  assert.equal(first.link, made.link)
  assert.equal(first.bytes > 4 * 40, true)
  const { ipns = '' } = linkIn(made.link) ?? {}
  const record = async (number: number) =>
    readRecord(
      ipns,
      Buffer.from(await (await fetch(`${world.kubo(number).url}/api/v0/name/get?arg=${ipns}`, { method: 'POST' })).arrayBuffer())
    )
  const older = await until('the name is in the network', () => record(1).catch(() => undefined))
  await until('all Kubos have the list', async () => (await world.holders(older.root)).length === 3)

  const leader = await until('a leader', async () => (await client.overview()).leader ?? undefined)
  const ids = await Promise.all([0, 1, 2].map(number => world.idOf(number)))
  const gone = ids.indexOf(leader)
  const other = (gone + 1) % 3
  await world.kubo(gone).stop()
  await world.peer(other).client.unpin(cids[1]!)
  await until(
    'a peer that does not lead says why the list stays as it is',
    async () => (await world.peer(other).client.publications())[0]?.error.includes('Kubo does not answer'),
    45_000
  )
  await world.kill(gone)
  await until('another peer takes a change', () =>
    world
      .peer(other)
      .client.unpin(cids[0]!)
      .then(
        () => true,
        () => false
      )
  )
  const next = await listed(2, other)
  assert.equal(next.link, made.link)
  const newer = await until('the next name is in the network', async () => {
    const found = await record(other)
    return found.root === older.root ? undefined : found
  })
  assert.ok(newer.sequence > older.sequence)
  await until('the old list is gone', async () => !(await world.holders(older.root)).includes(other))
  await world.peer(other).client.unpublish('books')
  await until('the list is gone', async () => !(await world.holders(newer.root)).includes(other))
})
