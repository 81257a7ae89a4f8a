/** Who answers a read, with scripted holders. `test/e2e/ipfs-proxy/reads.test.ts` has real Kubos. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtempDisposable } from 'node:fs/promises'
import { request } from 'node:http'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { buffer, text } from 'node:stream/consumers'
import { test } from 'node:test'
import type { FailoverApi } from '../../../../src/api/proxy-failover.ts'
import { refused } from '../../../../src/errors.ts'
import { call, clusterOf, openTestIpfsProxy, type Scripted, ScriptedKubo } from '../../../support/ipfs-proxy.ts'
import { testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const cid = 'QmZULkCELmmk5XNfCgTnCyFgAVxBRBXyDHGGMVoLFLiXEN'
const file = createHash('shake256', { outputLength: 1 << 16 })
  .update('file')
  .digest()
const cluster = await testCluster()
const open = (kubo: ScriptedKubo, failover: FailoverApi) => openTestIpfsProxy(cluster, kubo, {}, undefined, failover)

const answers =
  (body: string, status = 200): Scripted =>
  (_, response) =>
    void response.writeHead(status).end(body)

/** Sends `body` from the option `offset` on. After the byte `cutAt` it breaks off, falls silent, or reports an error. */
function download({ body = file, cutAt = body.length, end = 'whole' }: Download = {}): Scripted {
  return (_, response, query) => {
    response.writeHead(200, { 'x-stream-output': '1', trailer: 'X-Stream-Error' })
    response.write(body.subarray(Number(query.get('offset')), cutAt), () => {
      if (end === 'error') response.addTrailers({ 'X-Stream-Error': 'input/output error' })
      if (end === 'cut') response.socket?.end()
      else if (end !== 'silence') response.end()
    })
  }
}

interface Download {
  readonly body?: Buffer
  readonly cutAt?: number
  readonly end?: 'whole' | 'cut' | 'silence' | 'error'
}

const silent: Scripted = () => {}

function readFrom(path: string, ...scripts: readonly Scripted[]) {
  return readWith({ own: answers('own') }, path, ...scripts)
}

/** @param here.own answers for the Kubo behind the proxy */
async function readWith({ own, ...overrides }: { own: Scripted } & Partial<FailoverApi>, path: string, ...scripts: readonly Scripted[]) {
  await using held = new AsyncDisposableStack()
  const start = async (script: Scripted) => held.use(await ScriptedKubo.start({ cat: script, get: script, ls: script }))
  const holders = await Promise.all(scripts.map(start))
  const kubo = await start(own)
  const proxy = held.use(await open(kubo, { ...clusterOf(...holders), ...overrides }))
  const response = await fetch(`${proxy.url}/api/v0/${path}`, { method: 'POST' })
  const body = Buffer.from(await response.arrayBuffer())
  const asked = [...holders, kubo].flatMap(({ calls }) => calls.filter(call => /^(cat|get|ls)\?/.test(call)))
  return { body, asked }
}

test('a holder answers reads of content, and this Kubo the calls that mean it', async () => {
  const relayed = ['cat?arg=X', 'cat/X', 'cat?arg=X&offline=false', 'ls?arg=X/a', 'dag/export?arg=X', 'resolve?arg=X/a']
  const kept = ['cat?arg=X&offline', 'cat?arg=X/a&L=1', 'cat?arg=X&unknown', 'dag/export?arg=X&local-only', 'resolve?arg=X']
  const ofThisKubo = ['refs?arg=X', 'block/stat?arg=X', 'files/stat?arg=/ipfs/X']
  const paths = [...relayed, ...kept, ...ofThisKubo].map(path => path.replace('X', cid))
  const scripts = (name: string) => Object.fromEntries(paths.map(path => [path.replace(/\?.*/, ''), answers(name)]))
  await using kubo = await ScriptedKubo.start(scripts('own'))
  await using holder = await ScriptedKubo.start(scripts('holder'))
  await using proxy = await open(kubo, clusterOf(holder))
  for (const [at, path] of paths.entries()) assert.equal((await call(proxy, path)).text, at < relayed.length ? 'holder' : 'own', path)
})

test('reads share a connection to their holder, but not one whose answer was left unread, or that the holder has ended', async () => {
  const sockets: Socket[] = []
  const cat: Scripted = ({ socket }, response, query) => {
    sockets.push(socket)
    if (query.has('length')) response.write('the beginning')
    else response.end(`answer ${sockets.length}`)
  }
  await using kubo = await ScriptedKubo.start({ cat: answers('own') })
  await using holder = await ScriptedKubo.start({ cat })
  await using proxy = await open(kubo, clusterOf(holder))
  const read = async () => (await call(proxy, `cat?arg=${cid}`)).text
  assert.deepEqual([await read(), await read()], ['answer 1', 'answer 2'])
  const unread = await fetch(`${proxy.url}/api/v0/cat?arg=${cid}&length=99`, { method: 'POST' })
  await unread.body?.cancel()
  await until('the holder sees the client leave', () => sockets[2]?.destroyed)
  assert.equal(await read(), 'answer 4')
  await once(sockets[3]?.end() ?? assert.fail(), 'close')
  assert.equal(await read(), 'answer 5')
  assert.deepEqual(
    sockets.map(socket => sockets.indexOf(socket)),
    [0, 0, 0, 3, 4]
  )
})

test('the connection of a holder that was passed over in the middle of its error is not used again', async () => {
  let calls = 0
  const cat: Scripted = (_, response) => void (calls++ === 0 ? response.writeHead(500).write('half of an error') : response.end('first'))
  await using kubo = await ScriptedKubo.start({ cat: answers('own') })
  await using first = await ScriptedKubo.start({ cat })
  await using second = await ScriptedKubo.start({ cat: answers('second') })
  await using proxy = await open(kubo, clusterOf(first, second))
  const read = async () => (await call(proxy, `cat?arg=${cid}`)).text
  assert.deepEqual([await read(), await read()], ['second', 'first'])
})

test("this Kubo's access rules apply to a read that a holder would answer", async () => {
  await using kubo = await ScriptedKubo.start()
  kubo.secrets = { 'Bearer ann': ['/api/v0/cat'], 'Bearer bob': ['/api/v0/id'] }
  await using holder = await ScriptedKubo.start({ cat: ({ headers }, response) => void response.end(`secret: ${headers.authorization}`) })
  await using proxy = await open(kubo, clusterOf(holder))
  const read = (authorization: string) => call(proxy, `cat?arg=${cid}`, { headers: { authorization } })
  assert.equal((await read('Bearer bob')).status, 403)
  assert.deepEqual(holder.calls, [])
  assert.equal((await read('Bearer ann')).text, 'secret: undefined')
})

test('this Kubo answers if no holder takes the call, and an error stands only if two holders or this Kubo give it', async () => {
  const read = async (...scripts: Scripted[]) => String((await readFrom('cat?arg=x', ...scripts)).body)
  assert.equal(await read(answers('', 502), answers('', 403)), 'own')
  assert.equal(await read(answers('bad block', 500), answers('good')), 'good')
  assert.equal(await read(answers('no link', 500), answers('no link', 500), answers('third')), 'no link')
  assert.equal(await read(answers('bad block', 500), answers('another', 500)), 'own')
  assert.equal(String((await readWith({ own: answers('own error', 500) }, 'cat?arg=x', answers('bad block', 500))).body), 'own error')
})

test('others are asked beside a silent holder, which may still answer, also if this Kubo is full', async () => {
  const path = 'ls?arg=x&timeout=2s'
  const slow: Scripted = (_, response) => void setTimeout(() => response.end('slow'), 1_200)
  assert.equal(String((await readFrom(path, silent, answers('awake'))).body), 'awake')
  assert.equal(String((await readFrom(path, silent)).body), 'own')
  assert.equal(String((await readWith({ own: silent }, path, slow)).body), 'slow')
  const admitRead = async () => ({ mustBeOffline: true, signal: new AbortController().signal, [Symbol.dispose]() {} })
  assert.equal(String((await readWith({ own: answers('not found locally', 500), admitRead }, path, slow)).body), 'slow')
})

test("the client's timeout counts once for all Kubos, before and after the first byte", async () => {
  const { body, asked } = await readWith({ own: silent }, 'cat?arg=x&timeout=1s', silent)
  assert.match(String(body), /"Message":"context deadline exceeded"/)
  const [atHolder = 0, here = 0] = asked.map(call => Number(/timeout=(\d+)ms$/.exec(call)?.[1]))
  assert.ok(atHolder <= 1_000 && here > 0 && here <= atHolder - 250, String(asked))

  await using holder = await ScriptedKubo.start({ cat: download({ cutAt: 1_000, end: 'silence' }) })
  await using kubo = await ScriptedKubo.start({ cat: silent })
  await using proxy = await open(kubo, clusterOf(holder))
  const [response] = await once(request(`${proxy.url}/api/v0/cat?arg=x&timeout=1s`, { method: 'POST' }).end(), 'response')
  assert.ok((await buffer(response)).equals(file.subarray(0, 1_000)))
  assert.equal(response.trailers['x-stream-error'], 'context deadline exceeded')
})

test('this Kubo continues a download that no holder does, with a permit, and a holder takes over when that ends', async () => {
  let [calls, permits] = [0, 0]
  const stop = new AbortController()
  const admitRead = async () => {
    permits++
    return { mustBeOffline: false, signal: stop.signal, [Symbol.dispose]: () => void permits-- }
  }
  const refuses = answers('', 502)
  const scripts = [download({ cutAt: 1_000, end: 'cut' }), refuses, download()]
  const holder: Scripted = (...args) => (scripts[calls++] ?? refuses)(...args)
  const own: Scripted = (...args) => {
    void download({ cutAt: 2_000, end: 'silence' })(...args)
    setTimeout(() => stop.abort(refused('it is full')), 100)
  }

  const { body, asked } = await readWith({ own, admitRead }, 'cat?arg=x', holder)

  assert.ok(body.equals(file))
  assert.deepEqual(asked, ['cat?arg=x', 'cat?arg=x&offset=1000', 'cat?arg=x&offset=2000', 'cat?arg=x&offset=1000'])
  assert.equal(permits, 0)
})

for (const end of ['cut', 'silence', 'error'] as const)
  test(`the next holder continues a file at the same byte after a holder's ${end}`, async () => {
    const { body, asked } = await readFrom('cat?arg=x', download({ cutAt: 1_000, end }), download())
    assert.ok(body.equals(file))
    assert.deepEqual(asked, ['cat?arg=x', 'cat?arg=x&offset=1000'])
  })

test('a holder that was not ready when a download began continues it, also if it refuses at first', async () => {
  let [lookups, calls] = [0, 0]
  const diesMidway: Scripted = (...args) => (calls++ === 0 ? download({ cutAt: 1_000, end: 'cut' }) : answers('', 502))(...args)
  await using dying = await ScriptedKubo.start({ cat: diesMidway })
  await using late = await ScriptedKubo.start({ cat: (...args) => (lookups > 2 ? download() : answers('', 502))(...args) })
  await using kubo = await ScriptedKubo.start({ cat: (_, response) => void response.destroy() })
  const holdersForRead = () => clusterOf(lookups++ === 0 ? dying : late).holdersForRead([], {})
  await using proxy = await open(kubo, { ...clusterOf(dying, late), holdersForRead })

  const response = await fetch(`${proxy.url}/api/v0/cat?arg=x`, { method: 'POST' })

  assert.ok(file.equals(await response.bytes()))
})

test('an answer without an offset is continued only by one that begins with all the same bytes', async () => {
  const changedAt = (at: number) => Buffer.from(file).fill((file[at] ?? 0) ^ 1, at, at + 1)
  const read = (second: Download) => {
    let calls = 0
    const first: Scripted = (...args) => (calls++ === 0 ? download({ cutAt: 40_000, end: 'cut' }) : answers('', 502))(...args)
    return readWith({ own: answers('failed', 500) }, 'cat?arg=x&length=99999', first, download(second))
  }
  assert.ok((await read({})).body.equals(file))
  for (const second of [{ body: changedAt(0) }, { body: changedAt(39_999) }, { cutAt: 500 }]) await assert.rejects(read(second))
})

test('a compressed archive and a streamed list are never continued, and the search for holders is told so', async () => {
  for (const path of ['get?arg=x&compress', 'get?arg=x&C=true', 'ls?arg=x&stream=true']) {
    await using first = await ScriptedKubo.start({ [path.replace(/\?.*/, '')]: download({ cutAt: 1_000, end: 'cut' }) })
    await using second = await ScriptedKubo.start()
    await using kubo = await ScriptedKubo.start()
    const failover = clusterOf(first, second)
    const holdersForRead: FailoverApi['holdersForRead'] = async (paths, options) =>
      options.canBeContinued === false ? failover.holdersForRead(paths, options) : []
    await using proxy = await open(kubo, { ...failover, holdersForRead })
    await assert.rejects(call(proxy, path))
    assert.deepEqual([first.calls, second.calls], [[path], []])
  }
})

test('an error never becomes a part of a download', async () => {
  let calls = 0
  const failed = answers('failed', 500)
  const first: Scripted = (...args) => (calls++ === 0 ? download({ cutAt: 1_000, end: 'cut' }) : failed)(...args)
  await assert.rejects(readWith({ own: failed }, 'cat?arg=x', first, failed))
})

test('a full Kubo gets a read with "offline", or not at all', async () => {
  await using kubo = await ScriptedKubo.start({ cat: ({ url }, response) => void response.end(url) })
  const admitRead: FailoverApi['admitRead'] = async ([path]) => {
    if (path === 'absent') throw refused('it is full')
    return { mustBeOffline: true, signal: new AbortController().signal, [Symbol.dispose]() {} }
  }
  await using proxy = await open(kubo, { ...clusterOf(), admitRead })
  assert.equal((await call(proxy, 'cat?offline=false&arg=present')).text, '/api/v0/cat?arg=present&offline=true')
  const { status, text } = await call(proxy, 'cat?arg=absent')
  assert.deepEqual([status, JSON.parse(text).Message], [500, 'it is full'])
})

test('a read that must stop ends in Kubo, is not handed to a member, and gives its permit back', async () => {
  const [stop, left] = [new AbortController(), Promise.withResolvers<void>()]
  const cat: Scripted = (_, response) => {
    response.on('close', left.resolve)
    stop.abort(refused('it is full'))
  }
  await using kubo = await ScriptedKubo.start({ cat })
  await using member = await ScriptedKubo.start({ cat: answers('member') })
  let isHeld = true
  const permit = { mustBeOffline: false, signal: stop.signal, [Symbol.dispose]: () => void (isHeld = false) }
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-profile-'))
  const profileFile = join(folder.path, 'profile')
  const failover = { ...clusterOf(member), holdersForRead: async () => [], admitRead: async () => permit }
  await using proxy = await openTestIpfsProxy(cluster, kubo, { profileFile }, undefined, failover)
  await until('the proxy knows which calls may fail over', () => existsSync(profileFile))
  assert.match((await call(proxy, 'cat?arg=x')).text, /it is full/)
  await left.promise
  assert.equal(isHeld, false)
})

test('pipelined requests keep their order while a read is looked up', async () => {
  await using kubo = await ScriptedKubo.start({ id: answers('<id>'), cat: answers('<own>') })
  await using holder = await ScriptedKubo.start({ cat: answers('<holder>') })
  const lookup = Promise.withResolvers<void>()
  const hasCopies = ([path]: readonly string[]) => lookup.promise.then(() => path === 'own')
  await using proxy = await open(kubo, { ...clusterOf(holder), hasCopies })
  const client = connect(proxy.port, '127.0.0.1')
  await once(client, 'connect')
  const request = (path: string, fields = '') => `POST /api/v0/${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: 0\r\n${fields}\r\n`
  client.write(request('id') + request('cat?arg=own') + request('cat?arg=x') + request('id', 'Connection: close\r\n'))
  await until('the first request has passed', () => kubo.calls.includes('id'))
  lookup.resolve()
  assert.deepEqual((await text(client)).match(/<\w+>/g), ['<id>', '<own>', '<holder>', '<id>'])
})
