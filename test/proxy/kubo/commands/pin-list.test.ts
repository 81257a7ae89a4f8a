import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect } from 'node:net'
import { test } from 'node:test'
import { pagesOf } from '../../../../src/api/pin-page.ts'
import { asDagPb } from '../../../../src/text/codec.ts'
import { inline, testCid } from '../../../support/cids.ts'
import { call, openTestIpfsProxy, type Scripted, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { requestOf, sharedPin } from '../../../support/shared-pins.ts'
import { streamOf } from '../../../support/stream.ts'
import { type TestCluster, testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const [recursive, direct, inner] = [testCid(1), testCid(2), testCid(3)]
/** Unlike `recursive`, it is no raw block, and so may have links. */
const folder = asDagPb(recursive)

async function cluster(root = recursive): Promise<TestCluster> {
  const cluster = await testCluster()
  await cluster.pin(direct, { mode: 'direct', name: 'one <&>' })
  await cluster.pin(root, { name: 'many' })
  return cluster
}

const indirect: Scripted = (request, response, query) => {
  const arg = query.get('arg')
  if (arg === null) return says({ Cid: folder, Type: 'recursive' })(request, response, query)
  if (arg === inner) return says({ Keys: { [inner]: { Type: `indirect through ${recursive}` } } })(request, response, query)
  response.writeHead(500, { 'content-type': 'application/json' })
  response.end(`{"Message":"path '${arg}' is not pinned","Code":0,"Type":"error"}\n`)
}

const refs = says({ Ref: `${folder} -> ${inner}` }, { Ref: `${folder} -> ${direct}` })

test('recursive and direct pins are those of the cluster, indirect ones the blocks below them, and each is listed once', async () => {
  await using kubo = await ScriptedKubo.start({ 'pin/ls': indirect, refs })
  await using proxy = await openTestIpfsProxy(await cluster(folder), kubo)
  const { text } = await call(proxy, 'pin/ls?stream=true&names=true')
  assert.equal(
    text,
    `{"Cid":"${folder}","Name":"many","Type":"recursive"}\n{"Cid":"${direct}","Name":"one \\u003c\\u0026\\u003e","Type":"direct"}\n` +
      `{"Cid":"${inner}","Type":"indirect"}\n`
  )
  const { Keys } = JSON.parse((await call(proxy, 'pin/ls')).text) as { Keys: Record<string, unknown> }
  assert.deepEqual(Object.keys(Keys), [folder, direct, inner].toSorted())
  assert.deepEqual(Keys[folder], { Type: 'recursive', Name: '' })
})

test('by type, by a part of the name, as text, and nothing at all', async () => {
  await using kubo = await ScriptedKubo.start({ 'pin/ls': indirect })
  await using proxy = await openTestIpfsProxy(await cluster(), kubo)
  const get = async (query: string) => (await call(proxy, `pin/ls?${query}`)).text
  assert.equal(await get('type=direct&encoding=text&names='), `${direct} direct one <&>\n`)
  assert.equal(await get('type=recursive&q=&enc=text'), `${recursive}\n`)
  assert.equal(await get('name=an&s='), `{"Cid":"${recursive}","Name":"many","Type":"recursive"}\n`)
  assert.equal(await get('name=nobody'), '{}\n')
  assert.equal(JSON.parse(await get('type=odd')).Message, "invalid type 'odd', must be one of {direct, indirect, recursive, all}")
  assert.equal(JSON.parse(await get(`type=odd&name=${'é'.repeat(128)}`)).Message, 'pin name is 256 bytes (max 255 bytes)')
})

test('a shared pin is found once, by the name of any of its requests', async () => {
  const shared = await testCluster()
  const pin = sharedPin(1, [requestOf('k1', 'a/contract'), requestOf('k2', 'b/logo', { created: 2_000 })])
  await Array.fromAsync(shared.importPins(streamOf([pin])))
  await using kubo = await ScriptedKubo.start({})
  await using proxy = await openTestIpfsProxy(shared, kubo)
  const get = async (query: string) => (await call(proxy, `pin/ls?${query}`)).text
  assert.equal(await get('name=contract&enc=text'), `${recursive} recursive a/contract\n`)
  assert.equal(await get('name=/&enc=text'), `${recursive} recursive b/logo\n`)
  assert.equal(await get('name=contract'), `{"Keys":{"${recursive}":{"Type":"recursive","Name":"a/contract"}}}\n`)
  assert.equal(await get('name=contract&type=direct'), '{}\n')
})

test('a list begins at once, and goes no faster than it is read', async () => {
  const cluster = await testCluster()
  const pin = await cluster.pin(recursive)
  let produced = 0
  let isOver = false
  async function* pins() {
    try {
      for (; produced < 1_000_000; produced++) yield pin
    } finally {
      isOver = true
    }
  }
  cluster.pinPages = () => pagesOf(pins())
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const client = connect(proxy.port, '127.0.0.1')
  client.write('POST /api/v0/pin/ls?type=recursive&stream=true HTTP/1.1\r\nHost: x\r\n\r\n')
  await once(client, 'readable')
  assert.ok(produced < 1_000_000)
  let before = -1
  let polls = 0
  await until('it has stalled', () => {
    polls = produced === before ? polls + 1 : 0
    before = produced
    return polls === 20
  })
  assert.ok(produced < 500_000, `${produced} were produced without a reader`)
  client.destroy()
  await until('it ends with its reader', () => isOver)
  assert.ok(produced < 1_000_000)
})

test('a long list without stream begins before all pins are read, and is one object', async () => {
  const cluster = await testCluster()
  const pin = await cluster.pin(recursive)
  const cids = Array.from({ length: 45_000 }, (_, number) => inline(String(number)))
  const begun = Promise.withResolvers<void>()
  async function* pins() {
    for (const [at, cid] of cids.entries()) {
      if (at === 30_000) await begun.promise
      yield { ...pin, cid }
    }
  }
  cluster.pinPages = () => pagesOf(pins())
  await using kubo = await ScriptedKubo.start()
  await using proxy = await openTestIpfsProxy(cluster, kubo)
  const answer = await fetch(`http://127.0.0.1:${proxy.port}/api/v0/pin/ls?type=recursive`, { method: 'POST' })
  begun.resolve()
  assert.deepEqual(Object.keys(JSON.parse(await answer.text()).Keys).sort(), cids.sort())
})

test('a list that fails half-way gives a client of HTTP/1.0 its lines, and then does not look finished', async () => {
  const fails: Scripted = (_request, response) => void response.writeHead(500).end('{"Message":"the disk is gone","Code":0,"Type":"error"}')
  await using kubo = await ScriptedKubo.start({ 'pin/ls': fails })
  await using proxy = await openTestIpfsProxy(await cluster(), kubo)
  const client = connect(proxy.port, '127.0.0.1')
  client.write('POST /api/v0/pin/ls?stream=true HTTP/1.0\r\n\r\n')
  let text = ''
  client.on('data', bytes => {
    text += bytes
  })
  const [error] = await once(client, 'error')
  assert.equal(error.code, 'ECONNRESET')
  assert.ok(text.endsWith(`{"Cid":"${recursive}","Type":"recursive"}\n{"Cid":"${direct}","Type":"direct"}\n`), text)
})

test('arguments are answered each for itself, in the order asked', async () => {
  await using kubo = await ScriptedKubo.start({ 'pin/ls': indirect })
  await using proxy = await openTestIpfsProxy(await cluster(), kubo)
  const { text } = await call(proxy, `pin/ls?arg=${inner}&arg=${direct}&arg=${recursive}&stream=1`)
  assert.deepEqual(
    text
      .trim()
      .split('\n')
      .map(line => (JSON.parse(line) as { Type: string }).Type),
    [`indirect through ${recursive}`, 'direct', 'recursive']
  )
  const unpinned = testCid(9)
  const unknown = await call(proxy, `pin/ls?arg=${unpinned}`)
  assert.deepEqual([unknown.status, JSON.parse(unknown.text).Message], [500, `path '${unpinned}' is not pinned`])
})

test('a block that Kubo lacks is not searched for in its pins', async () => {
  const absent: Scripted = (_request, response) => void response.writeHead(500).end(`{"Message":"ipld: could not find ${inner}"}`)
  await using kubo = await ScriptedKubo.start({ 'block/stat': absent, 'pin/ls': indirect })
  await using proxy = await openTestIpfsProxy(await cluster(), kubo)
  assert.match((await call(proxy, `pin/ls?arg=${inner}`)).text, /is not pinned/)
  assert.ok(!kubo.calls.some(sent => sent.startsWith('pin/ls')))
})

test("a client that leaves ends Kubo's walk", async () => {
  const state = { isWalking: false }
  const endless: Scripted = (_request, response) => {
    state.isWalking = true
    response.on('close', () => (state.isWalking = false))
  }
  await using kubo = await ScriptedKubo.start({ 'pin/ls': indirect, refs: endless })
  await using proxy = await openTestIpfsProxy(await cluster(folder), kubo)
  const client = connect(proxy.port, '127.0.0.1')
  client.write('POST /api/v0/pin/ls?type=indirect HTTP/1.1\r\nHost: x\r\n\r\n')
  await until('Kubo walks', () => state.isWalking)
  client.destroy()
  await until('the walk has ended', () => !state.isWalking)
})
