/** No call succeeds while it ignores what its caller plainly meant, and no call is refused for a name that means nothing here. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { refuseNearMisses } from '../../../proxy/options/read-options.ts'
import { readFilter, readPin } from '../../../proxy/pinning/client-input.ts'
import { readAddOptions } from '../../../proxy/rest/add-options.ts'
import { schemaOf } from '../../../proxy/rest/route.ts'
import { described } from '../../../proxy/rest/routes.ts'
import { pinToJson } from '../../../src/api/json/pins.ts'
import { testCid } from '../../support/cids.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'

const cid = testCid(1)
const factors = { replication_factor_min: 1, replication_factor_max: 1 }

async function open() {
  const cluster = await testCluster()
  const server = await openTestServer(cluster)
  const pin = await cluster.pin(cid, { name: 'before' })
  const call = async (line: string, body?: object | string) => {
    const [method = '', path] = line.split(' ')
    const answer = await fetch(`${server.url}${path}`, { method, body: typeof body === 'object' ? JSON.stringify(body) : (body ?? null) })
    return { status: answer.status, text: await answer.text() }
  }
  return { cluster, pin, call, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() }
}

test('a missing list, a near miss and an option in the wrong place are refused with the right name, and change nothing', async () => {
  await using world = await open()
  const refused: readonly (readonly [string, object | string | undefined, RegExp])[] = [
    ['POST /replication', { ...factors, cids: [cid] }, /"pins" is missing/],
    ['POST /sizes', { pins: [{ cid }] }, /"cids" is missing/],
    ['POST /sizes', { cid }, /did you mean "cids"/],
    ['POST /blocks/find', {}, /"cids" is missing/],
    ['POST /blocks/read', { cids: [cid] }, /"blocks" is missing/],
    ['POST /blocks/read', { blocks: [{ cid, roots: cid }] }, /did you mean "root"/],
    ['POST /replication', { ...factors, pins: [{ cid }, { cid, match: ['0000000000000000'] }] }, /did you mean "matched"/],
    ['POST /replication', { ...factors, pins: [{ cid }], withCustomers: true }, /did you mean "customers"/],
    ['POST /replication', { ...factors, pins: [{ cid }], owner: 'ann' }, /owner is not read from the body/],
    ['POST /config', { set: { repin_delay: '1h' }, unest: ['unpin_delay'] }, /did you mean "unset"/],
    ['POST /state/import', { cid, naem: 'after' }, /did you mean "name"/],
    ['POST /state/import?dry-run=true', { cid, name: 'after' }, /no parameter dry-run/],
    ['POST /backup/state?dry-run=1', {}, /expected true or false/],
    [`DELETE /pins/${cid}?dryRun`, undefined, /no parameter dryRun/],
    ['POST /ipfs/gc/pause?until=2h', undefined, /did you mean for/],
    ['POST /ipfs/gc/pause', 'for=2h', /for is not read from the body/],
    ['POST /tokens?name=job&max_pins=5', undefined, /did you mean max-pins/],
    ['POST /tokens?name=job', { prefix: 'job/' }, /prefix is not read from the body/],
    [`POST /pins/${cid}?expire_in=1h`, undefined, /did you mean expire-in/],
    [`POST /pins/${cid}?replicas=1`, undefined, /did you mean replication\?/],
    [`POST /pins/${cid}?meta_a=1`, undefined, /did you mean meta-KEY/],
    [`GET /pins?cid=${cid}`, undefined, /did you mean cids/]
  ]
  for (const [line, body, message] of refused) {
    const { status, text } = await world.call(line, body)
    assert.equal(status, 400, `${line}: ${text}`)
    assert.match(JSON.parse(text).message, message)
  }
  const { gcPauses = [] } = await world.cluster.overview()
  assert.deepEqual([(await world.cluster.allocation(cid)).version, await world.cluster.tokens(), gcPauses], [world.pin.version, [], []])
  assert.throws(() => readAddOptions({ streamChannels: 'false' }), /did you mean stream-channels/)
  assert.throws(() => readPin(JSON.stringify({ cid, metadata: { a: '1' } })), /did you mean meta\?/)
  assert.throws(() => readFilter({ cids: cid }), /did you mean cid\?/)
})

test('other unknown names, empty lists and the options of other clients pass', async () => {
  await using world = await open()
  const passing: readonly (readonly [string, (object | string)?])[] = [
    ['POST /replication', { ...factors, pins: [{ ...pinToJson(world.pin), size: 7, id: 'base' }], comment: 'nightly' }],
    ['POST /sizes', { cids: [] }],
    ['POST /sizes', { cids: null }],
    ['POST /state/import', { cid, note: 'of another program' }],
    ['POST /state/import/trial?dry-run=true', { cid }],
    [`POST /pins/${cid}?replication_factor_min=1&replication_factor_max=1&shard_size=0&_=17&code=1&local=true&dry-run=false&expire_in=`],
    [`POST /pins/${cid}?name=a&names=b`, { name: 'a', metadata: {}, origins: null, replication_factor_min: 0 }],
    ['GET /allocations?form=list&stream-channels=true']
  ]
  for (const [line, body] of passing) assert.ok((await world.call(line, body)).status < 300, line)
  readAddOptions({
    'no-copy': 'true',
    no_pin: 'false',
    cidVersion: '1',
    'cid-version': '1',
    quieter: 'true',
    pin: 'true',
    'stream-channels': 'false'
  })
})

test('a pin and a recovery ignore their body, as in ipfs-cluster', async () => {
  await using world = await open()
  const body = { name: 'other', replication_factor_min: 1, metadata: { a: '1' }, local: true }
  for (const path of [cid, `ipfs/${cid}`, `${cid}/recover`, 'recover'])
    for (const sent of [body, 'name=other&local=true']) assert.ok((await world.call(`POST /pins/${path}`, sent)).status < 300, path)
  assert.notEqual((await world.cluster.allocation(cid)).name, 'other')
})

test('no route takes a general parameter for a near miss of its own', () => {
  for (const { query } of described) refuseNearMisses(query && schemaOf(query), { form: 'list', consistency: 'local', local: 'true' })
})
