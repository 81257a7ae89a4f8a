/**
 * Every route of every port, asked as others ask: by HTTP/1.0, with and without keep-alive, through nginx, and by clients that leave half-way. The routes are
 * read from the program, so a new one is asked too.
 */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { Writable } from 'node:stream'
import { test } from 'node:test'
import type { FastifyInstance } from 'fastify'
import { table } from '../../proxy/kubo/commands/table.ts'
import { openServers } from '../../proxy/servers.ts'
import { exportLine } from '../../src/pin-files/lines.ts'
import { openLog } from '../../src/runtime/log.ts'
import { testCid } from '../support/cids.ts'
import { exchange, multipart, multipartType, request } from '../support/http-bytes.ts'
import { proxySettings, ScriptedKubo, says } from '../support/ipfs-proxy.ts'
import { MemoryContent } from '../support/memory-content.ts'
import { findNginx, Nginx } from '../support/nginx.ts'
import { endFeeds } from '../support/overrides.ts'
import { peerIds } from '../support/peer-ids.ts'
import { examplePin } from '../support/pins.ts'
import { unlimitedGateway } from '../support/public-gateway.ts'
import { restSettings } from '../support/rest.ts'
import { partsOf, startCluster, type TestCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

const [cid, other] = [testCid(1), testCid(2)]
const nginx = findNginx()

/** Values for the parameters of paths. */
const parameters: Readonly<Record<string, string>> = {
  cid,
  peer: peerIds[1],
  name: 'freespace',
  id: cid,
  request: 'base',
  owner: 'nobody'
}
const wildcards: Readonly<Record<string, string>> = {
  '/pins/ipfs/*': cid,
  '/pins/ipns/*': 'example',
  '/pins/ipld/*': cid,
  '/*': `ipfs/${cid}`
}
const files = { headers: [multipartType], body: multipart({ filename: 'x', content: 'x' }) }
const json = (value: unknown) => ({ headers: ['Content-Type: application/json'], body: JSON.stringify(value) })
const bodies: Readonly<Record<string, () => { headers: readonly string[]; body: string | Buffer }>> = {
  'REST API POST /add': () => files,
  'REST API POST /peers': () => json({ peer_id: peerIds[1] }),
  'REST API POST /state/import': () => ({ headers: [], body: exportLine({ ...examplePin, cid }) }),
  'REST API POST /state/import/trial': () => ({ headers: [], body: exportLine({ ...examplePin, cid }) }),
  'REST API POST /config': () => json({ set: { scrub_interval: '7d' } }),
  'REST API POST /trash/restore': () => json({ all: true }),
  'REST API POST /trash/empty': () => json({ all: true }),
  'REST API POST /deny/:cid': () => json({ reason: 'phishing' }),
  'REST API POST /backup/state': () => json({ origins: ['a'], taken: '2026-05-11T10:17:41Z' }),
  'REST API POST /backup/report': () => json({ scope: 'whole', is_complete: true, target: 'folder' }),
  'REST API POST /blocks/read': () => json({ blocks: [{ cid }] }),
  'REST API POST /replication': () => json({ replication_factor_min: 1, replication_factor_max: 2, pins: [{ cid }] }),
  'REST API POST /add/leaves': () => json({ cids: [cid] }),
  'REST API POST /sizes': () => json({ cids: [cid] }),
  'REST API POST /blocks/find': () => json({ cids: [cid] }),
  'pinning service POST /pins': () => json({ cid }),
  'pinning service POST /pins/:id': () => json({ cid: other })
}

interface Question {
  /** Port, method and path, as the program names them. */
  readonly name: string
  readonly port: number
  readonly method: string
  readonly path: string
}

interface World extends AsyncDisposable {
  readonly cluster: TestCluster
  readonly questions: readonly Question[]
}

/** Opens all ports of a peer, and reads their routes. */
async function openWorld(): Promise<World> {
  await using opened = new AsyncDisposableStack()
  const cluster = opened.use(await startCluster())
  endFeeds(cluster)
  // All peers answer. An error at the end would break the answer off for clients of HTTP/1.0.
  cluster.collectGarbage = async function* () {
    for (const peer of peerIds) yield { peer, cid, error: '' }
  }
  const upload = says({
    Name: 'x',
    Hash: other,
    Size: '9',
    Key: other,
    Cid: { '/': other },
    Root: { Cid: { '/': other }, PinErrorMsg: '' }
  })
  const kubo = opened.use(
    await ScriptedKubo.start({
      ...{ add: upload, 'dag/import': upload, 'block/put': upload, 'dag/put': upload, version: says({ Version: '0.43.1' }) },
      ...{ 'pin/ls': says(), 'repo/stat': says({ RepoSize: 1, StorageMax: 2, NumObjects: 3 }) }
    })
  )
  // In pieces, as Kubo sends pages.
  const gateway = createServer((_request, response) => void response.write('one ', () => response.end('two')))
  await new Promise<void>(resolve => gateway.listen(0, '127.0.0.1', resolve))
  opened.defer(() => new Promise<void>(resolve => void gateway.close(() => resolve()).closeAllConnections()))

  // Each port logs its addresses after its routes were made.
  const made: { app: FastifyInstance; paths: Set<string> }[] = []
  const ports: { title: string; port: number; paths: ReadonlySet<string> }[] = []
  const collectRoutes = (message: unknown) => {
    const { fastify: app } = message as { fastify: FastifyInstance }
    const paths = new Set<string>()
    app.addHook('onRoute', ({ url }) => void paths.add(url))
    made.push({ app, paths })
  }
  const sink = new Writable({
    write(chunk, _encoding, done) {
      const { msg, addresses = [] } = JSON.parse(String(chunk)) as { msg: string; addresses?: readonly string[] }
      const [title, port] = [/^(.*) open$/.exec(msg)?.[1], /\/tcp\/(\d+)/.exec(addresses[0] ?? '')?.[1]]
      if (title && port) ports.push({ title, port: Number(port), paths: made.at(-1)?.paths ?? new Set() })
      done()
    }
  })
  subscribe('fastify.initialization', collectRoutes)
  try {
    const log = openLog({ level: 'info', name: 'test' }, sink)
    const listen = restSettings.listen
    const settings = {
      rest: { ...restSettings, kubo: { node: kubo.api, authorization: null, pinTimeoutMs: 120_000 } },
      kubo: { ...proxySettings, node: kubo.api, closeTimeoutMs: 100 },
      pinning: { ...restSettings, isByDefault: false },
      metrics: { listen: listen[0] ?? '', hostNames: [] },
      gateway: {
        ...unlimitedGateway,
        ...{ listen, nodes: [`/ip4/127.0.0.1/tcp/${(gateway.address() as AddressInfo).port}`], pinnedOnly: false },
        ...{ certificate: null, basicAuth: null, closeTimeoutMs: 100 }
      }
    } as const
    const servers = opened.use(await openServers({ ...partsOf(cluster), content: new MemoryContent(), log }, settings))
    assert.equal(ports.length, made.length)
    const questions: Question[] = []
    for (const { title, port, paths } of ports)
      for (const path of paths)
        for (const method of await methodsOf(port, path))
          questions.push({ name: `${title} ${method} ${path}`, port, method, path: filled(path) })
    const proxyPort = Number(/\/tcp\/(\d+)/.exec(servers.kubo[0] ?? '')?.[1])
    for (const [command, { arguments: wanted }] of Object.entries(table)) {
      const query = wanted === 'two paths' ? `?arg=${cid}&arg=${other}` : wanted === 'paths' ? `?arg=${cid}` : '?stream=true&pin=true'
      questions.push({ name: `IPFS proxy POST ${command}`, port: proxyPort, method: 'POST', path: `/api/v0/${command}${query}` })
    }
    const owned = opened.move()
    return { cluster, questions, [Symbol.asyncDispose]: () => owned.disposeAsync() }
  } finally {
    unsubscribe('fastify.initialization', collectRoutes)
  }
}

/** A path refuses the methods that it does not have, and names the others. */
async function methodsOf(port: number, path: string): Promise<readonly string[]> {
  const { headers } = await fetch(`http://127.0.0.1:${port}${filled(path)}`, { method: 'PATCH' })
  return (headers.get('allow') ?? 'POST').split(', ')
}

function filled(path: string): string {
  const known = (value: string | undefined) =>
    value ?? assert.fail(`this test needs a value for ${path}: add it to "parameters" or "wildcards"`)
  // A rule for `cid` would keep it from being pinned for the next question.
  const values: typeof parameters = path.startsWith('/deny/') ? { cid: testCid(3) } : parameters
  return path.replace(/:(\w+)/g, (_, name) => known(values[name])).replace('*', () => known(wildcards[path]))
}

interface Way {
  readonly name: string
  readonly version: '1.0' | '1.1'
  readonly headers: readonly string[]
  readonly isThroughNginx?: true
}

const direct: Way = { name: 'HTTP/1.1', version: '1.1', headers: ['Connection: close'] }
const ways: readonly Way[] = [
  { name: 'HTTP/1.0', version: '1.0', headers: [] },
  { name: 'HTTP/1.0 with keep-alive', version: '1.0', headers: ['Connection: keep-alive'] },
  ...(nginx === undefined ? [] : [{ name: 'nginx', version: '1.1', headers: ['Connection: close'], isThroughNginx: true } as const])
]

async function throughNginx(world: World, way: Way): Promise<Nginx | undefined> {
  return way.isThroughNginx && nginx !== undefined
    ? await Nginx.start(nginx, [...new Set(world.questions.map(({ port }) => port))])
    : undefined
}

function bytesOf({ name, method, path }: Question, { version, headers }: Way): Buffer {
  const { headers: more = [], body } = bodies[name]?.() ?? (/^IPFS proxy POST (add|(block|dag)\/\w+)$/.test(name) ? files : {})
  return request(`${method} ${path}`, { version, headers: [...headers, ...more], ...(body !== undefined && { body }) })
}

/** Calls whose answers have random ids or ages, or depend on how far the peer's background work is. */
const varying = [
  'overview',
  'shortage',
  'activity',
  'events',
  'feed',
  'invite',
  // The first invitation changes a setting, and only the first cluster makes one.
  'config',
  'saveState',
  'previewDeny',
  'denyRules',
  'status',
  'statuses',
  'follow',
  'recover',
  'recoverAll',
  'cancel',
  'findPins',
  'trash'
] as const
const firstAnswers = new Map<string, () => unknown>()

/** Until the result is disposed of, the varying calls answer as they did in the first cluster that got this question. */
function repeatAnswers(cluster: TestCluster, question: Question): Disposable {
  const calls = Object.fromEntries(varying.map(name => [name, cluster[name]]))
  for (const [name, call] of Object.entries(calls)) {
    let count = 0
    Reflect.set(cluster, name, (...args: readonly unknown[]) => {
      const key = `${question.name} ${name} ${count++}`
      if (!firstAnswers.has(key)) firstAnswers.set(key, repeatable(Reflect.apply(call, cluster, args)))
      return firstAnswers.get(key)?.()
    })
  }
  return { [Symbol.dispose]: () => void Object.assign(cluster, calls) }
}

function repeatable(answer: Promise<unknown> | AsyncIterable<unknown>): () => unknown {
  if (answer instanceof Promise) return () => answer
  let items: Promise<unknown[]> | undefined
  return async function* () {
    items ??= Array.fromAsync(answer)
    yield* await items
  }
}

/** The answers to all questions, by their names. What depends on the time or the port is left out. */
async function answersOf(way: Way): Promise<ReadonlyMap<string, { readonly text: string; readonly isStream: boolean }>> {
  await using world = await openWorld()
  await using proxy = await throughNginx(world, way)
  const answers = new Map<string, { text: string; isStream: boolean }>()
  for (const question of world.questions) {
    // Lists are in order of creation. Two pins of one millisecond would be in another order each time.
    const last = Date.now()
    await until('the next millisecond', () => Date.now() > last)
    await world.cluster.pin(cid)
    await world.cluster.settled()
    using _repeated = repeatAnswers(world.cluster, question)
    const where = proxy?.socketOf(question.port) ?? question.port
    const steps = [bytesOf(question, way)]
    const recording = await exchange(where, { steps, isHead: question.method === 'HEAD', isLeft: true }, 5_000)
    const [answer] = recording.answers
    assert.ok(answer?.isComplete, `${question.name} by ${way.name}: no whole answer, the connection is ${recording.end}`)
    const text = answer.body
      .toString()
      .replace(/[\da-f]{16,28}-|\d{4}-\d\d-\d\dT[\d:.]+Z|"version":\d+|"(created|timestamp)":\d+|\d{13,19}/g, '…')
      .replace(/^((process|nodejs|flotilla_(worker|event_loop|commit))_.*) \S+$/gm, '$1 …')
    answers.set(question.name, { text: `${answer.statusLine.split(' ')[1]} ${text}`, isStream: answer.chunks !== null })
  }
  return answers
}

const skip = nginx === undefined && 'nginx is not installed: only HTTP/1.0 without it is tried'
if (skip) test('every route through nginx', { skip }, () => {})

test('a client of HTTP/1.0 gets the same answer of every route', async t => {
  const expected = await answersOf(direct)
  assert.ok([...expected.values()].filter(({ isStream }) => isStream).length > 12)
  for (const way of ways) {
    await t.test(`by ${way.name}`, async () => {
      const answers = await answersOf(way)
      for (const [name, { text }] of expected) assert.equal(answers.get(name)?.text, text, name)
    })
  }
})

/** Makes the streams of the cluster give their items and then never end, unless they are aborted. */
function makeEndless(cluster: TestCluster, open: { now: number; begun: number }): void {
  const endless = async function* (items: AsyncIterable<unknown>, signal: AbortSignal | undefined) {
    open.now++
    open.begun++
    try {
      yield* items
      signal?.throwIfAborted()
      await new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)))
    } finally {
      open.now--
    }
  }
  for (const [name, call] of Object.entries(cluster)) {
    if (typeof call !== 'function') continue
    Reflect.set(cluster, name, (...args: readonly unknown[]) => {
      const { signal } = (args.at(-1) ?? {}) as { signal?: AbortSignal }
      const result = call(...args)
      if (name === 'exportState')
        return result.then((state: { pins: AsyncIterable<unknown> }) => ({ ...state, pins: endless(state.pins, signal) }))
      return Symbol.asyncIterator in Object(result) ? endless(result, signal) : result
    })
  }
}

test('a client that leaves a list half-way ends it at the peer', async t => {
  for (const way of [direct, ...ways]) {
    await t.test(`by ${way.name}`, async () => {
      const open = { now: 0, begun: 0 }
      await using world = await openWorld()
      makeEndless(world.cluster, open)
      await using proxy = await throughNginx(world, way)
      let left = 0
      for (const question of world.questions) {
        await world.cluster.pin(cid)
        await world.cluster.settled()
        const before = open.begun
        const where = proxy?.socketOf(question.port) ?? question.port
        // Through nginx the lines of the IPFS proxy come late, so the client does not wait for them.
        const steps = [bytesOf(question, way)]
        await exchange(where, { steps, leaveAfter: 'body', isHead: question.method === 'HEAD' }, 300)
        await until(`${question.name} ends`, () => open.now === 0)
        if (open.begun > before) left++
      }
      assert.ok(left > 12, `only ${left} streams were left`)
    })
  }
})
