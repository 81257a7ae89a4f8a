import assert from 'node:assert/strict'
import type { OutgoingHttpHeaders, RequestListener } from 'node:http'
import { Writable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { BufferedAnswer } from '../../../proxy/gateway/buffered-answer.ts'
import { bodyBytesMax, ResponseCache, sharedWaitMs } from '../../../proxy/gateway/response-cache.ts'
import { lifetimeMs, ResponseStore } from '../../../proxy/gateway/response-store.ts'
import type { ContentApi, Location } from '../../../src/api/gateway.ts'
import { resolutionOf } from '../../../src/api/gateway-hosts.ts'
import { unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Cid } from '../../../src/types.ts'
import { testCid } from '../../support/cids.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { openPublicGateway, self } from '../../support/public-gateway.ts'

const [root, otherRoot, fileCid, innerCid] = [testCid(1), testCid(2), testCid(3), testCid(4)]
const file = `/ipfs/${root}/a.txt`
const etag = `"${fileCid}"`
const pinned = { kind: 'found', extent: 'dag', holders: [{ peer: self }] } as const

/** The body of each file is its path at Kubo, unless `state` says otherwise. */
async function openGateway(section: object = {}) {
  const state = {
    reads: 0,
    ruleReads: 0,
    isHashing: true,
    status: 200,
    headers: {} as OutgoingHttpHeaders,
    body: undefined as string | undefined,
    location: pinned as Location,
    denied: new Set<Cid>(),
    version: { number: 1, root, path: [] }
  }
  const kubo: RequestListener = ({ url = '', headers }, response) => {
    if (url.endsWith('/_redirects')) state.ruleReads++
    if (!url.includes('.txt')) return void response.writeHead(404).end('no link named so')
    state.reads++
    if (headers['if-none-match'] === etag) return void response.writeHead(304, { etag }).end()
    const body = state.body ?? url
    response.writeHead(state.status, { etag, 'x-ipfs-roots': fileCid, 'content-length': body.length, ...state.headers }).end(body)
  }
  const name = () => ({ current: state.version, versions: [state.version], lastNumber: state.version.number, record: undefined })
  const content: Partial<ContentApi> = {
    ownName: name,
    resolveName: async () => resolutionOf(name()),
    locate: async () => state.location,
    hashesOnRead: () => state.isHashing,
    isDenied: cid => state.denied.has(cid),
    hasDenyRules: () => state.denied.size > 0
  }
  const gateway = await openPublicGateway({ section, kubo, content })
  type Call = Parameters<typeof gateway.ask>
  const isHit = async (...call: Call) => {
    const before = state.reads
    await gateway.ask(...call)
    return state.reads === before
  }
  const getsCached = async (...call: Call) => (await isHit(...call)) || (await isHit(...call)) || isHit(...call)
  return { ...gateway, state, isHit, getsCached }
}

test('the third request is answered from memory, as the first was, and the metrics show it', async () => {
  await using gateway = await openGateway()
  gateway.state.body = 'abcdefg'.repeat(30_000)
  const ask = () => gateway.ask(file).then(answer => ({ ...answer, headers: { ...answer.headers, date: '', 'x-request-id': '' } }))
  const first = await ask()
  assert.equal(await gateway.metric('cache_bytes'), 0)
  assert.deepEqual([await ask(), await ask(), gateway.state.reads], [first, first, 2])
  assert.equal(await gateway.metric('sent_bytes_total{source="cache"}'), 210_000)
  assert.ok((await gateway.metric('cache_bytes')) > 210_000)
  for (const path of [file, '/other']) assert.match(String((await gateway.ask(path)).headers['x-request-id']), /^[\da-f]{8}-\w+$/)
})

test('names with the same content share an entry, and each gets its own headers', async () => {
  await using gateway = await openGateway()
  gateway.state.headers = { 'X-Ipfs-Path': file, 'Access-Control-Allow-Methods': ['GET', 'HEAD'] }
  assert.ok(await gateway.getsCached(file))
  for (const host of ['one.example', 'one.example', 'other.example']) {
    const { headers } = await gateway.ask('/a.txt', { host })
    assert.deepEqual([headers['x-ipfs-path'], headers['access-control-allow-methods']], [`/ipns/${host}/a.txt`, 'GET, HEAD'])
  }
  assert.equal(gateway.state.reads, 2)
})

test('a size of 0 turns the cache off', async () => {
  await using gateway = await openGateway({ cache_bytes: 0 })
  assert.equal(await gateway.getsCached(file), false)
})

test('neither files nor the rules of a site are kept from a Kubo that does not hash what it reads', async () => {
  await using gateway = await openGateway()
  const { state } = gateway
  state.isHashing = false
  assert.deepEqual([await gateway.getsCached('/a.txt', { host: 'one.example' }), state.ruleReads], [false, 3])
  state.isHashing = true
  assert.deepEqual([await gateway.getsCached('/a.txt', { host: 'one.example' }), state.ruleReads], [true, 4])
})

test('a response that a Kubo without hashing has continued is not kept', () => {
  using store = new ResponseStore(new ManualClock(), 1 << 20)
  store.add('a', responseOf(200), { source: 'own', resumes: 1, isChecked: false })
  assert.equal(store.get('a'), undefined)
})

test('a request that Kubo may answer differently does not get the cached response', async () => {
  await using gateway = await openGateway()
  assert.ok(await gateway.getsCached(file, {}, 'HEAD'))
  assert.ok(await gateway.getsCached(file, { 'if-none-match': etag }))
  assert.equal((await gateway.ask(file)).body, file)
  assert.ok(await gateway.getsCached(file))
  assert.equal((await gateway.ask(file, { 'if-none-match': etag })).status, 304)
  assert.equal(await gateway.isHit(`${file}?download=true`), false)
  for (const name of ['accept', 'if-modified-since']) assert.equal(await gateway.isHit(file, { [name]: 'a' }), false, name)
  for (const name of ['range', 'if-range', 'if-match', 'if-unmodified-since', 'service-worker', 'authorization'])
    assert.equal(await gateway.getsCached(file, { [name]: 'a' }), false, name)
  assert.equal(await gateway.getsCached(file, { 'cache-control': 'only-if-cached' }), false)
})

test('errors, and large, generated or personal responses are not cached', async () => {
  await using gateway = await openGateway()
  const headers = [{ etag: 'W/"a.car"' }, { etag: '"DirIndex-a"' }, { vary: 'Origin' }, { 'set-cookie': 'a=b' }]
  const changes = [{ status: 404 }, { status: 500 }, { body: 'a'.repeat(bodyBytesMax + 1) }, ...headers.map(headers => ({ headers }))]
  for (const [at, change] of changes.entries()) {
    Object.assign(gateway.state, { status: 200, headers: {}, body: undefined }, change)
    assert.equal(await gateway.getsCached(`${file}?${at}`), false, `change ${at}`)
  }
})

test('a response that breaks off is an error, and is not cached', async () => {
  await using gateway = await openGateway()
  await gateway.ask(file)
  gateway.state.headers = { 'content-length': 1_000, connection: 'close' }
  assert.equal((await gateway.ask(file)).status, 502)
  gateway.state.headers = {}
  assert.equal((await gateway.ask(file)).body, file)
})

test('an entry expires although it is in use, and an unused one gives its memory back', async () => {
  await using gateway = await openGateway()
  assert.ok(await gateway.getsCached(file))
  gateway.state.body = 'repaired'
  gateway.clock.jump(lifetimeMs - 1)
  assert.equal((await gateway.ask(file)).body, file)
  gateway.clock.jump(1)
  assert.equal((await gateway.ask(file)).body, 'repaired')
  await gateway.clock.advance(2 * lifetimeMs)
  assert.equal(await gateway.metric('cache_bytes'), 0)
})

test('a crawler displaces nothing, and repeated requests displace what was used least recently', async () => {
  await using gateway = await openGateway({ cache_bytes: 50_000 })
  assert.ok(await gateway.getsCached(file))
  for (let number = 0; number < 20; number++) await gateway.ask(`${file}?${number}`)
  for (let number = 0; number < 20; number++) {
    assert.ok(await gateway.isHit(file))
    assert.ok(await gateway.getsCached(`${file}?${number}`))
  }
  assert.equal(await gateway.isHit(`${file}?0`), false)
  assert.ok((await gateway.metric('cache_bytes')) <= 50_000)
})

test('a cached file needs the login', async () => {
  await using gateway = await openGateway({ basic_auth_credentials: { reader: 'secret' } })
  const login = { authorization: `Basic ${btoa('reader:secret')}` }
  assert.equal((await gateway.ask(file, login)).status, 200)
  assert.ok(await gateway.getsCached(file, login))
  assert.equal((await gateway.ask(file)).status, 401)
})

test('a version switch, a deny rule and an unpin hold from the next request on', async () => {
  await using gateway = await openGateway({ pinned_only: true })
  const site = { host: 'site.example' }
  const conditional = { ...site, 'if-none-match': etag }
  assert.ok(await gateway.getsCached('/a.txt', site))
  gateway.state.version = { number: 2, root: otherRoot, path: [] }
  assert.equal((await gateway.ask('/a.txt', site)).body, `/ipfs/${otherRoot}/a.txt`)
  for (const headers of [site, conditional]) {
    assert.ok(await gateway.getsCached('/a.txt', headers))
    for (const denied of [otherRoot, fileCid]) {
      gateway.state.denied.add(denied)
      assert.equal((await gateway.ask('/a.txt', headers)).status, 410)
      gateway.state.denied.clear()
    }
  }
  assert.ok(await gateway.getsCached(file))
  gateway.state.location = { kind: 'absent' }
  assert.equal((await gateway.ask(file)).status, 403)
})

test('without pinned_only, a cached file is not served once the takedown of a block inside it has removed its pin', async () => {
  await using gateway = await openGateway()
  gateway.state.denied.add(innerCid)
  assert.ok(await gateway.getsCached(file))
  gateway.state.status = 504
  for (const location of [{ ...pinned, extent: 'block' }, { kind: 'absent' }] as const) {
    gateway.state.location = location
    assert.equal((await gateway.ask(file)).status, 504)
  }
})

function responseOf(statusCode: number) {
  return { statusCode, statusMessage: '', headers: { etag, 'content-length': '4' }, rawHeaders: [], body: Buffer.alloc(4, 'file') }
}

/** Three equal requests to a cache, whose reads the test answers with a status. */
function askTogether() {
  const clock = new ManualClock()
  const reads: ((status: number) => void)[] = []
  const ask = async (_request: unknown, signal: AbortSignal) => {
    const status = await unlessAborted(new Promise<number>(resolve => reads.push(resolve)), signal)
    return new BufferedAnswer(responseOf(status), { source: 'own', isChecked: true })
  }
  const cache = new ResponseCache({ upstream: { ask }, clock }, 1 << 20)
  const clients = [0, 1, 2].map(() => new AbortController())
  const outcomes = clients.map(({ signal }) =>
    cache.ask({ method: 'GET', path: file, headers: {}, holders: [self], isPinned: true }, signal).then(
      answer => (answer.statusCode === 200 ? text(answer) : String(answer.statusCode)),
      () => 'left'
    )
  )
  return { clock, reads, clients, outcomes: Promise.all(outcomes) }
}

test('concurrent misses share one read', async () => {
  const { reads, outcomes } = askTogether()
  assert.equal(reads.length, 1)
  reads[0]?.(200)
  assert.deepEqual(await outcomes, ['file', 'file', 'file'])
})

test('a client that leaves does not fail those who share a read with it', async () => {
  for (const leaving of [0, 1]) {
    const { reads, clients, outcomes } = askTogether()
    clients[leaving]?.abort()
    await nextTurn()
    assert.equal(reads.length, leaving === 0 ? 2 : 1)
    reads.at(-1)?.(200)
    assert.deepEqual(await outcomes, ['file', 'file', 'file'].with(leaving, 'left'))
  }
})

test('those who wait for a read that fails or hangs ask for themselves', async () => {
  for (const hangs of [false, true]) {
    const { clock, reads, outcomes } = askTogether()
    if (hangs) await clock.advance(sharedWaitMs)
    else reads[0]?.(504)
    await nextTurn()
    assert.equal(reads.length, 3)
    for (const [at, answer] of reads.entries()) answer(at === 0 ? 504 : 200)
    assert.deepEqual(await outcomes, ['504', 'file', 'file'])
  }
})

test('the memory of a removed entry is freed at once, unless it is still being sent', async () => {
  for (const isStalled of [false, true]) {
    using store = new ResponseStore(new ManualClock(), 1 << 20)
    const [response, origin] = [responseOf(200), { source: 'own', resumes: 0, isChecked: true } as const]
    store.add('key', response, origin).sendTo(new Writable({ write: (_chunk, _encoding, done) => void (isStalled || done()) }))
    await nextTurn()
    store.add('key', responseOf(200), origin)
    assert.equal(String(response.body), isStalled ? 'file' : '')
  }
})
