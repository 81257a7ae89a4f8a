/** What an import makes of pins that exist, through the REST API and the command. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pinFromJson } from '../../../src/api/json/pins.ts'
import { exportLine } from '../../../src/pin-files/lines.ts'
import { optionsOf } from '../../../src/pin-requests.ts'
import type { PinOptions } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { CommandHost } from '../../support/command-host.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'

const [cid, other] = [testCid(1), testCid(2)]
const [early, late] = [Date.UTC(2090, 0), Date.UTC(2095, 0)]
const origins = ['/ip4/10.0.0.1/tcp/4001/p2p/12D3KooWBhSz3aRQrPbVYtVdGcdFBEQnnkQDEAqF8dgvnrJfFLEE'] as never
const before = {
  name: 'before',
  mode: 'direct',
  replicationMin: 1,
  replicationMax: 2,
  metadata: { a: '1' },
  origins,
  expireAt: late
} as const

async function open() {
  const cluster = await testCluster()
  const server = await openTestServer(cluster)
  const host = new CommandHost({ FLOTILLA_HOST: server.url })
  const post = async (line: object | string, query = '') => {
    const body = typeof line === 'string' ? line : JSON.stringify({ cid, ...line })
    const answer = await fetch(`${server.url}/state/import${query}`, { method: 'POST', body })
    return JSON.parse((await answer.text()).trim().split('\n').at(-1) ?? '')
  }
  return {
    cluster,
    server,
    post,
    run: (stdin: string, ...words: string[]) => host.run(['state', 'import', ...words], stdin),
    async arrange() {
      await cluster.unpin(cid).catch(() => {})
      return cluster.pin(cid, before)
    },
    options: async () => optionsOf(await cluster.allocation(cid)),
    [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]()
  }
}

test('a line changes the fields that it states, and keeps the others, whatever other lines state', async () => {
  await using world = await open()
  const cases: readonly (readonly [object, PinOptions])[] = [
    [{}, {}],
    [{ name: 'after' }, { name: 'after' }],
    [{ name: '', size: 7 }, { name: '' }],
    [{ name: null, mode: null }, {}],
    [{ metadata: { b: '2' } }, { metadata: { b: '2' } }],
    [{ metadata: null }, { metadata: {} }],
    [{ mode: 'recursive' }, { mode: 'recursive' }],
    [{ origins: [] }, { origins: [] }],
    [{ expire_at: null }, { expireAt: null }],
    [{ replication_factor_min: 1, replication_factor_max: 1 }, { replicationMax: 1 }],
    [
      { replication_factor_min: -1, replication_factor_max: -1 },
      { replicationMin: -1, replicationMax: -1 }
    ]
  ]
  for (const [line, changed] of cases) {
    const text = `${JSON.stringify({ cid, ...line })}\n${JSON.stringify({ cid: other, metadata: { of: 'other' } })}\n`
    // The command sends one document a line as it is, and writes those of an array anew.
    for (const send of [() => world.post(text), () => world.run(`[${text.trim().replace('\n', ',')}]`)]) {
      const { timestamp } = await world.arrange()
      await send()
      assert.deepEqual(await world.options(), { ...before, ...changed }, text)
      assert.equal((await world.cluster.allocation(cid)).timestamp, timestamp)
    }
  }
})

test('a full export replaces a pin whole, and an expiry is shortened only on request, with a note otherwise', async () => {
  await using world = await open()
  await world.arrange()
  const whole = pinFromJson({ cid, replication_factor_min: 1, replication_factor_max: 1 })
  await world.post(exportLine(whole))
  assert.deepEqual(await world.options(), optionsOf(whole))

  await world.arrange()
  const line = JSON.stringify({ cid, expire_at: new Date(early) })
  assert.match((await world.run(line)).err, /shortens the life of 1 pin, which was not done: add --replace-all/)
  assert.deepEqual(await world.options(), before)
  await world.run(line, '--replace-all')
  assert.deepEqual(await world.options(), { ...before, expireAt: early })
})

test('a list changes an existing pin only by the factors of the command, and --keep-existing changes nothing', async () => {
  await using world = await open()
  const { version } = await world.arrange()
  const table = `cid,name\n${cid},listed\n${other},new\n`
  assert.equal((await world.run(table)).out, '2 pins: 1 added, 0 replaced, 1 as they were\n')
  await world.run(table, '--rmin', '1', '--rmax', '1', '--keep-existing')
  await world.run(JSON.stringify({ cid, name: 'after' }), '--keep-existing')
  assert.equal((await world.cluster.allocation(cid)).version, version)

  assert.equal((await world.run(table, '--rmin', '1', '--rmax', '1')).out, '2 pins: 0 added, 2 replaced, 0 as they were\n')
  assert.deepEqual(await world.options(), { ...before, replicationMax: 1 })
  assert.match((await world.post({}, '?existing=factors')).message, /needs replication-min/)
})

test("a line changes the request of its name's owner, and no other", async () => {
  await using world = await open()
  await world.cluster.addToken('ann', { prefix: 'ann/' })
  await world.arrange()
  await world.cluster.pin(cid, { name: 'ann/old', mode: 'direct', metadata: { of: 'ann' } })
  const requests = async () => (await world.cluster.requests(cid)).map(({ name, metadata }) => [name, metadata]).sort()
  await world.post({ name: 'ann/new' })
  await world.post({ metadata: { b: '2' } })
  await world.post({ name: 'ann/of a backup', timestamp: '2020-01-01T00:00:00Z' })
  assert.deepEqual(await requests(), [
    ['ann/new', { of: 'ann' }],
    ['before', { b: '2' }]
  ])
})
